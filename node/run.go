package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/formation"
	"github.com/ringfort/ringfort/node/forward/stepstream"
	"github.com/ringfort/ringfort/node/identity"
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/node/settings"
	"github.com/ringfort/ringfort/node/status/slowlog"
	"github.com/ringfort/ringfort/node/status/traffic"
	"github.com/ringfort/ringfort/node/userlimit"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// This file says how the node starts and stops, in the order of the package comment.

const (
	spaceCheckInterval = time.Second // between two attempts to start on a full disk
	spaceLogInterval   = time.Minute
)

// start does the steps of the package comment in order. A step that fails undoes
// the earlier ones.
func (n *Node) start(ctx context.Context) (err error) {
	n.startedAt = n.deps.Clock.Mono()
	if n.dir, err = identity.Open(n.deps.FS, n.cfg.DataDir, n.deps.Random, n.deps.Failpoints); err != nil {
		return err
	}
	if n.generations, err = (staleGuard{n}).open(ctx); err != nil {
		return errors.Join(err, n.dir.Close())
	}
	listener, err := n.deps.Listen(n.cfg.Listen)
	if err != nil {
		return errors.Join(fmt.Errorf("listen on %s: %w", n.cfg.Listen, cannotListen(err, "--listen")), n.dir.Close())
	}
	n.identify(listener)
	n.settings = settings.NewLive(&n.cfg, n.maps.Map, n.log)
	n.slow = slowlog.New(n.settings.Current().SlowRequestThreshold)
	n.restarted = n.clusterID() != ""
	n.controller = n.newController()
	if err := n.openAdmin(); err != nil {
		return errors.Join(err, listener.Close(), n.dir.Close())
	}
	if n.ports, err = listenPorts(n); err != nil {
		return errors.Join(err, n.admin.close(), listener.Close(), n.dir.Close())
	}
	n.connect()
	n.backups = n.newBackupJob()
	if err := n.openStore(ctx); err != nil {
		n.network.Close()
		n.pool.Close()
		return errors.Join(err, n.ports.abandon(), n.admin.close(), listener.Close(), n.dir.Close())
	}
	if err := n.openGossip(); err != nil {
		stop, cancel := context.WithTimeout(context.Background(), n.cfg.StopTimeout)
		defer cancel()
		err = errors.Join(err, n.store.Load().Stop(stop))
		n.network.Close()
		n.pool.Close()
		return errors.Join(err, n.ports.abandon(), n.admin.close(), listener.Close(), n.dir.Close())
	}
	n.openServers(listener)
	n.ports.serve()
	n.startLoops(ctx)
	n.log.Info("node started", "id", n.self.ID, "cluster", n.clusterID(), "phase", n.phase(),
		"address", n.self.Address, "gossip", n.self.Gossip, "admin", n.admin.addr(), "data_dir", n.cfg.DataDir)
	if n.phase() == phaseUninitialized {
		n.log.Info("this node has not joined a cluster yet; waiting to join one through --join, or for kvctl cluster init")
	}
	close(n.started)
	return nil
}

// identify sets who this node is and where it is reached, and loads the stored map.
func (n *Node) identify(listener net.Listener) {
	n.self = shardmap.Node{
		ID: n.dir.Identity().Node, Name: n.cfg.Name, Zone: n.cfg.Zone, Address: n.cfg.Advertise, Gossip: n.cfg.AdvertiseGossip,
	}
	if n.self.Address == "" {
		n.self.Address = listener.Addr().String() // the port may have been 0
	}
	n.maps = &mapHolder{cluster: n.clusterID, logger: n.log}
	rights, err := n.dir.LoadAccess()
	if err != nil {
		n.log.Warn("the saved access table cannot be used; waiting for a current copy", "error", err)
	}
	n.offerAccess(rights)
	stored, err := n.dir.LoadMap()
	if err != nil {
		n.log.Warn("could not load the saved shard map; continuing without it", "error", err)
	}
	if stored == nil {
		return
	}
	m, err := wire.MapFromProto(stored)
	if err != nil {
		n.log.Warn("the saved shard map cannot be used; continuing without it", "error", err)
		return
	}
	if n.maps.offer(m) {
		n.maps.loaded = m.Epoch()
	}
	n.maps.unpolled.Store(len(m.Nodes()) > 1)
	n.addresses.Set(peers.Map, m.Nodes()) // the groups dial before the loops run
}

// connect makes everything that speaks to other nodes; nothing is dialled yet.
func (n *Node) connect() {
	n.pool = peers.NewPool(peers.Options{
		Addresses: n.addresses, Dial: n.security.Dialer(n.deps.Dial), Extra: transport.DialOptions(), Verify: true,
		Refused: func(id shardmap.NodeID) {
			if store := n.store.Load(); store != nil {
				store.Succeed(id)
			}
		},
	})
	if n.deps.AddressLookup != nil {
		n.deps.AddressLookup(n.addressOf)
	}
	n.steps, n.batches = stepstream.NewClient(n.pool, n.clusterID), stepstream.NewClient(n.pool, n.clusterID)
	n.network = transport.New(transport.Options{
		Self: n.self.ID, ClusterID: n.wireClusterID, NewestLevel: n.newestLevel(), Level: func() int { return n.maps.Map().Level() },
		Dial: n.pool.Conn, Failure: n.pool.Failure, Generations: n.generations, Logger: n.log,
		MayCampaign: n.mayCampaign, Accepts: recreator{n}.accepts, MaxSnapshotsOut: raftstore.MaxSnapshots,
		HeartbeatTimeout: n.settings.Current().ElectionTimeout, Intercept: n.deps.Intercept,
	})
	n.seeds = &seeds{
		addresses: n.cfg.Join, self: n.self.ID, pool: n.pool, logger: n.log,
		gossip:  n.joinGossip,
		answers: make(map[string]seedAnswer),
	}
	n.member = formation.NewMember(n.self.ID, n.dir, formation.Hooks{
		Cluster:  n.clusterID,
		Accepted: n.planAccepted,
		CreateReplica: func(ctx context.Context, rec shardmap.Record) error {
			return n.store.Load().Create(ctx, []shardmap.Record{rec})
		},
		Started: n.clusterStarted,
	}, n.newestLevel())
	if plan := n.dir.Plan(); plan != nil {
		n.addresses.Set(peers.Plan, planNodes(plan))
	}
}

func (n *Node) addressOf(id shardmap.NodeID) (string, bool) {
	node, known := n.addresses.Find(id)
	return node.Address, known
}

func (n *Node) joinGossip(addresses []string) {
	if _, err := n.gossip.Join(addresses); err != nil {
		n.log.Debug("could not join gossip", "addresses", addresses, "error", err)
	}
}

func (n *Node) planAccepted(plan *peerv1.Plan) {
	n.log.Info("accepted a cluster formation plan", "cluster", plan.GetClusterId(), "nodes", len(plan.GetNodes()))
	n.addresses.Set(peers.Plan, planNodes(plan))
	n.changed.fire()
}

func (n *Node) clusterStarted(cluster string) {
	n.log.Info("this node is a member of a cluster", "cluster", cluster)
	if plan := n.dir.Plan(); plan != nil { // there is no map before the system shard has a leader
		n.keepLinks(planNodes(plan))
	}
	if err := n.gossip.SetCluster(cluster); err != nil {
		n.log.Error("could not announce the cluster id through gossip", "error", err)
	}
	wake.Up(n.applied)
	wake.Up(n.fetchWanted)
	n.changed.fire()
}

func planNodes(plan *peerv1.Plan) []shardmap.Node {
	var nodes []shardmap.Node
	for _, info := range plan.GetNodes() {
		if node, err := wire.NodeFromProto(info); err == nil { // it was validated when accepted
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// openStore starts the groups that are on disk, and the server of the data API,
// which leads to them.
func (n *Node) openStore(ctx context.Context) error {
	var err error
	if n.kv, err = kvserver.New(n.kvOptions()); err != nil {
		return err
	}
	if err := n.ports.prepare(); err != nil {
		return err
	}
	id, err := nonce(n.deps.Random)
	if err != nil {
		return err
	}
	options := raftstore.Options{
		Dir: n.dir.StoreDir(), FS: n.deps.FS, Self: n.self.ID, Name: n.self.Name, Clock: n.deps.Clock, Nonce: id, Logger: n.log,
		Network: n.network, ElectionTimeout: n.settings.Current().ElectionTimeout, SyncPacing: n.cfg.SyncPacing,
		LeaderLeases:    n.settings.Current().LeaderLeases,
		EntriesInFlight: n.cfg.EntriesInFlight,
		MaxLogBytes:     n.cfg.MaxLogBytes, LogBytesPerShard: n.cfg.LogBytesPerShard, FlushInterval: n.cfg.FlushInterval,
		Fatal: n.deps.Fatal, Failpoints: n.deps.Failpoints, Locks: n.kv.LockMonitor(),
		Events: raftstore.Events{
			Leader: n.leader, Ready: n.leadershipChanged, LostWrites: n.generations.MarkStale,
			Applied: func(shardmap.ShardID) { wake.Up(n.applied) },
			Started: func(shardmap.ShardID) { wake.Up(n.newReplica) },
		},
	}
	options.CacheBytes, options.MaxRetainedLogBytes = n.cfg.CacheSize, n.cfg.MaxRetainedLogBytes
	options.HistoryLimits = n.historyLimits
	options.Purged = n.purged
	options.PreviousValues = n.previousValues
	options.MaybeRolledBack = n.cfg.AllowStaleData
	options.Cordoned = func(id shardmap.NodeID) bool { return n.maps.Map().Cordoned(id) }
	options.HistoryPeers = backfillPeers{n}
	options.CheckLinks = observer{n}.checkLinks
	options.MaxNodeQueuedBytes = n.cfg.MaxClientMemory / 2 // the rest is for shards that answer
	options.LowSpaceBytes, options.BallastBytes = n.cfg.LowSpace, n.cfg.BallastSize
	options.RenewedKey = string(registry.BackupJobKey())
	options.DiskStallTimeout, options.DiskExitTimeout = n.cfg.DiskStallTimeout, n.cfg.DiskExitTimeout
	options.FullDiskTimeout = n.cfg.DiskExitTimeout * 2 / 3 // a full disk must not be taken for a hung one
	options.MaxOpenTables = openTables(n.deps.OpenFiles)
	if options.SnapshotBytesPerSecond = n.settings.Current().SnapshotRate; options.SnapshotBytesPerSecond == 0 {
		options.SnapshotBytesPerSecond = -1
	}
	if n.deps.TuneStore != nil {
		n.deps.TuneStore(&options)
	}
	store, err := n.openWhenSpace(ctx, options)
	if err != nil {
		return err
	}
	n.store.Store(store)
	subscribeToSettings(n)
	n.traffic = n.newRecorder() // only now, so that the time spent opening the store is a gap in the history
	n.history = traffic.NewReplicator(n.traffic, n.self.Name, historyPeers{n})
	n.kv.Observe(n.traffic)
	return nil
}

// errNoSpaceYet says that the node was told to stop while it waited for disk space.
var errNoSpaceYet = errors.New("stopped while waiting for enough disk space to start")

// openWhenSpace opens the store as soon as its disk has space for the files that this
// takes. A node on a full disk must come back by itself when space is freed: supervisors
// restart a process that ends only a few times.
func (n *Node) openWhenSpace(ctx context.Context, options raftstore.Options) (*raftstore.Store, error) {
	tick := time.NewTicker(spaceCheckInterval)
	defer tick.Stop()
	for told := (time.Time{}); ; {
		store, err := raftstore.Open(options)
		if !errors.Is(err, kverr.NoSpace) {
			return store, err
		}
		if now := time.Now(); told.IsZero() || now.Sub(told) >= spaceLogInterval {
			told = now
			n.log.Error("the disk is full; waiting for free space in the data directory", "dir", options.Dir, "error", err)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, errNoSpaceYet
		}
	}
}

func (n *Node) kvOptions() kvserver.Options {
	live := n.settings.Current()
	return kvserver.Options{
		ClusterID: n.clusterID, Self: n.self.ID, Shards: dataShards{n}, Peers: forwarder{n}, Clock: n.deps.Clock,
		Random: n.deps.Random, Failpoints: n.deps.Failpoints,
		NodeView: dataShards{n}.view, History: watchFiles{n},
		Authorize: n.authorize, AuthorizeRange: n.authorizeRange, PermissionsVersion: func() uint64 { return n.access.Version() },
		MayRead:           func(ctx context.Context, key []byte) bool { return n.access.MayRead(access.From(ctx), key) },
		ReadsAllDatabases: func(ctx context.Context) bool { return n.access.MayReadAll(access.From(ctx)) },
		Usage:             func(ctx context.Context) *userlimit.User { return access.From(ctx).Usage },
		LeasesEnabled:     func() bool { return feature.CacheLeases.EnabledAt(n.maps.Map().Level()) },
		User:              func(ctx context.Context) string { return access.From(ctx).Name() },
		Limits: kvserver.Limits{MaxKeyBytes: live.MaxKeyBytes, MaxValueBytes: live.MaxValueBytes, MaxClientMemory: n.cfg.MaxClientMemory,
			AcceptedFrameBytes: kvserver.FrameCeiling, MaxStreams: max(fewStreams, affordableConns(n.deps.Memory))},
		SlowLog: n.slow,
		Logger:  n.log,
	}
}

// leader is called from the stores' goroutines and must not block.
func (n *Node) leader(hint shardmap.LeaderHint) {
	n.kv.PushLeader(hint)
	n.leadershipChanged(hint.Shard)
}

func (n *Node) leadershipChanged(shard shardmap.ShardID) {
	if shard == shardmap.SystemShard {
		n.changed.fire()
	}
}

func (n *Node) openGossip() error {
	var keys [][]byte
	if n.security != nil {
		keys = n.security.Set().GossipKeys
	}
	var err error
	n.gossip, err = n.deps.StartGossip(gossip.Options{
		Keys: keys, PlainToo: n.cfg.CertsOptional,
		Listen: n.cfg.GossipListen, Advertise: n.cfg.AdvertiseGossip, Self: n.self, Cluster: n.clusterID(),
		Run: n.deps.Clock.WallMicros(), Logger: n.log,
		Seeds: func(context.Context) []string { return n.gossipSeeds() },
	})
	if err != nil {
		return cannotListen(err, "--gossip-listen")
	}
	if n.self.Gossip == "" {
		n.self.Gossip = n.gossip.Address()
	}
	return nil
}

// followCertificates takes over files that change while the node runs.
func (n *Node) followCertificates(ctx context.Context) {
	n.security.Run(ctx, func(set *certs.Set) {
		if err := n.gossip.SetKeys(set.GossipKeys); err != nil {
			n.log.Error("the new gossip keys cannot be used; keeping the previous keys", "error", err)
		}
	})
}

// gossipSeeds are all gossip addresses known here. Gossip forgets nodes that were dead
// for long, and without these nobody would contact them again.
func (n *Node) gossipSeeds() []string {
	seeds := n.seeds.gossipAddresses()
	for _, node := range n.maps.Map().Nodes() {
		if node.ID != n.self.ID && node.Gossip != "" {
			seeds = append(seeds, node.Gossip)
		}
	}
	return seeds
}

// startLoops starts what runs until the node stops. ctx carries values only: a
// stop ends the loops in its own order.
func (n *Node) startLoops(ctx context.Context) {
	ctx, n.stopLoops = context.WithCancel(context.WithoutCancel(ctx))
	wake.Up(n.applied)
	for _, loop := range []func(context.Context){n.followSystemShard, n.followGossip, n.compareMaps, n.fetchMaps, n.publishMaps, n.createReplicas, n.retireUnnamed, recreator{n}.enforceFences, n.writeFirstEntries, n.join, n.controller.Run, n.checkAdvertised, n.checkClock, n.followCertificates, n.keepAccess, staleGuard{n}.run, n.verifications.run, n.traffic.Run, n.history.Run, n.kv.Coordinator().Recover} {
		n.loops.Go(func() { loop(ctx) })
	}
	n.loops.Go(func() { n.requestDiscards(ctx) })
	n.loops.Go(func() { n.settings.Run(ctx, n.maps.changed.next) })
	n.loops.Go(func() { n.backups.Run(ctx) })
	n.loops.Go(func() { n.ports.runSentinel(ctx) })
	n.loops.Go(func() { n.limits.users.Run(ctx) })
	n.resumeFormation(ctx)
}

// resumeFormation finishes what a crash interrupted: the replica of the plan's system
// shard was created, and the node died before it had stored that it had started (F1d).
func (n *Node) resumeFormation(ctx context.Context) {
	plan := n.dir.Plan()
	if plan == nil || n.clusterID() != "" {
		return
	}
	if _, born := n.group(shardmap.SystemShard); !born {
		return
	}
	n.loops.Go(func() {
		if err := n.member.Start(ctx, plan.GetClusterId()); err != nil && ctx.Err() == nil {
			n.log.Warn("could not resume the interrupted cluster formation", "cluster", plan.GetClusterId(), "error", err)
		}
	})
}

// cannotListen says what to do about an address that another process has, or this machine has not.
func cannotListen(err error, flag string) error {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%w: stop the program that listens there (ss -lntup shows it), or choose another %s", err, flag)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%w: no network interface on this machine has this address: choose another %s; --advertise and --advertise-gossip set the addresses that others connect to", err, flag)
	}
	return err
}

// handOverFraction: handing leaderships over may take one half of the stop's time; the
// rest is for answering what is in progress.
const handOverFraction = 2

// leaveTimeout bounds how long gossip tells the others that this node stops.
const leaveTimeout = time.Second

// stop does the steps of the package comment in order. It always goes to the end;
// the error joins what went wrong.
func (n *Node) stop(crash bool) error {
	grace, cancel := context.WithTimeout(context.Background(), n.cfg.StopTimeout)
	defer cancel()
	n.stopping.Store(true)
	n.limits.users.Drain()
	n.log.Info("stopping", "grace", n.cfg.StopTimeout, "crash", crash)
	if crash {
		now, cancel := context.WithCancel(grace)
		cancel()
		_ = n.kv.Close(now) // it says that it cut everybody off
		_ = n.ports.shutdown(now)
	} else {
		n.stopClients(grace)
	}
	return n.shutdown(grace, crash)
}

// stopClients is the graceful part: steps 1 to 3.
func (n *Node) stopClients(grace context.Context) {
	n.servers.health.Shutdown()
	n.store.Load().Ephemeral().Suspend()
	n.kv.GoingAway()

	handOver, cancel := context.WithTimeout(grace, n.cfg.StopTimeout/handOverFraction)
	defer cancel()
	n.ports.sentinel.Resign(handOver)
	n.store.Load().HandOver(handOver)

	// The ports come first, since their requests need the data server. Closing that by the same
	// deadline ends the requests that a shard still holds.
	cutOff := context.AfterFunc(grace, func() { _ = n.kv.Close(grace) }) // the call below reports it
	err := n.ports.shutdown(grace)
	cutOff()
	if err = errors.Join(err, n.kv.Close(grace)); err != nil {
		n.log.Warn("disconnected clients whose requests did not finish in time", "error", err)
	}
}

// shutdown is the part that a crash would do as well: the rest of the steps.
func (n *Node) shutdown(grace context.Context, crash bool) error {
	var problems []error
	note := func(what string, err error) {
		if err != nil {
			problems = append(problems, fmt.Errorf("stop: %s: %w", what, err))
		}
	}
	n.controller.Close() // the server and the loops wait for a merge
	n.servers.clients.Stop()
	n.stopLoops()
	n.loops.Wait()
	n.member.Close(grace) // peers may still ask it to create a replica
	note("stores", n.store.Load().Stop(grace))
	n.network.Close()
	if !crash {
		// Where all nodes stop at once nobody is left to hear it.
		if err := n.gossip.Leave(leaveTimeout); err != nil {
			n.log.Warn("no node acknowledged that this node is leaving; the others will consider it failed until it restarts", "err", err)
		}
	}
	note("gossip", n.gossip.Close())
	n.servers.peers.Stop()
	n.servers.refused.Stop()
	note("listener", n.servers.mux.Close())
	n.servers.serving.Wait()
	n.steps.Close()
	n.batches.Close()
	n.pool.Close()
	note("admin", n.admin.close())
	note("generation", n.generations.Close())
	note("data directory", n.dir.Close())
	n.log.Info("stopped")
	return errors.Join(problems...)
}
