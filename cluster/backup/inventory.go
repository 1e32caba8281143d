package backup

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// ownNames match the objects that kvctl writes under each prefix: manifests; segments; and packs,
// receipts and the temporary files of Dir. All other objects are ignored and never deleted.
var ownNames = map[string]*regexp.Regexp{
	manifestPrefix: regexp.MustCompile(`^\d{8}T\d{6}\.\d{3}Z-[0-9a-f]{16}\.json$`),
	segmentPrefix:  regexp.MustCompile(`^\d{8}T\d{6}\.\d{6}Z-[0-9a-f]{16}\.json$`),
	packPrefix:     regexp.MustCompile(`^([0-9a-f]{64}|[0-9a-f]{32}(-[0-9a-f]{64}){2}-\d+|(\.[0-9a-f-]+\.)?\d{1,10}\.part)$`),
}

// listOwn returns kvctl's objects under a prefix, sorted by name. For segments that is oldest
// first, and for manifests too unless a clock was wrong.
func listOwn(ctx context.Context, from Storage, prefix string) ([]Object, error) {
	objects, err := from.List(ctx, prefix)
	return ownObjects(prefix, objects), err
}

func ownObjects(prefix string, objects []Object) []Object {
	objects = slices.DeleteFunc(objects, func(o Object) bool { return !ownNames[prefix].MatchString(strings.TrimPrefix(o.Name, prefix)) })
	slices.SortFunc(objects, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return objects
}

// idOf returns the id in the object name of a manifest or a segment.
func idOf(name string) string {
	_, file, _ := strings.Cut(name, "/")
	return strings.TrimSuffix(file, manifestSuffix)
}

// inventory records which packs of a location are usable.
type inventory struct {
	listed map[string]Object
	read   map[string]error // the result of comparing a pack with its checksum, or of inspecting an index
}

func takeInventory(ctx context.Context, from Storage) (*inventory, error) {
	objects, err := listOwn(ctx, from, packPrefix)
	return newInventory(objects), err
}

// inventoryOf is takeInventory for some packs only. All others count as missing.
func inventoryOf(ctx context.Context, from Storage, packs []Pack) (*inventory, error) {
	names := make(map[string]bool)
	for _, p := range packs {
		if !names[p.name()] && ownNames[packPrefix].MatchString(p.SHA256) {
			names[p.name()] = true
		}
	}
	objects, err := ListPart(ctx, from, packPrefix, Part{Names: names})
	return newInventory(objects), err
}

func newInventory(objects []Object) *inventory {
	v := &inventory{make(map[string]Object, len(objects)), make(map[string]error)}
	for _, o := range objects {
		v.listed[o.Name] = o
	}
	return v
}

// check returns a *DamagedError for each pack that is known to be unusable.
func (v *inventory) check(packs ...Pack) error {
	var damaged []error
	for _, p := range packs {
		switch o, found := v.listed[p.name()]; {
		case !found:
			damaged = append(damaged, &DamagedError{p.name(), "is missing"})
		case o.Archived:
			damaged = append(damaged, &DamagedError{p.name(), "is archived and must be retrieved from cold storage first"})
		case o.Bytes != p.Bytes:
			damaged = append(damaged, &DamagedError{p.name(), fmt.Sprintf("has %d bytes instead of %d", o.Bytes, p.Bytes)})
		case v.read[o.Name] != nil:
			damaged = append(damaged, v.read[o.Name])
		}
	}
	return errors.Join(damaged...)
}

// compare reads packs, each at most once, so that check also reports corruption. It only returns
// errors of the storage.
func (v *inventory) compare(ctx context.Context, from Storage, packs []Pack, progress func(int)) error {
	var unread []Pack
	queued := make(map[string]bool)
	for _, p := range packs {
		if _, done := v.read[p.name()]; done || queued[p.SHA256] || v.check(p) != nil {
			progress(int(p.Bytes))
			continue
		}
		queued[p.SHA256] = true
		unread = append(unread, p)
	}
	var mu sync.Mutex
	return eachObject(ctx, "", unread, func(p Pack) int64 { return p.Bytes }, func(ctx context.Context, _ int, p Pack) error {
		_, err := p.load(ctx, from)
		if err != nil && !isDamage(err) {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		v.read[p.name()] = err
		progress(int(p.Bytes))
		return nil
	})
}

func verify(ctx context.Context, from Storage, packs []Pack, read bool, progress func(int)) error {
	v, err := inventoryOf(ctx, from, packs)
	if err == nil && read {
		err = v.compare(ctx, from, packs, progress)
	}
	if err == nil {
		err = v.inspect(ctx, from, packs, read, progress)
	}
	if err != nil {
		return err
	}
	return v.check(packs...)
}
