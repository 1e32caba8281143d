package resp

import (
	"context"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// This file has SELECT, and keeps a client whose SELECT was refused away from its previous database (RP6).
// Several clients ignore the refusal, and would then flush or overwrite the keys of other applications.

var (
	errNoDatabase = protocol.Errorf("NODB SELECT was refused on this connection, so it cannot use keys. " +
		"Send SELECT outside MULTI, with a database from 0 to 15 on the plain port, or with 0 on the cluster port.")
	errScriptDatabase  = protocol.Errorf("NODB a script cannot SELECT another database than that of its connection; nothing was written")
	errClusterDatabase = protocol.Errorf("NODB the cluster port has only database 0; use the plain port for the others")
)

// leavesDatabase reports whether a request is a SELECT of anything but the current database, valid or not.
func (e *entry) leavesDatabase(current database.Number, args [][]byte) bool {
	return e.Name == "select" && (len(args) != 2 || string(args[1]) != current.String())
}

func (e *entry) usesDatabase() bool {
	return e.onDatabase || e.Flags&(command.Reads|command.Writes) != 0
}

// checkDatabase admits a valid request of a connection that has no database. In a transaction, SELECT
// would take effect only if EXEC succeeded.
func (c *conn) checkDatabase(e *entry) protocol.Value {
	if e.usesDatabase() || e.Name == "select" && c.transaction.open {
		return errNoDatabase
	}
	return protocol.Null
}

// checkDatabases is command.Env.CheckDatabases.
func (c *conn) checkDatabases() protocol.Value {
	if c.cluster {
		return errClusterDatabase
	}
	if c.opts.Executor.Map() == nil {
		return command.Failure(kvserver.ErrNotInitialized)
	}
	return protocol.Null
}

// databases returns how many databases the connection can select.
func (c *conn) databases() database.Number {
	if c.checkDatabases().IsError() {
		return 1
	}
	return database.Count
}

func (c *conn) selectDatabase(args [][]byte) protocol.Value {
	db, problem := c.env.ParseDatabase(args[1])
	if problem.IsError() {
		return problem
	}
	c.setDatabase(db)
	return protocol.OK
}

func (c *conn) setDatabase(db database.Number) {
	c.identity.Lock() // for CLIENT LIST
	defer c.identity.Unlock()
	c.env.Database, c.noDatabase = db, false
}

// inDatabase returns the context for scans, which take the keys of a database instead of stored keys.
func (c *conn) inDatabase() context.Context { return database.With(c.ctx, c.env.Database) }

// loadKeys returns stored keys as the client has named them.
func loadKeys(stored [][]byte) [][]byte {
	keys := make([][]byte, len(stored))
	for i, key := range stored {
		keys[i] = database.Key(key)
	}
	return keys
}
