package commands

import (
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestDataCommandsUseTheirDatabase(t *testing.T) {
	withRegistry(t, func(r registry) {
		r.start("put", "k", "zero")(exit.OK)
		r.start("put", "k", "one", "--database", "1")(exit.OK)
		r.start("get", "k", "--database", "1")(exit.OK, "one")
		r.start("count", "--database", "all")(exit.OK, "2")
		r.start("delete-range", "--all", "--yes", "--database", "")(exit.Usage, "from 0 to 15")
		r.start("delete-range", "--all", "--yes", "--database", "1")(exit.OK)
		r.start("get", "k", "--database", "1")(exit.NotFound)
		r.wantValue("k", "zero")
	})
}

func TestDB3_NoDatabaseIsOpenedWhileNodesMayIgnoreIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1, NewestLevel: func(int) int { return shardmap.DatabaseLevel - 1 }})
		if _, err := cmdenv.OpenDatabase(t.Context(), 1, c.Servers[0].Address(), []client.Option{client.WithDialer(c.Dial)}); err != cmdenv.ErrNoDatabases {
			t.Fatalf("got %v", err)
		}
	})
}
