package storage

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

// The state database is asked how it does about each second, and more often the more
// is applied, or while puts are refused: a stall must not come between two looks.
func TestTheStateIsAskedMoreOftenUnderLoad(t *testing.T) {
	p, total := &Sampler{wake: make(chan struct{}, 1)}, uint64(0)
	nearStall := false
	asked := func(looks int, applied uint64) (times int) {
		for range looks {
			total += applied
			p.Poll(total, 8000, nearStall)
			select {
			case <-p.wake:
				times++
			default:
			}
		}
		return times
	}
	// At every tenth look, and for each eighth of a memtable that was applied.
	for _, c := range []struct {
		applied uint64
		want    int
	}{{0, 10}, {10, 10}, {250, 30}, {999, 50}, {1000, 100}, {5000, 100}} {
		if got := asked(100, c.applied); got != c.want {
			t.Errorf("%d bytes between two looks: asked %d times in 100; want %d", c.applied, got, c.want)
		}
	}
	nearStall = true
	if got := asked(100, 0); got != 100 {
		t.Errorf("while puts are refused: asked %d times in 100", got)
	}
}

// A disk that hangs holds up nobody who asks for figures, and not for longer than
// they are willing to wait.
func TestSamplerDoesNotWaitForAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hang chan struct{}
		reads := 0
		p := NewSampler(func(Databases) Databases {
			at := time.Now()
			if hang != nil {
				<-hang
			}
			reads++
			return Databases{At: at, Log: &pebble.Metrics{}}
		})
		defer p.Close()
		first := p.Get(time.Second)
		if again := p.Get(time.Second); again.At != first.At || reads != 1 {
			t.Fatalf("a fresh sample was taken again: %d reads", reads)
		}
		time.Sleep(2 * SampleAge)
		second := p.Get(time.Second)
		if !second.At.After(first.At) || reads != 2 {
			t.Fatalf("an old sample was not replaced: %d reads", reads)
		}

		hang = make(chan struct{})
		time.Sleep(2 * SampleAge)
		began := time.Now()
		stale := p.Get(100 * time.Millisecond)
		if took := time.Since(began); took != 100*time.Millisecond || stale.At != second.At {
			t.Fatalf("with a hung disk: after %s the sample of %s", took, stale.At)
		}
		close(hang)
		synctest.Wait()
		if now := p.Get(0); !now.At.After(second.At) {
			t.Fatal("the sample of a disk that is back was dropped")
		}
	})
}
