package mutants

// notifications: Redis keyspace notifications (KN1 to KN3).
var notifications = []Mutant{
	{
		Name:  "notifications-confirm-early",
		Bug:   "SUBSCRIBE replies before the watch has started (KN1).",
		Edits: []Edit{{File: "node/resp/notifications.go", Old: "return c.opts.Notifier.Await(ctx)", New: "return ctx.Err()"}},
		Suite: []string{"notifications"},
	},
	{
		Name:  "notifications-start-late",
		Bug:   "CONFIG SET replies before the watches have started (KN1).",
		Edits: []Edit{{File: "node/settings/service.go", Old: "s.Settle(ctx, name)", New: ""}},
		Suite: []string{"notifications"},
	},
	{
		Name:  "notifications-miss-the-setting",
		Bug:   "A node that learns late of the setting keeps its subscribers (KN1).",
		Edits: []Edit{{File: "node/resp/notify/notifier.go", Old: "n.abandon(w, errLate)", New: ""}},
		Suite: []string{"notifications"},
	},
	{
		Name:  "notifications-hide-a-gap",
		Bug:   "Subscribers stay connected although their watch has failed (KN1).",
		Edits: []Edit{{File: "node/resp/notify/notifier.go", Old: "for l := range n.listeners {", New: "for l := range map[*Listener]bool{} {"}},
		Suite: []string{"notifications"},
	},
	{
		Name:  "notifications-resume-from-now",
		Bug:   "A watch skips the events of an outage (KN1).",
		Edits: []Edit{{File: "node/resp/notify/notifier.go", Old: "start = client.From(position)", New: ""}},
		Suite: []string{"notifications"},
	},
	{
		Name:  "notifications-outlive-a-revocation",
		Bug:   "Queued notifications are sent after the permission for their key was revoked (KN2).",
		Edits: []Edit{{File: "node/resp/subscribe.go", Old: " || c.revealsKey(d)", New: ""}},
		Suite: []string{"notifications"},
	},
	{
		Name:  "notifications-queue-hidden-keys",
		Bug:   "The keys of other users fill a subscriber's queue (KN2).",
		Edits: []Edit{{File: "node/resp/pubsub/local.go", Old: "s.client.Wants(d)", New: "true"}},
		Suite: []string{"notifications"},
	},
	{
		Name:  "notifications-watch-while-off",
		Bug:   "A node watches all keys although notifications are off (KN3).",
		Edits: []Edit{{File: "node/resp/notify/notifier.go", Old: " && n.Classes().on()", New: ""}},
		Suite: []string{"notifications"},
	},
}
