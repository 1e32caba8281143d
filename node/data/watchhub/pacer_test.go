package watchhub

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
)

// pacedStream is one of many streams that watch "hot/", and the only one that watches "own/".
type pacedStream struct {
	node   *testNode
	stream *Stream
	cancel context.CancelFunc
	events chan int // of each batch; closed when Next fails
}

// withPausedStream runs a test on a stream that has just sent a change of "hot/".
func withPausedStream(t *testing.T, streams int, test func(*testing.T, *pacedStream)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		p := &pacedStream{node: newTestNode(1, 4<<10), cancel: cancel, events: make(chan int, 100)}
		defer p.node.hub.Close()
		for range streams {
			p.stream = p.node.hub.NewStream(Heartbeat, nil)
			defer p.stream.Close()
			p.node.create(t, p.stream, prefixRequest(1, "hot"))
		}
		p.node.create(t, p.stream, prefixRequest(2, "own"))
		go func() {
			defer close(p.events)
			for batch, err := p.stream.Next(ctx); err == nil; batch, err = p.stream.Next(ctx) {
				p.events <- len(batch.Events)
			}
		}()
		defer synctest.Wait()
		defer cancel()
		p.want(t, "the starts", 2)
		p.write("hot/key")
		p.want(t, "the first change", 1)
		test(t, p)
	})
}

func (p *pacedStream) write(key string) {
	p.node.write(state.ChangePut, key)
	synctest.Wait()
}

// want checks how many events the stream sends without any time passing.
func (p *pacedStream) want(t *testing.T, what string, events int) {
	t.Helper()
	synctest.Wait()
	got := 0
	for len(p.events) > 0 {
		got += <-p.events
	}
	if got != events {
		t.Errorf("%s: %d events were sent, want %d", what, got, events)
	}
}

func TestChangesWithAWideFanOutShareABatch(t *testing.T) {
	for streams, pause := range map[int]time.Duration{wideFanOut: time.Millisecond, 1100: maxPause} {
		withPausedStream(t, streams, func(t *testing.T, p *pacedStream) {
			p.write("hot/key")
			p.write("hot/key")
			p.want(t, "during the pause", 0)
			time.Sleep(pause)
			p.want(t, "after the pause", 2)
			time.Sleep(pause)
			p.write("hot/key")
			p.want(t, "after a quiet period", 1)
		})
	}
}

func TestANarrowFanOutIsNotPaced(t *testing.T) {
	withPausedStream(t, wideFanOut-1, func(t *testing.T, p *pacedStream) {
		p.write("hot/key")
		p.want(t, "the second change", 1)
	})
}

func TestOtherWorkEndsAPause(t *testing.T) {
	for name, test := range map[string]func(*testing.T, *pacedStream){
		"another change": func(t *testing.T, p *pacedStream) {
			p.write("hot/key")
			p.write("own/key")
			p.want(t, "both changes", 2)
		},
		"a new watch": func(t *testing.T, p *pacedStream) {
			r := prefixRequest(3, "new")
			r.Arcs[0].FromNow = true
			p.node.create(t, p.stream, r)
			p.want(t, "its start", 1)
		},
		"a full queue": func(t *testing.T, p *pacedStream) {
			changes := 0
			for ; p.node.hub.Stats().FellBehind < wideFanOut && len(p.events) == 0; changes++ {
				p.write("hot/key")
			}
			if len(p.events) == 0 {
				t.Errorf("the stream holds back %d changes", changes)
			}
		},
		"cancellation": func(t *testing.T, p *pacedStream) {
			p.cancel()
			synctest.Wait()
			select {
			case <-p.events:
			default:
				t.Error("Next has not returned")
			}
		},
	} {
		t.Run(name, func(t *testing.T) { withPausedStream(t, wideFanOut, test) })
	}
}
