package seed

import (
	"context"
	"errors"
	"io"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	batchBytes     = 256 << 10
	recordOverhead = 32 // bounds the number of small records in a batch
	// slowestVerify is the rate, in bytes per second, at which a node must read its tables back.
	slowestVerify = 16 << 20
)

// VerifyTime returns how long a node may take to check staged tables, during which it reports no progress.
func VerifyTime(bytes uint64) time.Duration { return time.Duration(bytes/slowestVerify) * time.Second }

var errStalled = kverr.New(kverr.Unavailable, "the node has stopped responding")

// upload sends one shard, in as many attempts as it takes.
type upload struct {
	*Job
	shard health.Shard

	slot       shardmap.Slot // the highest that was sent
	sent       uint64        // bytes, in all attempts
	unreadable error         // from the backup, so another attempt would not help

	stream adminv1.Seeds_SeedShardClient
	abort  context.CancelCauseFunc
	counts counts // of this attempt
}

func (u *upload) attempt(ctx context.Context, node adminv1.SeedsClient) (err error) {
	ctx, u.abort = context.WithCancelCause(ctx)
	defer u.abort(nil)
	header := u.header()
	var start *adminv1.SeedShardResponse
	err = u.within(u.Timeout, func() error {
		if u.stream, err = node.SeedShard(ctx); err != nil {
			return err
		}
		if err = u.send(&adminv1.SeedShardRequest{Header: header}); err == nil {
			start, err = u.stream.Recv()
		}
		return err
	})
	if err != nil || start.GetSeeded() {
		return err
	}
	if err := u.sendRecords(ctx, shardmap.Arc{From: shardmap.Slot(start.GetFromSlot()), To: shardmap.Slot(u.shard.To)}); err != nil {
		return err
	}
	err = u.within(u.Timeout+VerifyTime(max(u.sent, header.Bytes)), func() error {
		if _, err := u.stream.Recv(); !errors.Is(err, io.EOF) {
			return err
		}
		return nil
	})
	if own, all := SlotsOf(u.shard), u.slots(); err == nil && all.From <= own.From && own.To <= all.To {
		u.Tally.add(u.counts)
	}
	return err
}

func (u *upload) header() *adminv1.SeedHeader {
	_, _, stored := u.Backup.Totals()
	header := &adminv1.SeedHeader{Shard: u.shard.ID, Restoring: u.Restoring, Bytes: uint64(stored) / shardmap.Slots * uint64(u.shard.To-u.shard.From)}
	if !u.TTLsAt.IsZero() {
		header.TtlsAtUs = uint64(u.TTLsAt.UnixMicro())
	}
	return header
}

func (u *upload) sendRecords(ctx context.Context, slots shardmap.Arc) (failed error) {
	batch, size := &adminv1.SeedShardRequest{}, 0
	u.counts = counts{slots: slots.Len()}
	now := u.Tally.Now()
	err := u.Backup.EachRecord(ctx, u.From, u.Keys, slots, func(r *adminv1.CutRecord) error {
		if !backup.Seedable(r) {
			u.counts.skipped++
			return nil
		}
		u.counts.add(r, now)
		bytes := len(r.GetKey()) + len(r.GetValue()) + recordOverhead
		if size+bytes > batchBytes {
			failed = u.sendBatch(batch)
			batch, size = &adminv1.SeedShardRequest{}, 0
		}
		batch.Records = append(batch.Records, r)
		size += bytes
		return failed
	})
	if failed != nil {
		return failed
	}
	if err != nil { // SD1
		u.unreadable = err
		return err
	}
	batch.Last = true
	return u.sendBatch(batch)
}

func (u *upload) sendBatch(batch *adminv1.SeedShardRequest) error {
	if err := u.within(u.Timeout, func() error { return u.send(batch) }); err != nil || len(batch.Records) == 0 {
		return err
	}
	bytes := 0
	for _, r := range batch.Records {
		bytes += len(r.Key) + len(r.Value)
	}
	u.sent += uint64(bytes)
	slot := shardmap.SlotOf(batch.Records[len(batch.Records)-1].Key)
	if slot >= u.slot {
		u.slot = slot
		u.Progress(bytes)
	}
	return nil
}

// send returns the node's error if it has ended the stream.
func (u *upload) send(req *adminv1.SeedShardRequest) error {
	err := u.stream.Send(req)
	if errors.Is(err, io.EOF) {
		_, err = u.stream.Recv()
	}
	return err
}

// within ends the attempt if a step waits too long for the node.
func (u *upload) within(limit time.Duration, step func() error) error {
	abort := u.abort
	timer := time.AfterFunc(limit, func() { abort(errStalled) })
	err := step()
	if !timer.Stop() {
		return errStalled
	}
	return err
}
