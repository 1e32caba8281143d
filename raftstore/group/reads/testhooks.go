// This file exports what tests/gate needs. Product code must not use it; see docs/design/structure.md.

package reads

import (
	"time"

	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

const (
	CheapSteps         = cheapSteps
	ExpensiveReadShare = expensiveReadShare
	IndexGrace         = indexGrace
	NextRequestAfter   = nextRequestAfter
	ReadIndexTimeout   = readIndexTimeout
)

type KnownIndex struct {
	At    time.Duration
	Index uint64
}

// KnownIndex returns the newest read index, or nil.
func (rd *Reader) KnownIndex() *KnownIndex {
	if known := rd.readIndex.Load(); known != nil {
		return &KnownIndex{known.at, known.index}
	}
	return nil
}

// ForgetIndex drops the newest read index.
func (rd *Reader) ForgetIndex() { rd.readIndex.Store(nil) }

// JoinRound makes a read wait for the next of the given rounds, instead of the node's.
func (rd *Reader) JoinRound(rounds *readindex.Rounds, r *replica.Read) error {
	c := &readCall{Read: r}
	if err := rd.backlog.admit(c); err != nil {
		return err
	}
	rd.backlog.awaitRound(c)
	rounds.Enqueue((*roundGroup)(rd))
	return nil
}

// Execute answers two reads from one view.
func (rd *Reader) Execute(first, second *replica.Read) {
	rd.execute([]*readCall{{Read: first}, {Read: second}})
}
