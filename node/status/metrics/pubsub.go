package metrics

// PubSub has the pub/sub statistics of one node.
type PubSub struct {
	Subscriptions, LostPeers int
	Published, Dropped       uint64
}

func addPubSub(b *catalog, from Sources) {
	s := section(b, "Pub/sub", "The publishers and subscribers on this node's Redis ports.",
		one(from.Node, func(f NodeFacts) PubSub { return f.PubSub }))
	s.gauge("ringfort_pubsub_subscriptions", "Subscriptions to channels and patterns.", "",
		func(p PubSub) float64 { return float64(p.Subscriptions) })
	s.counter("ringfort_pubsub_published_total", "Messages published, with or without receivers.", "",
		func(p PubSub) float64 { return float64(p.Published) })
	s.counter("ringfort_pubsub_dropped_subscribers_total", "Subscribers disconnected because they were too slow, lost a permission or may have missed a message.",
		"The node's log has the reason.",
		func(p PubSub) float64 { return float64(p.Dropped) })
	s.gauge("ringfort_pubsub_lost_peers", "Nodes whose pub/sub connection to this node has failed.",
		"If such a node is running, the subscribers here miss what is published there.",
		func(p PubSub) float64 { return float64(p.LostPeers) })
}
