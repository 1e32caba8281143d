package backup

import (
	"bytes"
	"errors"
	"fmt"

	"filippo.io/age"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/bounded"
)

// StoredAccess holds the users, roles, token hashes and access mode of a cluster. It is part of the
// manifest because an older kvctl would prune a pack that only a new field refers to.
type StoredAccess struct {
	// Table is an admin.v1.AccessTable, encrypted if the backup is.
	Table []byte `json:"table"`
}

// ErrNoAccess means that a backup is from a release that did not include them.
var ErrNoAccess = errors.New("the backup does not contain users and roles")

// StoreAccess returns nil if the cut has no access table, which differs from having an empty one.
func StoreAccess(cut *adminv1.CreateCutResponse, to Recipients) (*StoredAccess, error) {
	if cut.Access == nil {
		return nil, nil
	}
	table, err := to.Seal(cut.GetAccess())
	return &StoredAccess{table}, err
}

// ReadAccess returns the access table as of the backup, or ErrNoAccess.
func (m *Manifest) ReadAccess(keys Keys) (*adminv1.AccessTable, error) {
	if m.Access == nil {
		return nil, ErrNoAccess
	}
	data := m.Access.Table
	if m.ToKey != "" {
		plain, err := age.Decrypt(bytes.NewReader(data), keys...)
		if err == nil {
			data, err = bounded.ReadAll(plain, locations.MaxManifestBytes)
		}
		if err != nil {
			return nil, fmt.Errorf("decrypt the users and roles of backup %s: %w", m.ID, err)
		}
	}
	table := &adminv1.AccessTable{}
	if err := proto.Unmarshal(data, table); err != nil {
		return nil, &locations.DamagedError{Object: locations.ManifestPrefix + m.ID + ManifestSuffix, What: "has an invalid access table: " + err.Error()}
	}
	return table, nil
}
