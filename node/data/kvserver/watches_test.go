package kvserver

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
)

// createWatches opens a stream with one watch of all keys for each id, and returns its first event.
func (e *env) createWatches(ids ...uint64) (kvv1.Watches_StreamClient, *kvv1.WatchEvent) {
	e.t.Helper()
	rpc, err := kvv1.NewWatchesClient(e.raw).Stream(e.t.Context())
	if err != nil {
		e.t.Fatal(err)
	}
	commands := &kvv1.WatchCommands{}
	for _, id := range ids {
		commands.Creates = append(commands.Creates, &kvv1.WatchCreate{Id: id, Ranges: []*kvv1.WatchRange{{}}, Arcs: []*kvv1.WatchArc{{Slots: upperSlots}}})
	}
	err = rpc.Send(commands)
	for err == nil {
		var frame *kvv1.WatchEvents
		if frame, err = rpc.Recv(); len(frame.GetEvents()) > 0 {
			return rpc, frame.Events[0]
		}
	}
	e.t.Fatal(err)
	return nil, nil
}

func TestRevocationEndsIdleWatches(t *testing.T) {
	var version, checks atomic.Uint64
	inBubble(t, func(o *Options) {
		o.PermissionsVersion = version.Load
		o.AuthorizeRange = func(context.Context, Verb, []byte, []byte) error {
			if checks.Add(1); version.Load() > 0 {
				return kverr.New(kverr.Denied, "revoked")
			}
			return nil
		}
	}, func(e *env) {
		shared, _ := e.createWatches(1, 2)
		time.Sleep(3500 * time.Millisecond)
		if checks.Load() != 2 {
			t.Errorf("two idle watches were checked %d times", checks.Load())
		}
		single := e.watch(&kvv1.WatchRequest{Shard: 3, Slots: upperSlots})
		single.expect("0")
		version.Add(1)
		if _, err := single.rpc.Recv(); err == nil {
			t.Error("KV.Watch continues")
		}
		var err error
		for frames := 0; err == nil && frames < 10; frames++ {
			_, err = shared.Recv()
		}
		if !errors.Is(wire.ErrorFromStatus(err, wire.Unsent), kverr.Unavailable) {
			t.Errorf("the shared stream ended with %v", err)
		}
		if _, event := e.createWatches(1); event.GetEnded().GetError().GetKind() != kvv1.ErrorKind_ERROR_KIND_DENIED {
			t.Errorf("creating the watch again gave %v", event)
		}
	})
}

func TestARefusedWatchIsRememberedForTheStatus(t *testing.T) {
	inBubble(t, func(o *Options) { o.Limits.MaxNodeWatches = 1 }, func(e *env) {
		_, event := e.createWatches(1, 2)
		scans, watches := e.server.Refusals()
		if scans != "" || !strings.Contains(watches, "limit of 1 watches") || event.GetEnded().GetError().GetMessage() != watches {
			t.Errorf("the client got %v, and the status has %q and %q", event, scans, watches)
		}
		time.Sleep(refusalMemory + time.Second)
		if _, watches = e.server.Refusals(); watches != "" {
			t.Errorf("the status still has %q", watches)
		}
	})
}

func TestAWatchThatIsRefusedForMemoryIsRememberedForTheStatus(t *testing.T) {
	inBubble(t, func(*Options) {}, func(e *env) {
		pool := e.server.Memory()
		pool.Adjust(int(pool.Limit()))
		defer pool.Adjust(-int(pool.Limit()))
		_, event := e.createWatches(1)
		if _, watches := e.server.Refusals(); !strings.Contains(watches, "--max-client-memory") || event.GetEnded().GetError().GetMessage() != watches {
			t.Errorf("the client got %v, and the status has %q", event, watches)
		}
	})
}
