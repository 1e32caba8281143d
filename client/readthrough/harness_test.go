package readthrough_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/client/readthrough"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	prefix   = "p/"
	loadTime = 300 * time.Millisecond
)

var errOrigin = errors.New("the origin has failed")

// world is a server and an origin with one value, in virtual time.
type world struct {
	*testing.T
	server  *kvtest.Server
	cfg     readthrough.Config[string] // of the processes that are started from now on
	value   atomic.Value
	loads   atomic.Int64
	log     strings.Builder
	callers sync.WaitGroup
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, server: kvtest.NewServer(t)}
		w.value.Store("old")
		w.cfg = readthrough.Config[string]{Prefix: prefix, TTL: time.Minute, Load: w.load, Logger: slog.New(slog.NewTextHandler(&w.log, nil))}
		defer w.callers.Wait()
		test(w)
	})
}

// load reads first and then takes its time. Some values stand for what else a loader can do.
func (w *world) load(context.Context, string) (string, error) {
	value := w.value.Load().(string)
	w.loads.Add(1)
	time.Sleep(loadTime)
	switch value {
	case "absent":
		return "", readthrough.ErrNotFound
	case "fail":
		return "", errOrigin
	case "panic":
		panic("a bug")
	case "slow":
		time.Sleep(5 * time.Second)
	case "hang":
		<-w.Context().Done()
	}
	return value, nil
}

type process struct {
	*readthrough.Cache[string]
	w      *world
	client *client.Client
}

func (w *world) start(opts ...client.Option) process {
	c := w.server.Client(append(opts, client.WithCache(1<<20), client.WithLeases(prefix))...)
	cache, err := readthrough.New(c, w.cfg)
	if err != nil {
		w.Fatal(err)
	}
	w.Cleanup(cache.Close)
	return process{cache, w, c}
}

// want checks that a Get returns a string or an error within some virtual time.
func (p process) want(want any, within time.Duration) {
	p.w.Helper()
	began := time.Now()
	got, err := p.Get(p.w.Context(), "k")
	wantErr, _ := want.(error)
	if !errors.Is(err, wantErr) || err == nil && got != want || time.Since(began) > within {
		p.w.Errorf("got %.20q, %v after %v; want %.20v within %v", got, err, time.Since(began), want, within)
	}
}

// expect is want in the background. It returns when the Get waits.
func (p process) expect(want any, within time.Duration) {
	p.w.callers.Go(func() { p.want(want, within) })
	synctest.Wait()
}

func (p process) change(value string) {
	p.w.value.Store(value)
	if err := p.Invalidate(p.w.Context(), "k"); err != nil {
		p.w.Error(err)
	}
}

func (w *world) wantLoads(want int64) {
	w.Helper()
	w.callers.Wait()
	if got := w.loads.Load(); got != want {
		w.Errorf("the origin was called %d times, want %d", got, want)
	}
}
