package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	SlotPrefix = "slots/"
	// slotsMarker exists once a backup has begun to use slot directories. It saves Prune from listing
	// them all in other locations.
	markerPrefix = SlotPrefix + "about/"
	SlotsMarker  = markerPrefix + "README"
	SlotsReadme  = "These directories hold the packs of large Ringfort backups. Use kvctl backup prune to remove old ones.\n"
	// SlotsAtOnce are checked or pruned at a time, each with its listing and a pack or 1 MiB of them in memory.
	SlotsAtOnce = 16
	// damageNamed is how many damaged packs of one index are reported.
	damageNamed = 16
)

// SlotDir is the part of a location that holds the packs of one slot. It looks like a location of
// its own, so packs are written, listed and checked there as they are at the top.
type SlotDir struct {
	in     locations.Storage
	prefix string
}

func DirOf(in locations.Storage, slot uint32) SlotDir {
	return SlotDir{in, fmt.Sprintf("%s%05d/", SlotPrefix, slot)}
}

func (d SlotDir) Put(ctx context.Context, name string, data []byte) error {
	return d.in.Put(ctx, d.prefix+name, data)
}

func (d SlotDir) Get(ctx context.Context, name string) ([]byte, error) {
	return d.in.Get(ctx, d.prefix+name)
}

func (d SlotDir) Delete(ctx context.Context, name string) error {
	return d.in.Delete(ctx, d.prefix+name)
}

func (d SlotDir) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	objects, err := d.in.List(ctx, d.prefix+prefix)
	for i := range objects {
		objects[i].Name = strings.TrimPrefix(objects[i].Name, d.prefix)
	}
	return objects, err
}

// Locate makes an error about a pack of the directory name the whole path.
func (d SlotDir) Locate(err error) error {
	if bad, is := errors.AsType[*locations.DamagedError](err); is && strings.HasPrefix(bad.Object, locations.PackPrefix) {
		return &locations.DamagedError{Object: d.prefix + bad.Object, What: bad.What}
	}
	return err
}

// SlotIndex lists the packs that a backup has in the directory of a slot. It is stored in packs/ as
// JSON, and the manifest names it like a pack.
type SlotIndex struct {
	Slot      uint32 `json:"slot"`
	Encrypted bool   `json:"encrypted"` // the packs are
	Packs     []Pack `json:"packs"`     // by key
	Salt      string `json:"salt,omitempty"`
}

func (p *Pack) IsIndex() bool { return p.Listed > 0 }

// Encode returns the index's entry for the manifest, and its object.
func (x SlotIndex) Encode() (Pack, []byte, error) {
	data, err := json.Marshal(x)
	if len(data) > locations.MaxPackBytes {
		err = fmt.Errorf("the index of slot %d would exceed the limit of %d MiB and could not be read back", x.Slot, locations.MaxPackBytes>>20)
	}
	entry := Pack{SHA256: Checksum(data), Bytes: int64(len(data)), Slot: x.Slot}
	for _, p := range x.Packs {
		entry.Records, entry.Data, entry.Listed = entry.Records+p.Records, entry.Data+p.Data, entry.Listed+p.Bytes
	}
	return entry, data, err
}

// ListedPacks returns the packs that an index lists.
func (p *Pack) ListedPacks(ctx context.Context, from locations.Storage) ([]Pack, error) {
	data, err := p.Load(ctx, from)
	if err != nil {
		return nil, err
	}
	var x SlotIndex
	if json.Unmarshal(data, &x) != nil || x.Slot != p.Slot || len(x.Packs) == 0 {
		return nil, &locations.DamagedError{Object: p.Name(), What: fmt.Sprintf("is not an index of slot %d", p.Slot)}
	}
	return x.Packs, nil
}

// IndexesBySlot returns the distinct indexes among some packs.
func IndexesBySlot(packs []Pack) map[uint32][]Pack {
	bySlot := make(map[uint32][]Pack)
	seen := make(map[Pack]bool)
	for _, p := range packs {
		if p.IsIndex() && !seen[p] {
			seen[p] = true
			bySlot[p.Slot] = append(bySlot[p.Slot], p)
		}
	}
	return bySlot
}

func allSlots() []uint32 {
	slots := make([]uint32, shardmap.Slots)
	for i := range slots {
		slots[i] = uint32(i)
	}
	return slots
}

// eachSlot calls fn for a few slots at a time, until it fails.
func eachSlot(ctx context.Context, slots []uint32, fn func(ctx context.Context, slot uint32) error) error {
	all, running := errgroup.WithContext(sharedBy(ctx, min(len(slots), SlotsAtOnce)))
	all.SetLimit(SlotsAtOnce)
	for _, slot := range slots {
		if running.Err() != nil {
			break
		}
		all.Go(func() error { return fn(running, slot) })
	}
	if err := all.Wait(); err != nil {
		return err
	}
	return context.Cause(ctx)
}

// inspect looks at what the indexes among some packs list, one slot directory at a time, so that
// check reports an index whose packs are unusable. With read it also compares their checksums. It
// only returns errors of the storage.
func (v *inventory) inspect(ctx context.Context, from locations.Storage, packs []Pack, read bool, progress func(int)) error {
	bySlot := IndexesBySlot(slices.DeleteFunc(slices.Clone(packs), func(p Pack) bool { return !p.IsIndex() || v.Check(p) != nil }))
	var mu sync.Mutex
	return eachSlot(ctx, slices.Collect(maps.Keys(bySlot)), func(ctx context.Context, slot uint32) error {
		dir := DirOf(from, slot)
		inside, err := takeInventory(ctx, dir)
		if err != nil {
			return err
		}
		for _, index := range bySlot[slot] {
			listed, err := index.ListedPacks(ctx, from)
			if err == nil && read {
				err = inside.compare(ctx, dir, listed, progress)
			}
			if err == nil {
				err = dir.DamageAmong(listed, inside)
			}
			if err != nil && !locations.IsDamage(err) {
				return err
			}
			mu.Lock()
			v.read[index.Name()] = err
			mu.Unlock()
		}
		return nil
	})
}

func (d SlotDir) DamageAmong(packs []Pack, inside *inventory) error {
	var damaged []error
	for _, p := range packs {
		if err := inside.Check(p); err != nil && len(damaged) < damageNamed {
			damaged = append(damaged, d.Locate(err))
		}
	}
	return errors.Join(damaged...)
}

// usesSlots reports whether a location may have slot directories.
func (c *Catalog) usesSlots(ctx context.Context) (bool, error) {
	if slices.ContainsFunc(c.Manifests, func(m loaded[Manifest]) bool { return m.Value.Indexed() }) {
		return true, nil
	}
	markers, err := c.From.List(ctx, markerPrefix)
	return len(markers) > 0, err
}

func OrAllSlots(slots shardmap.Arc) shardmap.Arc {
	if slots == (shardmap.Arc{}) {
		slots.To = shardmap.Slots
	}
	return slots
}

// PacksIn returns the packs that may have records in the given slots.
func (m *Manifest) PacksIn(slots shardmap.Arc) (packs []Pack) {
	for _, r := range m.Ranges {
		if slots.Overlaps(shardmap.Arc{From: shardmap.Slot(r.From), To: shardmap.Slot(r.To)}) {
			packs = append(packs, r.Packs...)
		}
	}
	return slices.DeleteFunc(packs, func(p Pack) bool { return p.IsIndex() && !slots.Contains(shardmap.Slot(p.Slot)) })
}
