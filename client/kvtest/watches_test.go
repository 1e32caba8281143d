package kvtest

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/client"
)

// pulled is a watch whose loop runs only when the test asks for a notification.
type pulled func() (client.Changes, error, bool)

func pull(t *testing.T, c *client.Client, keys []client.Keys, opts ...client.WatchOption) pulled {
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	next, stop := iter.Pull2(c.WatchMany(ctx, keys, opts...))
	t.Cleanup(func() { stop(); cancel() })
	return next
}

func (p pulled) next(t *testing.T, kind client.ChangesKind) client.Changes {
	t.Helper()
	ch, err, _ := p()
	if err != nil || ch.Kind != kind {
		t.Fatalf("got kind %d and %v, want kind %d", ch.Kind, err, kind)
	}
	return ch
}

func established(t *testing.T, c *client.Client, keys []client.Keys, opts ...client.WatchOption) pulled {
	p := pull(t, c, keys, opts...)
	p.next(t, client.Progress)
	return p
}

func prefixes(all ...string) (keys []client.Keys) {
	for _, p := range all {
		keys = append(keys, client.Prefix(p))
	}
	return keys
}

// onStream calls f before each stream is opened, which fails if f does.
func onStream(f func(method string) error) client.Option {
	return client.WithDialOptions(grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn,
		method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		if err := f(method); err != nil {
			return nil, err
		}
		return open(ctx, desc, cc, method, opts...)
	}))
}

func TestWatchMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewServer(t).Client()
		keys := prefixes("{t}c", "{t}a", "{t}aa")
		all, other := established(t, c, keys), established(t, c, keys)
		deletes := established(t, c, keys, client.OnlyEvents(client.EventDelete))
		bare := established(t, c, prefixes("{t}b"), client.KeysOnly())
		put(t, c, "{t}a0", "0")
		v := []byte("1")
		must[client.TxnResult](t)(c.Batch(t.Context(), client.OpPut("{t}aa", v), client.OpPut("{t}b", v), client.OpDelete("{t}c")))
		text := func(p pulled) string {
			var texts []string
			for _, e := range p.next(t, client.ChangeSet).Events {
				texts = append(texts, describe(e))
				clear(e.Value) // the other watches must not see this
			}
			return strings.Join(texts, ", ")
		}
		for _, p := range []pulled{all, other} {
			want(t, "a put", text(p), "put {t}a0=0")
			want(t, "a batch", text(p), "put {t}aa=1, delete {t}c")
		}
		want(t, "only deletes", text(deletes), "delete {t}c")
		want(t, "keys only", text(bare), "put {t}b=")
	})
}

func TestIdleWatchesShareAStreamAndFollowItsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var streams atomic.Int32
		c := NewServer(t, WithShards(16), WithWatchHistory(2)).Client(onStream(func(method string) error {
			if strings.Contains(method, "Watch") {
				streams.Add(1)
			}
			return nil
		}))
		first := established(t, c, prefixes("w"))
		time.Sleep(2 * time.Second)
		const watches = 50
		before := runtime.NumGoroutine()
		for i := range watches {
			established(t, c, prefixes(fmt.Sprint("idle", i)))
		}
		for i := range 100 {
			put(t, c, fmt.Sprint("other", i), "")
			synctest.Wait() // the history is too short for the node to fall behind
		}
		time.Sleep(3 * time.Second)
		want(t, "streams", streams.Load(), 1)
		if more := runtime.NumGoroutine() - before; more > watches+watches/2 { // iter.Pull2 has one for each
			t.Errorf("%d idle watches have %d goroutines", watches, more)
		}
		put(t, c, "w1", "")
		// The starting position has left the history of most shards.
		token := first.next(t, client.ChangeSet).Token
		resumed := pull(t, c, prefixes("w"), client.From(token))
		time.AfterFunc(time.Second, func() { _, _ = c.Put(t.Context(), "w2", nil) })
		want(t, "the next key", resumed.next(t, client.ChangeSet).Events[0].Key, "w2")
	})
}

func TestP6_AResetOfSeveralRangesRepeatsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewServer(t, WithShards(1), WithWatchHistory(3)).Client()
		keys := prefixes("a", "c")
		token := pull(t, c, keys).next(t, client.Progress).Token
		for _, key := range []string{"a1", "b1", "c1", "b2", "b3"} {
			put(t, c, key, "")
		}
		p := pull(t, c, keys, client.From(token), client.WithResync())
		a := p.next(t, client.Reset)
		put(t, c, "c2", "") // between the two snapshots
		put(t, c, "a2", "")
		second := p.next(t, client.Reset)
		want(t, "covered", fmt.Sprint(a.Covers("a9"), a.Covers("c1"), second.Covers("a9"), second.Covers("c1")), "true false false true")
		want(t, "items", fmt.Sprint(len(a.Items), len(second.Items)), "1 2")
		want(t, "the token of the first Reset", a.Token.String(), token.String())
		want(t, "the next key", p.next(t, client.ChangeSet).Events[0].Key, "a2")
	})
}

func TestAWatchAtALimitStallsAndNamesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewServer(t, WithShards(1))
		limit := s.FailNext(Match{Kind: Watch, Times: Forever}, client.ErrOverloaded)
		p := pull(t, s.Client(), prefixes("a"), client.WithStalls())
		if err := p.next(t, client.Stalled).Err; !errors.Is(err, client.ErrUnavailable) || !strings.Contains(err.Error(), "injected") {
			t.Errorf("the cause is %v", err)
		}
		limit.Lift()
		p.next(t, client.Resumed)
		p.next(t, client.Progress)
	})
}
