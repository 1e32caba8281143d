package inspect

import (
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/database"
)

// keyJSON returns the members key and database of a stored key, which are null if it is hidden.
func keyJSON(c output.Coding, stored []byte) (key, db output.Member) {
	if len(stored) == 0 {
		return output.Member{c.Name("key"), nil}, output.Member{"database", nil}
	}
	number, name := database.Split(stored)
	return c.Field("key", string(name)), output.Member{"database", int(number)}
}
