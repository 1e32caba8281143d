package node

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/control/slownode"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/node/status"
	"github.com/ringfort/ringfort/node/status/slowlog"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	spaceCheckInterval = time.Second // between two attempts to start on a full disk
	spaceLogInterval   = time.Minute
)

// openStore starts the groups that are on disk, and the server of the data API,
// which leads to them.
func (n *Node) openStore(ctx context.Context) error {
	n.slow = slowlog.New(n.settings.Current().SlowRequestThreshold)
	var err error
	if n.kv, err = kvserver.New(n.kvOptions()); err != nil {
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
		EntriesInFlight: n.cfg.EntriesInFlight, LogBytesPerShard: n.cfg.LogBytesPerShard,
		Fatal: n.deps.Fatal, Hooks: raftstore.Hooks{Failpoints: n.deps.Failpoints}, Locks: n.kv.LockMonitor(),
		Events: raftstore.Events{
			Leader: n.leader, Ready: n.leadershipChanged, LostWrites: n.generations.MarkStale,
			Applied: func(shardmap.ShardID) { n.maps.SystemShardApplied() },
			Started: n.local.Started, Tick: n.tick,
		},
	}
	if n.cfg.MaxLogBytes != config.Auto {
		options.MaxLogBytes = n.cfg.MaxLogBytes
	}
	if n.cfg.FlushInterval != config.Auto {
		options.FlushInterval = n.cfg.FlushInterval
	}
	options.CacheBytes, options.MaxRetainedLogBytes = n.cfg.CacheSize, n.cfg.MaxRetainedLogBytes
	options.HistoryLimits, options.Budget = n.historyLimits, n.kv.Budget()
	options.Purged = func() shardmap.PurgeFloors { return n.maps.Map().Purged() }
	options.PreviousValues = func() state.PreviousPrefixes { return n.settings.Current().PreviousValues }
	options.MaybeRolledBack = n.cfg.AllowStaleData
	options.Cordoned = func(id shardmap.NodeID) bool { return n.maps.Map().Cordoned(id) || n.IsSlow(id) }
	options.HistoryPeers = n.replicaClient()
	options.Events.Degraded = func(degraded bool) { n.kv.SetDegraded(degraded || n.repelsClients(options.Self)) }
	options.CheckLinks = n.checkLinks
	options.Alive = n.alive
	options.MaxNodeQueuedBytes = n.cfg.MaxClientMemory / 2 // the rest is for shards that answer
	options.LowSpaceBytes, options.BallastBytes = n.cfg.LowSpace, n.cfg.BallastSize
	options.RenewedKey = string(registry.BackupJobKey())
	options.DiskStallTimeout, options.DiskExitTimeout = n.cfg.DiskStallTimeout, n.cfg.DiskExitTimeout
	options.FullDiskTimeout = n.cfg.DiskExitTimeout * 2 / 3 // a full disk must not be taken for a hung one
	options.MaxOpenTables = openTables(n.deps.OpenFiles)
	options.SnapshotBytesPerSecond, options.ElasticSnapshotRate = n.settings.Current().SnapshotLimit()
	if options.SnapshotBytesPerSecond == 0 {
		options.SnapshotBytesPerSecond = -1
	}
	options.ReplicationFactor = func() int { return n.maps.Map().ReplicationFactor() }
	if n.deps.TuneStore != nil {
		n.deps.TuneStore(&options)
	}
	store, err := n.openWhenSpace(ctx, options)
	if err != nil {
		return err
	}
	n.closers.reserve("stores").close = store.Stop
	n.local.Attach(store)
	n.subscribeToSettings()
	n.traffic = status.NewRecorder(n.self.ID, n.deps.Clock, n.kv, store) // only now, so that the time spent opening the store is a gap in the history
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
		ClusterID: n.dir.ClusterID, Self: n.self.ID, Shards: n.local.DataShards(), Peers: n.forwarder, Clock: n.deps.Clock,
		Random: n.deps.Random, Failpoints: n.deps.Failpoints,
		AskLeaders: n.forwarder.Leaderships, ElectionTimeout: func() time.Duration { return n.settings.Current().ElectionTimeout },
		ImpairedLink: n.network.Impaired, CutOff: n.serving.CutOff,
		NodeView: n.local.DataShards().NodeView, History: n.local.WatchFiles(),
		CurrentReplicas: n.local.DataShards().Current, Connect: n.pool.Ready, SlowNode: n.avoids, ActingUser: n.guard.ActingUser,
		Authorize: n.guard.AuthorizeKey, AuthorizeRange: n.guard.AuthorizeRange, PermissionsVersion: n.guard.Version,
		MayRead:   func(ctx context.Context, key []byte) bool { return n.gate.MayRead(access.From(ctx), key) },
		OnlyReads: func(ctx context.Context) bool { return !n.gate.MayWriteAny(access.From(ctx)) },
		Usage:     func(ctx context.Context) *userlimit.User { return access.From(ctx).Usage },
		User:      func(ctx context.Context) string { return access.From(ctx).Name() },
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
		n.changed.Fire()
	}
}

// tick borrows a timer of the store, so that watching for slowness does not wake an idle node.
func (n *Node) tick(due time.Time, syncTime time.Duration) {
	now := time.Now()
	n.pace.Observe(now, slownode.Pace{Lateness: max(0, now.Sub(due)), Sync: syncTime})
	if n.cpu.Observe(now) {
		n.kv.ObserveLoad(now, n.cpu.Share())
	}
	n.slowNodes.Expire(now)
	n.network.Tick(now, raftstore.TickEvery)
	n.checkServing(now)
	select {
	case <-n.started:
		n.ports.CheckRole()
	default:
	}
}

// checkLinks is called by the store, which starts before the observer exists.
func (n *Node) checkLinks() raftstore.LinkCheck {
	select {
	case <-n.started:
		return n.observer.CheckLinks()
	default:
		return raftstore.NoBrokenLinks
	}
}

// nonce draws what tells this process's proposals from its predecessor's (L6).
func nonce(random io.Reader) (uint64, error) {
	var b [8]byte
	for {
		if _, err := io.ReadFull(random, b[:]); err != nil {
			return 0, kverr.New(kverr.Internal, "generate a nonce: %w", err)
		}
		if v := binary.BigEndian.Uint64(b[:]); v != 0 {
			return v, nil
		}
	}
}
