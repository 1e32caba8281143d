package client

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/health"
)

// This file keeps ephemeral keys alive at a leader that only other nodes can reach.

// relayFor returns a node that can pass a keep-alive on to n, or nil if that is unnecessary or impossible.
func (k *keeper) relayFor(n *conn, among map[*conn]*kvv1.KeepAliveRequest) *conn {
	now := k.client.now()
	if n.grade(now) < health.Suspect || n.name() == "" {
		return nil
	}
	for via := range among {
		if via.inPhase(phaseReady) && via.healthy(now) {
			return via
		}
	}
	return nil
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
