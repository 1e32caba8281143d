package pubsub

// This file serves events that each node generates for itself. The broker need not be started for them.

// PublishLocally sends a message to the subscribers on this node. It keeps the payload.
func (b *Broker) PublishLocally(channel Topic, payload []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for a := range b.index.matching(channel) {
		for s := range a.local {
			s.deliver(Delivery{Topic: a.topic, Channel: []byte(channel.Name), Payload: payload, FromNode: true})
		}
	}
}

// DropSubscribers drops the sessions that PublishLocally would reach.
func (b *Broker) DropSubscribers(channel Topic, reason error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for a := range b.index.matching(channel) {
		for s := range a.local {
			s.Drop(reason)
		}
	}
}
