package backup

import (
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/collection"
)

func TestBK3_OnePageIsNotReusedForAnother(t *testing.T) {
	z, err := newEncoder()
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	p, stored := newPacker(1, recipients{}), make(map[string]Pack)
	p.salt = "scheduled"
	for backup := range 2 {
		for i := range byte(3) {
			page := collection.Patch{Type: collection.Set, Replace: i == 0, Elements: []collection.Element{{Name: []byte{i}}}}
			if _, err := p.add(&adminv1.CutRecord{Key: []byte("k"), Version: 1, Page: true, Value: page.Encode()}); err != nil {
				t.Fatal(err)
			}
			pack, data, err := p.end(z, func(of string) (Pack, bool) { return stored[of], stored[of].Records > 0 })
			if stored[pack.Of] = pack; err != nil || (data == nil) != (backup == 1) {
				t.Errorf("backup %d writes %d bytes for page %d: %v", backup, len(data), i, err)
			}
		}
	}
}
