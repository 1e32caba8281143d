package writing

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// rangeWriter packs the records of one range.
type rangeWriter struct {
	*execution
	packer  *backup.Packer
	encoder *zstd.Encoder
	root    *packDir
	earlier map[uint32][]backup.Pack // the indexes of the previous backup
	done    backup.Range
	written int64
	damage  damageFound

	dir  *packDir      // where packs go at present; nil before the first record
	slot uint32        // of the last record
	open []backup.Pack // in that directory

	unadmitted int64         // bytes that the rate limit has not counted yet
	waited     time.Duration // for the location and the coordinator, during the current page
}

// write stores the range of the task. earlier are its indexes in the previous backup.
func (e *execution) write(ctx context.Context, earlier []backup.Pack) (outcome, error) {
	key, err := backup.ParseRecipients(e.task.GetToKey())
	if err != nil {
		return outcome{}, err
	}
	z, err := backup.NewEncoder()
	if err != nil {
		return outcome{}, err
	}
	defer z.Close()
	w := &rangeWriter{
		execution: e, packer: backup.NewPacker(int(e.task.GetPackBytes()), key), encoder: z,
		earlier: backup.IndexesBySlot(earlier), done: backup.Range{From: e.task.GetRange().GetFrom(), To: e.task.GetRange().GetTo()},
	}
	w.root = &packDir{to: e.to, receipts: e.receipts(), ask: e.ask, damage: &w.damage}
	w.packer.Salt = e.task.GetSalt()
	if err := w.addAll(ctx); err != nil {
		return outcome{}, err
	}
	if err := w.leaveDir(ctx); err != nil {
		return outcome{}, err
	}
	return outcome{Range: w.done, Written: w.written, Damage: w.damage}, w.admit(ctx)
}

func (w *rangeWriter) addAll(ctx context.Context) error {
	yielding, cancel := context.WithTimeout(ctx, time.Duration(w.task.GetYieldUs())*time.Microsecond)
	defer cancel()
	for after := []byte(nil); ; {
		began := time.Now()
		w.waited = 0
		page, err := w.read(ctx, w.task.GetCut(), w.task.GetRange(), after)
		if err != nil {
			return readFailure(w.task.GetRange(), err)
		}
		w.done.EphemeralKeys += int64(page.GetEphemeralKeys())
		size := 0
		for _, record := range page.GetRecords() {
			size += len(record.GetKey()) + len(record.GetValue())
			if err := w.add(ctx, record); err != nil {
				return err
			}
		}
		w.progress(size)
		if w.rest != nil && yielding.Err() == nil {
			w.rest(yielding, time.Since(began)-w.waited)
		}
		if page.GetDone() {
			return nil
		}
		after = page.GetLast()
		w.unadmitted += int64(size)
		if w.unadmitted >= w.task.GetAdmitBytes() {
			if err := w.admit(ctx); err != nil {
				return err
			}
		}
	}
}

// admit waits until the rate limit allows what has been read.
func (w *rangeWriter) admit(ctx context.Context) error {
	if w.task.GetAdmitBytes() == 0 || w.unadmitted == 0 {
		return nil
	}
	_, err := w.ask(ctx, &peerv1.BackupQuestion{AdmitBytes: w.unadmitted})
	w.unadmitted = 0
	return err
}

// countWait keeps the time since began from counting as work that competes with clients.
func (w *rangeWriter) countWait(began time.Time) { w.waited += time.Since(began) }

func (w *rangeWriter) add(ctx context.Context, record *adminv1.CutRecord) (err error) {
	slot := uint32(shardmap.SlotOf(record.GetKey()))
	if slot < max(w.slot, w.done.From) || slot >= w.done.To {
		return kverr.New(kverr.Internal, "a node sent a key of slot %d while slots %d to %d were due", slot, max(w.slot, w.done.From), w.done.To-1)
	}
	if w.dir == nil || w.task.GetIndexed() && slot != w.slot {
		if err := w.leaveDir(ctx); err != nil {
			return err
		}
		if w.dir, err = w.dirFor(ctx, slot); err != nil {
			return err
		}
	}
	w.slot = slot
	w.done.Largest.Raise(backup.SizesOf(record.GetKey(), record.GetValue()))
	w.done.Extended = w.done.Extended || record.GetPage() || database.Prefixed(record.GetKey())
	w.done.Extended5 = w.done.Extended5 || record.GetPage() && collection.RulesOfPatch(record.GetValue()) >= collection.Rules5
	w.done.Namespaces = w.done.Namespaces || backup.IsNamespace(record.GetKey())
	if backup.IsLaterPage(record) {
		w.done.LaterPages++
	}
	if ends, err := w.packer.Add(record); err != nil || !ends {
		return err
	}
	return w.endPack(ctx)
}

// dirFor returns the directory for the packs of a slot. The coordinator knows only the top one.
func (w *rangeWriter) dirFor(ctx context.Context, slot uint32) (*packDir, error) {
	if !w.task.GetIndexed() {
		return w.root, nil
	}
	defer w.countWait(time.Now())
	var before []backup.Pack
	for _, index := range w.earlier[slot] {
		packs, err := index.ListedPacks(ctx, w.to)
		if err != nil && !locations.IsDamage(err) { // with damage, the packs are written again
			return nil, err
		}
		before = append(before, packs...)
	}
	dir := backup.DirOf(w.to, slot)
	listed, err := dir.List(ctx, locations.PackPrefix)
	if err != nil {
		return nil, err
	}
	found := newShelf(listed, before, w.task.GetTrustsPrevious(), w.root.receipts, backup.VersionTime(w.task.GetUnixUs()))
	ask := func(_ context.Context, q *peerv1.BackupQuestion) (*peerv1.BackupAnswer, error) {
		return found.answer(q), nil
	}
	return &packDir{to: dir, receipts: w.root.receipts, ask: ask, damage: &w.damage}, nil
}

func (w *rangeWriter) endPack(ctx context.Context) error {
	if w.packer.Pack.Records == 0 {
		return nil
	}
	var unanswered error
	pack, data, err := w.packer.End(w.encoder, func(of string) (same backup.Pack, found bool) {
		defer w.countWait(time.Now())
		same, found, unanswered = w.dir.known(ctx, of, func() []byte { return w.packer.Reproduce(w.encoder) })
		return same, found
	})
	if unanswered != nil {
		return unanswered
	}
	if err != nil {
		return fmt.Errorf("pack records: %w", err)
	}
	if data != nil { // otherwise the directory has these records
		defer w.countWait(time.Now())
		written, err := w.dir.store(ctx, &pack, data, backup.SkippedFrame)
		if err != nil {
			return err
		}
		w.written += written
	}
	w.open = append(w.open, pack)
	return nil
}

// leaveDir adds the packs in the present directory to the range, or else the index that lists them.
func (w *rangeWriter) leaveDir(ctx context.Context) error {
	if err := w.endPack(ctx); err != nil || len(w.open) == 0 {
		return err
	}
	packs := w.open
	w.open = nil
	if !w.task.GetIndexed() {
		w.done.Packs = append(w.done.Packs, packs...)
		return nil
	}
	index, err := w.storeIndex(ctx, backup.SlotIndex{Slot: w.slot, Encrypted: w.packer.Key.Encrypts(), Packs: packs, Salt: w.packer.Salt})
	w.done.Packs = append(w.done.Packs, index)
	return err
}

// storeIndex writes an index unless an intact one lists the same packs.
func (w *rangeWriter) storeIndex(ctx context.Context, x backup.SlotIndex) (backup.Pack, error) {
	defer w.countWait(time.Now())
	if x.Salt != "" { // its name does not reveal that it is the same
		for _, earlier := range w.earlier[x.Slot] {
			if packs, err := earlier.ListedPacks(ctx, w.to); err != nil || !slices.Equal(packs, x.Packs) {
				continue
			}
			if state, err := w.root.stateOf(ctx, &earlier); err != nil || state.GetUsable() {
				return earlier, err
			}
		}
	}
	index, data, err := x.Encode()
	if err != nil {
		return index, err
	}
	written, err := w.root.store(ctx, &index, data, "\n")
	w.written += written
	return index, err
}
