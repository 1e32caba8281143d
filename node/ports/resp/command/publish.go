package command

import "github.com/ringfort/ringfort/node/ports/resp/protocol"

// This file lets transactions and scripts publish. Their messages travel inside their reply, so whatever
// discards a reply, such as a conflict or a failed commit, discards its messages too (PS4).

// messageOverhead is what a message costs in a reply beside its bytes.
const messageOverhead = 256

// Message is what PUBLISH or SPUBLISH sends.
type Message struct {
	Channel, Payload []byte
	Sharded          bool
}

// Audience returns how many subscribers a message would reach, or an error if the caller may not send it.
type Audience func(Message) (int, error)

// outbox collects the messages of the transaction or script that is running on a view.
type outbox struct {
	audience Audience
	messages []protocol.Value
}

// WithOutbox wraps the Apply function of a whole transaction or script, so that it can publish. The reply
// must pass through Unwrap before it is written.
func WithOutbox(body func(*View) protocol.Value, audience Audience) func(*View) protocol.Value {
	return func(v *View) protocol.Value {
		v.outbox = outbox{audience: audience}
		reply := body(v)
		if len(v.outbox.messages) == 0 {
			return reply
		}
		return protocol.Value{Kind: protocol.KindEnvelope, Items: []protocol.Value{reply, protocol.Array(v.outbox.messages...)}}
	}
}

// Unwrap separates a reply from the messages that its command has published.
func Unwrap(v protocol.Value) (reply protocol.Value, messages []Message) {
	if v.Kind != protocol.KindEnvelope {
		return v, nil
	}
	for _, m := range v.Items[1].Items {
		messages = append(messages, Message{Channel: m.Items[0].Text, Payload: m.Items[1].Text, Sharded: m.Items[2].Int != 0})
	}
	return v.Items[0], messages
}

// Publish and ShardPublish are those commands within a transaction or script.
var (
	Publish      = keyless("publish", 3, publish)
	ShardPublish = keyless("spublish", 3, publish)
)

// MessageOf returns the message of a PUBLISH or SPUBLISH request.
func MessageOf(args [][]byte) Message {
	return Message{Channel: args[1], Payload: args[2], Sharded: Is(args[0], "spublish")}
}

func publish(_ *Env, args [][]byte) Plan {
	m := MessageOf(args)
	return apply(func(v *View) protocol.Value {
		receivers, err := v.outbox.audience(m)
		if err != nil { // the writes must not commit without the message that announces them
			v.Abort(Failure(err))
		}
		if size := messageOverhead + len(m.Channel) + len(m.Payload); err != nil || !v.spend(size) || !v.Reserve(size) {
			return v.Aborted()
		}
		v.outbox.messages = append(v.outbox.messages, protocol.Array(protocol.Bulk(m.Channel), protocol.Bulk(m.Payload), protocol.Bool(m.Sharded)))
		return protocol.Int(receivers)
	})
}
