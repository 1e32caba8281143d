package node

import (
	"context"
	"sync"

	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// startLoops starts what runs until the node stops. ctx carries values only: a
// stop ends the loops in its own order.
func (n *Node) startLoops(ctx context.Context, s *services) {
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	n.closers.pushFunc(func() {
		stop()
		running.Wait()
	})
	n.maps.SystemShardApplied()
	for _, loop := range []func(context.Context){
		func(ctx context.Context) { n.syncer.FollowSystemShard(ctx, n.local.Group, s.results.Load) },
		n.syncer.FollowGossip,
		n.syncer.Compare,
		n.syncer.Poll,
		func(ctx context.Context) { n.syncer.Publish(ctx, n.applyMap) },
		n.forgetDeparted,
		n.replicas.Reconcile,
		n.replicas.RetireUnnamed,
		n.replicas.EnforceFences,
		n.replicas.OpenRestored,
		n.agent.WriteFirstEntries,
		s.migrator.Run,
		n.agent.Run,
		n.controller.Run,
		func(ctx context.Context) { membership.CheckAdvertised(ctx, n.self.Address, n.deps.Resolver, n.log) },
		s.admin.Reporter.CheckClock,
		n.followCertificates,
		n.table.Run,
		s.peer.StaleGuard.Run,
		s.admin.Verifier.Run,
		n.traffic.Run,
		s.admin.Activity.Run,
		n.kv.Coordinator().Recover,
		n.replicas.RequestDiscards,
		func(ctx context.Context) { n.settings.Run(ctx, n.maps.Changed) },
		s.quotas.Run,
		s.census.Run,
		n.backups.Run,
		s.deleter.Run,
		s.standby.Run,
		n.ports.RunSentinel,
		n.ports.LeaseTimers().Run,
		n.ports.DropSubscribers,
		n.guard.Users().Run,
		n.agent.ResumeFormation,
	} {
		running.Go(func() { loop(ctx) })
	}
}

// applyMap passes a new shard map to the components that keep something of it.
func (n *Node) applyMap(m *shardmap.Map) {
	// Otherwise this node would dial another only to send something, and a node that can dial nobody
	// would be noticed only when the others, which have dialed it, are restarted.
	n.network.KeepConnected(peers.IDs(m.Nodes()))
	n.kv.PushMap(m)
	n.gossip.SetEpoch(m.Epoch())
	if err := n.Store().Engine().RaiseClusterVersion(m.Level()); err != nil {
		n.log.Error("could not save the cluster version", "cluster_version", m.Level(), "error", err)
	}
}
