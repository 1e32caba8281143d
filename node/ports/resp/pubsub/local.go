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

// PublishAboutKey is PublishLocally for a message that reveals a key. It reaches the clients that want it.
func (b *Broker) PublishAboutKey(channel, payload, storedKey string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for a := range b.index.matching(Topic{Kind: Channel, Name: channel}) {
		d := Delivery{Topic: a.topic, Channel: []byte(channel), Payload: []byte(payload), FromNode: true, Key: []byte(storedKey)}
		for s := range a.local {
			if s.client.Wants(d) {
				s.deliver(d)
			}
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
