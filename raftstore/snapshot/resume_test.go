package snapshot

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
)

var testRoute = Route{Group: testShard, From: 11, To: "b/r12"}

// sender is a node with a shard of about six files.
type sender struct {
	*database
	views *Views
}

func newSender(t *testing.T) sender {
	s := sender{openDatabase(t, vfs.NewMem(), "db"), NewViews(1)}
	t.Cleanup(s.views.Close)
	s.create(testShard, testArc, testIndex, testTerm)
	s.fill(testArc, 24, 256, 1)
	return s
}

func (s sender) tryOpen(route Route) (View, error) {
	return s.views.Open(route, func() (*ShardSnapshot, error) {
		return s.sourceOf(SourceOptions{FileBytes: 1024}).Open(testShard, testArc.From)
	})
}

func (s sender) open(route Route) View {
	v, err := s.tryOpen(route)
	s.do(err)
	return v
}

// abandon leaves a view of which files were sent, and returns its ID.
func (s sender) abandon(route Route) string {
	v := s.open(route)
	defer v.Release(true)
	s.do(v.Stream(s.t.Context(), 0, new(recorded)))
	return v.Offer().GetView()
}

func (s sender) has(route Route, id string) bool {
	v, err := s.views.Find(route, id)
	if err == nil {
		v.Release(true)
	}
	return err == nil
}

func offerOf(v View) Offer {
	o := testOffer()
	o.Source, o.View = "a", v.Offer().GetView()
	return o
}

var errBroken = errors.New("the connection broke")

// breaking fails in the middle of the file after the first ones.
type breaking struct {
	*Incoming
	after uint64
}

func (b breaking) EndFile(bytes, sum uint64) error {
	if files, _ := b.Kept(); files == b.after {
		return errBroken
	}
	return b.Incoming.EndFile(bytes, sum)
}

// interrupt leaves the first files of a view.
func (s *stagingRig) interrupt(v View, o Offer, files uint64) {
	s.t.Helper()
	in, err := s.Begin(o)
	fatal(s.t, err)
	kept, _ := in.Kept()
	if err := v.Stream(s.t.Context(), kept, breaking{in, files}); !errors.Is(err, errBroken) {
		s.t.Fatal(err)
	}
	in.Abort()
}

// finish receives the rest of a view and verifies all of it. It returns how many files it had.
func (s *stagingRig) finish(v View) (had uint64, paths []string) {
	s.t.Helper()
	in, err := s.Begin(offerOf(v))
	fatal(s.t, err)
	had, _ = in.Kept()
	fatal(s.t, v.Stream(s.t.Context(), had, in))
	paths, err = s.Take(*in.done)
	fatal(s.t, err)
	return had, paths
}

func TestSN6_AResumedTransferIsTheViewAsItWas(t *testing.T) {
	from, to := newSender(t), openDatabase(t, vfs.NewMem(), "db")
	want := dump(t, from.DB, testArc)
	v := from.open(testRoute)
	defer v.Release(false)
	s := openStaging(t, to.fs, nil, nil).recover(nothing)
	s.interrupt(v, offerOf(v), 2)
	from.fill(testArc, 24, 256, 2)
	from.do(from.Flush())
	s.interrupt(v, offerOf(v), 4)
	had, paths := s.finish(v)
	if had != 4 || len(paths) <= 4 {
		t.Errorf("resumed after %d of %d files", had, len(paths))
	}
	start, end := state.Span(testArc)
	_, err := to.IngestAndExcise(t.Context(), paths, nil, nil, pebble.KeyRange{Start: start, End: end})
	fatal(t, err)
	if diff := cmp.Diff(want, dump(t, to.DB, testArc)); diff != "" {
		t.Error(diff)
	}
}

func TestSN6_OnlyTheSameViewIsResumed(t *testing.T) {
	v := newSender(t).open(testRoute)
	defer v.Release(false)
	for name, change := range map[string]func(*Offer){
		"view":    func(o *Offer) { o.View += "0" },
		"no view": func(o *Offer) { o.View = "" },
		"source":  func(o *Offer) { o.Source = "c" },
		"replica": func(o *Offer) { o.Replica++ },
		"index":   func(o *Offer) { o.Index++ },
		"term":    func(o *Offer) { o.Term++ },
		"slots":   func(o *Offer) { o.Arc.To-- },
	} {
		s, other := openStaging(t, vfs.NewMem(), nil, nil).recover(nothing), offerOf(v)
		s.interrupt(v, offerOf(v), 2)
		change(&other)
		in, err := s.Begin(other)
		fatal(t, err)
		if files, _ := in.Kept(); files != 0 || len(s.names()) != 1 {
			t.Errorf("another %s continues after %d files, in %v", name, files, s.names())
		}
	}
}

// Even if the IDs of two views were equal, the checksum at the end would tell their files apart.
func TestSN6_TheEndCoversTheSkippedFiles(t *testing.T) {
	from := newSender(t)
	first := from.open(testRoute)
	defer first.Release(false)
	s := openStaging(t, vfs.NewMem(), nil, nil).recover(nothing)
	s.interrupt(first, offerOf(first), 2)
	from.fill(testArc, 24, 256, 2)
	second := from.open(testRoute)
	defer second.Release(false)
	wantKind(t, "files that were never sent", second.Stream(t.Context(), 2, new(recorded)), kverr.Conflict)
	fatal(t, second.Stream(t.Context(), 0, new(recorded)))
	in, err := s.Begin(offerOf(first))
	fatal(t, err)
	wantKind(t, "the rest of another view", second.Stream(t.Context(), 2, in), kverr.Invalid)
	if in.Abort(); len(s.names()) != 0 {
		t.Errorf("kept %v", s.names())
	}
}

// A power cut before any operation of the disk costs at most the file that was being received.
func TestSN6_APowerCutCostsOneFile(t *testing.T) {
	v := newSender(t).open(testRoute)
	defer v.Release(false)
	type cut struct {
		disk  *vfs.MemFS
		files uint64
	}
	var cuts []cut
	var files uint64
	var receiving bool
	disk, rng := vfs.NewCrashableMem(), rand.New(rand.NewPCG(1, 1))
	s := openStaging(t, errorfs.Wrap(disk, errorfs.InjectorFunc(func(errorfs.Op) error {
		for _, percent := range []int{0, 50, 100} {
			if receiving {
				cuts = append(cuts, cut{disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng}), files})
			}
		}
		return nil
	})), nil, nil).recover(nothing)
	in, err := s.Begin(offerOf(v))
	fatal(t, err)
	var r recorded
	fatal(t, v.Stream(t.Context(), 0, &r))
	receiving = true
	for _, step := range r.steps {
		fatal(t, step(in))
		files, _ = in.Kept()
	}
	if files < 3 || len(cuts) == 0 {
		t.Fatalf("%d cuts in %d files show nothing", len(cuts), files)
	}
	for i, c := range cuts {
		if had, _ := openStaging(t, c.disk, nil, nil).recover(nothing).finish(v); had < c.files {
			t.Errorf("cut %d left %d of %d complete files", i, had, c.files)
		}
	}
}

func TestSN3_DamagedFilesAreNotResumed(t *testing.T) {
	v := newSender(t).open(testRoute)
	defer v.Release(false)
	for _, name := range []string{progressName, fileName(0)} {
		s := openStaging(t, vfs.NewMem(), nil, nil).recover(nothing)
		s.interrupt(v, offerOf(v), 2)
		f, err := s.fs.OpenReadWrite(s.path(s.names()[0], name), diskWrites)
		fatal(t, err)
		_, err = f.WriteAt([]byte("damage"), 3)
		fatal(t, errors.Join(err, f.Close()))
		s = openStaging(t, s.fs, nil, nil).recover(nothing)
		if name != progressName {
			in, err := s.Begin(offerOf(v))
			fatal(t, err)
			fatal(t, v.Stream(t.Context(), 2, in))
			wantKind(t, "verification", in.Verify(t.Context()), kverr.Unavailable)
			in.Abort()
		}
		if len(s.names()) != 0 || s.Stats() != (StagingStats{}) {
			t.Errorf("damaged %s: kept %v, %+v", name, s.names(), s.Stats())
		}
	}
}

func TestSN9_StagingsAreBoundedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newSender(t).open(testRoute)
		defer v.Release(false)
		s := openStaging(t, vfs.NewMem(), nil, nil).recover(nothing)
		for group := range uint64(maxPartials + 1) {
			o := offerOf(v)
			o.Group = group
			s.interrupt(v, o, 1)
			time.Sleep(time.Second)
		}
		if s.Sweep(time.Now(), everything); len(s.names()) != maxPartials || s.Progress(0, testReplica) != (Progress{}) {
			t.Errorf("kept %v", s.names())
		}
		if s.Sweep(time.Now(), func(d Descriptor) bool { return d.Group != 1 }); len(s.names()) != maxPartials-1 {
			t.Errorf("kept %v, although one is not wanted", s.names())
		}
		if s.Sweep(time.Now().Add(Grace), everything); len(s.names()) != 0 || s.Stats() != (StagingStats{}) {
			t.Errorf("kept %v after the grace period", s.names())
		}
	})
}

func TestSN9_ViewsAreBoundedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSender(t)
		if s.open(testRoute).Release(true); s.views.Len() != 0 {
			t.Error("a view is kept of which nobody has a file")
		}
		replaced, oldest := s.abandon(testRoute), s.abandon(testRoute)
		if s.has(testRoute, replaced) || !s.has(testRoute, oldest) || s.has(Route{Group: testShard, From: 13, To: testRoute.To}, oldest) {
			t.Error("the newest view of the route must be found, and only by that route")
		}
		var used []View
		for i := range maxViews {
			used = append(used, s.open(Route{Group: testShard, To: raft.ServerID(fmt.Sprint(i))}))
		}
		_, err := s.tryOpen(testRoute)
		if wantKind(t, "one view too many", err, kverr.Overloaded); s.has(testRoute, oldest) {
			t.Error("the unused view did not make room")
		}
		fatal(t, used[0].Stream(t.Context(), 0, new(recorded)))
		used[0].Release(true)
		agree := func(Route, bool) error { return nil }
		if s.views.Sweep(time.Now().Add(Grace-time.Second), agree); s.views.Len() != maxViews {
			t.Errorf("%d views within the grace period", s.views.Len())
		}
		if s.views.Sweep(time.Now().Add(Grace), agree); s.views.Len() != maxViews-1 {
			t.Errorf("%d views after it, of which %d are in use", s.views.Len(), maxViews-1)
		}
		s.views.Sweep(time.Now(), func(Route, bool) error { return errBroken })
		for _, v := range used[1:] {
			<-v.Dropped()
			if err := v.Stream(t.Context(), 0, new(recorded)); !errors.Is(err, errBroken) {
				t.Errorf("a dropped view was streamed: %v", err)
			}
			v.Release(true)
		}
	})
}
