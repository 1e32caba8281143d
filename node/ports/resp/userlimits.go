package resp

import (
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// limit applies the user's rate limits to a command before any part of it runs (UL1).
func (c *conn) limit(e *entry, args [][]byte) protocol.Value {
	cost := userlimit.Cost{Requests: e.keyCount(args)}
	for _, arg := range args[1:] {
		cost.Bytes += len(arg)
	}
	switch t := &c.transaction; {
	case e.Name == "watch": // it reads its keys, so each one waits
		cost.Requests = len(args) - 1
		c.usage.Wait(c.life, c.usage.ExemptDelay(cost))
	case e.changesSession():
		c.delay = max(c.delay, c.usage.ExemptDelay(userlimit.Cost{}))
	case t.rejected: // it will never run
		c.delay = max(c.delay, c.usage.Denied())
	case t.admitted: // its first command has decided for all (UL2)
		c.usage.Charge(cost)
	default:
		if e.onlySetsTTL() && !t.open { // it must not admit a whole transaction
			cost.Renewal = userlimit.PlainRenewal
		}
		if refusal := c.usage.Admit(cost); refusal != nil {
			c.delay = max(c.delay, refusal.Delay)
			return command.Failure(refusal)
		}
		t.admitted = t.open
	}
	return protocol.Null
}

// delayRefusals waits once for all requests that were read together, so that the delays of a pipeline do
// not add up.
func (c *conn) delayRefusals() {
	c.usage.Wait(c.life, c.delay)
	c.delay = 0
}

// changesSession reports whether later commands depend on this one, so that it must not be refused. For
// example, the pipelined commands after a refused MULTI would run outside of their transaction.
func (e *entry) changesSession() bool {
	switch e.Name {
	case "unwatch", "select", "client|setname", "client|setinfo", "client|tracking", "client|caching", "readonly", "readwrite",
		"unsubscribe", "punsubscribe", "sunsubscribe":
		return true
	}
	return e.immediate || e.right == access.Anybody
}

func (e *entry) onlySetsTTL() bool {
	switch e.Name {
	case "expire", "pexpire", "expireat", "pexpireat":
		return true
	}
	return false
}

// keyCount is the number of keys at fixed positions of a command, and at least one.
func (e *entry) keyCount(args [][]byte) int {
	if e.LastKey >= 0 || e.KeyStep == 0 {
		return 1
	}
	return max(1, (len(args)+e.LastKey-e.FirstKey)/e.KeyStep+1)
}

// write sends a reply and charges its bytes. Errors are free, or refusals could keep a user in debt.
func (c *conn) write(reply protocol.Value) {
	if reply.Kind == protocol.KindEnvelope {
		reply = c.publishCommitted(reply)
	}
	if !reply.IsError() {
		c.usage.Charge(userlimit.Cost{Bytes: textBytes(reply)})
	}
	c.out.Write(reply)
}

func textBytes(v protocol.Value) int {
	if v.Len() == 0 {
		return len(v.Text)
	}
	n := 0
	for _, item := range v.All() {
		n += textBytes(item)
	}
	return n
}
