package backup_test

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
)

func TestEachStorageListsAPart(t *testing.T) {
	s3 := openBucket(t)
	for kind, store := range map[string]locations.Storage{"directory": locations.Dir(t.TempDir()), "S3": s3, "without support": newObjects()} {
		for _, name := range []string{"packs/a", "packs/b", "packs/c", "packs/d", "packs/e", "slots/f"} {
			if err := store.Put(t.Context(), name, []byte(name)); err != nil {
				t.Fatal(err)
			}
		}
		for _, test := range []struct {
			part locations.Part
			want []string
		}{
			{locations.Part{After: "packs/c", Limit: 2}, []string{"packs/d", "packs/e"}},
			{locations.Part{Names: backup.SetOf([]string{"packs/a", "packs/e", "packs/missing"})}, []string{"packs/a", "packs/e"}},
			{locations.Part{Names: map[string]bool{}}, nil},
		} {
			objects, err := locations.ListPart(t.Context(), store, locations.PackPrefix, test.part)
			var got []string
			for _, o := range objects {
				if o.Bytes == int64(len(o.Name)) && !o.Modified.IsZero() {
					got = append(got, o.Name)
				}
			}
			if slices.Sort(got); err != nil || !slices.Equal(got, test.want) {
				t.Errorf("%s, %+v: got %v, %v", kind, test.part, objects, err)
			}
		}
		if lister, capable := store.(locations.PartLister); capable {
			if _, err := lister.ListPart(t.Context(), locations.PackPrefix, locations.Part{After: "packs/b", Limit: 2}); !errors.Is(err, locations.ErrTooManyObjects) {
				t.Errorf("%s exceeds the limit: %v", kind, err)
			}
		}
	}
	gone := locations.Dir(filepath.Join(t.TempDir(), "gone"))
	if _, err := gone.ListPart(t.Context(), locations.PackPrefix, locations.Part{Names: backup.SetOf([]string{"packs/a"})}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing location passes for one without the packs: %v", err)
	}
}
