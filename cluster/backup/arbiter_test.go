package backup_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/s3test"
)

// explorer makes every sequence of choices once, depth first.
type explorer struct {
	chosen, options []int
	next            int
}

func (e *explorer) choose(options int) int {
	if e.next == len(e.chosen) {
		e.chosen, e.options = append(e.chosen, 0), append(e.options, options)
	}
	e.next++
	return e.chosen[e.next-1]
}

func (e *explorer) advance() bool {
	for last := len(e.chosen) - 1; last >= 0; last-- {
		if e.chosen[last]++; e.chosen[last] < e.options[last] {
			e.chosen, e.options, e.next = e.chosen[:last+1], e.options[:last+1], 0
			return true
		}
	}
	return false
}

// modelLocation lets other sites act before each listing and write. A listing may be outdated, and a write
// may be repeated because its response was lost.
type modelLocation struct {
	locations.Storage
	*explorer
	names   []string // in the order of their writes
	objects map[string][]byte
	pause   func()
}

func (l *modelLocation) List(context.Context, string) ([]locations.Object, error) {
	return []locations.Object{{Name: locations.ManifestPrefix + "20270101T000000.000Z-" + strings.Repeat("0", backup.SumInName) + backup.ManifestSuffix}}, nil
}

func (l *modelLocation) NamesAfter(context.Context, string, string) ([]string, error) {
	l.pause()
	return l.names[:l.choose(len(l.names)+1)], nil
}

func (l *modelLocation) Get(_ context.Context, name string) ([]byte, error) {
	if l.objects[name] == nil {
		panic("NFS would remember that " + name + " is missing")
	}
	return l.objects[name], nil
}

func (l *modelLocation) PutNew(_ context.Context, name string, data []byte) error {
	if l.pause(); l.objects[name] != nil {
		return fs.ErrExist
	}
	l.names, l.objects[name] = append(l.names, name), data
	return []error{nil, fs.ErrExist}[l.choose(2)]
}

// contender is a command or a running primary. It reports whether its cluster may serve.
type contender func(a *backup.Arbiter, self string) bool

func (l *modelLocation) race(contenders []contender) (winners []int) {
	var running []func() (struct{}, bool)
	for i, run := range contenders {
		step, stop := iter.Pull(func(yield func(struct{}) bool) {
			var pause func()
			pause = func() { yield(struct{}{}); l.pause = pause }
			if l.pause = pause; run(&backup.Arbiter{Location: l, Cluster: "old"}, fmt.Sprint("standby", i)) {
				winners = append(winners, i)
			}
		})
		defer stop()
		step()
		running = append(running, step)
	}
	for len(running) > 0 {
		i := l.choose(len(running))
		if _, more := running[i](); !more {
			running = slices.Delete(running, i, i+1)
		}
	}
	return winners
}

func TestSB7_EveryInterleavingHasOneWinner(t *testing.T) {
	const demotion = 5
	ctx := t.Context()
	wins := func(_ backup.Decision, err error) bool { return err == nil }
	cancel := func(a *backup.Arbiter, _ string) bool {
		s, err := a.Defend(ctx, demotion+1)
		return err == nil && s.Successor == ""
	}
	lossless := func(a *backup.Arbiter, self string) bool {
		s, err := a.Read(ctx)
		return err == nil && s.Successor == "" && s.Resumed < demotion && wins(a.Claim(ctx, s.Decision, backup.Decision{Primary: self}, true))
	}
	failOver := func(a *backup.Arbiter, self string) bool {
		s, err := a.Read(ctx)
		if err != nil || s.Successor != "" {
			return false
		}
		challenge, err := a.Challenge(ctx, s.Decision, self)
		return err == nil && wins(a.Claim(ctx, challenge, backup.Decision{Primary: self}, false))
	}
	answer := func(a *backup.Arbiter, _ string) bool {
		s, err := a.Defend(ctx, 0)
		return err == nil && s.Successor == "" && s.Epoch > 0
	}
	demoted := func(a *backup.Arbiter, self string) bool { answer(a, self); return false }
	for name, contenders := range map[string][]contender{
		"two switches and a cancellation": {lossless, lossless, cancel},
		"two failovers and a switch":      {failOver, failOver, lossless},
		"a failover and an answer":        {failOver, answer},
		"a switch and an answer":          {failOver, lossless, demoted},
	} {
		e, won, runs := new(explorer), make(map[int]bool), 0
		for more := true; more; more = e.advance() {
			l := &modelLocation{explorer: e, objects: make(map[string][]byte)}
			winners := l.race(contenders)
			if len(winners) != 1 {
				t.Fatalf("%s: the winners are %v after the choices %v, with %s", name, winners, e.chosen, l.objects)
			}
			won[winners[0]], runs = true, runs+1
		}
		if t.Logf("%s: %d interleavings", name, runs); len(won) < 2 {
			t.Errorf("%s: only %v can win", name, won)
		}
	}
}

func TestADirectoryWritesConditionally(t *testing.T) {
	ctx, dir := t.Context(), locations.Dir(t.TempDir())
	first, second := dir.PutNew(ctx, "a", []byte("1")), dir.PutNew(ctx, "a", []byte("2"))
	data, _ := dir.Get(ctx, "a")
	names, err := dir.NamesAfter(ctx, "", "")
	if errors.Join(first, err) != nil || !errors.Is(second, fs.ErrExist) || string(data) != "1" || len(names) != 1 {
		t.Errorf("after %v and %v, the file has %q and the directory %q: %v", first, second, data, names, err)
	}
}

func TestS3WritesConditionally(t *testing.T) {
	for want, statuses := range map[error][]int{
		nil:                   {http.StatusConflict, http.StatusOK},
		fs.ErrExist:           {http.StatusConflict, http.StatusPreconditionFailed},
		errors.ErrUnsupported: {http.StatusNotImplemented},
	} {
		answers := make(chan int, len(statuses))
		for _, status := range statuses {
			answers <- status
		}
		close(answers)
		server, _ := s3test.Listen(t, func(w http.ResponseWriter, r *http.Request) {
			if status := <-answers; r.Header.Get("If-None-Match") == "*" && status != http.StatusOK {
				s3test.Answer(status, "Refused")(w, r)
			}
		})
		if err := openStore(t, server).PutNew(t.Context(), "a", nil); !errors.Is(err, want) {
			t.Errorf("after %v: got %v, want %v", statuses, err, want)
		}
	}
}
