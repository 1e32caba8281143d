package lock

import (
	"context"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

func TestAWaiterThatCannotWatchPolls(t *testing.T) {
	bubble(t, func(t *testing.T, s *kvtest.Server) {
		refusals := s.FailNext(kvtest.Match{Kind: kvtest.Watch, Times: kvtest.Forever}, client.ErrOverloaded)
		held := acquire(t, s.Client())
		released := time.Now().Add(10 * time.Second)
		time.AfterFunc(time.Until(released), func() { release(t, held) })
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		l, err := Lock(ctx, s.Client(), key)
		if err != nil {
			t.Fatal(err)
		}
		if delay := time.Since(released); delay < 0 || delay > 5*time.Second {
			t.Errorf("the waiter got the lock %v after its release", delay)
		}
		if l.Token() <= held.Token() || refusals.Hits() == 0 {
			t.Errorf("token %d follows %d, after %d refused watches", l.Token(), held.Token(), refusals.Hits())
		}
		if err := l.Unlock(ctx); err != nil {
			t.Error(err)
		}
	})
}
