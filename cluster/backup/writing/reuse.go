package writing

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
)

// This file checks the packs that a backup reuses (BS12). A listing does not reveal corruption, and the
// cluster still has the data, so this is the last chance to replace a corrupt pack without a loss.

const (
	// TrustedFor is how long a schedule relies on a check of its packs.
	TrustedFor = 24 * time.Hour
	// packsPerTask is how many packs of an unchanged shard one task compares.
	packsPerTask = 256
)

// chooseTrust decides whether the packs of the previous backup need a check, and sets c.checked.
func (c *creation) chooseTrust(now time.Time) {
	c.checked = now
	if !c.options.Scheduled || c.before == nil {
		return
	}
	age := now.Sub(c.before.Checked)
	c.trustsPrevious = age >= 0 && age < TrustedFor
	if c.trustsPrevious {
		c.checked = c.before.Checked
	}
}

// allIntact reports whether the packs of an unchanged shard match their checksums. The node that has
// the shard reads them, so that a large cluster does not leave all reading to its coordinator.
func (c *creation) allIntact(ctx context.Context, node *source, packs []backup.Pack) (bool, error) {
	if c.trustsPrevious {
		return true, nil
	}
	var damaged atomic.Bool
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(c.rangesAtOnce())
	for some := range slices.Chunk(packs, packsPerTask) {
		all.Go(func() error {
			if damaged.Load() {
				return nil
			}
			result, err := c.perform(ctx, node, c.newTask(peerv1.BackupStep_BACKUP_STEP_COMPARE, some))
			if result.Damage.Packs > 0 {
				damaged.Store(true)
			}
			return err
		})
	}
	err := all.Wait()
	return !damaged.Load(), err
}

// compare reads packs until it finds one that cannot be reused.
func (e *execution) compare(ctx context.Context, packs []backup.Pack) (result outcome, _ error) {
	for _, p := range packs {
		if _, err := p.Load(ctx, e.to); err != nil {
			result.Damage.add(err)
			return result, context.Cause(ctx)
		}
		e.progress(int(p.Data))
		if e.task.GetAdmitBytes() == 0 {
			continue
		}
		if _, err := e.ask(ctx, &peerv1.BackupQuestion{AdmitBytes: p.Bytes}); err != nil {
			return result, err
		}
	}
	return result, nil
}

// damageFound describes the packs that a task could not reuse.
type damageFound struct {
	Packs int    `json:"packs"`
	First string `json:"first"` // what is wrong with the first one
}

func (d *damageFound) add(err error) {
	if d.Packs == 0 {
		d.First = err.Error()
	}
	d.Packs++
}

// canReuse reports whether a pack is there and intact. Whatever keeps it from being read would also fail
// a restore, and writing it again is always safe.
func (d *packDir) canReuse(ctx context.Context, p *backup.Pack, state *peerv1.BackupAnswer) bool {
	if !state.GetUsable() {
		return false
	}
	// A backup reads its indexes before it ends, so a corrupt one would fail every backup that trusts it.
	if state.GetTrusted() && !p.IsIndex() {
		return true
	}
	_, err := p.Load(ctx, d.to)
	if dir, inSlot := d.to.(backup.SlotDir); inSlot {
		err = dir.Locate(err)
	}
	if err != nil {
		d.damage.add(err)
	}
	return err == nil
}

// repairSalted writes a corrupt pack again under its own name, which also repairs the older backups that
// share it. Its salt is known only from its own end, so that part must be intact.
func (d *packDir) repairSalted(ctx context.Context, p *backup.Pack, compressed []byte) (repaired bool, _ error) {
	corrupt, err := d.to.Get(ctx, p.Name())
	saltBegins := len(compressed) + len(backup.SkippedFrame)
	if err != nil || len(corrupt) <= saltBegins {
		return false, nil
	}
	data := backup.Salted(compressed, string(corrupt[saltBegins:]))
	if backup.Checksum(data) != p.SHA256 {
		return false, nil
	}
	return true, d.to.Put(ctx, p.Name(), data)
}
