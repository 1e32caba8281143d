package cuts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore/views/cut"
	"github.com/ringfort/ringfort/shardmap"
)

// Coordinator serves the admin calls of backups and restores.
type Coordinator struct {
	Self   shardmap.Node
	Dir    *identity.Dir
	Map    func() *shardmap.Map
	Local  *cut.Set
	Pool   *peers.Pool
	Clock  *backup.Clock                   // on which the nodes agree
	Lead   func() (catalog.Catalog, error) // fails unless this node leads the system shard
	Random io.Reader
	Logger *slog.Logger
	Site   func() shardmap.Site
}

const (
	// Writes rest for firstHold at most, and for twice as long at each further attempt.
	firstHold   = 250 * time.Millisecond
	cutAttempts = 4
)

// CreateCut implements adminv1.AdminServer.
func (c *Coordinator) CreateCut(ctx context.Context, req *adminv1.CreateCutRequest) (*adminv1.CreateCutResponse, error) {
	if c.Map() == nil {
		return nil, kverr.New(kverr.NotInitialized, "node %s has not joined a cluster yet", c.Self.Name)
	}
	if c.Map().Site().Role == shardmap.Standby {
		return nil, kverr.New(kverr.Invalid, "a standby cannot be backed up or exported until it is promoted: use its primary")
	}
	if site := c.Site(); site.Role == shardmap.Replaced && !req.GetAllowReplaced() {
		return nil, kverr.New(kverr.Invalid, "this cluster has been replaced by its standby, so its data is outdated: use cluster %s, or pass --allow-replaced", site.Successor)
	}
	for limit, attempt := firstHold, 1; ; limit, attempt = 2*limit, attempt+1 {
		cut, restoring, err := c.createCut(ctx, req.GetForExport(), limit)
		if restoring != "" {
			return nil, kverr.New(kverr.Conflict, "cannot back up the cluster while the restore of backup %s is unfinished: complete it, or run kvctl backup abandon-restore", restoring)
		}
		if err == nil || attempt == cutAttempts || ctx.Err() != nil {
			return cut, err
		}
		c.Logger.Info("could not take a consistent backup snapshot; retrying", "error", err, "held", limit)
		select {
		case <-ctx.Done():
		case <-time.After(limit):
		}
	}
}

// createCut has all shards rest at once, and keeps them if none was written to elsewhere. There is no cut
// while a backup is being restored: the system shard rests as well, so that it says what goes for this moment.
func (c *Coordinator) createCut(ctx context.Context, forExport bool, limit time.Duration) (resp *adminv1.CreateCutResponse, restoring string, err error) {
	var id cut.ID
	if _, err := io.ReadFull(c.Random, id[:]); err != nil {
		return nil, "", kverr.New(kverr.Internal, "generate a random id: %w", err)
	}
	agreed := c.Clock.Sync(ctx)
	c.pauseCommits(ctx, id, limit)
	parts, err := c.holdAll(ctx, id, forExport, limit)
	moment := uint64(c.Clock.Now().UnixMicro())
	var system *peerv1.ConfirmCutResponse
	if err == nil {
		system, err = c.confirmAll(ctx, id, parts)
	}
	resp = &adminv1.CreateCutResponse{Cut: id[:], ClusterId: c.Dir.ClusterID(), UnixUs: moment, SlotRanges: true}
	resp.Settings, resp.TimeAgreed, resp.SourceClusterId = system.GetSettings(), agreed, c.Map().Site().Source
	if table := system.GetAccess(); table != nil {
		resp.Access, err = proto.Marshal(table)
	}
	if restoring = system.GetRestoring(); err != nil || restoring != "" {
		c.endCut(id, limit)
		return nil, restoring, err
	}
	for _, p := range parts {
		if p.GetShard() == uint64(shardmap.SystemShard) {
			continue
		}
		resp.Shards = append(resp.Shards, &adminv1.CutShard{
			Shard: p.GetShard(), From: p.GetFrom(), To: p.GetTo(), Version: p.GetVersion(), Bytes: p.GetBytes(),
			NodeId: string(p.node.ID), Address: p.node.Address,
		})
	}
	return resp, "", nil
}

// pauseCommits asks all nodes to finish the cross-shard transactions that have committed, and to commit
// no more until the cut is taken. It is best effort: a shard with an unfinished one cannot be held.
func (c *Coordinator) pauseCommits(ctx context.Context, id cut.ID, limit time.Duration) {
	m := c.Map()
	// The pause has to last through this wait and through holdAll.
	req := &peerv1.PauseCommitsRequest{ClusterId: c.Dir.ClusterID(), Cut: id[:], LimitUs: uint64(2 * limit / time.Microsecond)}
	fanout.Each(fanout.AtOnce, m.Nodes(), func(_ int, node shardmap.Node) {
		if _, err := c.Pool.Peer(node.ID, limit, wire.Unsent).PauseCommits(ctx, req); err != nil {
			c.Logger.Debug("could not pause a node's transactions for a backup", "node", node.Name, "error", err)
		}
	})
}

// heldShard is a shard that rests, on its leader.
type heldShard struct {
	*peerv1.HeldShard
	node shardmap.Node
}

// holdAll asks all nodes to hold what they lead, and returns once that is the whole ring. Who does not
// answer by then does not count: it is down, or was deposed.
func (c *Coordinator) holdAll(ctx context.Context, id cut.ID, forExport bool, limit time.Duration) ([]heldShard, error) {
	type answer struct {
		node   shardmap.Node
		shards []*peerv1.HeldShard
		err    error
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, 2*limit)
	defer cancel()
	nodes := c.Map().Nodes()
	answers := make(chan answer, len(nodes))
	req := &peerv1.HoldCutRequest{ClusterId: c.Dir.ClusterID(), Cut: id[:], LimitUs: uint64(limit / time.Microsecond), ForExport: forExport}
	asking.Go(func() {
		fanout.Each(fanout.AtOnce, nodes, func(_ int, node shardmap.Node) {
			resp, err := c.Pool.Peer(node.ID, 2*limit, wire.Unsent).HoldCut(ctx, req)
			answers <- answer{node, resp.GetShards(), err}
		})
	})
	held := make(map[uint64]heldShard)
	var problems []error
	var full []string
	for range nodes {
		a := <-answers
		if kverr.KindOf(a.err) == kverr.NoSpace {
			full = append(full, a.node.Name)
		}
		if kverr.KindOf(a.err) == kverr.Conflict { // every node has a part of the other cut, so a name would mislead
			problems = append(problems, a.err)
		} else if a.err != nil {
			problems = append(problems, kverr.New(kverr.KindOf(a.err), "node %s: %w", a.node.Name, a.err))
		}
		for _, s := range a.shards {
			if s.GetProblem() != "" {
				problems = append(problems, errors.New(s.GetProblem()))
			} else if was, twice := held[s.GetShard()]; !twice || was.GetTerm() < s.GetTerm() {
				held[s.GetShard()] = heldShard{s, a.node}
			}
		}
		if ring, missing := inRing(held); missing == uint32(shardmap.SlotEnd) {
			return ring, nil
		}
	}
	if i := slices.IndexFunc(problems, func(err error) bool { return kverr.KindOf(err) == kverr.Conflict }); i >= 0 {
		return nil, problems[i] // somebody else's backup is reason enough
	}
	if len(full) > 0 {
		slices.Sort(full)
		return nil, kverr.New(kverr.NoSpace, "too little disk space on %s for a backup, which keeps old data files until it finishes; "+
			"free space there, or save the keys with kvctl export --file, which needs none", strings.Join(full, ", "))
	}
	_, missing := inRing(held)
	which := fmt.Sprintf("shard that owns slot %d", missing)
	if missing == uint32(shardmap.SystemSlot) {
		which = "system shard"
	}
	if len(problems) == 0 {
		problems = append(problems, errors.New("no node leads it"))
	}
	return nil, kverr.New(kverr.Unavailable, "cannot take a consistent backup snapshot: the %s has no leader that can pause its writes: %w",
		which, errors.Join(problems...))
}

// inRing is the shards in the order of their slots, and the first slot that is not in exactly one.
func inRing(held map[uint64]heldShard) (ring []heldShard, missing uint32) {
	for _, s := range held {
		ring = append(ring, s)
	}
	slices.SortFunc(ring, func(a, b heldShard) int { return cmp.Compare(a.GetFrom(), b.GetFrom()) })
	for _, s := range ring {
		if s.GetFrom() != missing {
			return ring, min(missing, s.GetFrom())
		}
		missing = s.GetTo()
	}
	return ring, missing
}

// confirmAll asks, once all shards rest, whether they still do. It returns what the system shard holds.
func (c *Coordinator) confirmAll(ctx context.Context, id cut.ID, parts []heldShard) (system *peerv1.ConfirmCutResponse, err error) {
	shards := make(map[shardmap.NodeID][]uint64)
	for _, p := range parts {
		shards[p.node.ID] = append(shards[p.node.ID], p.GetShard())
	}
	errs := fanout.Map(fanout.AtOnce, slices.Sorted(maps.Keys(shards)), func(node shardmap.NodeID) error {
		req := &peerv1.ConfirmCutRequest{ClusterId: c.Dir.ClusterID(), Cut: id[:], Shards: shards[node]}
		resp, err := c.Pool.Peer(node, peers.ChangeTimeout, wire.Unsent).ConfirmCut(ctx, req)
		if slices.Contains(req.Shards, uint64(shardmap.SystemShard)) { // true for only one node
			system = resp
		}
		return err
	})
	if err := errors.Join(errs...); err != nil {
		kind := kverr.Unavailable
		if errors.Is(err, kverr.NoSpace) {
			kind = kverr.NoSpace
		}
		return nil, kverr.New(kind, "cannot take a consistent backup snapshot: %w", err)
	}
	return system, nil
}

// endCut tells all nodes that a cut is of no use any more. Who does not hear it within timeout ends its
// part later.
func (c *Coordinator) endCut(id cut.ID, timeout time.Duration) {
	req := &peerv1.EndCutRequest{ClusterId: c.Dir.ClusterID(), Cut: id[:]}
	fanout.Each(fanout.AtOnce, c.Map().Nodes(), func(_ int, node shardmap.Node) {
		if _, err := c.Pool.Peer(node.ID, timeout, wire.Unsent).EndCut(context.Background(), req); err != nil {
			c.Logger.Info("could not release a node's backup snapshot; it expires after a minute without reads", "node", node.Name, "error", err)
		}
	})
}

func cutID(raw []byte) (cut.ID, error) {
	if len(raw) != len(cut.ID{}) {
		return cut.ID{}, kverr.New(kverr.Invalid, "the backup snapshot id has %d bytes, but must have %d", len(raw), len(cut.ID{}))
	}
	return cut.ID(raw), nil
}

// EndCut implements adminv1.AdminServer.
func (c *Coordinator) EndCut(_ context.Context, req *adminv1.EndCutRequest) (*adminv1.EndCutResponse, error) {
	id, err := cutID(req.GetCut())
	if err != nil {
		return nil, err
	}
	if c.Map() != nil {
		c.endCut(id, peers.StatusTimeout)
	}
	return &adminv1.EndCutResponse{}, nil
}
