package registry

import (
	"bytes"
	"strconv"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

const movePrefix = "move/"

// MoveKey is the key of the last move that was begun for a shard.
func MoveKey(shard shardmap.ShardID) []byte {
	return strconv.AppendUint([]byte(movePrefix), uint64(shard), 10)
}

// MoveEntry records a move. The map's epoch does not depend on it.
func MoveEntry(m *peerv1.RecordedMove) Entry {
	return encode(string(MoveKey(shardmap.ShardID(m.GetShard()))), m)
}

// Moves returns the recorded moves.
func Moves(scan Scan) (moves []*peerv1.RecordedMove, err error) {
	err = scan(func(key, value []byte, _ uint64) error {
		if !bytes.HasPrefix(key, []byte(movePrefix)) {
			return nil
		}
		m := new(peerv1.RecordedMove)
		moves = append(moves, m)
		return decode(string(key), value, m)
	})
	return moves, err
}
