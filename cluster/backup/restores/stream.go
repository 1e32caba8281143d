package restores

import (
	"context"
	"fmt"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/shardmap"
)

// maxStreams bounds the memory of a restore, because each stream holds a pack.
const maxStreams = 32

// stream restores the backup's records in consecutive blocks, which usually belong to one shard.
type stream struct {
	*assembler

	// Of the current block.
	unwritten tally      // what has needed no write
	reported  int        // the bytes of it that progress has been told
	earlier   *leftovers // nil until a resumed restore needs them
}

func (s *stream) run(ctx context.Context, blocks []*block) error {
	for _, b := range blocks {
		if err := s.check(ctx, b); err != nil {
			return err
		}
	}
	for len(blocks) > 0 {
		n := 0
		for n < len(blocks) && (!blocks[n].intact || blocks[n].needsBackup) {
			n++
		}
		if err := s.read(ctx, blocks[:n]); err != nil {
			return err
		}
		blocks = blocks[min(n+1, len(blocks)):]
	}
	s.flush(ctx)
	return nil
}

// check counts a block as intact if the target has what the checkpoint says (BK7).
func (s *stream) check(ctx context.Context, b *block) error {
	saved, found := s.checkpoint.get(b.slots)
	if !found || s.resumed == nil {
		return nil
	}
	digest := b.changedKeys
	for item, err := range s.resumed.Scan(ctx, b.slots, client.KeysOnly()) {
		if err != nil {
			return fmt.Errorf("check the keys of the interrupted restore: %w", err)
		}
		if _, changed := s.index.keys[item.Key]; !changed {
			digest += digestOf(item.Key, item.Version)
		}
	}
	if b.intact = digest == saved.Digest; b.intact {
		saved.present = saved.Records
		s.release(nil, saved)
		s.progress(saved.Bytes)
	}
	return nil
}

// read restores consecutive blocks in one pass over their packs.
func (s *stream) read(ctx context.Context, blocks []*block) error {
	if len(blocks) == 0 || ctx.Err() != nil {
		return ctx.Err()
	}
	defer func() { s.earlier.close() }()
	for _, b := range blocks {
		b.hold()
	}
	slots := shardmap.Arc{From: blocks[0].slots.From, To: blocks[len(blocks)-1].slots.To}
	err := s.past.EachRecord(ctx, s.from, s.keys, slots, func(c *adminv1.CutRecord) error {
		for slot := shardmap.SlotOf(c.GetKey()); slot >= blocks[0].slots.To; blocks = blocks[1:] {
			s.leave(ctx, blocks[0])
		}
		return s.restore(ctx, blocks[0], c)
	})
	if err != nil {
		return err
	}
	for _, b := range blocks {
		s.leave(ctx, b)
	}
	return nil
}

// leave follows the last record of a block.
func (s *stream) leave(ctx context.Context, b *block) {
	if !b.intact {
		s.finish(ctx)
		s.unwritten.Digest += b.changedKeys
		s.release(b, s.unwritten)
		s.progress(s.unwritten.Bytes - s.reported)
	}
	s.earlier.close()
	s.unwritten, s.reported, s.earlier = tally{}, 0, nil
}

func (s *stream) restore(ctx context.Context, b *block, c *adminv1.CutRecord) error {
	key, survives := s.index.names.of(c.GetKey(), 0)
	if !survives && !b.intact {
		s.removeFlushed(ctx, c.GetKey())
	}
	if !survives || !s.index.Has(key) {
		return nil
	}
	if s.unwritten.Bytes += len(key) + len(c.GetValue()); !b.intact && s.unwritten.Bytes-s.reported >= s.rate.Burst() {
		s.progress(s.unwritten.Bytes - s.reported)
		s.reported = s.unwritten.Bytes
	}
	e := entry{string(key), c.GetValue(), c.GetExpires(), b}
	_, changed := s.index.keys[e.key]
	switch expiry, due := s.expiryOf(e.expires); {
	case changed:
		s.offerChanged(ctx, inBackup, e.key, e.value, c.GetPage())
	case b.intact:
	case c.GetPage():
		s.offer(ctx, inBackup, e)
	case due:
		s.unwritten.Due++
	case s.seeded && backup.Seedable(c):
		s.unwritten.add(e.tally(0))
	case s.resumed != nil:
		return s.putUnlessPresent(ctx, e, expiry.Left)
	default:
		s.put(ctx, e)
	}
	return nil
}

// removeFlushed deletes a key of the backup, which a seed or an interrupted restore may have written. The
// round deletes those that have changes.
func (s *stream) removeFlushed(ctx context.Context, stored []byte) {
	key := string(stored)
	if _, changed := s.index.keys[key]; !changed && s.index.Has(stored) {
		s.start(ctx, 1, len(key), func() error { return s.delete(ctx, key) })
	}
}

func (s *stream) putUnlessPresent(ctx context.Context, e entry, ttl time.Duration) error {
	if s.earlier == nil {
		s.earlier = scanLeftovers(ctx, s.resumed, e.block.slots)
	}
	version, err := s.earlier.versionOf(e.key, e.value, ttl)
	switch {
	case err != nil:
		return fmt.Errorf("read the keys of the interrupted restore: %w", err)
	case version == 0:
		s.put(ctx, e)
	default:
		s.unwritten.add(e.tally(version))
		s.unwritten.present++
	}
	return nil
}
