package verify

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
)

// answerTimeout bounds a call that a healthy node answers from memory.
const answerTimeout = 2 * time.Second

// A range has maxRangeBytes, unless the rate limit would keep its view open for longer than rangeSeconds.
const (
	maxRangeBytes = 1 << 30
	rangeSeconds  = 64
)

// Remote implements Replicas over the admin service of each node.
type Remote struct {
	// Dial connects to a node by id. The connection is used until release is called.
	Dial func(ctx context.Context, node string) (admin adminv1.AdminClient, release func(), err error)
	// BytesPerSecond limits how fast each replica is read; 0 means no limit.
	BytesPerSecond uint64
	// RangeBytes overrides the size of a range, for tests.
	RangeBytes uint64
}

func (c Remote) request(shard Shard, from uint32, id [16]byte) *adminv1.VerifyReplicaRequest {
	return &adminv1.VerifyReplicaRequest{
		Shard: shard.ID, Id: id[:], BytesPerSecond: c.BytesPerSecond, FromSlot: from,
		RangeBytes: cmp.Or(c.RangeBytes, min(c.BytesPerSecond*rangeSeconds, maxRangeBytes), maxRangeBytes),
	}
}

// NewID implements Replicas.
func (c Remote) NewID() (id [16]byte) {
	_, _ = rand.Read(id[:]) // it never fails
	return id
}

// Propose implements Replicas.
func (c Remote) Propose(ctx context.Context, shard uint64, leader string, id [16]byte) error {
	ctx, cancel := context.WithTimeout(ctx, 2*answerTimeout)
	defer cancel()
	admin, closeConn, err := c.Dial(ctx, leader)
	if err != nil {
		return err
	}
	defer closeConn()
	_, err = admin.ProposeVerify(ctx, &adminv1.ProposeVerifyRequest{Shard: shard, Id: id[:]})
	return wire.ErrorFromStatus(err, wire.MaybeSent)
}

// Watch implements Replicas. The connection lasts as long as ctx.
func (c Remote) Watch(ctx context.Context, shard Shard, from uint32, r Replica, id [16]byte) (Watch, error) {
	admin, closeConn, err := c.Dial(ctx, r.NodeID)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNothing, err)
	}
	context.AfterFunc(ctx, closeConn)
	ctx, cancel := context.WithCancel(ctx) // given up with the connection, by the caller's context
	silent := time.AfterFunc(answerTimeout, cancel)
	w := &replicaWatch{}
	w.stream, err = admin.VerifyReplica(ctx, c.request(shard, from, id))
	if err = wire.ErrorFromStatus(err, wire.Unsent); err == nil {
		err = w.next()
	}
	switch {
	case !silent.Stop():
		return nil, fmt.Errorf("%w: no response within %s", ErrNothing, answerTimeout)
	case err != nil && (kverr.KindOf(err) == kverr.Unavailable || kverr.KindOf(err) == kverr.Invalid):
		return nil, fmt.Errorf("%w: %w", ErrNothing, err)
	case err != nil:
		return nil, err
	case w.said.GetNodeId() != r.NodeID || w.said.GetReplica() != r.ID:
		return nil, fmt.Errorf("%w: replica %d on node %s responded instead of the expected replica", ErrNothing, w.said.GetReplica(), w.said.GetNodeId())
	}
	return w, nil
}

// replicaWatch implements Watch.
type replicaWatch struct {
	stream adminv1.Admin_VerifyReplicaClient
	said   *adminv1.VerifyReplicaResponse // last
}

func (w *replicaWatch) next() (err error) {
	if w.said, err = w.stream.Recv(); err != nil {
		return wire.ErrorFromStatus(err, wire.Unsent)
	}
	return nil
}

func (w *replicaWatch) Taken() error { return w.next() }

func (w *replicaWatch) Hashed() (Taken, error) {
	for w.said.GetStage() != adminv1.VerifyStage_VERIFY_STAGE_HASHED {
		if err := w.next(); err != nil {
			return Taken{}, err
		}
	}
	return Taken{
		Index: w.said.GetIndex(), Hash: w.said.GetHash(), Keys: w.said.GetKeys(), Bytes: w.said.GetBytes(),
		IndexDamaged: w.said.GetIndexDamaged(), Next: w.said.GetNextSlot(), End: w.said.GetEndSlot(),
	}, nil
}
