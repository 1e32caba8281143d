package client

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/health"
	"github.com/ringfort/ringfort/internal/wake"
)

// This file keeps ephemeral keys alive at a leader that only other nodes can reach.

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
		others := c.topology.where(func(via *conn) bool { return via.inPhase(phaseReady) && via.healthy(c.now()) })
		if len(others) > 0 && n.name() != "" {
			k.relay(others[c.random.below(uint64(len(others)))], n, request, state, interval)
		}
	})
	return func(answered bool) {
		stopWaiting(answered)
		close(stopped)
	}
}

// relay ignores errors, because the direct keep-alives report them. It repairs no keys, since only the
// leader has a reliable list of them.
func (k *keeper) relay(via, to *conn, request *kvv1.KeepAliveRequest, state *renewal, interval time.Duration) {
	ctx, cancel := context.WithTimeout(k.ctx, interval)
	defer cancel()
	services, err := via.awaitReady(ctx)
	if err != nil {
		return
	}
	request = proto.CloneOf(request)
	request.RelayTo = string(to.name())
	k.mu.Lock()
	before := k.changes
	k.mu.Unlock()
	sent := k.client.now()
	response, err := kvv1.NewEphemeralClient(services.channel).KeepAlive(ctx, request)
	if err != nil {
		return
	}
	if slots := slotSetOf(response.GetSlots()); !k.needsRepair(state, slots, response.GetDigest(), before) {
		k.confirm(state, slots, response.GetDigest(), sent)
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	state.repairing = false
}
