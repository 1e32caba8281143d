package resp

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringfort/ringfort/node/ports/resp/pubsub"
	"github.com/ringfort/ringfort/node/ports/resp/sentinel"
)

// This file tells Sentinel clients that they should use another node.

// switchChannel is where Sentinel announces a new master. Clients connect to any address that it carries.
const switchChannel = "+switch-master"

var (
	switchTopic  = pubsub.Topic{Kind: pubsub.Channel, Name: switchChannel}
	replicaTopic = pubsub.Topic{Kind: pubsub.Channel, Name: "+slave"}
	errAskAgain  = errors.New("it may have missed a change of its Sentinel master")
)

// eventChannels are those that Sentinel clients subscribe to, often in one command. That needs no
// permission, but receiving a message that an application publishes there does.
var eventChannels = []string{switchChannel, "+sentinel", "+slave", "+sdown", "-sdown", "+reboot", "+slave-reconf-done", "+replica-reconf-done"}

// imitatesEvent reports whether a Sentinel client would take an application's message for an event. rueidis
// logs in at the addresses in +reboot and +sentinel. Other subscribers may keep using these channels.
func (c *conn) imitatesEvent(d pubsub.Delivery) bool {
	return !d.FromNode && c.pubsub.Has(switchTopic) && slices.Contains(eventChannels, string(d.Channel))
}

// awaitsOnlyEvents reports whether all subscriptions of a connection are those of a Sentinel client.
func (c *conn) awaitsOnlyEvents() bool {
	others := c.pubsub.TopicCount(pubsub.Channel) + c.pubsub.TopicCount(pubsub.Pattern) + c.pubsub.TopicCount(pubsub.ShardChannel)
	for _, name := range eventChannels {
		if c.pubsub.Has(pubsub.Topic{Kind: pubsub.Channel, Name: name}) {
			others--
		}
	}
	return c.sentinel || others == 0 && c.pubsub.Has(switchTopic)
}

// SentinelClients returns the server's connections for [sentinel.Monitor.Run].
func (s *Server) SentinelClients() sentinel.Clients { return sentinelClients{s} }

type sentinelClients struct{ *Server }

func (s sentinelClients) brokers() []*pubsub.Broker {
	return []*pubsub.Broker{s.opts.Broker, s.sentinelEvents}
}

func (s sentinelClients) Announce(name, from, to string) {
	s.opts.Logger.Info("the master of Redis Sentinel clients has changed", "name", name, "from", from, "to", to)
	fromHost, fromPort := splitAddress(from)
	toHost, toPort := splitAddress(to)
	switched := fmt.Appendf(nil, "%s %s %d %s %d", name, fromHost, fromPort, toHost, toPort)
	// Redis then reports the old master as a replica. node-redis reacts to that event, and not to the first.
	demoted := fmt.Appendf(nil, "slave %s %s %d @ %s %s %d", from, fromHost, fromPort, name, toHost, toPort)
	for _, b := range s.brokers() {
		b.PublishLocally(switchTopic, switched)
		b.PublishLocally(replicaTopic, demoted)
	}
}

func (s sentinelClients) DisconnectSubscribers() {
	for _, b := range s.brokers() {
		b.DropSubscribers(switchTopic, errAskAgain)
		b.DropSubscribers(replicaTopic, errAskAgain)
	}
}

// DisconnectAll closes each connection once it has answered the requests that it has read. On the plain
// port, those of Sentinel clients cannot be told from the others.
func (s sentinelClients) DisconnectAll(reason string) {
	conns := slices.DeleteFunc(s.connections(), func(c *conn) bool { return c.cluster })
	for _, c := range conns {
		c.socket.dismiss()
	}
	if len(conns) > 0 && s.warnings.due("sentinel", s.opts.Executor.Now()) {
		s.opts.Logger.Warn(reason+"; disconnecting Redis clients so that they fail over", "connections", len(conns))
	}
}
