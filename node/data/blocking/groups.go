package blocking

import (
	"math"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// audience is the tickets of a key that compete for the same elements: those of one consumer group, or all
// that have none.
type audience struct {
	consumers bool
	group     string
}

func audienceOf(t *peerv1.WaitTicket) audience {
	return audience{collection.Type(t.Type) == collection.Stream && t.Count > 0, string(t.Group)}
}

// commands returns what a read of the key has to run for the audience.
func (a audience) commands() [][]byte {
	if !a.consumers {
		return nil
	}
	return [][]byte{collection.UndeliveredCommand([]byte(a.group), math.MaxInt64).Encode()}
}

// groupContents describes a stream as if it had only the entries that are new to a group. If the group or the
// stream is gone, it has enough for all consumers, whose attempts then return the error.
func groupContents(v *replica.Value) *contents {
	c := &contents{collection.Head{Type: collection.Stream, Count: math.MaxInt64}, v.Version}
	reply, err := collection.DecodeReply(v.Data)
	if v.Verdict == state.Applied && err == nil && reply.Kind == collection.KindInt {
		c.Count = reply.Int
	}
	return c
}
