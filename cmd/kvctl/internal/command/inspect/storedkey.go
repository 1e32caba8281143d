package inspect

import (
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/database"
)

// keyNameJSON returns the members database and name of a stored key, which are null if it is hidden.
func keyNameJSON(c output.Coding, stored []byte) output.Object {
	if len(stored) == 0 {
		return output.Object{{"database", nil}, {c.Name("name"), nil}}
	}
	db, key := database.Split(stored)
	return output.Object{{"database", int(db)}, c.Field("name", string(key))}
}
