package backfill

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// answerTimeout bounds the wait for the first message, for which the source reads no file.
	answerTimeout = 3 * time.Second
	// pieceTimeout bounds the wait for each later one.
	pieceTimeout = 15 * time.Second
	// maxPageBytes is well above the changes of one version, which a page never divides.
	maxPageBytes = 256 << 20
)

var (
	errLacksGap = errors.New("the replica does not have this history")
	errSilent   = kverr.New(kverr.Unavailable, "the replica did not send its history in time")
)

// transfer is one request for the newest part of a gap.
type transfer struct {
	lead
	receiver Replica
	began    time.Time
	cancel   context.CancelFunc
	bytes    atomic.Uint64
}

// fetch imports the part of the gap that the source offers.
func (f *Filler) fetch(ctx context.Context, t *transfer) (part history.Span, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(answerTimeout, func() { cancel(errSilent) })
	stream, part, err := f.request(ctx, t)
	silence.Stop()
	if err == nil {
		err = f.opts.Files.Import(ctx, part, func(uint64) ([]byte, error) { return f.receivePage(t, stream, silence) })
	}
	if err != nil && ctx.Err() != nil {
		return part, context.Cause(ctx)
	}
	return part, err
}

func (f *Filler) request(ctx context.Context, t *transfer) (_ peerv1.History_FetchHistoryClient, part history.Span, _ error) {
	peer, err := f.opts.Peers.History(ctx, t.source.Node)
	if err != nil {
		return nil, part, err
	}
	stream, err := peer.FetchHistory(ctx, &peerv1.FetchHistoryRequest{
		ClusterId: f.opts.Peers.ClusterID(), Shard: uint64(t.receiver.Record.Shard),
		Source: uint64(t.source.ID), Receiver: uint64(t.receiver.ID), Gap: spanToProto(t.gap),
	})
	if err != nil {
		return nil, part, err
	}
	first, err := stream.Recv()
	if errors.Is(err, io.EOF) {
		return nil, part, errLacksGap
	}
	if err != nil {
		return nil, part, err
	}
	part, valid := spanFromProto(first.GetPart())
	if !valid || !within(part.Slots, t.gap.Slots) || part.After < t.gap.After || part.UpTo != t.gap.UpTo {
		return nil, part, kverr.New(kverr.Internal, "asked for %s, and was offered %s", t.gap, part)
	}
	return stream, part, nil
}

func (f *Filler) receivePage(t *transfer, stream peerv1.History_FetchHistoryClient, silence *time.Timer) (page []byte, _ error) {
	defer silence.Stop()
	for len(page) < maxPageBytes {
		silence.Reset(pieceTimeout)
		chunk, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		page = append(page, chunk.GetData()...)
		t.bytes.Add(uint64(len(chunk.GetData())))
		f.fetched.Add(uint64(len(chunk.GetData())))
		if chunk.GetEndsPage() {
			return page, nil
		}
	}
	return nil, kverr.New(kverr.Internal, "a page of %s is larger than %d bytes", t.gap, maxPageBytes)
}

func within(inner, outer shardmap.Arc) bool { return outer.From <= inner.From && inner.To <= outer.To }

func spanToProto(s history.Span) *peerv1.HistorySpan {
	return &peerv1.HistorySpan{FromSlot: uint32(s.Slots.From), ToSlot: uint32(s.Slots.To), After: s.After, UpTo: s.UpTo}
}

func spanFromProto(s *peerv1.HistorySpan) (_ history.Span, valid bool) {
	slots := shardmap.Arc{From: shardmap.Slot(s.GetFromSlot()), To: shardmap.Slot(s.GetToSlot())}
	valid = s.GetFromSlot() < s.GetToSlot() && s.GetToSlot() <= shardmap.Slots && s.GetAfter() < s.GetUpTo()
	return history.Span{Slots: slots, After: s.GetAfter(), UpTo: s.GetUpTo()}, valid
}
