package backfill

import (
	"context"
	"slices"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/shardmap"
)

// awaitFor is how long AwaitHistory waits before it reports the progress so far.
const awaitFor = time.Second

// Service returns the server for other nodes. It requires Options.Peers.
func (f *Filler) Service() peerv1.HistoryServer { return service{Filler: f} }

type service struct {
	peerv1.UnimplementedHistoryServer
	*Filler
}

// FetchHistory implements peerv1.HistoryServer.
func (s service) FetchHistory(req *peerv1.FetchHistoryRequest, stream peerv1.History_FetchHistoryServer) error {
	if err := s.checkCluster(req.GetClusterId()); err != nil {
		return err
	}
	gap, valid := spanFromProto(req.GetGap())
	if !valid {
		return kverr.New(kverr.Invalid, "cannot fetch the history of %s", gap)
	}
	r, err := s.sourceFor(req, gap)
	if err != nil {
		return err
	}
	// Only a newer gap counts, or two replicas with the same gap would wait for each other.
	incomplete := s.pending(r.Record.Shard, gap.Slots, gap.UpTo)
	part, found := s.opts.Files.Newest(gap)
	switch {
	case found && s.opts.Files.Floor(part.Slots, r.Version) < part.UpTo: // HF4
		return s.send(req, part, stream)
	case incomplete:
		return kverr.New(kverr.Unavailable, "shard %d: replica %d is still fetching newer history", req.GetShard(), r.ID)
	}
	return nil
}

// sourceFor returns the local replica if it may answer a request (HF4).
func (s service) sourceFor(req *peerv1.FetchHistoryRequest, span history.Span) (Replica, error) {
	r, found := s.opts.Replicas.Find(shardmap.ShardID(req.GetShard()))
	isReceiver := func(m shardmap.Replica) bool { return uint64(m.ID) == req.GetReceiver() }
	switch {
	case !found || uint64(r.ID) != req.GetSource():
		return r, kverr.New(kverr.Unavailable, "shard %d: replica %d is not serving on this node", req.GetShard(), req.GetSource())
	case !slices.ContainsFunc(r.Record.Replicas, isReceiver):
		return r, kverr.New(kverr.Unavailable, "shard %d: replica %d does not know replica %d as a member", req.GetShard(), r.ID, req.GetReceiver())
	case r.Version < span.UpTo || !within(span.Slots, r.Record.Arc):
		return r, kverr.New(kverr.Unavailable, "shard %d: replica %d is at version %d of slots %s, and cannot send %s", req.GetShard(), r.ID, r.Version, r.Record.Arc, span)
	}
	return r, nil
}

func (s service) send(req *peerv1.FetchHistoryRequest, part history.Span, stream peerv1.History_FetchHistoryServer) error {
	if err := stream.Send(&peerv1.HistoryChunk{Part: spanToProto(part)}); err != nil {
		return err
	}
	for part.After < part.UpTo {
		page, upTo, err := s.opts.Files.Export(stream.Context(), part)
		if err != nil {
			return err
		}
		if _, err := s.sourceFor(req, part); err != nil { // it may have been quarantined meanwhile
			return err
		}
		if err := s.sendPage(page, stream); err != nil {
			return err
		}
		part.After = upTo
	}
	return nil
}

func (s service) sendPage(page []byte, stream peerv1.History_FetchHistoryServer) error {
	for len(page) > 0 {
		n, err := s.opts.Limiter.TakeSpare(stream.Context(), len(page))
		if err != nil {
			return err
		}
		if err := stream.Send(&peerv1.HistoryChunk{Data: page[:n], EndsPage: n == len(page)}); err != nil {
			return err
		}
		page = page[n:]
	}
	return nil
}

// AwaitHistory implements peerv1.HistoryServer.
func (s service) AwaitHistory(ctx context.Context, req *peerv1.AwaitHistoryRequest) (*peerv1.AwaitHistoryResponse, error) {
	if err := s.checkCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, awaitFor)
	defer cancel()
	shard := shardmap.ShardID(req.GetShard())
	fromSource := func(l lead) bool { return uint64(l.source.ID) == req.GetSource() }
	s.waitWhile(ctx, func() bool {
		missing, _, _ := s.progress(shard, fromSource)
		return missing > 0
	})
	missing, bytes, found := s.progress(shard, fromSource)
	if !found {
		return nil, kverr.New(kverr.Unavailable, "shard %d: no replica is serving on this node", shard)
	}
	return &peerv1.AwaitHistoryResponse{MissingUpTo: missing, FetchedBytes: bytes}, nil
}

func (s service) checkCluster(id string) error {
	if own := s.opts.Peers.ClusterID(); id != own {
		return kverr.New(kverr.WrongCluster, "this node belongs to cluster %q, not to %q", own, id)
	}
	return nil
}
