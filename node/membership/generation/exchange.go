package generation

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/shardmap"
)

// Interval is how often a running node advances its generation and asks its peers for theirs.
const Interval = 10 * time.Second

// Peers reaches the other nodes of the cluster.
type Peers interface {
	// Others lists them.
	Others() []shardmap.NodeID
	// Exchange sends this node's generations to a peer and returns the peer's.
	Exchange(context.Context, shardmap.NodeID, *peerv1.Generations) (*peerv1.Generations, error)
}

// Run advances the generation and exchanges it with all peers until ctx ends.
func (t *Tracker) Run(ctx context.Context, peers Peers, log *slog.Logger) {
	tick := time.NewTicker(Interval)
	defer tick.Stop()
	for failing := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-t.unsaved:
		case <-tick.C:
			t.exchange(ctx, peers, log)
		}
		err := t.Save()
		if err != nil && !failing {
			log.Warn("a rollback of the data directory may go undetected until its generation can be saved", "error", err)
		}
		failing = err != nil
	}
}

func (t *Tracker) exchange(ctx context.Context, peers Peers, log *slog.Logger) {
	others := peers.Others()
	if len(others) == 0 { // there may be no shard map yet
		return
	}
	t.keepOnly(others)
	errs := fanout.Map(fanout.Bounded, others, func(peer shardmap.NodeID) error {
		answer, err := peers.Exchange(ctx, peer, t.For(peer))
		if err != nil {
			return err
		}
		return t.CheckResponse(peer, answer)
	})
	if err := cmp.Or(errs...); err != nil { // expected while a peer is down
		log.Debug("exchanging generations", "error", err)
	}
}
