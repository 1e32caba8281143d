package commands

import (
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func TestDataCommandsUseTheirDatabase(t *testing.T) {
	withRegistry(t, func(r registry) {
		r.start("put", "k", "zero")(exit.OK)
		r.start("put", "k", "one", "--database", "1")(exit.OK)
		r.start("get", "k", "--database", "1")(exit.OK, "one")
		r.start("count", "--database", "all")(exit.OK, "2")
		r.start("delete-range", "--all", "--yes", "--database", "")(exit.Usage, "from 0 to 15")
		r.start("delete-range", "--all", "--yes", "--include-changed", "--database", "1")(exit.OK) // this server runs no jobs
		r.start("get", "k", "--database", "1")(exit.NotFound)
		r.wantValue("k", "zero")
	})
}
