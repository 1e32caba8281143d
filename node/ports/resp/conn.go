package resp

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/engine"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/pubsub"
)

const (
	// requestTimeout is how long the server waits for the rest of a request that has begun.
	requestTimeout = 10 * time.Second
	// authTimeout is how long a connection may stay unauthenticated.
	authTimeout = 30 * time.Second
	// maxReplyDelay is how long replies wait for those of later requests.
	maxReplyDelay = 100 * time.Millisecond
	// gatherWait is how long a pipeline waits for more of itself, while it is charged less than maxGatherBytes.
	gatherWait     = time.Millisecond
	maxGatherBytes = 2 << 20
	// longPipeline is the number of steps from which a client may have divided its pipeline into several writes.
	longPipeline = 24
	// maxArgs bounds the arguments of one request.
	maxArgs = 1 << 16
)

var errAuthTimeout = kverr.New(kverr.Unauthenticated, "the connection did not authenticate within %v", authTimeout)

// anonymousLimits apply until a client is authenticated. They leave room for HELLO with a token.
var anonymousLimits = protocol.Limits{Args: 16, Bytes: 4 << 10}

// conn is one client's connection. Its goroutine owns all fields but identity, lastLogin and readOnly.
type conn struct {
	*Server
	id      int64
	cluster bool // it came through the cluster port
	opened  time.Time
	socket  *socket
	out     *protocol.Writer
	random  *rand.Rand
	env     command.Env     // the server's, with the connection's database
	pubsub  *pubsub.Session // nil until it is used
	accounts

	sentinel bool // it came through the Sentinel port

	listening listening
	lastLogin atomic.Pointer[context.Context] // ctx for other goroutines
	readOnly  atomic.Bool                     // the client has sent READONLY

	certificates []*x509.Certificate
	ctx          context.Context // from executor.Authenticate; nil before
	authDeadline time.Time
	usage        *userlimit.User // of the last login
	delay        time.Duration   // of the refusals among the current replies
	overLimit    error           // its user has too many connections, or its input has ended a wait

	session     *engine.Session // has the pipeline
	flushed     time.Time       // when the current replies began to gather
	transaction transaction
	watchTurn   watchTurn
	tracking    tracking
	order       pipelineOrder
	noDatabase  bool // a SELECT was refused (RP6)
	closing     bool // no further request is served

	identity struct { // CLIENT LIST reads it from other connections
		sync.Mutex
		user, name, protocol, libName, libVersion string

		topics     [len(kindPrefixes)]int // subscriptions by kind
		onlyEvents bool                   // see awaitsOnlyEvents
	}
}

func (s *Server) newConn(raw net.Conn, cluster bool) *conn {
	c := &conn{Server: s, id: s.accepted.Add(1), cluster: cluster, opened: time.Now()}
	c.env = s.env
	c.env.CheckDatabases = c.checkDatabases
	c.env.Survey = c.surveyForScript
	c.env.OneSlot = c.cluster
	c.openAccounts(s.opts.Executor.Memory(), clientmem.Interrupt(raw.SetWriteDeadline))
	c.socket = newSocket(raw, s.opts.TLS, anonymousLimits, c.inputMemory, c.writeWait, &s.stats.traffic)
	c.out = protocol.NewWriter(replyWriter{c})
	c.random = rand.New(rand.NewPCG(s.opts.Seed, uint64(c.id)))
	client := engine.Client{
		Context:       func() context.Context { return c.ctx },
		Env:           &c.env,
		RequestMemory: c.requestMemory,
		ReplyMemory:   c.replyMemory,
		OrderBySlot:   c.ordersBySlot,
		Watch:         c.socket.watch,
		Count:         func(tag any, reply protocol.Value, began time.Time) { s.stats.served(tag.(*entry), reply, began) },
		Write:         c.write,
		FlushIfSlow:   c.flushIfSlow,
		Err:           c.out.Err,
		Discard:       func(result protocol.Value) { c.publishCommitted(result) },
	}
	if cluster {
		client.Locate = c.locate
	}
	c.session = s.engine.NewSession(client)
	return c
}

func (c *conn) serve() {
	defer c.close()
	var err error
	if c.certificates, err = c.socket.handshake(c.life); err != nil {
		c.opts.Logger.Debug("a Redis client failed the TLS handshake", "from", c.socket.raw.RemoteAddr(), "error", err)
		return
	}
	c.logOut()
	for err == nil && !c.closing {
		if err = c.await(); err == nil {
			err = c.serveBuffered()
		}
	}
	if reply, fatal := c.fatalReply(cmp.Or(err, c.overLimit)); fatal {
		c.stats.countError(nil, reply)
		c.out.Write(reply)
		if c.out.Flush() == nil {
			c.socket.linger()
		}
	} else if c.socket.dismissed.Load() {
		c.socket.linger()
	}
}

func (c *conn) close() {
	c.socket.close()
	c.closePubSub()
	c.watchTurn.end()
	c.accounts.release()
}

// fatalReply tells the client why its connection is closed, unless the connection itself has failed.
func (c *conn) fatalReply(err error) (protocol.Value, bool) {
	if violation, is := errors.AsType[*protocol.Error](err); is {
		if violation.TooManyArgs && c.ctx != nil {
			return command.TooLarge("%v; for DEL, %s", err, deleteAdvice), true
		}
		if violation.TooLarge && c.ctx != nil { // a client that has not logged in must not cause a warning
			return command.TooLarge("%v", err), true
		}
		return protocol.Errorf("ERR %v", err), true
	}
	if errors.Is(err, kverr.Overloaded) || errors.Is(err, kverr.TooLarge) || errors.Is(err, kverr.Unauthenticated) {
		return command.Failure(err), true
	}
	return protocol.Null, false
}

// await reads until a complete request is buffered, and serves it.
func (c *conn) await() error {
	var deadline time.Time
	if c.ctx == nil {
		deadline = c.authDeadline
	}
	for begun := false; ; {
		if !begun && c.socket.in.Buffered() > 0 {
			if limit := time.Now().Add(requestTimeout); deadline.IsZero() || limit.Before(deadline) {
				deadline, begun = limit, true
			}
		}
		c.queueWait.Begin()
		err := c.fillOrDeliver(deadline)
		c.queueWait.End()
		switch {
		case c.out.Err() != nil:
			return c.out.Err()
		case timedOut(err) && begun:
			return &protocol.Error{Reason: fmt.Sprintf("the request was not complete within %v", requestTimeout)}
		case timedOut(err):
			return errAuthTimeout
		case err != nil:
			return err
		}
		args, err := c.socket.in.Next()
		if args != nil {
			c.flushed = time.Now()
			c.dispatch(args)
		}
		if args != nil || err != nil {
			return err
		}
		if begun && c.socket.in.Buffered() == 0 { // it was an empty request
			return nil
		}
	}
}

// serveBuffered serves all complete requests that have been read, and sends their replies (RP1).
func (c *conn) serveBuffered() (err error) {
	// Sending can read further requests, so the buffer is checked again after it.
	for sent := false; err == nil; {
		var args [][]byte
		if !c.closing && c.out.Err() == nil && c.life.Err() == nil {
			args, err = c.socket.in.Next()
		}
		switch {
		case args != nil:
			c.dispatch(args)
			sent = false
		case sent:
			c.session.RepliesSent()
			c.writeWait.Reset()
			return err
		case err == nil && c.gather():
		default:
			c.session.Drain()
			c.requestMemory.Release()
			c.delayRefusals()
			c.tracking.invalidate(c.out)
			if failed := c.out.Flush(); failed != nil {
				return failed
			}
			sent = true
		}
		if c.ctx == nil && time.Now().After(c.authDeadline) {
			return errAuthTimeout
		}
	}
	return err
}

// gather reads more of a pipeline that seems to be incomplete, and reports whether there was more. Otherwise
// the size of the input buffer would limit how many commands commit together.
func (c *conn) gather() bool {
	pending, bytes := c.session.Pending()
	n := len(pending)
	if n == 0 || c.ctx == nil || c.closing || bytes >= maxGatherBytes || time.Since(c.flushed) > maxReplyDelay {
		return false
	}
	wait := c.session.CommitDelay()
	if c.socket.in.CutShort() || n >= longPipeline && pending[n-1].Plan.Apply != nil {
		wait = max(wait, gatherWait)
	}
	return wait > 0 && c.socket.fill(time.Now().Add(wait)) == nil // await meets the same error, if it lasts
}

// flushIfSlow sends the replies of a long pipeline early. That is also how the server learns that the
// client has given up, so that it does not go on applying old writes.
func (c *conn) flushIfSlow() {
	if time.Since(c.flushed) > maxReplyDelay {
		_ = c.out.Flush() // the error is kept, and ends the connection
		c.flushed = time.Now()
	}
}

// reply sends the result of a command that ran by itself.
func (c *conn) reply(v protocol.Value) {
	c.write(v)
	c.replyMemory.Release()
	c.flushIfSlow()
}
