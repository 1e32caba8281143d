package access

import (
	"context"

	"github.com/ringfort/ringfort/internal/database"
)

// The stored key of an etcd namespace holds all its keys and its limits, so only those who may use every
// database have access to it. The etcd port checks its callers' permissions on the keys inside.

type checkedKey struct{}

// Checked returns a context whose requests to namespaces have been authorized. It stays on this node.
func Checked(ctx context.Context) context.Context { return context.WithValue(ctx, checkedKey{}, true) }

// IsChecked reports whether Checked covers a stored key.
func IsChecked(ctx context.Context, stored []byte) bool {
	db, _ := database.Split(stored)
	return db == database.Namespaces && ctx.Value(checkedKey{}) != nil
}
