package restores

import (
	"slices"

	"github.com/ringfort/ringfort/internal/database"
)

// Destination is where a restore puts the selected keys, which must be of one database.
type Destination struct {
	Database database.Number
	Prefix   []byte // replaces that of the Selection
}

// nameOf returns the stored key under which a selected key is written. Only the Target may see it, because
// positions, transactions and recorded renames all refer to the slot of the old name.
func (s Selection) nameOf(key string) string {
	if s.Into == nil {
		return key
	}
	rest := database.Key(key)[len(s.Prefix):]
	return string(s.Into.Database.Store(slices.Concat(s.Into.Prefix, []byte(rest))))
}

// growth is how many bytes nameOf adds to each key. It may be negative.
func (s Selection) growth() int {
	if s.Into == nil {
		return 0
	}
	return len(s.Into.Prefix) - len(s.Prefix)
}
