package command

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// Virtual time does not pass during a computation, so the commands sleep instead.
func TestATransactionEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := []byte("k")
		slow := apply(func(v *View) protocol.Value {
			time.Sleep(300 * time.Millisecond)
			return protocol.Int(len(v.read(key).value))
		})
		ctx, cancel := context.WithTimeoutCause(t.Context(), 5*time.Second, errors.New("too slow"))
		defer cancel()
		v, start := NewView(testEnv, [][]byte{key}, []*kvv1.Answer{{}}, Source{}), time.Now()
		v.RunAll(ctx, slices.Repeat([]Plan{slow}, 3000))
		if took := time.Since(start); took > 6*time.Second || !strings.Contains(string(v.Aborted().Text), "(too slow); nothing was written") {
			t.Errorf("the transaction took %v and ended with %q", took, v.Aborted().Text)
		}
		if v.Context(t.Context()) != ctx {
			t.Error("a script in the transaction would outlive it")
		}
	})
}
