package membership

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/membership/migrate"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// joinBackoff spaces out the attempts that leave something to do.
var joinBackoff = backoff.Policy{First: 100 * time.Millisecond, Longest: 5 * time.Second}

const (
	// seedsTimeout is how long the nodes of --join may be silent before the log says so, and
	// seedsReminder how long until it does again.
	seedsTimeout  = 3 * time.Second
	seedsReminder = time.Minute
	// registerPause is the least time between two corrections of this node's entry. Two processes with
	// one id would otherwise overwrite each other's address in a tight loop until one of them exits.
	registerPause = time.Second
)

// Run makes this node a member and keeps it one: it contacts the nodes named by --join,
// joins their cluster if it belongs to none, starts a plan that others have started, and
// keeps its entry in the registry up to date. It waits while there is nothing to do.
func (a *Agent) Run(ctx context.Context) {
	failures, began := 0, time.Now()
	var told, registered time.Time
	for {
		changed, mapChanged := a.o.Changed.Next(), a.o.Maps.Changed()
		done := a.joinOnce(ctx, &registered)
		if why := a.o.Seeds.unheard(); why != "" && a.o.Dir.ClusterID() == "" && time.Since(began) >= seedsTimeout && time.Since(told) >= seedsReminder {
			told = time.Now()
			a.o.Logger.Warn("this node has not joined a cluster yet because no --join address responds; correct --join "+
				"or, if the cluster has certificates, give this node one with --certs", "answers", why)
		}
		var again <-chan time.Time
		if !done {
			failures++
			again = time.After(joinBackoff.Jittered(failures, rand.Uint64N))
		}
		select {
		case <-ctx.Done():
			return
		case <-again:
		case <-changed:
			failures = 0
		case <-mapChanged:
			failures = 0
		}
	}
}

// joinOnce does what can be done now and reports whether nothing is left.
func (a *Agent) joinOnce(ctx context.Context, registered *time.Time) (done bool) {
	seedsDone := a.o.Seeds.contact(ctx, a.joinGossip)
	if err := a.o.Seeds.checkClusters(a.o.Dir.ClusterID(), a.seesOtherMembers()); err != nil {
		a.o.Fail(err)
		return true
	}
	switch {
	case a.o.Dir.ClusterID() != "":
		return a.register(ctx, registered) && seedsDone
	case a.o.Dir.Plan() != nil:
		a.startIfOthersHave(ctx)
		return a.o.Dir.ClusterID() != "" && seedsDone
	default:
		a.joinThroughSeed(ctx)
		// A seed may belong to a cluster later than now.
		return a.o.Dir.ClusterID() == "" && a.o.Seeds.empty()
	}
}

// seesOtherMembers reports whether gossip sees another live node of this cluster.
func (a *Agent) seesOtherMembers() bool {
	cluster := a.o.Dir.ClusterID()
	for _, m := range a.o.Gossip.Members() {
		if m.ID != a.o.Self.ID && m.Cluster == cluster && cluster != "" {
			return true
		}
	}
	return false
}

// register writes this node's entry if the map has a different one, and reports whether
// the map's is right. So a node that was restarted at another address updates the map.
// last is when it wrote the entry before.
func (a *Agent) register(ctx context.Context, last *time.Time) bool {
	m := a.o.Maps.Map()
	if m == nil {
		return true // the map's arrival comes back here
	}
	if entry, ok := m.Node(a.o.Self.ID); ok && isEntryOf(entry, a.ownEntry()) {
		a.removed.Store(false)
		return true
	}
	if time.Since(*last) < registerPause {
		return false
	}
	resp, err := a.o.Registrar.register(ctx, a.joinRequest(), 0)
	if kverr.KindOf(err) == kverr.Conflict { // it was removed, for good
		if !a.removed.Swap(true) {
			a.o.Logger.Error("this node was removed and no longer serves requests; stop it", "reason", err)
		}
		return true
	}
	if err != nil {
		a.o.Logger.Debug("could not register this node", "error", err)
		return false
	}
	*last = time.Now()
	a.takeMap(resp)
	return false // until the map has the entry
}

// ownEntry returns what the map should say of this node. An older leader would drop the etcd address.
func (a *Agent) ownEntry() shardmap.Node {
	self := a.o.Self
	if feature.EtcdAddresses.EnabledAt(a.o.Maps.Map().Level()) {
		self.EtcdAddress = a.o.EtcdAddress
	}
	return self
}

// isEntryOf reports whether the map has of a node what that says of itself. Whether it is
// drained or cordoned others decide.
func isEntryOf(entry, node shardmap.Node) bool {
	entry.Draining, entry.CordonedUntil = node.Draining, node.CordonedUntil
	return entry == node
}

// startIfOthersHave finishes a formation whose coordinator died before it reached
// this node: one started node is proof that all accepted (F1).
func (a *Agent) startIfOthersHave(ctx context.Context) {
	cluster := a.o.Dir.Plan().GetClusterId()
	for _, info := range a.o.Dir.Plan().GetNodes() {
		id := shardmap.NodeID(info.GetId())
		if id == a.o.Self.ID {
			continue
		}
		held, err := a.planOf(ctx, id)
		if err != nil || held.Cluster != cluster {
			continue
		}
		if err := a.member.Start(ctx, cluster); err != nil {
			a.o.Logger.Warn("could not start in the cluster whose formation plan this node accepted", "cluster", cluster, "error", err)
		}
		return
	}
}

// joinThroughSeed makes this node a member of the cluster of a seed.
func (a *Agent) joinThroughSeed(ctx context.Context) {
	for _, seed := range a.o.Seeds.inCluster() {
		err := migrate.CheckSeed(ctx, a.o.Pool.ToAddress(seed, peers.StatusTimeout, wire.Unsent))
		if errors.Is(err, kverr.Format) {
			a.o.Fail(err)
			return
		}
		var resp *peerv1.JoinResponse
		if err == nil {
			resp, err = a.o.Seeds.join(ctx, seed, a.joinRequest())
		}
		if err != nil {
			a.o.Logger.Warn("joining", "seed", seed, "error", err)
			continue
		}
		if err := a.member.Adopt(ctx, resp.GetClusterId()); err != nil {
			a.o.Logger.Error("joining", "seed", seed, "error", err)
			continue
		}
		a.o.Logger.Info("joined", "cluster", resp.GetClusterId(), "seed", seed)
		a.takeMap(resp)
		return
	}
}

func (a *Agent) joinRequest() *peerv1.JoinRequest {
	return &peerv1.JoinRequest{Format: peerFormat, ClusterId: a.o.Dir.ClusterID(), Node: wire.NodeToProto(a.ownEntry()), NewestLevel: uint32(a.o.NewestLevel)}
}

func (a *Agent) takeMap(resp *peerv1.JoinResponse) {
	m, err := wire.MapFromProto(resp.GetMap())
	if err != nil {
		a.o.Logger.Warn("the shard map in the join response is invalid", "error", err)
		return
	}
	a.o.Maps.Offer(m)
}

func (a *Agent) joinGossip(addresses []string) {
	if _, err := a.o.Gossip.Join(addresses); err != nil {
		a.o.Logger.Debug("could not join gossip", "addresses", addresses, "error", err)
	}
}
