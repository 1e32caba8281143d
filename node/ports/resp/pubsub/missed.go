package pubsub

import (
	"fmt"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
)

// This file finds the subscribers that have missed a message while a link was down (PS3).
//
// A peer confirms a message by acknowledging any event that was queued with it or after it. The link was
// then still up at both ends, so the message has reached everyone who had subscribed before it.

// reportMissedLocked establishes a link whose peer has announced all its topics.
func (b *Broker) reportMissedLocked(l *link) {
	channels, known := b.history.after(l.peer.confirmed)
	missed := make(map[Topic]bool)
	for _, channel := range channels {
		for a := range b.index.matching(channel) {
			if a.remote[l] > 0 {
				missed[a.topic] = true
			}
		}
	}
	for topic := range missed {
		l.enqueue(&peerv1.PubSubEvent{Type: peerv1.PubSubEvent_TYPE_MISSED, Kind: uint32(topic.Kind), Name: []byte(topic.Name)})
	}
	l.reported = true
	b.sendLocked(l, &peerv1.PubSubEvent{Type: peerv1.PubSubEvent_TYPE_ESTABLISHED, Published: !known || len(missed) > 0, Listed: known})
}

// sendLocked queues an event whose acknowledgment confirms all messages so far, and returns its number.
func (b *Broker) sendLocked(l *link, e *peerv1.PubSubEvent) uint64 {
	if l.reported { // Before the report, the peer would confirm the messages that it has missed.
		l.covered = b.history.published
	}
	return l.enqueueCovering(e, l.covered)
}

// sendCheckpoints lets the peers confirm the messages for which they have no subscribers.
func (b *Broker) sendCheckpoints() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, l := range b.links {
		if l.covered < b.history.published {
			b.sendLocked(l, &peerv1.PubSubEvent{Type: peerv1.PubSubEvent_TYPE_CHECKPOINT})
		}
	}
}

// dropMissedLocked disconnects the subscribers of a topic that a peer has reported.
func (b *Broker) dropMissedLocked(from *peer, topic Topic) {
	a := b.index.find(topic)
	if a == nil {
		return
	}
	reason := fmt.Errorf("node %s published to one of its channels while that node was unreachable", from.id.Short())
	for s := range a.local {
		s.Drop(reason)
	}
}
