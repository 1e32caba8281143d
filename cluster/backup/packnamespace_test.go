package backup_test

import (
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
)

// After a purge, a page of a namespace may have the version, the number and the size of an earlier one.
func TestNS5_APackIsNotReusedForOtherRecordsOfANamespace(t *testing.T) {
	z, err := backup.NewEncoder()
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	identity := func(record string) string {
		packer := backup.NewPacker(backup.PackBytes, backup.Recipients{})
		packer.Salt = "salt"
		page := collection.Patch{Type: collection.Namespace, Elements: []collection.Element{{Name: []byte(record)}}}
		if _, err := packer.Add(&adminv1.CutRecord{Key: database.NamespaceKey("app"), Version: 1, Page: true, Value: page.Encode()}); err != nil {
			t.Fatal(err)
		}
		pack, _, err := packer.End(z, func(string) (backup.Pack, bool) { return backup.Pack{}, false })
		if err != nil {
			t.Fatal(err)
		}
		return pack.Of
	}
	if first := identity("\x04a"); first == identity("\x04b") || first != identity("\x04a") {
		t.Error("the identity of a pack does not follow its records")
	}
}
