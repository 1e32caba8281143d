package client

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc/credentials"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/health"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/platform"
)

// This file feeds the health record of a node, and acts on it (docs/design/failures.md).

// grade is the node's grade. A connection that takes no calls counts as silent.
func (n *conn) grade(now instant) health.Grade {
	if !n.open() {
		return health.Silent
	}
	return n.health.Grade(now)
}

// usable reports whether calls that need this node should be sent to it.
func (n *conn) usable(now instant) bool { return n.grade(now) < health.Silent }

// healthy reports whether calls that have a choice should be sent to it.
func (n *conn) healthy(now instant) bool { return n.grade(now) < health.Degraded }

// replaceable reports whether another of the nodes is healthy.
func (n *conn) replaceable(among []*conn) bool {
	now := n.client.now()
	return slices.ContainsFunc(among, func(other *conn) bool { return other != n && other.healthy(now) })
}

// trouble returns the cause for a call that has left the node because of its health. It has no kind, so a
// call that then times out reports a timeout.
func (n *conn) trouble() error {
	if n.grade(n.client.now()) == health.Degraded {
		return fmt.Errorf("node at %s: it is slow or has no quorum", n.endpoint)
	}
	return fmt.Errorf("node at %s: %w", n.endpoint, errNoAnswer)
}

// streamTrouble is trouble for a scan or a watch, whose next step depends on the kind.
func (n *conn) streamTrouble() error { return kverr.New(kverr.Unavailable, "%w", n.trouble()) }

// wantsRelay reports whether a follower should forward the attempt. Some calls first do without, in case
// the leader hangs: reads that a follower can serve, and writes that could not be repeated.
func (c *call) wantsRelay(op *kvv1.Operation) bool {
	reluctant := op.AnyReplica || op.Level > kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE || c.identity == identityNone && c.hasEffect()
	return c.try.relay && (!reluctant || c.backoffs >= choosyBackoffs)
}

// explainTimeout names the node that a call has waited for in vain, if nothing else has failed.
func (c *call) explainTimeout(now instant) {
	if n := c.try.conn; c.lastErr == nil && n != nil && n.inPhase(phaseReady) && n.grade(now) >= health.Suspect {
		c.lastNode, c.lastErr = n, n.trouble()
	}
}

type dialFunc = func(context.Context, string) (net.Conn, error)

// noteRefusals wraps a dialer, because gRPC passes on only the text of its errors. A seed has a second
// address, at which it may never have been reachable from here.
func (n *conn) noteRefusals(dial dialFunc) dialFunc {
	return func(ctx context.Context, address string) (net.Conn, error) {
		raw, err := dial(ctx, address)
		switch worked := n.worked.Load(); {
		case err == nil:
			n.worked.Store(&address)
		case platform.IsRefused(err) && (!n.seed || worked != nil && *worked == address):
			n.refused.Store(int64(n.client.now()) + 1)
		}
		return raw, err
	}
}

// refusedSince reports whether the node's process has been found stopped since then.
func (n *conn) refusedSince(then instant) bool { return n.refused.Load() > int64(then) }

// heardCredentials adds heardConn after the handshake, so that gRPC and the application's credentials get
// the very connection that the dialer has returned.
type heardCredentials struct {
	credentials.TransportCredentials
	node *conn
}

func (n *conn) credentials() credentials.TransportCredentials {
	if n.client.cfg.credentials == nil { // WithDialOptions may supply them
		return nil
	}
	return heardCredentials{n.client.cfg.credentials, n}
}

func (c heardCredentials) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secured, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, err
	}
	return heardConn{secured, c.node}, info, nil
}

// heardConn reports all that arrives, so that a large response on a slow line is not taken for silence.
type heardConn struct {
	net.Conn
	node *conn
}

func (c heardConn) Read(p []byte) (int, error) {
	size, err := c.Conn.Read(p)
	if size > 0 {
		c.node.health.Heard(c.node.client.now())
	}
	return size, err
}

// noteHealth does not rely on heardConn, which credentials in WithDialOptions replace.
func (n *conn) noteHealth(f *kvv1.ServerFrame) {
	now := n.client.now()
	n.health.Heard(now)
	n.load.Report(now, f.GetRequestRate(), f.GetBusy())
	n.scanLoad.Report(now, f.GetRequestRate(), f.GetBusy())
	if h := f.GetHealth(); h != nil {
		n.health.Report(now, h.Degraded, time.Duration(h.IdlePingIntervalMs)*time.Millisecond)
	}
}

// checkHealth runs from the start of a connection until ctx ends.
func (n *conn) checkHealth(ctx context.Context) {
	var due <-chan time.Time
	for {
		select {
		case <-due:
		case <-n.health.Wake():
		case <-ctx.Done():
			return
		}
		n.mu.Lock()
		verdict := n.health.Check(n.client.now(), health.Load{Calls: n.queue.queued + n.queue.sent, Bytes: n.queue.requestBytes})
		if verdict.Ping {
			n.ping = true
			n.wakeWriterLocked()
		}
		n.mu.Unlock()
		if verdict.Late { // the node may be waiting for a silent leader, which the retry should not meet
			for _, other := range n.client.topology.where(func(other *conn) bool { return other.inPhase(phaseReady) }) {
				other.health.Verify(n.client.now())
			}
		}
		if verdict.Reached != health.Good {
			n.workAround(verdict)
		}
		if due = nil; verdict.Next > 0 {
			due = time.After(verdict.Next)
		}
	}
}

// workAround finds other nodes for all that waits for this one.
func (n *conn) workAround(verdict health.Verdict) {
	led := make(map[*route]bool)
	n.recallIf(n.trouble(), func(c *call) bool {
		r := n.client.topology.lookup(c.slot)
		if c.replicas == replicaLeader && r != nil && r.likelyLeader() == n && verdict.Reached < health.Silent {
			led[r] = true
			return false
		}
		if !verdict.Proven || !n.replaceable(n.client.topology.alternatives(r)) {
			return false
		}
		if c.try.stage == stageSent && c.isWrite() {
			if verdict.Reached < health.Silent || c.timeouts > 0 {
				return false // on a slow line, more copies would only delay each other
			}
			c.timeouts++
			c.overdue = append(c.overdue, sentAttempt{n, c.try.id})
		}
		return true
	})
	for r := range led {
		r.followElsewhere(n)
	}
	if verdict.Proven {
		n.health.Notify()
	}
}

// usualRoundTrip is the longest among the connected nodes. Without any, it is how long the client has been
// connecting, so that it tries further endpoints at growing intervals.
func (t *topology) usualRoundTrip() time.Duration {
	var connected, connecting time.Duration
	for _, n := range *t.all.Load() {
		if n.inPhase(phaseReady) {
			connected = max(connected, n.health.RoundTrip(), 1)
		} else if n.inPhase(phaseConnecting) {
			connecting = max(connecting, n.health.DialTime(t.client.now()))
		}
	}
	return cmp.Or(connected, connecting)
}
