package node

import (
	"context"
	"sync"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/backup/cuts"
	"github.com/ringfort/ringfort/node/backup/restoresteps"
	"github.com/ringfort/ringfort/node/backup/seeding"
	"github.com/ringfort/ringfort/node/backup/standby"
	"github.com/ringfort/ringfort/node/config/settings"
	"github.com/ringfort/ringfort/node/control"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/node/control/recovery"
	"github.com/ringfort/ringfort/node/data/forward"
	"github.com/ringfort/ringfort/node/data/keepalive"
	"github.com/ringfort/ringfort/node/jobs/deletejob"
	"github.com/ringfort/ringfort/node/jobs/maintenance"
	"github.com/ringfort/ringfort/node/jobs/purge"
	"github.com/ringfort/ringfort/node/jobs/verification"
	"github.com/ringfort/ringfort/node/limits/quotas"
	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/membership/migrate"
	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/peers/portmux"
	"github.com/ringfort/ringfort/node/ports"
	"github.com/ringfort/ringfort/node/status"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// This file builds the components that need the open store or gossip. It starts none of them.

func (n *Node) replicaClient() replicas.Client {
	return replicas.Client{Dir: n.dir, Pool: n.pool, Leaders: n.kv.Leaders()}
}

// buildMembership builds what makes the node a part of its cluster: its map, replicas, entry and users.
func (n *Node) buildMembership(s *services, seeds *membership.Seeds, etcdAddress string) {
	n.syncer = maps.NewSyncer(maps.Options{
		Self: n.self, Dir: n.dir, Maps: n.maps, Access: n.table, Gossip: n.gossip, Pool: n.pool, Addresses: n.addresses, Logger: n.log,
	})
	n.replicas = replicas.NewService(replicas.Options{
		Self: n.self, Dir: n.dir, Maps: n.maps, Syncer: n.syncer, Replicas: n.local, Store: n.Store(), Client: n.replicaClient(), Logger: n.log,
	})
	cluster := &status.Collector{Self: n.self, Dir: n.dir, Maps: n.maps, Pool: n.pool, Members: n.gossip.Members} // buildStatus sets Own
	registrar := membership.NewRegistrar(membership.RegistrarOptions{
		Self: n.self, NewestLevel: n.deps.NewestLevel, Dir: n.dir, Maps: n.maps, Replicas: n.local, Catalog: n.replicas.Catalog,
		Cluster: cluster, Pool: n.pool, Leaders: n.kv.Leaders(), Logger: n.log,
	})
	s.migrator = &migrate.Migrator{
		Maps: n.maps, Catalog: n.replicas.Catalog, Leadership: n.changed, Pool: n.pool, Leaders: n.kv.Leaders(), Poll: cluster.Poll, Logger: n.log,
	}
	n.agent = membership.NewAgent(membership.Options{
		Self: n.self, NewestLevel: n.deps.NewestLevel, Identifies: n.cfg.Identifies(), Dir: n.dir, Maps: n.maps, Syncer: n.syncer,
		Replicas: n.local, Registrar: registrar, Seeds: seeds, Gossip: n.gossip, Pool: n.pool, Addresses: n.addresses, Network: n.network,
		Random: n.deps.Random, Logger: n.log, Catalog: n.replicas.Catalog, Changed: n.changed, Fail: n.fail,
		Copysets: n.cfg.Copysets != placement.NoCopysets, EtcdAddress: etcdAddress,
	})
	n.closers.reserve("formation").close = func(grace context.Context) error {
		n.agent.Close(grace) // before the store, since peers may still ask it to create a replica
		return nil
	}
	users := &auth.AccessService{
		Self: n.self, Dir: n.dir, Maps: n.maps, Guard: n.guard, Table: n.table, Pool: n.pool, Logger: n.log,
		Catalog: n.replicas.Catalog, Poll: cluster.Poll,
		OtherNamespaces: func(ctx context.Context) (bool, error) { return n.ports.Namespaces().HasOthers(ctx) },
	}
	s.admin = adminService{Agent: n.agent, Registrar: registrar, AccessService: users, Collector: cluster}
	s.peer = peerService{
		Agent: n.agent, Registrar: registrar, AccessService: users, Syncer: n.syncer, Service: n.replicas, network: n.network,
		StaleGuard: &membership.StaleGuard{Self: n.self, Maps: n.maps, Pool: n.pool, Tracker: n.generations, Logger: n.log},
	}
}

// buildPorts builds what serves the clients that have no shard map.
func (n *Node) buildPorts(s *services, listeners *ports.Listeners) (err error) {
	n.Store().Ephemeral().HoldWhile(func() bool { return n.guard.NotPrimary() != nil })
	s.keepAlive = &keepalive.Service{Registry: n.Store().Ephemeral(), User: n.guard.ActingUser, Locate: n.kv.Locate, Peer: n.pool.Ready}
	n.ports, err = ports.New(ports.Options{
		Self: n.self, Config: &n.cfg, Settings: n.settings, Listeners: listeners, Dir: n.dir, Maps: n.maps, Replicas: n.local,
		Groups: n.Store().Groups, SyncTime: n.Store().Engine().Log().SyncTime, Poll: s.admin.Collector.Poll,
		KV: n.kv, KeepAlive: s.keepAlive, Gate: n.gate, Guard: n.guard, Security: n.security,
		Pool: n.pool, Forwarder: n.forwarder, Members: n.gossip.Members, Slow: n.repelsClients, Verdict: n.verdict,
		Led: n.newServingView().Led, DiskFull: func() bool { return n.Store().Engine().Space().Level() != diskspace.OK },
		Evictions: func(db database.Number) (uint64, bool) { return s.quotas.Evictions(db) },
		Version:   n.deps.Version, Memory: n.deps.Memory, Clock: n.deps.Clock, Random: n.deps.Random, Logger: n.log,
	})
	if err != nil {
		return err
	}
	s.namespaces = n.ports.NamespaceAdmin()
	s.peer.Ports = n.ports
	s.peer.Server = &forward.Server{Dir: n.dir, Maps: n.maps, KV: n.kv}
	return nil
}

// buildControlPlane builds the controller, and the services that act through it.
func (n *Node) buildControlPlane(s *services) {
	cluster, client := s.admin.Collector, n.replicaClient()
	s.results = verification.NewResults(n.maps, n.replicas.Catalog)
	n.observer = &control.Observer{
		Maps: n.maps, Gate: n.gate, Cluster: cluster, Verifications: s.results, Leadership: n.changed,
		SystemShard: n.replicas.Catalog, Members: n.gossip.Members, SlowNodes: &n.slowNodes,
	}
	live := func() controller.Settings {
		c := n.settings.Current()
		splitBytes, byDisk := c.SplitBytesLimit()
		splitLoad, ifBusy := c.SplitLoadLimit()
		return controller.Settings{
			Copysets:    c.Copysets,
			RepairAfter: c.RepairAfter, Balance: c.Balance, AvoidSlowNodes: c.AvoidSlowNodes, SplitBytes: splitBytes, SplitLoad: splitLoad,
			DefaultSplitBytes: byDisk, DefaultSplitLoad: ifBusy,
		}
	}
	n.controller = controller.New(controller.Config{Self: n.self, Settings: live, Clock: n.deps.Clock, Logger: n.log},
		control.Shards{Client: client, Agent: n.agent}, n.observer)
	n.buildBackups(s)
	n.buildMaintenance(s)
	n.buildDeleteJobs(s)
	n.buildStandby(s)
	s.admin.Operations = &control.Operations{
		Self: n.self, Controller: n.controller, Cluster: cluster, Replicas: n.local, Client: client, Backups: n.backups, Catalog: n.replicas.Catalog,
	}
	s.resharding = control.Resharding{Controller: n.controller}
	s.admin.Recreator = &control.Recreator{
		Self: n.self, Identifies: n.cfg.Identifies(), Dir: n.dir, Maps: n.maps, Syncer: n.syncer,
		Stored: n.Store().Inventory, Replicas: n.replicas, Client: client, Gate: n.gate, Controller: n.controller, Cluster: cluster,
		Backups: n.backups, Members: n.gossip.Members, Clock: n.deps.Clock,
	}
	s.peer.Recreator = s.admin.Recreator
	s.admin.Verifier = &verification.Verifier{
		Self: n.self, Maps: n.maps, Replicas: n.local, Verifier: n.Store().Verifier(), Results: s.results, Controller: n.controller,
		Settings: n.settings, Pool: n.pool, Status: cluster.Status, Now: n.now, Logger: n.log,
	}
}

// buildBackups builds this node's part in backup snapshots and in the backup schedule.
func (n *Node) buildBackups(s *services) {
	snapshots := &cuts.Coordinator{
		Self: n.self, Dir: n.dir, Map: n.maps.Map, Local: n.Store().Cuts(), Pool: n.pool, Lead: n.controller.Lead, Random: n.deps.Random, Logger: n.log,
	}
	n.backups = backupjob.New(backupjob.Options{
		Environment: n.deps.Backups, Self: n.self.ID, Map: n.maps.Map, Site: n.guard.Site, Access: n.gate.Held, Controller: n.controller, Disk: n.dir,
		Cuts: snapshots, Status: s.admin.Collector.ClusterStatus, Pool: n.pool, Leaders: n.kv.Leaders(), Dial: n.security.Dialer(n.deps.Dial),
		Clock: n.deps.Clock, Random: n.deps.Random, Logger: n.log,
		RoleCheck: func() *adminv1.RoleCheck { return s.standby.RoleCheck() },
		Audit:     n.guard.AuditRequest, Budget: n.Store().Engine().Budget(), Urgent: n.Store().Cuts().BackupIsUrgent,
		Clocks: backupjob.Clocks{Live: n.ports.Live, Wall: n.wallClockOf, ShardTime: n.ports.ShardTime},
	})
	snapshots.Clock, snapshots.Site = n.backups.Clock(), n.guard.Site
	s.admin.Coordinator, s.backups = snapshots, n.backups.AdminService()
	s.nodeBackups = n.backups.RequestService()
	s.backupKeys = n.backups.KeyService()
	s.clock = n.backups.ClockService()
	s.restores = cuts.RestoreService{Self: n.self.ID, Maps: n.maps, Pool: n.pool, Lead: n.controller.Lead, Budget: n.Store().Engine().Budget()}
	s.restoreSteps = restoresteps.New(restoresteps.Options{
		Map: n.maps.Map, Lead: n.controller.Lead, Clock: n.backups.Clock(), NoteRestore: n.backups.NoteRestore,
		Shards: standby.NewRestoreShards(n.maps.Map, n.kv.Leaders(), n.pool), Logger: n.log,
	})
	s.seeds = &seeding.Service{
		Self: n.self, Map: n.maps.Map, Form: n.agent.InitSeeded, Replicas: n.Store(), Clock: n.deps.Clock, ClusterClock: n.backups.Clock(), Logger: n.log,
	}
	s.peer.Participant = &cuts.Participant{Dir: n.dir, Local: n.Store().Cuts(), Transactions: n.kv.Coordinator()}
}

// wallClockOf returns the clock of a peer in microseconds, or 0 if it does not answer.
func (n *Node) wallClockOf(node shardmap.NodeID, timeout time.Duration) uint64 {
	answer := make(chan uint64, 1)
	n.network.Confirm(node, nil, timeout, func(c transport.Confirmation, _ error) { answer <- c.WallMicros })
	select {
	case wall := <-answer:
		return wall
	case <-time.After(timeout):
		return 0
	}
}

// buildMaintenance builds the services for purges, settings, cordons, set-aside replicas and the log level.
func (n *Node) buildMaintenance(s *services) {
	others := func() []shardmap.Node { return n.maps.Others(n.self.ID) }
	s.history = purge.Service{
		Self: n.self, Map: n.maps.Map, Controller: n.controller, ShardTime: n.ports.ShardTime, Gate: n.gate, FlushChanges: n.backups.Flush,
		Replicas: n.Store().Keeper(), HasStoppedReplicas: n.Store().HasStoppedReplicas, PurgeNamespaces: n.ports.NamespaceAdmin().PurgeNamespaces,
		AskVersions: func(ctx context.Context) []*adminv1.LeaderVersionsResponse {
			answers, _ := peers.AskAll(ctx, n.pool, others(), adminv1.NewHistoryClient, adminv1.HistoryClient.LeaderVersions, &adminv1.LeaderVersionsRequest{})
			return answers
		},
		AskStatus: func(ctx context.Context, req *adminv1.PurgeStatusRequest) ([]*adminv1.PurgeStatusResponse, []*adminv1.MissingNode) {
			return peers.AskAll(ctx, n.pool, others(), adminv1.NewHistoryClient, adminv1.HistoryClient.PurgeStatus, req)
		},
	}
	s.settings = settings.Service{
		Self: n.self, Live: n.settings, Controller: n.controller, PurgeChanges: s.history.PurgeChanges, Settle: n.ports.SettleSetting,
		AskOthers: func(ctx context.Context, req *adminv1.ListSettingsRequest) ([]*adminv1.ListSettingsResponse, []*adminv1.MissingNode) {
			return peers.AskAll(ctx, n.pool, others(), adminv1.NewSettingsClient, adminv1.SettingsClient.ListSettings, req)
		},
	}
	s.maintenance = maintenance.New(maintenance.Options{
		Self: n.self.ID, Controller: n.controller, Store: n.Store(), Peers: n.pool, Logger: n.log, Metrics: sync.OnceValue(n.probes.Metrics),
	})
	s.setAside = recovery.SetAsideService{Archive: n.Store().Archive(), Now: n.now}
	s.admin.LogLevels = &maintenance.LogLevels{Self: n.self, Level: n.deps.LogLevel, Logger: n.log}
}

// buildDeleteJobs builds this node's three roles in delete jobs.
func (n *Node) buildDeleteJobs(s *services) {
	leaders := deletejob.Leaders{Map: n.maps.Map, Tracker: n.kv.Leaders(), Pool: n.pool}
	s.deleteJobs = deletejob.Service{Leaders: leaders, Gate: n.gate, Guard: n.guard}
	s.deleter.Worker = deletejob.NewWorker(n.local.DataShards(), n.kv, n.guard, n.Store().Engine().Budget())
	s.deleter.Coordinator = deletejob.NewCoordinator(deletejob.Options{
		Lead: n.controller.Lead, Leaders: leaders, Guard: n.guard, Clock: n.deps.Clock, Logger: n.log,
		DiskCritical: func() bool { return n.Store().Disk().Space.Level >= diskspace.Critical },
		SystemShard: func() shardmap.Record {
			if g, here := n.local.Group(shardmap.SystemShard); here {
				return g.Record()
			}
			return shardmap.Record{}
		},
	})
}

// buildQuotas builds this node's part in storage quotas.
func (n *Node) buildQuotas(s *services) error {
	seed, err := nonce(n.deps.Random)
	if err != nil {
		return err
	}
	s.census = n.Store().NewCensus()
	s.quotas = quotas.New(quotas.Options{
		Self: n.self.ID, Map: n.maps.Map, NextMap: n.maps.Changed, Alive: n.alive, Meter: n.Store().NewUsageMeter(seed),
		Enforce: n.kv.SetFullQuotas, Credits: n.kv.Credits(), Controller: n.controller, Logger: n.log,
		Peer: func(id shardmap.NodeID) peerv1.QuotaUsageClient {
			return peerv1.NewQuotaUsageClient(n.pool.To(id, peers.StatusTimeout, wire.Unsent))
		},
	})
	return nil
}

// buildStandby builds this node's part in disaster recovery.
func (n *Node) buildStandby(s *services) {
	s.standby = standby.New(standby.Options{
		Environment: n.deps.Backups, Identifies: n.cfg.Identifies(), Map: n.maps.Map, Leaders: n.kv.Leaders(), Pool: n.pool,
		Controller: n.controller, Catalog: n.replicas.Catalog, Backups: n.backups, Guard: n.guard, Logger: n.log,
		Self: n.self.ID, Clock: n.deps.Clock,
		Shard: func(slot shardmap.Slot) (standby.Shard, bool) { return n.local.ForSlot(slot) },
	})
}

// buildStatus comes last, because the status describes all other components.
func (n *Node) buildStatus(s *services, mux *portmux.Mux, start startFacts) {
	s.admin.Reporter = status.NewReporter(status.Sources{
		SharedRestore: s.restoreSteps.Status, Namespaces: s.census.Namespaces,
		Self: n.self, Config: &n.cfg, Version: n.deps.Version, NewestLevel: n.deps.NewestLevel, Memory: n.deps.Memory, CPUQuota: n.deps.cpuQuota,
		AdminAddress: start.adminAddr, StartedAt: start.at, Restarted: start.restarted,
		Dir: n.dir, Settings: n.settings, Maps: n.maps, Agent: n.agent, Replicas: n.local, Store: n.Store(), KV: n.kv,
		Gate: n.gate, Guard: n.guard, Security: n.security, Network: n.network, Mux: mux, Ports: n.ports,
		Controller: n.controller, Backups: n.backups, Verifications: s.results, DeleteJobs: s.deleter.Status, Standby: s.standby.Status,
		Quotas: s.quotas, BusyCores: n.cpu.BusyCores, Pace: &n.pace, SlowNodes: &n.slowNodes, Verdict: n.verdict, GossipAnswered: n.gossip.Answered,
		Lacking: n.replicas.Lacking, Members: n.gossip.Members, Usage: n.deps.Usage, Now: n.now, Clock: n.deps.Clock, Logger: n.log,
	})
	s.admin.Collector.Own = s.admin.Reporter.Status
	s.admin.Activity = status.NewActivity(status.ActivityOptions{
		Self: n.self, Maps: n.maps, Store: n.Store(), KV: n.kv, Gate: n.gate, Users: n.guard.Users(), SlowLog: n.slow, Recorder: n.traffic,
		Pool: n.pool, Clock: n.deps.Clock, Logger: n.log,
	})
}
