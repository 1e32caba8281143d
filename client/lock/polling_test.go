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
		s.FailNext(kvtest.Match{Kind: kvtest.Watch, Times: kvtest.Forever}, client.ErrOverloaded)
		held := acquire(t, s.Client())
		time.AfterFunc(10*time.Second, func() { _ = held.Unlock(t.Context()) })
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		l, err := Lock(ctx, s.Client(), key)
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Unlock(ctx); err != nil {
			t.Error(err)
		}
	})
}
