package resp

import (
	"github.com/ringfort/ringfort/node/resp/command"
	"github.com/ringfort/ringfort/node/resp/protocol"
)

// This file keeps a client that has asked for another database away from database 0 (RP6). Several
// clients ignore a refused SELECT, and would then flush or overwrite the keys of other applications.

var (
	errNoDatabase = protocol.Errorf("NODB SELECT was refused on this connection, so it cannot use keys: Ringfort has only database 0. " +
		"Configure the client with database 0 and a key prefix, or send SELECT 0 outside MULTI.")
	errScriptDatabase = protocol.Errorf("NODB the script's SELECT was refused, because Ringfort has only database 0; nothing was written")
)

// leavesDatabase reports whether a request is a SELECT of anything but database 0, valid or not.
func (e *entry) leavesDatabase(args [][]byte) bool {
	return e.Name == "select" && (len(args) != 2 || string(args[1]) != "0")
}

func (e *entry) usesDatabase() bool {
	return e.onDatabase || e.Flags&(command.Reads|command.Writes) != 0
}

// checkDatabase admits a valid request of a connection that has no database. SELECT 0 gives it one again.
func (c *conn) checkDatabase(e *entry, args [][]byte) protocol.Value {
	switch {
	case e.usesDatabase():
		return errNoDatabase
	case e.Name != "select":
	case c.transaction.open: // it would take effect only if EXEC succeeded
		return errNoDatabase
	default:
		c.noDatabase = e.leavesDatabase(args)
	}
	return protocol.Null
}
