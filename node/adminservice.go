package node

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/views"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/catalog"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/formation"
	"github.com/ringfort/ringfort/node/identity"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has what the node answers to administrators over gRPC, but for the status.

// initTimeout bounds an Init whose caller sets no deadline.
const initTimeout = time.Minute

// adminService answers administrators, and other nodes that collect status.
type adminService struct {
	adminv1.UnimplementedAdminServer
	n *Node
}

// Init implements adminv1.AdminServer. It returns when the cluster has its map.
func (s adminService) Init(ctx context.Context, req *adminv1.InitRequest) (*adminv1.InitResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, initTimeout)
	defer cancel()
	return s.n.form(ctx, formation.Request{Shards: int(req.GetShards()), ReplicationFactor: int(req.GetReplicationFactor()), EnforceAccess: s.n.identifies()})
}

func (n *Node) form(ctx context.Context, req formation.Request) (*adminv1.InitResponse, error) {
	if n.maps.Map() != nil {
		return nil, initialised(n.clusterID(), "")
	}
	out, err := formation.Form(ctx, req, formationPeers{n, n.foreignClusters(ctx)}, func() (string, error) {
		return identity.NewClusterID(n.deps.Random)
	})
	if err != nil {
		return nil, err
	}
	cluster := out.Plan.GetClusterId()
	if n.clusterID() != cluster {
		if out.Nothing {
			return nil, initialised(cluster, "; start this node with --join to add it")
		}
	} else if _, err := n.maps.await(ctx); err != nil {
		return nil, kverr.New(kverr.Unavailable,
			"cluster %s was created, but this node has not received its first shard map yet; retry the command to keep waiting: %w", cluster, err)
	}
	resp := &adminv1.InitResponse{
		ClusterId: cluster, Shards: out.Plan.GetShards(), ReplicationFactor: out.Plan.GetReplicationFactor(),
		Nodes: out.Plan.GetNodes(), Resumed: out.Resumed,
	}
	return resp, nil
}

func initialised(cluster, hint string) error {
	return kverr.New(kverr.Conflict, "the cluster is already initialized (cluster id %s)%s", cluster, hint)
}

// NodeStatus implements adminv1.AdminServer. It answers from memory.
func (s adminService) NodeStatus(ctx context.Context, req *adminv1.NodeStatusRequest) (*adminv1.NodeStatusResponse, error) {
	status := s.n.status()
	if !access.From(ctx).IsNode() {
		status.Refusals = nil // they name keys
	}
	if req.GetBrief() {
		abridge(status)
	}
	return status, nil
}

// ClusterStatus implements adminv1.AdminServer.
func (s adminService) ClusterStatus(ctx context.Context, _ *adminv1.ClusterStatusRequest,
) (*adminv1.ClusterStatusResponse, error) {
	ctx, cancel := views.WithReserve(ctx)
	defer cancel()
	return s.n.clusterStatus(ctx), nil
}

// Counters implements adminv1.AdminServer.
func (s adminService) Counters(context.Context, *adminv1.CountersRequest) (*adminv1.CountersResponse, error) {
	kv := s.n.kv.Counters()
	resp := &adminv1.CountersResponse{
		FramesIn: kv.Frames, Operations: kv.Operations, Writes: kv.Writes, Reads: kv.Reads, Overloaded: kv.Overloaded,
		CpuUs: cpuMicros(), UptimeUs: s.n.uptimeMicros(), PeerMessages: s.n.network.MessagesSent(),
	}
	if store := s.n.store.Load(); store != nil {
		c := store.Counters()
		resp.EntriesProposed, resp.WritesProposed = c.EntriesProposed, c.WritesProposed
		resp.LogSyncs, resp.LogEntriesSynced, resp.LogBytesSynced = c.LogSyncs, c.LogEntries, c.LogBytes
		resp.ReadRounds, resp.ReadsConfirmed = c.ReadRounds, c.ReadsConfirmed
		resp.ElectionsWon = c.ElectionsWon
		resp.Overloaded += c.Overloaded
	}
	return resp, nil
}

// TransferLeader implements adminv1.AdminServer.
func (s adminService) TransferLeader(ctx context.Context, req *adminv1.TransferLeaderRequest,
) (*adminv1.TransferLeaderResponse, error) {
	shard := shardmap.ShardID(req.GetShard())
	if from := shardmap.NodeID(req.GetFromNode()); from != "" {
		return &adminv1.TransferLeaderResponse{}, shardClient{s.n}.TransferLeader(ctx, from, shard, shardmap.NodeID(req.GetToNode()))
	}
	group, ok := s.n.group(shard)
	if !ok {
		return nil, kverr.New(kverr.Invalid, "node %s has no replica of shard %d", s.n.self.Name, shard)
	}
	if err := group.TransferLeadership(ctx, shardmap.NodeID(req.GetToNode())); err != nil {
		return nil, err
	}
	return &adminv1.TransferLeaderResponse{}, nil
}

// logLevel serialises changes, so that each reports what it replaced.
type logLevel struct{ mu sync.Mutex }

// set changes from which level on is logged, until the process ends. The change
// is logged while the more talkative of the two levels is in force.
func (l *logLevel) set(level *slog.LevelVar, to slog.Level, log *slog.Logger) (was slog.Level) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was = level.Level()
	say := func() { log.Warn("the log level was changed", "from", levelName(was), "to", levelName(to)) }
	switch {
	case to < was:
		level.Set(to)
		say()
	case to > was:
		say()
		level.Set(to)
	}
	return was
}

// levelName is a level as --log-level takes it.
func levelName(level slog.Level) string { return strings.ToLower(level.String()) }

// LogLevel implements adminv1.AdminServer.
func (s adminService) LogLevel(_ context.Context, req *adminv1.LogLevelRequest) (*adminv1.LogLevelResponse, error) {
	level := s.n.deps.LogLevel
	if level == nil {
		return nil, kverr.New(kverr.Conflict, "node %s was started with a fixed log level", s.n.self.Name)
	}
	if req.GetLevel() == "" {
		now := levelName(level.Level())
		return &adminv1.LogLevelResponse{Level: now, Was: now}, nil
	}
	to, err := config.ParseLogLevel(req.GetLevel())
	if err != nil {
		return nil, kverr.New(kverr.Invalid, "log level: %w", err)
	}
	was := s.n.level.set(level, to, s.n.log)
	return &adminv1.LogLevelResponse{Level: levelName(to), Was: levelName(was)}, nil
}

func verifyID(raw []byte) (state.VerifyID, error) {
	if len(raw) != len(state.VerifyID{}) {
		return state.VerifyID{}, kverr.New(kverr.Invalid, "the verification id has %d bytes, but must have %d",
			len(raw), len(state.VerifyID{}))
	}
	return state.VerifyID(raw), nil
}

// VerifyReplica implements adminv1.AdminServer.
func (s adminService) VerifyReplica(req *adminv1.VerifyReplicaRequest, stream grpc.ServerStreamingServer[adminv1.VerifyReplicaResponse],
) error {
	id, err := verifyID(req.GetId())
	if err != nil {
		return err
	}
	shard := shardmap.ShardID(req.GetShard())
	group, ok := s.n.group(shard)
	if !ok {
		return kverr.New(kverr.Invalid, "node %s has no replica of shard %d", s.n.self.Name, shard)
	}
	slots := state.Range{From: shardmap.Slot(min(req.GetFromSlot(), uint32(shardmap.SlotEnd))), Bytes: req.GetRangeBytes()}
	wait, err := s.n.store.Load().ExpectVerifyRange(shard, id, slots)
	if err != nil {
		return err
	}
	defer wait.Close()
	wait.Limit(req.GetBytesPerSecond())
	say := func(stage adminv1.VerifyStage, v raftstore.Verified) error {
		return stream.Send(&adminv1.VerifyReplicaResponse{
			Stage: stage, NodeId: string(s.n.self.ID), Replica: uint64(v.Replica), Index: v.Index,
			Hash: v.Hash, Keys: v.Keys, Bytes: v.Bytes, IndexDamaged: v.IndexDamage != nil, NextSlot: uint32(v.Next), EndSlot: uint32(v.End),
		})
	}
	if err := say(adminv1.VerifyStage_VERIFY_STAGE_WAITING, raftstore.Verified{Replica: group.Replica()}); err != nil {
		return err
	}
	for {
		select {
		case index := <-wait.Taken():
			if err := say(adminv1.VerifyStage_VERIFY_STAGE_TAKEN, raftstore.Verified{Replica: group.Replica(), Index: index}); err != nil {
				return err
			}
		case v := <-wait.Done():
			if v.Err != nil {
				return v.Err
			}
			return say(adminv1.VerifyStage_VERIFY_STAGE_HASHED, v)
		case <-stream.Context().Done():
			return kverr.New(kverr.Deadline, "shard %d: the request ended before this replica's hash was ready", shard)
		}
	}
}

// ProposeVerify implements adminv1.AdminServer.
func (s adminService) ProposeVerify(ctx context.Context, req *adminv1.ProposeVerifyRequest) (*adminv1.ProposeVerifyResponse, error) {
	id, err := verifyID(req.GetId())
	if err != nil {
		return nil, err
	}
	group, ok := s.n.group(shardmap.ShardID(req.GetShard()))
	if !ok {
		return nil, kverr.New(kverr.NotLeader, "node %s has no replica of shard %d", s.n.self.Name, req.GetShard())
	}
	done := make(chan error, 1)
	group.Propose(&replica.Write{
		Ops: []state.Op{{Kind: state.OpVerify, Key: id[:]}}, Deadline: catalog.Deadline(ctx),
		Done: func(results []state.Result, _ uint64, err error) {
			if err == nil && results[0].Verdict != state.Applied {
				err = kverr.New(kverr.NotLeader, "shard %d: the verification was not applied: %s", req.GetShard(), results[0].Verdict)
			}
			done <- err
		},
	})
	return &adminv1.ProposeVerifyResponse{}, <-done // the deadline bounds it
}

// cpuMicros is the processor time this process has used.
func cpuMicros() uint64 {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		return 0 // cannot fail for the own process; a counter is not worth more
	}
	return uint64(u.Utime.Nano()+u.Stime.Nano()) / 1000
}
