package pubsub

import (
	"context"
	"errors"
	"fmt"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file applies to the index what happens on the links.

var (
	errLeft     = errors.New("the peer has stopped")
	errReplaced = errors.New("the peer has reconnected")
)

// serve uses a stream as the link to a peer until it fails. The caller then ends the stream.
func (b *Broker) serve(p *peer, s stream) {
	l := newLink(b.life, p)
	defer l.fail(errClosed)
	if !b.attach(l) {
		return
	}
	b.running.Go(func() { l.fail(l.send(s)) })
	b.running.Go(func() { l.receive(s, b.apply) })
	<-l.ctx.Done()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.links[p.id] == l {
		b.detachLocked(l)
	}
}

// attach announces this node's topics on a new link. It returns false if the broker is closed.
func (b *Broker) attach(l *link) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false
	}
	if old := b.links[l.peer.id]; old != nil {
		old.fail(errReplaced)
		b.detachLocked(old)
	}
	b.links[l.peer.id], l.peer.lost = l, false
	for a := range b.index.all {
		if len(a.local) > 0 {
			l.enqueue(interestIn(a))
		}
	}
	l.enqueue(&peerv1.PubSubEvent{Type: peerv1.PubSubEvent_TYPE_SYNCED})
	return true
}

func (b *Broker) detachLocked(l *link) {
	defer close(l.detached)
	delete(b.links, l.peer.id)
	l.peer.confirmed = max(l.peer.confirmed, l.lastConfirmed())
	for a := range b.index.all {
		b.setInterestLocked(l, a, 0)
	}
	// A peer that has crashed has confirmed no message that is missing here, and one that is still running
	// will say so on the next link. Only a node that is cut off itself sends its subscribers elsewhere.
	cause := context.Cause(l.ctx)
	if l.peer.lost = !errors.Is(cause, errLeft); l.peer.lost && b.lostPeersLocked() > len(b.links) {
		b.dropSubscribersLocked(fmt.Errorf("this node has lost most other nodes, most recently %s: %w", l.peer.id.Short(), cause))
	}
}

func (b *Broker) lostPeersLocked() (n int) {
	for _, p := range b.peers {
		if p.lost {
			n++
		}
	}
	return n
}

// apply processes one event of a peer. An error ends the link.
func (b *Broker) apply(l *link, e *peerv1.PubSubEvent) error {
	if e.Kind >= uint32(kinds) {
		return kverr.New(kverr.Invalid, "unknown kind of topic %d", e.Kind)
	}
	topic := Topic{Kind(e.Kind), string(e.Name)}
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := l.ctx.Err(); err != nil { // it may have been detached
		return err
	}
	switch e.Type {
	case peerv1.PubSubEvent_TYPE_INTEREST:
		b.setInterestLocked(l, b.index.findOrAdd(topic), int(e.Subscribers))
	case peerv1.PubSubEvent_TYPE_MESSAGE:
		if !l.established { // it could follow a gap, and the subscribers are about to be dropped
			return nil
		}
		for a := range b.index.matching(topic) {
			a.deliver(e)
		}
	case peerv1.PubSubEvent_TYPE_SYNCED:
		b.reportMissedLocked(l)
	case peerv1.PubSubEvent_TYPE_MISSED:
		b.dropMissedLocked(l.peer, topic)
	case peerv1.PubSubEvent_TYPE_ESTABLISHED:
		if e.Published && !e.Listed {
			b.dropSubscribersLocked(fmt.Errorf("node %s may have published while it was unreachable", l.peer.id.Short()))
		}
		l.established = true
		l.peer.markTried()
	case peerv1.PubSubEvent_TYPE_LEAVING:
		return errLeft
	}
	return nil
}

// setInterestLocked cannot refuse a topic. The peer has kept to its part of topicShare.
func (b *Broker) setInterestLocked(l *link, a *audience, subscribers int) {
	before := len(a.remote)
	if subscribers > 0 {
		a.remote[l] = subscribers
	} else {
		delete(a.remote, l)
	}
	b.opts.Memory.Adjust((len(a.remote) - before) * a.topic.size())
	b.index.removeIfEmpty(a)
}

// dropSubscribersLocked tells all subscribers that they may have missed a message (PS3).
func (b *Broker) dropSubscribersLocked(reason error) {
	for a := range b.index.all {
		for s := range a.local {
			s.Drop(reason)
		}
	}
}
