package drill

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/harness"
)

// These tests report how background work and clients share a cluster. They assert only that the work is done.

const backgroundRounds = 5

func (s *site) fill(prefix string, keys int) {
	kv := s.Client(client.WithTimeout(time.Minute))
	defer kv.Close()
	pairs := make([]client.KV, keys)
	for i := range pairs {
		pairs[i] = client.KV{Key: fmt.Sprint(prefix, i), Value: fmt.Appendf(nil, "%0100d", i)}
	}
	for batch := range slices.Chunk(pairs, 5000) {
		_, err := kv.PutMany(s.T.Context(), batch)
		harness.Check(s.T, err)
	}
}

// callUntil has callers repeat a call until stop, which returns their calls per second.
func callUntil(t *testing.T, callers int, call func(n int64) error) (stop func() float64) {
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	var calls atomic.Int64
	for range callers {
		all.Go(func() {
			for ctx.Err() == nil {
				if err := call(calls.Add(1)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	began := time.Now()
	return func() float64 {
		defer all.Wait()
		cancel()
		return float64(calls.Load()) / time.Since(began).Seconds()
	}
}

func logMedian(t *testing.T, what string, ratios []float64) {
	slices.Sort(ratios)
	t.Logf("%s: median %.2f of %.2f", what, ratios[len(ratios)/2], ratios)
}

func TestMeasureDeleteBesideATrickle(t *testing.T) {
	const keys = 200_000
	s := newSite(t, 0)
	s.fill("app/", 100)
	kv, tick := s.Client(), time.Tick(time.Second/50)
	stop := callUntil(t, 8, func(n int64) error {
		<-tick
		_, err := kv.Get(t.Context(), fmt.Sprint("app/", n%100))
		return err
	})
	defer stop()
	var ratios []float64
	for round := range backgroundRounds {
		var took [2]float64
		for _, i := range []int{round % 2, 1 - round%2} {
			prefix := fmt.Sprint("old", round, "-", i, "/")
			s.fill(prefix, keys)
			harness.Pause(t.Context(), 2*time.Second) // the nodes forget that load
			began := time.Now()
			s.Must(0, append([]string{"delete-range", prefix, "--yes"}, [][]string{{"--rate=0"}, nil}[i]...)...).Wants(t, fmt.Sprint(keys))
			took[i] = time.Since(began).Seconds()
		}
		ratios = append(ratios, took[0]/took[1])
	}
	logMedian(t, "the speed beside 50 gets per second, relative to --rate 0", ratios)
}

func TestMeasureClientsBesideBackgroundWork(t *testing.T) {
	const window = 6 * time.Second
	s := newSite(t, 0)
	s.fill("old/", 500_000)
	s.Must(0, "backup", "create", "--to", s.location)
	kv := s.Client()
	var done atomic.Int64
	stop := callUntil(t, 64, func(n int64) error {
		defer done.Add(1)
		_, put := kv.Put(t.Context(), fmt.Sprint("app/", n%10_000), make([]byte, 100))
		_, get := kv.Get(t.Context(), fmt.Sprint("app/", n%10_000))
		return errors.Join(put, get)
	})
	defer stop()
	rate := func() float64 {
		harness.Pause(t.Context(), window/3)
		done.Store(0)
		harness.Pause(t.Context(), window)
		return float64(done.Load())
	}
	var ratios []float64
	for round := range backgroundRounds {
		alone := rate()
		work := []*harness.Command{
			s.Begin("delete-range", "old/", "--yes"),
			s.Begin("cluster", "verify"),
			s.Begin("backup", "restore", "--from", s.location, "--prefix", "old/", "--into-prefix", fmt.Sprint("new", round, "/")),
		}
		ratios = append(ratios, rate()/alone)
		for _, command := range work {
			harness.Check(t, command.Cmd.Process.Signal(os.Interrupt))
			if result := command.Wait(); result.Code != 130 {
				t.Errorf("some work has not lasted for the whole measurement: %v", result)
			}
		}
	}
	logMedian(t, "the rate of 64 callers beside a delete, a verification and a restore", ratios)
}
