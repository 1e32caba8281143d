package backup

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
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
	objects = slices.DeleteFunc(objects, func(o Object) bool { return !ownNames[prefix].MatchString(strings.TrimPrefix(o.Name, prefix)) })
	slices.SortFunc(objects, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return objects, err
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
	v := &inventory{make(map[string]Object, len(objects)), make(map[string]error)}
	for _, o := range objects {
		v.listed[o.Name] = o
	}
	return v, err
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
	for _, p := range packs {
		if _, done := v.read[p.name()]; !done && v.check(p) == nil {
			_, err := p.load(ctx, from)
			if err != nil && !isDamage(err) {
				return err
			}
			v.read[p.name()] = err
		}
		progress(int(p.Bytes))
	}
	return nil
}

func verify(ctx context.Context, from Storage, packs []Pack, read bool, progress func(int)) error {
	v, err := takeInventory(ctx, from)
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
