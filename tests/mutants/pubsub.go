package mutants

// pubSub: the delivery of Redis messages (PS1 to PS4).
var pubSub = []Mutant{
	{
		Name:  "pubsub-replies-early",
		Bug:   "SUBSCRIBE and PUBLISH reply before the other nodes know of them (PS1).",
		Edits: []Edit{{File: "node/resp/publish.go", Old: "w.pubsub.Flush()", New: ""}},
		Suite: []string{"pubsub"},
	},
	{
		Name:  "pubsub-sends-per-pattern",
		Bug:   "A node gets one copy of a message for each topic that matches (PS2).",
		Edits: []Edit{{File: "node/resp/pubsub/broker.go", Old: "sent[l] = true", New: ""}},
		Suite: []string{"pubsub"},
	},
	{
		Name:  "pubsub-hides-broken-link",
		Bug:   "Subscribers stay connected to a node that has lost most others (PS3).",
		Edits: []Edit{{File: "node/resp/pubsub/remote.go", Old: "!errors.Is(cause, errLeft)", New: "false"}},
		Suite: []string{"pubsub"},
	},
	{
		Name:  "pubsub-drops-bystanders",
		Bug:   "One crash disconnects the subscribers of all nodes.",
		Edits: []Edit{{File: "node/resp/pubsub/remote.go", Old: " && b.lostPeersLocked() > len(b.links)", New: ""}},
		Suite: []string{"pubsub"},
	},
	{
		Name:  "pubsub-hides-partition",
		Bug:   "A client that subscribed during a partition never learns that it missed messages (PS3).",
		Edits: []Edit{{File: "node/resp/pubsub/remote.go", Old: "b.dropMissedLocked(l.peer, topic)", New: ""}},
		Suite: []string{"pubsub"},
	},
	{
		Name:  "pubsub-hides-long-partition",
		Bug:   "Subscribers stay although the peer has forgotten what they missed (PS3).",
		Edits: []Edit{{File: "node/resp/pubsub/history.go", Old: "message < h.forgotten", New: "false"}},
		Suite: []string{"pubsub"},
	},
	{
		Name:  "pubsub-publishes-before-commit",
		Bug:   "Every attempt of a script publishes, whether or not it commits (PS4).",
		Edits: []Edit{{File: "node/resp/publish.go", Old: "return c.opts.Broker.Receivers(channelOf(m)), nil", New: "return c.publish(m), nil"}},
		Suite: []string{"pubsub"},
	},
	{
		Name:  "pubsub-ignores-revocation",
		Bug:   "A subscriber keeps receiving after its permission was revoked.",
		Edits: []Edit{{File: "node/resp/subscribe.go", Old: "c.checkDelivery(d); err != nil", New: "c.checkDelivery(d); false"}},
		Suite: []string{"pubsub"},
	},
}
