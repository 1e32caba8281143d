package lockqueue

import (
	"bytes"
	"fmt"
	"strconv"
	"sync"

	"github.com/ringfort/ringfort/shardmap"
)

// Root begins the keys of all queues.
const Root = "~lock-queue/"

// tags has, for each slot, the lowest positive number whose decimal form is in that slot.
var tags = sync.OnceValue(func() *[shardmap.Slots]uint32 {
	var all [shardmap.Slots]uint32
	var text []byte
	for n, missing := uint32(1), len(all); missing > 0; n++ {
		text = strconv.AppendUint(text[:0], uint64(n), 10)
		if slot := shardmap.SlotOf(text); all[slot] == 0 {
			all[slot] = n
			missing--
		}
	}
	return &all
})

// Prefix returns what all keys in the queue of a lock begin with.
func Prefix(lock string) string {
	return fmt.Sprintf("%s{%d}%d:%s/", Root, tags()[shardmap.SlotOf([]byte(lock))], len(lock), lock)
}

// LockOf returns the key of the lock to whose queue a key belongs, if any.
func LockOf(key []byte) (lock []byte, ok bool) {
	if !bytes.HasPrefix(key, []byte(Root)) {
		return nil, false
	}
	_, rest, _ := bytes.Cut(key, []byte("}"))
	digits, rest, _ := bytes.Cut(rest, []byte(":"))
	n, err := strconv.Atoi(string(digits))
	if err != nil || n <= 0 || n > len(rest) {
		return nil, false
	}
	return rest[:n], bytes.HasPrefix(key, []byte(Prefix(string(rest[:n]))))
}
