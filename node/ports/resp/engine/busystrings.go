package engine

import (
	"bytes"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/ports/resp/command"
)

// A command waits in the queue of its first key. Commands with different first keys can still all write one
// string, such as a total. This file finds that string, so that they wait in its queue. It only affects speed:
// without it, each script of such a rate limiter needed almost five attempts and a reservation, and a node
// completed a tenth as many. TestGC9_ScriptsTakeTurnsOnAStringThatIsNotTheirFirstKey counts the attempts.
//
// A string is quiet until it has caused hotCommits conflicts in this hotPeriod and the last. It is then busy,
// until those have aged. The constants are those of hot collections, and have not been tuned for strings.

// noteConflict counts the key whose comparison has failed, if the transaction would also have written it.
// Commands that only read a key do not conflict with each other.
func (e *Engine) noteConflict(txn *kvv1.Txn, a *kvv1.Answer) {
	key := command.ChangedKey(txn, a)
	if slices.ContainsFunc(txn.Then, func(l *kvv1.Leaf) bool { return bytes.Equal(l.Key, key) }) {
		e.busy.note([][]byte{key}, false)
	}
}

// queueKey returns the key in whose queue a command outside a family waits, or "" for none.
func (e *Engine) queueKey(c *Command) string {
	if len(c.Keys) == 0 {
		return ""
	}
	if c.Writes && len(c.Keys) > 1 {
		if key := e.busy.first(c.Keys); key != nil {
			return string(key)
		}
	}
	return string(c.Keys[0])
}
