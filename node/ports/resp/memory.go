package resp

import (
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// planOverhead is what an argument costs once it has become an operation with an answer and a reply.
const planOverhead = 256

// accounts is the memory of one connection.
type accounts struct {
	inputMemory   *clientmem.Account // the input buffer
	requestMemory *clientmem.Account // the requests that are being served
	replyMemory   *clientmem.Account // their values and replies, until these are written
	queueMemory   *clientmem.Account // a transaction before EXEC
	pubsubMemory  *clientmem.Account // subscriptions and messages

	writeWait *clientmem.Wait // for a client that does not read, which is disconnected
	queueWait *clientmem.Wait // for one that does not finish its transaction, which is discarded
}

func (c *conn) openAccounts(pool *clientmem.Pool, interruptWrite func()) {
	c.inputMemory, c.requestMemory = pool.NewRequestAccount(), pool.NewRequestAccount()
	c.replyMemory, c.queueMemory = pool.NewWorkAccount(), pool.NewRequestAccount()
	c.pubsubMemory = pool.NewAccount()
	c.writeWait = pool.NewWait(interruptWrite, c.inputMemory, c.requestMemory, c.replyMemory, c.queueMemory, c.pubsubMemory)
	c.queueWait = pool.NewWait(c.evictTransaction, c.queueMemory)
}

func (a *accounts) moveTo(share *clientmem.Pool) {
	a.inputMemory.MoveTo(share)
	a.requestMemory.MoveTo(share)
	a.replyMemory.MoveTo(share)
	a.queueMemory.MoveTo(share)
	a.pubsubMemory.MoveTo(share)
}

func (a *accounts) release() {
	a.inputMemory.Release()
	a.requestMemory.Release()
	a.replyMemory.Release()
	a.queueMemory.Release()
}

// chargeReply returns the reply of a command about the server, or an error reply if it does not fit. Those
// commands that have an effect have small replies, which always fit.
func (c *conn) chargeReply(reply protocol.Value) protocol.Value {
	if err := c.replyMemory.Cover(reply.Size()); err != nil {
		return command.Failure(err)
	}
	return reply
}
