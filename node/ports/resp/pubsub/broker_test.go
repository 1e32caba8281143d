package pubsub

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

var errNoMemory = errors.New("no memory")

func newBroker(memory int64) *Broker {
	return New(Options{Memory: clientmem.NewPool(memory, func() error { return errNoMemory })})
}

func TestTopicsAreBoundedAndFreed(t *testing.T) {
	for _, tc := range []struct {
		name   string
		kind   Kind
		memory int64
		want   int
	}{
		{"by memory", Channel, 100 * topicShare * (topicOverhead + 6), 100},
		{"by prefix", Pattern, 1 << 30, maxSiblings},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b := newBroker(tc.memory)
			var sessions []*Session
			for i := range tc.want + 1 {
				s := b.NewSession(t.Context(), Client{Memory: b.opts.Memory.NewAccount()})
				if err := s.Subscribe(Topic{tc.kind, fmt.Sprintf("c*%04d", i)}); (err == nil) != (i < tc.want) {
					t.Fatalf("subscription %d returned %v; the limit is %d", i+1, err, tc.want)
				}
				sessions = append(sessions, s)
			}
			if err := sessions[tc.want].Subscribe(Topic{tc.kind, "c*0000"}); err != nil {
				t.Errorf("an existing topic was refused: %v", err)
			}
			for _, s := range sessions {
				s.Close()
			}
			if topics, prefixes := b.TopicCount(tc.kind), b.index.byPrefix.Len(); topics+prefixes+b.localBytes != 0 {
				t.Errorf("%d topics, %d prefixes and %d bytes remain", topics, prefixes, b.localBytes)
			}
		})
	}
}

func TestNoMessageFollowsOneThatDidNotFit(t *testing.T) {
	b, channel := newBroker(1<<20), Topic{Channel, "c"}
	var reason error
	s := b.NewSession(t.Context(), Client{Memory: b.opts.Memory.NewAccount(), Wake: func() {}, Disconnect: func(err error) { reason = err }})
	if err := s.Subscribe(channel); err != nil {
		t.Fatal(err)
	}
	s.Publish(channel, make([]byte, 1<<20))
	s.Publish(channel, []byte("small"))
	s.Receive(func(d Delivery) error { t.Errorf("received %.10q", d.Payload); return nil })
	if !errors.Is(reason, errNoMemory) {
		t.Errorf("the reason for the disconnection is %v", reason)
	}
}

// A peer sends messages as soon as it knows of a topic, which may be before it reports those that were missed.
func TestPS3_ALinkDeliversNothingBeforeItIsEstablished(t *testing.T) {
	b := newBroker(1 << 20)
	s := b.NewSession(t.Context(), Client{Memory: b.opts.Memory.NewAccount(), Wake: func() { t.Error("the message was delivered") }})
	if err := s.Subscribe(Topic{Channel, "c"}); err != nil {
		t.Fatal(err)
	}
	message := &peerv1.PubSubEvent{Type: peerv1.PubSubEvent_TYPE_MESSAGE, Name: []byte("c")}
	if err := b.apply(newLink(t.Context(), &peer{}), message); err != nil {
		t.Fatal(err)
	}
}

func TestPS3_MissedMessagesAreNotConfirmedBeforeTheyAreReported(t *testing.T) {
	b := newBroker(1 << 20)
	b.history.add(Topic{Channel, "c"})
	l := newLink(t.Context(), &peer{})
	early := b.sendLocked(l, &peerv1.PubSubEvent{Type: peerv1.PubSubEvent_TYPE_CHECKPOINT})
	b.reportMissedLocked(l)
	for want := range uint64(2) {
		l.finish(&peerv1.PubSubFrame{Acknowledged: early + want})
		if got := l.lastConfirmed(); got != want {
			t.Errorf("%d events confirm %d messages, want %d", early+want, got, want)
		}
	}
}

func TestPS1_ANodeThatDidNotConfirmIsNoLongerCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, channel, l := newBroker(1<<20), Topic{Channel, "c"}, newLink(t.Context(), &peer{})
		b.attach(l)
		b.setInterestLocked(l, b.index.findOrAdd(channel), 1)
		s := b.NewSession(t.Context(), Client{Memory: b.opts.Memory.NewAccount()})
		s.Publish(channel, nil)
		receivers := make(chan int)
		go func() {
			s.Flush()
			receivers <- b.Receivers(channel)
		}()
		l.fail(errLeft)
		synctest.Wait() // The goroutine of the link has not run yet.
		b.detachLocked(l)
		if n := <-receivers; n != 0 {
			t.Errorf("%d receivers are counted after the flush", n)
		}
	})
}
