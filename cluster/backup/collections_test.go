package backup_test

import (
	"context"
	"slices"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/collection"
)

func TestBK3_OnePageIsNotReusedForAnother(t *testing.T) {
	z, err := backup.NewEncoder()
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	p, stored := backup.NewPacker(1, backup.Recipients{}), make(map[string]backup.Pack)
	p.Salt = "scheduled"
	for round := range 2 {
		for i := range byte(3) {
			page := collection.Patch{Type: collection.Set, Replace: i == 0, Elements: []collection.Element{{Name: []byte{i}}}}
			if _, err := p.Add(&adminv1.CutRecord{Key: []byte("k"), Version: 1, Page: true, Value: page.Encode()}); err != nil {
				t.Fatal(err)
			}
			pack, data, err := p.End(z, func(of string) (backup.Pack, bool) { return stored[of], stored[of].Records > 0 })
			if stored[pack.Of] = pack; err != nil || (data == nil) != (round == 1) {
				t.Errorf("backup %d writes %d bytes for page %d: %v", round, len(data), i, err)
			}
		}
	}
}

// withList is a cluster whose key listKey holds a list with one element in each page.
type withList struct{ *spread }

const listKey, listElements = "{0}0", "abcde"

func (c withList) Read(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error) {
	resp, err := c.spread.Read(ctx, cut, of, after)
	at := slices.IndexFunc(resp.GetRecords(), func(r *adminv1.CutRecord) bool { return string(r.Key) == listKey })
	if at < 0 {
		return resp, err
	}
	var pages []*adminv1.CutRecord
	for i, value := range []byte(listElements) {
		page := collection.Patch{Type: collection.List, Replace: i == 0, Incomplete: i < len(listElements)-1,
			Elements: []collection.Element{{Name: collection.ListName(int64(i)), Value: []byte{value}}}}
		pages = append(pages, &adminv1.CutRecord{Key: []byte(listKey), Version: 1, Page: true, Value: page.Encode()})
	}
	resp.Records = slices.Replace(resp.Records, at, at+1, pages...)
	return resp, err
}

// joining is a target that stores the elements of a patch as one string.
type joining struct{ *memory }

func (j joining) Patch(ctx context.Context, key string, patch collection.Patch, expiry restores.Expiry, _ uint64) (uint64, error) {
	var joined []byte
	for _, e := range patch.Elements {
		joined = append(joined, e.Value...)
	}
	return 1, j.Put(ctx, key, joined, expiry)
}

func TestBK3_AnIndexedBackupKeepsItsCollectionsThroughAPrune(t *testing.T) {
	withLarge(t, func(l large) {
		l.put(0, listElements)
		l.backUp()
		l.put(1, "second")
		made, err := writing.Create(l.Context(), withList{l.spread}, l.storage, l.options)
		if err != nil {
			l.Fatal(err)
		}
		if keys, _, _ := made.Totals(); made.Format != backup.IndexedFormat+backup.Extension || keys != largeSlots*keysPerSlot {
			l.Errorf("the backup has format %d and %d keys", made.Format, keys)
		}
		time.Sleep(2 * backup.OrphanAge)
		if pruned := l.prune(backup.Keep{Last: 1}); len(pruned.Backups) != 1 {
			l.Errorf("%d backups were pruned", len(pruned.Backups))
		}
		got := joining{newMemory(1)}
		if _, err := restores.Restore(l.Context(), &backup.Past{Manifest: made.Manifest}, l.storage, nil, got, restores.RestoreOptions{}); err != nil {
			l.Fatal(err)
		}
		same(l.T, got.memory, l.memory)
	})
}
