package resp

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/engine"
	"github.com/ringfort/ringfort/node/ports/resp/glob"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/pubsub"
	"github.com/ringfort/ringfort/raftstore/state"
)

// This file has PUBLISH and PUBSUB.

// countWait is how long a script waits for a broker that is starting. Only its count depends on that.
const countWait = 100 * time.Millisecond

func publishCommands() []*entry {
	return []*entry{
		{Signature: command.Publish.Signature, right: access.Keys, data: command.Publish},
		{Signature: command.ShardPublish.Signature, right: access.Keys, data: command.ShardPublish},
		define("pubsub", -2, nil).with(
			define("channels", -2, onTopics(pubsub.Channel, (*conn).listTopics)),
			define("numsub", -2, onTopics(pubsub.Channel, (*conn).countSubscribers)),
			define("numpat", 2, onTopics(pubsub.Pattern, (*conn).countTopics)),
			define("shardchannels", -2, onTopics(pubsub.ShardChannel, (*conn).listTopics)),
			define("shardnumsub", -2, onTopics(pubsub.ShardChannel, (*conn).countSubscribers)),
		),
	}
}

func (e *entry) publishes() bool { return e.data == command.Publish || e.data == command.ShardPublish }

// onTopics returns the handler of a command for one kind of topic. It opens the connection's session.
func onTopics(kind pubsub.Kind, serve func(*conn, pubsub.Kind, [][]byte) protocol.Value) handler {
	return func(c *conn, args [][]byte) protocol.Value {
		if err := c.requirePubSub(); err != nil {
			return command.Failure(err)
		}
		c.openPubSub()
		return serve(c, kind, args)
	}
}

// requirePubSub keeps a node without a cluster from reporting that a message has no subscribers.
func (s *Server) requirePubSub() error {
	if s.opts.Executor.Map() == nil {
		return kvserver.ErrNotInitialized
	}
	return nil
}

func (c *conn) openPubSub() {
	if c.pubsub != nil {
		return
	}
	broker := c.sentinelEvents
	if !c.sentinel {
		broker = c.opts.Broker
		select {
		case <-broker.Start():
		case <-c.life.Done():
		}
	}
	c.pubsub = broker.NewSession(c.life, pubsub.Client{Memory: c.pubsubMemory, Wake: c.socket.wake, Wants: c.wantsNotification, Disconnect: c.dropSubscriber})
}

func (c *conn) checkChannel(verb kvserver.Verb, name []byte) error {
	if len(name) > state.MaxKeyBytes {
		return kverr.New(kverr.Invalid, "a channel may have at most %d bytes, not %d", state.MaxKeyBytes, len(name))
	}
	if c.sentinel { // only the node publishes there
		return nil
	}
	return c.opts.Executor.AuthorizeChannel(c.ctx, verb, name)
}

func (c *conn) checkMessage(m command.Message) error {
	if err := c.requirePubSub(); err != nil {
		return err
	}
	if len(m.Payload) > pubsub.MaxPayloadBytes {
		return kverr.New(kverr.Invalid, "a message may have at most %d bytes, not %d", pubsub.MaxPayloadBytes, len(m.Payload))
	}
	if string(m.Channel) == switchChannel {
		return kverr.New(kverr.Invalid, "the channel %s is reserved, because its messages would redirect Sentinel clients", switchChannel)
	}
	return c.checkChannel(kvserver.VerbPublish, m.Channel)
}

func channelOf(m command.Message) pubsub.Topic {
	if m.Sharded {
		return pubsub.Topic{Kind: pubsub.ShardChannel, Name: string(m.Channel)}
	}
	return pubsub.Topic{Kind: pubsub.Channel, Name: string(m.Channel)}
}

// publishStep sends its message when its reply is due. It thus follows the earlier writes of the pipeline,
// but does not keep them from sharing a commit with the later ones.
func (c *conn) publishStep(e *entry, args [][]byte) engine.Command {
	return engine.Command{Tag: e, AtReply: func() protocol.Value {
		m := command.MessageOf(args)
		if err := c.checkMessage(m); err != nil {
			return command.Failure(err)
		}
		return protocol.Int(c.publish(m))
	}}
}

func (c *conn) publish(m command.Message) (receivers int) {
	c.openPubSub()
	return c.pubsub.Publish(channelOf(m), m.Payload)
}

// audience implements command.Audience. A group calls it while the connection's goroutine waits.
func (c *conn) audience(m command.Message) (int, error) {
	if err := c.checkMessage(m); err != nil {
		return 0, err
	}
	c.brokerStart.Do(func() {
		select {
		case <-c.opts.Broker.Start():
		case <-time.After(countWait):
		}
	})
	return c.opts.Broker.Receivers(channelOf(m)), nil
}

// publishCommitted sends the messages in the result of a transaction or script, and returns its reply (PS4).
func (c *conn) publishCommitted(result protocol.Value) protocol.Value {
	reply, messages := command.Unwrap(result)
	for _, m := range messages {
		c.publish(m)
	}
	return reply
}

// replyWriter holds replies back until the other nodes have the connection's messages and subscriptions
// (PS1). A pipeline therefore waits once, and not for each command.
type replyWriter struct{ *conn }

func (w replyWriter) Write(p []byte) (int, error) {
	w.pubsub.Flush()
	return w.socket.Write(p)
}

// listTopics leaves out the channels that the user may not read.
func (c *conn) listTopics(kind pubsub.Kind, args [][]byte) (problem protocol.Value) {
	filter := glob.All
	if len(args) > 3 {
		return protocol.Errorf("ERR unknown subcommand or wrong number of arguments for '%s'. Try PUBSUB HELP.", args[1])
	}
	if len(args) == 3 {
		if filter, problem = glob.Parse(args[2]); problem.IsError() {
			return problem
		}
	}
	names := slices.DeleteFunc(c.opts.Broker.Topics(kind), func(name string) bool {
		return !c.opts.Executor.ShowsChannel(c.ctx, []byte(name)) || !filter.Matches(name)
	})
	slices.Sort(names)
	items := make([]protocol.Value, len(names))
	for i, name := range names {
		items[i] = protocol.Bulk(name)
	}
	return protocol.Array(items...)
}

func (c *conn) countSubscribers(kind pubsub.Kind, args [][]byte) protocol.Value {
	var items []protocol.Value
	for _, name := range args[2:] {
		if err := c.checkChannel(kvserver.VerbSubscribe, name); err != nil {
			return command.Failure(err)
		}
		items = append(items, protocol.Bulk(name), protocol.Int(c.opts.Broker.Subscribers(pubsub.Topic{Kind: kind, Name: string(name)})))
	}
	return protocol.Array(items...)
}

func (c *conn) countTopics(kind pubsub.Kind, _ [][]byte) protocol.Value {
	return protocol.Int(c.opts.Broker.TopicCount(kind))
}
