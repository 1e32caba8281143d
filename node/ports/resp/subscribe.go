package resp

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/glob"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/pubsub"
	"github.com/ringfort/ringfort/raftstore/state"
)

// This file has the commands of subscribers, and writes their messages.

// kindPrefixes begin the names of the commands and pushes for each kind of topic.
var kindPrefixes = [...]string{pubsub.Channel: "", pubsub.Pattern: "p", pubsub.ShardChannel: "s"}

func subscribeCommands() (entries []*entry) {
	for kind, prefix := range kindPrefixes {
		entries = append(entries,
			define(prefix+"subscribe", -2, onTopics(pubsub.Kind(kind), (*conn).subscribe)),
			define(prefix+"unsubscribe", -1, onTopics(pubsub.Kind(kind), (*conn).unsubscribe)))
	}
	return entries
}

// subscriberMode reports whether the client would take replies for messages, as it does in RESP2.
func (c *conn) subscriberMode() bool { return c.pubsub.Subscribed() && !c.out.RESP3 }

func (c *conn) serveSubscriber(e *entry, args [][]byte) protocol.Value {
	switch e.Name {
	case "subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe", "quit", "reset":
		return e.serve(c, args)
	case "ping":
		if len(args) > 2 {
			return command.WrongArity(e.Name)
		}
		return protocol.Array(protocol.Bulk("pong"), protocol.Bulk(slices.Concat(args[1:]...)))
	}
	return protocol.Errorf("ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context", e.Name)
}

// subscribe has a reply for each topic, and returns the last one.
func (c *conn) subscribe(kind pubsub.Kind, args [][]byte) (reply protocol.Value) {
	onPrimary := c.isPrimary()
	for _, name := range args[1:] {
		if kind == pubsub.Pattern && len(name) <= state.MaxKeyBytes { // checkChannel refuses longer ones
			p, problem := glob.Parse(name)
			if problem.IsError() {
				return problem
			}
			name = []byte(p.Prefix()) // a permission that covers it covers every match
		}
		if kind == pubsub.Channel && slices.Contains(eventChannels, string(name)) {
			continue
		}
		if err := c.checkChannel(kvserver.VerbSubscribe, name); err != nil {
			return command.Failure(err)
		}
		onPrimary = true
	}
	if onPrimary { // The flag is set last, because a concurrent DropSubscribers may miss this connection.
		defer c.hadSubscribers.Store(true)
	}
	defer c.releaseListener()
	if err := c.awaitNotifications(kind, args[1:]); err != nil {
		return command.Failure(err)
	}
	for i, name := range args[1:] {
		if i > 0 {
			c.write(reply)
		}
		if err := c.addTopic(pubsub.Topic{Kind: kind, Name: string(name)}); err != nil {
			return command.Failure(err)
		}
		reply = c.confirm(kind, "subscribe", protocol.Bulk(name))
	}
	if c.awaitsOnlyEvents() {
		c.opts.Sentinel.Subscribed()
	}
	return reply
}

// unsubscribe replies like subscribe.
func (c *conn) unsubscribe(kind pubsub.Kind, args [][]byte) protocol.Value {
	var names []string
	for _, name := range args[1:] {
		names = append(names, string(name))
	}
	if names == nil {
		names = c.pubsub.Topics(kind)
	}
	reply := c.confirm(kind, "unsubscribe", protocol.Null)
	for i, name := range names {
		if i > 0 {
			c.write(reply)
		}
		c.removeTopic(pubsub.Topic{Kind: kind, Name: name})
		c.pubsub.Receive(c.writeMessage) // none may follow the confirmation
		reply = c.confirm(kind, "unsubscribe", protocol.Bulk(name))
	}
	return reply
}

// confirm notes the number of subscriptions for CLIENT LIST, and returns the reply that has it.
func (c *conn) confirm(kind pubsub.Kind, action string, name protocol.Value) protocol.Value {
	count := c.pubsub.TopicCount(kind)
	c.identity.Lock()
	c.identity.topics[kind] = count
	c.identity.onlyEvents = c.awaitsOnlyEvents()
	c.identity.Unlock()
	if kind != pubsub.ShardChannel {
		count = c.pubsub.TopicCount(pubsub.Channel) + c.pubsub.TopicCount(pubsub.Pattern)
	}
	return push(protocol.Bulk(kindPrefixes[kind]+action), name, protocol.Int(count))
}

func push(items ...protocol.Value) protocol.Value {
	return protocol.Value{Kind: protocol.KindPush, Items: items}
}

func (c *conn) closePubSub() {
	c.listening.topics = 0
	c.releaseListener()
	c.pubsub.Close()
	c.pubsub = nil
	c.identity.Lock()
	defer c.identity.Unlock()
	clear(c.identity.topics[:])
}

// fillOrDeliver reads once. For a subscriber, it may send messages instead.
func (c *conn) fillOrDeliver(deadline time.Time) error {
	if !c.pubsub.Subscribed() {
		return c.socket.fill(deadline)
	}
	if err := c.socket.fillUntilWoken(deadline); err != nil {
		return err
	}
	c.pubsub.Receive(c.writeMessage)
	defer c.writeWait.Reset()
	return c.out.Flush()
}

// writeMessage checks the permission again, because it may have been revoked.
func (c *conn) writeMessage(d pubsub.Delivery) error {
	if c.out.Err() != nil { // the connection is ending anyway
		return nil
	}
	if err := c.checkDelivery(d); err != nil {
		return err
	}
	if c.imitatesEvent(d) || c.revealsKey(d) {
		return nil
	}
	if err := c.usage.Pace(c.life, len(d.Channel)+len(d.Payload)); err != nil {
		return err
	}
	name, channel, payload := protocol.Bulk(kindPrefixes[d.Topic.Kind]+"message"), protocol.Bulk(d.Channel), protocol.Bulk(d.Payload)
	if d.Topic.Kind == pubsub.Pattern {
		c.out.Write(push(name, protocol.Bulk(d.Topic.Name), channel, payload))
	} else {
		c.out.Write(push(name, channel, payload))
	}
	c.flushIfSlow()
	return nil
}

// checkDelivery needs only a valid login for Sentinel's events, since any user may ask for their content.
func (c *conn) checkDelivery(d pubsub.Delivery) error {
	if d.Key != nil {
		return c.checkNotification(d)
	}
	if d.FromNode {
		return c.opts.Executor.Authorize(c.ctx, "subscribe", access.Keys)
	}
	return c.checkChannel(kvserver.VerbSubscribe, d.Channel)
}

// MayHaveSubscribers reports whether a client has subscribed on a primary since the last DropSubscribers.
func (s *Server) MayHaveSubscribers() bool { return s.hadSubscribers.Load() }

// DropSubscribers disconnects the clients that would otherwise wait for messages without getting an error.
// Sentinel clients stay, because they wait for the announcement of a promotion.
func (s *Server) DropSubscribers(reason error) {
	s.hadSubscribers.Store(false)
	for _, c := range s.connections() {
		c.identity.Lock()
		subscribed := slices.Max(c.identity.topics[:]) > 0 && !c.identity.onlyEvents
		c.identity.Unlock()
		if subscribed {
			c.dropSubscriber(reason)
		}
	}
}

// dropSubscriber may be called from any goroutine.
func (c *conn) dropSubscriber(reason error) {
	c.stats.droppedSubscribers.Add(1)
	if c.warnings.due("dropped subscribers", c.opts.Executor.Now()) {
		c.opts.Logger.Warn("disconnected a Redis subscriber; this is logged at most once a minute", "from", c.socket.raw.RemoteAddr(), "reason", reason)
	}
	c.socket.cut()
}
