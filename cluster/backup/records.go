package backup

import (
	"context"
	"errors"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

// errEnough ends the reading of a pack early. Its checksum has been verified by then.
var errEnough = errors.New("no more records are needed")

// EachRecord calls fn for the backup's records in some slots, by slot and key, until it fails. It holds
// one pack in memory, and is safe for concurrent use. fn may keep the records.
func (m *Manifest) EachRecord(ctx context.Context, from locations.Storage, keys Keys, slots shardmap.Arc, fn func(*adminv1.CutRecord) error) error {
	visit := func(c *adminv1.CutRecord) error {
		switch slot := shardmap.SlotOf(c.GetKey()); {
		case slot >= slots.To:
			return errEnough
		case slot < slots.From || ctx.Err() != nil:
			return ctx.Err()
		}
		return fn(c)
	}
	packs := m.PacksIn(slots)
	first, err := m.firstPack(ctx, from, keys, slots)
	for i := first; err == nil && i < len(packs); i++ {
		err = m.readRecords(ctx, from, keys, packs[i], visit)
	}
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// firstPack returns how many of packsIn(slots) can be skipped. A manifest without indexes does not say where
// its packs begin, so it bisects them for the last one that begins before the slots.
func (m *Manifest) firstPack(ctx context.Context, from locations.Storage, keys Keys, slots shardmap.Arc) (int, error) {
	var packs []Pack
	for _, r := range m.Ranges {
		if !m.Indexed() && r.From < uint32(slots.From) && uint32(slots.From) < r.To {
			packs = r.Packs
		}
	}
	low, high := 0, len(packs)
	for high-low > 1 {
		middle, before := (low+high)/2, false
		err := m.readRecords(ctx, from, keys, packs[middle], func(c *adminv1.CutRecord) error {
			before = shardmap.SlotOf(c.GetKey()) < slots.From
			return errEnough
		})
		switch {
		case err != nil && !errors.Is(err, errEnough):
			return 0, err
		case before:
			low = middle
		default:
			high = middle
		}
	}
	return low, nil
}

// readRecords calls fn for the records of a pack, or of all packs that an index lists.
func (m *Manifest) readRecords(ctx context.Context, from locations.Storage, keys Keys, pack Pack, fn func(*adminv1.CutRecord) error) error {
	if !pack.IsIndex() {
		return ReadPack(ctx, from, keys, &pack, m.ToKey, fn)
	}
	dir := DirOf(from, pack.Slot)
	listed, err := pack.ListedPacks(ctx, from)
	for i := 0; err == nil && i < len(listed); i++ {
		err = dir.Locate(ReadPack(ctx, dir, keys, &listed[i], m.ToKey, fn))
	}
	return err
}

// Seedable reports whether a record can be stored as it is. The others are pages of collections, and
// keys from before the databases that need another name.
func Seedable(c *adminv1.CutRecord) bool { return !c.GetPage() && !needsTranslation(c.GetKey()) }

// IsNamespace reports whether a stored key is that of an etcd namespace.
func IsNamespace(key []byte) bool {
	db, _ := database.Split(key)
	return db == database.Namespaces
}

// StoredKey translates a key that began with the marker of the databases before they existed.
func StoredKey(key string) string {
	if !needsTranslation(key) {
		return key
	}
	return string(database.Number(0).Store([]byte(key)))
}

func needsTranslation[K string | []byte](key K) bool {
	return database.Marked(key) && !database.Valid([]byte(key))
}
