package commands

import (
	"reflect"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/internal/database"
)

// promises is what Ringfort promises about one kind of data. The table leaves out the names of these
// fields, so neither a new kind nor a new promise compiles without all its cells.
type promises struct {
	Kind dataKind

	Purge, Export, Import, RangeDelete     cell
	Audit, Quota, Permissions              cell
	Backup, Restore, Standby, Verification cell
}

// cell checks one promise for one kind of data.
type cell func(*testing.T, dataKind)

var promiseTable = []promises{{
	dataKind{"plain keys", 0, openStringKey},
	purged, exportedForReaders, importedWithoutRollback, deletedByJobs,
	audited, limitedByPrefix, guarded,
	backedUpWithChanges, restoredByPrefix, keptByStandby, verified,
}, {
	dataKind{"other databases", 3, openStringKey},
	purged, exportedForReaders, importedWithoutRollback, deletedByJobs,
	audited, limitedByPrefix, guarded,
	backedUpWithChanges, restoredByPrefix, keptByStandby, verified,
}, {
	dataKind{"collections", 0, openHashField},
	purged, exportedForReaders, importedWithoutRollback, deletedByJobs,
	audited, limitedByPrefix, guarded,
	backedUpWithChanges, restoredByPrefix, keptByStandby, verified,
}, {
	dataKind{"ephemeral keys", 0, openEphemeralKey},
	purged, leftOutOfExports, notReplacedByImports, deletedByJobs,
	audited, limitedByPrefix, guarded,
	leftOutOfBackups, notReplacedByRestores, leftOutOfStandby, verifiedAmongReplicas,
}, {
	dataKind{"namespaces", database.Namespaces, openEtcdKey},
	purged, exportedOrRefused, importedWithoutRollback, deletedOnlyOnPurpose,
	audited, limitedByNamespace, guarded,
	backedUpWithChanges, restoredByNamespace, keptByStandby, verified,
}}

func TestPromises(t *testing.T) {
	for _, row := range promiseTable {
		for column, value := range reflect.ValueOf(row).Fields() {
			if check, isCell := value.Interface().(cell); isCell {
				t.Run(row.Kind.name+"/"+column.Name, func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { check(t, row.Kind) })
				})
			}
		}
	}
}
