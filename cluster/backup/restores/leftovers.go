package restores

import (
	"bytes"
	"cmp"
	"context"
	"iter"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
)

// ttlSlack is how far the TTL of a key may be off, because its write took time, without being written again.
const ttlSlack = 2 * time.Second

// leftovers is a cursor over the keys that an interrupted restore has left in a block that no checkpoint
// vouches for. Comparing a value costs much less than writing it again.
type leftovers struct {
	target ShardedTarget
	next   func() (client.Item, error, bool)
	stop   func()

	item client.Item
	err  error
	more bool
}

func scanLeftovers(ctx context.Context, target ShardedTarget, slots shardmap.Arc) *leftovers {
	l := &leftovers{target: target}
	l.next, l.stop = iter.Pull2(target.Scan(ctx, slots))
	l.item, l.err, l.more = l.next()
	return l
}

// versionOf returns 0 unless the target has a key with this value and TTL. Calls must be ordered by slot and key.
func (l *leftovers) versionOf(key string, value []byte, ttl time.Duration) (uint64, error) {
	for l.more && l.err == nil && l.item.Key != key && precedes(l.item.Key, key) {
		l.item, l.err, l.more = l.next()
	}
	item := &l.item
	if l.err != nil || item.Key != key || item.Collection != nil || item.Ephemeral || !bytes.Equal(item.Value, value) {
		return 0, l.err
	}
	if item.Expires.IsZero() != (ttl == 0) || ttl != 0 && item.Expires.Sub(l.target.Now().Add(ttl)).Abs() > ttlSlack {
		return 0, nil
	}
	return item.Version, nil
}

func precedes(a, b string) bool {
	return cmp.Or(cmp.Compare(shardmap.SlotOf([]byte(a)), shardmap.SlotOf([]byte(b))), cmp.Compare(a, b)) < 0
}

func (l *leftovers) close() {
	if l != nil {
		l.stop()
	}
}
