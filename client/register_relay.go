package client

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/health"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/wake"
)

// This file keeps ephemeral keys alive at a leader that only other nodes can reach.

// relayAttempts is small, because the node is more often down than only out of reach.
const relayAttempts = 3

// relayIfSilent sends a keep-alive to n through another node too, if n does not answer before stop is called.
func (k *keeper) relayIfSilent(n *conn, request *kvv1.KeepAliveRequest, state *renewal, interval time.Duration) (stop func(answered bool)) {
	c := k.client
	troubled, stopped := make(chan struct{}, 1), make(chan struct{})
	stopWaiting := n.health.Await(c.now(), func() { wake.Up(troubled) })
	k.workers.Go(func() {
		for n.grade(c.now()) < health.Suspect {
			select {
			case <-troubled:
			case <-stopped:
				return
			}
		}
		ctx, cancel := context.WithTimeout(k.ctx, interval)
		defer cancel()
		for range relayAttempts {
			if k.relay(ctx, n, request, state) || clock.Sleep(ctx, renewalRetry) != nil {
				return
			}
		}
	})
	return func(answered bool) {
		stopWaiting(answered)
		close(stopped)
	}
}

// relay ignores errors, because the direct keep-alives report them. It repairs no keys, since only the
// leader has a reliable list of them.
func (k *keeper) relay(ctx context.Context, to *conn, request *kvv1.KeepAliveRequest, state *renewal) (delivered bool) {
	c := k.client
	others := c.topology.where(func(via *conn) bool { return via != to && via.inPhase(phaseReady) && via.usable(c.now()) })
	if len(others) == 0 || to.name() == "" {
		return false
	}
	services, err := others[c.random.below(uint64(len(others)))].awaitReady(ctx)
	if err != nil {
		return false
	}
	request = proto.CloneOf(request)
	request.RelayTo = string(to.name())
	k.mu.Lock()
	before := k.changes
	k.mu.Unlock()
	sent := k.client.now()
	response, err := kvv1.NewEphemeralClient(services.channel).KeepAlive(ctx, request)
	if err != nil {
		return false
	}
	if slots := slotSetOf(response.GetSlots()); !k.needsRepair(state, slots, response.GetDigest(), before) {
		k.confirm(state, slots, response.GetDigest(), sent)
		return true
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	state.repairing = false
	return true
}
