package standby

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// This file lets a promoted standby answer the retries of the demoted primary's writes (SB14). The demotion saves
// the request tables of the sealed shards in the location, and the promotion adds them to those of the standby.

const (
	// resultsTimeout bounds the transfer of all results. They would have expired by then.
	resultsTimeout = state.MaxRequestAhead
	// batchesPerPack bounds a response of a shard, unless one page of its table is larger.
	batchesPerPack = 4
)

// saveResults must succeed before the recording shows the demotion.
func (t *task) saveResults(ctx context.Context) error {
	entry := t.o.Backups.Held()
	if !feature.SwitchedRequests.EnabledAt(t.o.Map().Level()) || !entry.GetSchedule().GetContinuous() {
		return nil
	}
	err := t.useLocation(ctx, backupjob.WatchedLocations(entry)[0], resultsTimeout, func(ctx context.Context, a *backup.Arbiter) error {
		first, cancel := context.WithTimeout(ctx, t.trustTime()) // it finds out whether the location hangs
		defer cancel()
		key, err := a.RecordingKey(first, time.UnixMicro(entry.GetProgress().GetChangesUntilUs()))
		if err != nil {
			return err
		}
		list := &backup.Results{ToKey: key.ToKey, Until: t.now().Add(state.MaxRequestAhead).UTC()}
		var mu sync.Mutex
		err = t.shards.each(loadStreams, func(slots shardmap.Arc) error {
			packs, err := t.saveResultsOf(ctx, slots, a.Location, key)
			mu.Lock()
			defer mu.Unlock()
			list.Shards = append(list.Shards, packs)
			return err
		})
		if err != nil {
			return err
		}
		return a.WriteResults(ctx, t.site.Epoch, list)
	})
	if err != nil {
		return kverr.New(kverr.Unavailable, "the cluster refuses clients, but could not save the results of its last writes: %s; "+
			"retry, or make sure that no standby is promoted and run kvctl standby demote --cancel --force", summary(err))
	}
	return nil
}

func (t *task) saveResultsOf(ctx context.Context, slots shardmap.Arc, to locations.Storage, key backup.Recipients) (packs []backup.Pack, _ error) {
	request := &peerv1.DirectRequest{Slot: uint32(slots.From), ReadResults: new(peerv1.ResultsCursor)}
	for request.Slot < uint32(slots.To) {
		resp, err := t.shards.ask(ctx, request)
		if err != nil {
			return nil, err
		}
		if len(resp.Results) > 0 {
			pack, err := backup.WritePack(ctx, to, key, t.now().UTC().Format(backup.SegmentTimeLayout), resp.Results)
			if err != nil {
				return nil, err
			}
			packs = append(packs, pack)
		}
		request.ReadResults = resp.MoreResults
		if resp.MoreResults == nil {
			request.Slot, request.ReadResults = resp.Slot, new(peerv1.ResultsCursor)
		}
	}
	return packs, nil
}

// readResults returns the next part of a shard's request table. After a split or a merge it begins again, so
// every slot up to the end of the last response gets all results.
func readResults(ctx context.Context, shard Shard, req *peerv1.DirectRequest) (*peerv1.DirectResponse, error) {
	view, err := shard.View(ctx, replica.ReadSpec{})
	if err != nil {
		return nil, err
	}
	defer view.Close()
	record := view.Record
	if !record.Arc.Contains(shardmap.Slot(req.Slot)) {
		return nil, errMoved
	}
	next := &peerv1.ResultsCursor{Shard: uint64(record.Shard), ArcEpoch: record.ArcEpoch}
	if last := req.ReadResults; last.Shard == next.Shard && last.ArcEpoch == next.ArcEpoch {
		next.After = last.After
	}
	resp := &peerv1.DirectResponse{Slot: uint32(record.Arc.To)}
	var batch *peerv1.SavedResults
	add := func(result []byte) (more bool) {
		if batch == nil || len(batch.Results)+len(result) > batchBytes {
			batch = &peerv1.SavedResults{From: req.Slot, To: resp.Slot}
			resp.Results = append(resp.Results, batch)
		}
		batch.Results = append(batch.Results, result...)
		return len(resp.Results) <= batchesPerPack
	}
	err = view.Use(func(at scan.Cursor) (err error) {
		next.After, err = state.SaveResults(at, record.Arc.From, next.After, view.ShardTime, add)
		return err
	})
	if next.After != 0 {
		resp.MoreResults = next
	}
	return resp, err
}

// confirmFinal is hasEveryWrite, but first adopts the results of those writes.
func (p *promotion) confirmFinal(ctx context.Context) (bool, error) {
	for p.hasEveryWrite() && p.adopted != p.Cursor.Site.Epoch {
		p.adopted = p.Cursor.Site.Epoch
		if failure := p.adoptResults(ctx); failure != nil {
			reason := fmt.Errorf("a retry could apply a write twice, because the results of the last writes were not copied: %w", failure)
			if err := cmp.Or(p.interruption(ctx, failure), p.object(reason)); err != nil {
				return false, err
			}
		}
		if !p.hasEveryWrite() { // it took so long that the recording has to confirm the demotion again (SB5)
			if err := p.applyRest(ctx); err != nil {
				return false, err
			}
		}
	}
	return p.hasEveryWrite(), nil
}

func (p *promotion) adoptResults(ctx context.Context) error {
	var list *backup.Results
	err := p.withSource(ctx, func(ctx context.Context, a *backup.Arbiter) (err error) {
		list, err = a.ReadResults(ctx, p.Cursor.Site.Epoch)
		return err
	})
	switch {
	case err != nil:
		return err
	case list == nil || !feature.SwitchedRequests.EnabledAt(p.o.Map().Level()):
		p.outcome.Warnings = append(p.outcome.Warnings, "a retry can apply a write of the old primary twice, because one of the sites has not finished its upgrade")
		return nil
	case p.now().After(list.Until):
		return nil
	}
	from, keys, err := p.o.OpenSource(p.Location)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, resultsTimeout)
	defer cancel()
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(loadStreams)
	send := func(saved *peerv1.SavedResults) error {
		slots := shardmap.Arc{From: shardmap.Slot(saved.From), To: shardmap.Slot(min(saved.To, shardmap.Slots))}
		return p.shards.directIn(ctx, slots, &peerv1.DirectRequest{Replay: state.ReplayOfResults(saved.Results)})
	}
	for _, packs := range list.Shards {
		all.Go(func() (err error) {
			for i := 0; i < len(packs) && err == nil; i++ {
				err = backup.ReadPack(ctx, from, keys, &packs[i], list.ToKey, send)
			}
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return fmt.Errorf("%w; remove the cause, or wait until they expire at %s", err, list.Until.Format(time.RFC3339))
	}
	return nil
}
