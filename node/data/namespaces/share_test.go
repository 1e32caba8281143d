package namespaces

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/shardmap"
)

// stalledShard counts the commands that reach it, and answers none until it is resumed.
type stalledShard struct {
	Executor // no test scans

	arrived atomic.Int64
	resumed chan struct{}
	client  *Client
	callers sync.WaitGroup
}

func (s *stalledShard) Do(context.Context, []*kvv1.Operation, executor.Mode) []*kvv1.Answer {
	s.arrived.Add(1)
	<-s.resumed
	return []*kvv1.Answer{{}}
}

func (*stalledShard) Map() *shardmap.Map { return nil }

func (s *stalledShard) start(name string, r mvcc.Request) {
	s.callers.Go(func() { _, _ = s.client.Open(name).Do(context.Background(), r) })
	synctest.Wait()
}

func (s *stalledShard) resume() {
	close(s.resumed)
	s.callers.Wait()
}

const flooders = 8

// besideAFlood runs a test while namespace busy sends puts that are larger than its share.
func besideAFlood(t *testing.T, test func(*testing.T, *stalledShard)) {
	synctest.Test(t, func(t *testing.T) {
		s := &stalledShard{resumed: make(chan struct{})}
		s.client = New(s, nil)
		for range flooders {
			s.start("busy", &mvcc.Put{Key: []byte("k"), Value: make([]byte, shareBytes)})
		}
		test(t, s)
	})
}

func TestNS3_AFloodWaitsOutsideTheShard(t *testing.T) {
	besideAFlood(t, func(t *testing.T, s *stalledShard) {
		if got := s.arrived.Load(); got != 1 {
			t.Errorf("%d puts are in flight, want 1", got)
		}
		s.resume()
		if got := s.arrived.Load(); got != flooders {
			t.Errorf("%d puts arrived in the end, want %d", got, flooders)
		}
	})
}

func TestNS3_AFloodDelaysOnlyItsOwnAdditions(t *testing.T) {
	for _, c := range []struct {
		name, namespace string
		request         mvcc.Request
	}{
		{"a neighbor's put", "quiet", &mvcc.Put{Key: []byte("k")}},
		{"a read", "busy", &mvcc.Status{}},
		{"a compaction", "busy", &mvcc.Compact{Revision: 1}},
	} {
		besideAFlood(t, func(t *testing.T, s *stalledShard) {
			defer s.resume()
			before := s.arrived.Load()
			s.start(c.namespace, c.request)
			if s.arrived.Load() == before {
				t.Errorf("%s waits", c.name)
			}
		})
	}
}

func TestAWriteWithoutADeadlineStopsWaitingForItsShare(t *testing.T) {
	besideAFlood(t, func(t *testing.T, s *stalledShard) {
		defer s.resume()
		_, err := s.client.Open("busy").Do(context.Background(), &mvcc.Put{Key: []byte("k")})
		if !errors.Is(err, kverr.Deadline) {
			t.Errorf("the error is %v", err)
		}
	})
}
