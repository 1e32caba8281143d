package command

import (
	"math"
	"slices"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// StoreKeys replaces the keys among the arguments of a valid request with their stored keys. Every request
// passes through it once, so commands only have stored keys. One that replies with a key uses database.Key.
func (s *Signature) StoreKeys(db database.Number, args [][]byte) {
	if db == 0 && !slices.ContainsFunc(args, database.Marked) {
		return
	}
	// Keys returns arguments rather than their positions, so they are recognized by their memory.
	keys := make(map[*byte]bool)
	for _, key := range s.Keys(args) {
		if len(key) > 0 {
			keys[&key[0]] = true
		}
	}
	for i, arg := range args {
		if len(arg) > 0 && keys[&arg[0]] {
			args[i] = db.Store(arg)
		}
	}
}

// ParseDatabase returns the database that an argument names, or an error reply if it cannot be used.
func (env *Env) ParseDatabase(arg []byte) (database.Number, protocol.Value) {
	index, valid := protocol.ParseInt(arg)
	switch {
	case !valid:
		return 0, ErrNotInteger
	case index < math.MinInt32 || index > math.MaxInt32:
		return 0, protocol.Errorf("ERR value is out of range, value must between %d and %d", math.MinInt32, math.MaxInt32)
	case index < 0 || index >= int64(database.Count):
		return 0, protocol.Errorf("NODB DB index is out of range: use a database from 0 to %d", database.Count-1)
	case index != 0 && env.CheckDatabases != nil:
		return database.Number(index), env.CheckDatabases()
	}
	return database.Number(index), protocol.Null
}

// selectDatabase is SELECT in a transaction or a script, where only the current database is admitted.
func selectDatabase(*Env, [][]byte) Plan { return result(protocol.OK) }
