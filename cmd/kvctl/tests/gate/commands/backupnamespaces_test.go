package commands

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/jobs/dump"
	"github.com/ringfort/ringfort/node/nodetest"
)

func (s site) etcd(name string) nodetest.Namespace { return s.cluster.Servers[0].Namespace(s.T, name) }

// createWithLease returns a new namespace with a leased key, a history, and several pages.
func (s site) createWithLease(name string) nodetest.Namespace {
	n := s.etcd(name)
	n.Must(&mvcc.Create{})
	n.Must(&mvcc.Grant{ID: 7, TTL: 86400})
	n.Must(&mvcc.Put{Key: []byte("leased"), Lease: 7})
	n.Fill("k", 1100, "old")
	n.Fill("k", 100, "new")
	return n
}

func (s site) wantFormat(pattern, format string) {
	s.Helper()
	names, _ := filepath.Glob(pattern)
	if !slices.ContainsFunc(names, func(name string) bool {
		text, _ := os.ReadFile(name)
		return regexp.MustCompile(`"format": ?` + format).Match(text)
	}) {
		s.Errorf("nothing in %s has format %s, which earlier releases refuse (BK4)", pattern, format)
	}
}

func TestNS4_ANamespaceIsRestoredToEveryPointInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, dir := newSite(t, 2), t.TempDir()
		n := from.createWithLease("app")
		n.Put(strings.Repeat("x", mvcc.MaxKeyBytes), strings.Repeat("v", 1536<<10))
		from.kvctl("backup", "create", "--to", dir)
		following, interrupt := context.WithCancelCause(t.Context())
		var follower sync.WaitGroup
		follower.Go(func() { from.run(following, exit.OK, "", "backup", "follow", "--to", dir, "--every", "1s") })
		var times []string
		var states []nodetest.NamespaceContents
		remember := func() {
			time.Sleep(2 * time.Second)
			times = append(times, time.Now().Format(time.RFC3339Nano))
			time.Sleep(2 * time.Second)
			n.Must(&mvcc.ListLeases{}) // this finishes a deletion, as the first request after the restore will
			states = append(states, n.Contents())
		}
		remember()
		n.Must(&mvcc.Compact{Revision: n.Put(strings.Repeat("y", mvcc.MaxKeyBytes), strings.Repeat("w", 1536<<10))})
		if !n.Must(&mvcc.Delete{Span: mvcc.Span{Key: []byte("k"), End: []byte("l")}}).More {
			t.Fatal("the deletion took one step")
		}
		remember()
		n.Must(&mvcc.Revoke{ID: 7})
		remember()
		interrupt(exit.ErrInterrupted)
		follower.Wait()
		from.kvctl("backup", "verify", "--from", dir, "--read")
		from.wantFormat(filepath.Join(dir, "backups", "*"), "9")
		from.wantFormat(filepath.Join(dir, "changes", "*"), "9")

		to, seen := newSite(t, 3), n.Put("lost", "")
		to.kvctl("backup", "restore", "--from", dir, "--at", times[0])
		for i, at := range times {
			if i > 0 {
				to.kvctl("backup", "restore", "--from", dir, "--at", at, "--namespace", "app", "--overwrite")
			}
			to.etcd("app").WantRaised(states[i], seen)
			if got, want := to.etcd("app").AwaitPurge(), int64(i+2)*1600<<10; got > want {
				t.Errorf("the purge has left %d bytes", got)
			}
			seen = to.etcd("app").Put("lost", "")
		}
	})
}

func TestNS4_OneNamespaceIsRestoredAboveAllThatItReplaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := newSite(t, 2), t.TempDir()
		want := s.createWithLease("app").Contents()
		other := s.etcd("app2")
		other.Must(&mvcc.Create{ForImport: true})
		s.kvctl("backup", "create", "--to", dir)
		restore := func(code int, flags ...string) {
			t.Helper()
			s.run(t.Context(), code, "", append([]string{"backup", "restore", "--from", dir}, flags...)...)
		}
		restore(exit.Conflict, "--namespace", "app")
		restore(exit.NotFound, "--namespace", "ap")
		restore(exit.Usage, "--namespace", "App")
		restore(exit.Usage, "--into-namespace", "copy")
		restore(exit.Usage, "--namespace", "app", "--prefix", "k")
		restore(exit.OK, "--namespace", "app", "--if-absent")
		s.etcd("app").Want(want)

		restore(exit.OK, "--namespace", "app2", "--into-namespace", "half")
		if _, err := s.etcd("half").Try(&mvcc.ListLeases{}); !errors.Is(err, mvcc.ErrImporting) {
			t.Errorf("a restored part of an import: %v", err)
		}
		seen := other.Must(&mvcc.FinishImport{Revision: 1e12}).Revision
		restore(exit.OK, "--namespace", "app", "--into-namespace", "app2", "--overwrite")
		other.WantRaised(want, seen)

		seen = want.Revision
		for range 2 { // only the last head remains to tell of the earlier restore
			s.kvctl("namespace", "remove", "app", "--yes")
			restore(exit.OK, "--namespace", "app")
			s.etcd("app").WantRaised(want, seen)
			seen = s.etcd("app").Put("lost", "")
			time.Sleep(time.Millisecond)
		}
	})
}

func TestBK3_APartOfANamespaceServesNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := newSite(t, 1), t.TempDir()
		ctx := t.Context()
		n := s.createWithLease("default")
		n.Put("large", strings.Repeat("v", 1<<20))
		want, id := n.Contents(), strings.TrimSpace(s.kvctl("backup", "create", "--to", dir))
		manifest, err := backup.Load(ctx, locations.Dir(dir), id)
		s.must(nil, err)
		to := interrupted{restores.ClusterTarget{Client: s.kv, Timeout: time.Minute}}
		if _, err := restores.Restore(ctx, &backup.Past{Manifest: manifest}, locations.Dir(dir), nil, to, restores.RestoreOptions{}); !errors.Is(err, exit.ErrInterrupted) {
			t.Fatalf("the restore returns %v", err)
		}
		for _, r := range []mvcc.Request{&mvcc.ListLeases{}, &mvcc.Put{Key: []byte("k")}} {
			if _, err := n.Try(r); kverr.KindOf(err) != kverr.Unavailable {
				t.Errorf("%T: %v", r, err)
			}
		}
		s.kvctl("backup", "restore", "--from", dir, "--namespace", "default", "--if-absent")
		n.WantRaised(want, want.Revision)
	})
}

func TestNS4_ARecreatedShardRepeatsNoRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := newSite(t, 1), t.TempDir()
		n := s.createWithLease("default")
		want := n.Contents()
		s.kvctl("backup", "create", "--to", dir)
		seen := n.Put("lost", "")
		s.cluster.LoseReplicas(2)
		s.kvctl("shard", "recreate", "2", "--from", dir, "--yes")
		n.WantRaised(want, seen)

		s.cluster.LoseReplicas(3)
		s.cluster.MustRecreate(t, 3)
		for _, r := range []mvcc.Request{&mvcc.ListLeases{}, &mvcc.Put{Key: []byte("k")}} {
			if _, err := n.Try(r); !errors.Is(err, mvcc.ErrNoNamespace) {
				t.Errorf("%T takes the lost namespace for an empty one: %v", r, err)
			}
		}
		time.Sleep(time.Second)
		s.kvctl("namespace", "create", "default")
		n.WantRaised(nodetest.NamespaceContents{}, want.Revision) // the bubble's time precedes all namespaces
	})
}

func TestANamespaceRoundTripsThroughExportsAndDumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := newSite(t, 1), newSite(t, 2)
		file := filepath.Join(t.TempDir(), "all.ndjson")
		want := from.createWithLease("app").Contents()
		if got := from.kvctl("export", "--database", "0") + from.kvctl("scan"); got != "" {
			t.Errorf("database 0 has %.80s", got)
		}
		from.kvctl("export", "--file", file)
		to.run(t.Context(), exit.Usage, "", "import", file, "--database", "1")
		to.kvctl("import", file)
		to.etcd("app").WantRaised(want, want.Revision)
		to.etcd("app").AwaitPurge()
		to.kvctl("import", "--verify-only", file)
		seen := to.etcd("app").Put("k000000", "other")
		to.run(t.Context(), exit.Unhealthy, "", "import", "--verify-only", file)

		from.cluster.Servers[0].Stop()
		var dumped strings.Builder
		from.must(dump.Shard(&dumped, from.cluster.Servers[0].Image(), "/data", 2, time.Now()))
		to.load(exit.Conflict, dumped.String())
		to.load(exit.OK, dumped.String(), "--overwrite")
		to.etcd("app").WantRaised(want, seen)
	})
}

func TestA7_RestoredUsersKeepTheirNamespaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, dir := newSite(t, 1), t.TempDir()
		to := siteOf(t, nodetest.Options{Nodes: 1, Shards: 1, Seed: 2})
		from.kvctl("role", "set", "tenant", "--databases", "etcd", "--read-all")
		from.kvctl("user", "set", "early", "--roles", "tenant")
		from.kvctl("namespace", "create", "postgres")
		from.run(t.Context(), exit.Usage, "", "user", "set", "patroni", "--roles", "tenant")
		from.kvctl("user", "set", "patroni", "--roles", "tenant", "--namespace", "postgres")
		from.kvctl("user", "set", "named", "--roles", "tenant", "--namespace", "default")
		from.kvctl("user", "set", "late", "--roles", "")
		from.wantIn(from.kvctl("user", "show", "late"), "no namespace")
		from.kvctl("backup", "create", "--to", dir)
		to.kvctl("backup", "restore", "--from", dir)
		if got, want := to.kvctl("user", "list"), from.kvctl("user", "list"); !slices.Equal(sortedLines(got), sortedLines(want)) {
			t.Errorf("the restored users are\n%s\ninstead of\n%s", got, want)
		}
	})
}

func sortedLines(text string) []string { return slices.Sorted(strings.Lines(text)) }

func TestAMisspelledNamespaceOfAUserIsNoted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		s.kvctl("namespace", "create", "postgres")
		s.wantStderr(exit.OK, "there is no namespace postgers", "user", "set", "a", "--roles", "", "--namespace", "postgers")
		if _, stderr := s.outputs(t.Context(), exit.OK, "", "user", "set", "a", "--namespace", "postgres"); strings.Contains(stderr, "warning") {
			t.Error(stderr)
		}
	})
}
