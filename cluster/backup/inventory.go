package backup

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// OwnNames match the objects that kvctl writes under each prefix: manifests; segments; and packs,
// receipts and the temporary files of Dir. All other objects are ignored and never deleted.
var OwnNames = map[string]*regexp.Regexp{
	locations.ManifestPrefix: regexp.MustCompile(`^\d{8}T\d{6}\.\d{3}Z-[0-9a-f]{16}\.json$`),
	locations.SegmentPrefix:  regexp.MustCompile(`^\d{8}T\d{6}\.\d{6}Z-[0-9a-f]{16}\.json$`),
	locations.PackPrefix:     regexp.MustCompile(`^([0-9a-f]{64}|[0-9a-f]{32}(-[0-9a-f]{64}){2}-\d+|(\.[0-9a-f-]+\.)?\d{1,10}\.part)$`),
}

// ListOwn returns kvctl's objects under a prefix, sorted by name. For segments that is oldest
// first, and for manifests too unless a clock was wrong.
func ListOwn(ctx context.Context, from locations.Storage, prefix string) ([]locations.Object, error) {
	objects, err := from.List(ctx, prefix)
	return ownObjects(prefix, objects), err
}

func ownObjects(prefix string, objects []locations.Object) []locations.Object {
	objects = slices.DeleteFunc(objects, func(o locations.Object) bool {
		return !OwnNames[prefix].MatchString(strings.TrimPrefix(o.Name, prefix))
	})
	slices.SortFunc(objects, func(a, b locations.Object) int { return strings.Compare(a.Name, b.Name) })
	return objects
}

// IDOf returns the id in the object name of a manifest or a segment.
func IDOf(name string) string {
	_, file, _ := strings.Cut(name, "/")
	return strings.TrimSuffix(file, ManifestSuffix)
}

// inventory records which packs of a location are usable.
type inventory struct {
	listed map[string]locations.Object
	read   map[string]error // the result of comparing a pack with its checksum, or of inspecting an index
}

func takeInventory(ctx context.Context, from locations.Storage) (*inventory, error) {
	objects, err := ListOwn(ctx, from, locations.PackPrefix)
	return newInventory(objects), err
}

// InventoryOf is takeInventory for some packs only. All others count as missing.
func InventoryOf(ctx context.Context, from locations.Storage, packs []Pack) (*inventory, error) {
	names := make(map[string]bool)
	for _, p := range packs {
		if !names[p.Name()] && OwnNames[locations.PackPrefix].MatchString(p.SHA256) {
			names[p.Name()] = true
		}
	}
	objects, err := locations.ListPart(ctx, from, locations.PackPrefix, locations.Part{Names: names})
	return newInventory(objects), err
}

func newInventory(objects []locations.Object) *inventory {
	v := &inventory{make(map[string]locations.Object, len(objects)), make(map[string]error)}
	for _, o := range objects {
		v.listed[o.Name] = o
	}
	return v
}

// Check returns a *DamagedError for each pack that is known to be unusable.
func (v *inventory) Check(packs ...Pack) error {
	var damaged []error
	for _, p := range packs {
		switch o, found := v.listed[p.Name()]; {
		case !found:
			damaged = append(damaged, &locations.DamagedError{Object: p.Name(), What: "is missing"})
		case o.Archived:
			damaged = append(damaged, &locations.DamagedError{Object: p.Name(), What: "is archived and must be retrieved from cold storage first"})
		case o.Bytes != p.Bytes:
			damaged = append(damaged, &locations.DamagedError{Object: p.Name(), What: fmt.Sprintf("has %d bytes instead of %d", o.Bytes, p.Bytes)})
		case v.read[o.Name] != nil:
			damaged = append(damaged, v.read[o.Name])
		}
	}
	return errors.Join(damaged...)
}

// compare reads packs, each at most once, so that check also reports corruption. It only returns
// errors of the storage.
func (v *inventory) compare(ctx context.Context, from locations.Storage, packs []Pack, progress func(int)) error {
	var unread []Pack
	queued := make(map[string]bool)
	for _, p := range packs {
		if _, done := v.read[p.Name()]; done || queued[p.SHA256] || v.Check(p) != nil {
			progress(int(p.Bytes))
			continue
		}
		queued[p.SHA256] = true
		unread = append(unread, p)
	}
	var mu sync.Mutex
	return eachObject(ctx, "", unread, func(p Pack) int64 { return p.Bytes }, func(ctx context.Context, _ int, p Pack) error {
		_, err := p.Load(ctx, from)
		if err != nil && !locations.IsDamage(err) {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		v.read[p.Name()] = err
		progress(int(p.Bytes))
		return nil
	})
}

func VerifyPacks(ctx context.Context, from locations.Storage, packs []Pack, read bool, progress func(int)) error {
	v, err := InventoryOf(ctx, from, packs)
	if err == nil && read {
		err = v.compare(ctx, from, packs, progress)
	}
	if err == nil {
		err = v.inspect(ctx, from, packs, read, progress)
	}
	if err != nil {
		return err
	}
	return v.Check(packs...)
}
