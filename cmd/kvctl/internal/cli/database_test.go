package cli

import (
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestDataCommandsUseTheirDatabase(t *testing.T) {
	withRegistry(t, func(r registry) {
		r.start("put", "k", "zero")(exitOK)
		r.start("put", "k", "one", "--database", "1")(exitOK)
		r.start("get", "k", "--database", "1")(exitOK, "one")
		r.start("count", "--database", "all")(exitOK, "2")
		r.start("delete-range", "--all", "--yes", "--database", "")(exitUsage, "from 0 to 15")
		r.start("delete-range", "--all", "--yes", "--database", "1")(exitOK)
		r.start("get", "k", "--database", "1")(exitNotFound)
		r.wantValue("k", "zero")
	})
}

func TestDB3_NoDatabaseIsOpenedWhileNodesMayIgnoreIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1, NewestLevel: func(int) int { return shardmap.DatabaseLevel - 1 }})
		if _, err := openDatabase(t.Context(), 1, c.Servers[0].Address(), []client.Option{client.WithDialer(c.Dial)}); err != errDatabaseLevel {
			t.Fatalf("got %v", err)
		}
	})
}

func TestDB5_ARoleHasRulesOnlyForItsDatabases(t *testing.T) {
	for want, databases := range map[string][]string{
		"read a/": {"0"}, "read a/ in database 1,15": {"15", "1"}, "read a/, read a/ in database 2": {"0", "2"},
	} {
		role, err := (&roleFlags{read: []string{"a/"}, databases: databases}).role("r")
		if err != nil || allowed(role) != want {
			t.Errorf("%v: %s, %v", databases, allowed(role), err)
		}
	}
}
