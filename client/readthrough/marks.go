package readthrough

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/shardmap"
)

// A key's mark says that the origin may change under it. In the simple case, a change creates the mark,
// and deletes it when it has succeeded. A mark that stays tells loaders to store their results only
// briefly. It is a key of its own, so that no delete of the entry can lose it.
//
// Changes can overlap, so the mark lists their writers, and each writer updates it by compare-and-swap.

const (
	// InDoubtPeriod is how long a commit may take to arrive after its writer has died or has given up.
	InDoubtPeriod = time.Hour
	// markTTL is how long a mark is live after its last renewal.
	markTTL = 5 * time.Second

	markFolder = ".change/"
	markStart  = "changing:"
	// inDoubt stands for all writers that have failed or fallen silent, so that the list stays short.
	inDoubt = "-"
)

// slotTags has the least number whose decimal text hashes to each slot.
var slotTags = sync.OnceValue(func() *[shardmap.Slots]uint32 {
	var tags [shardmap.Slots]uint32
	for n, left := uint32(1), len(tags); left > 0; n++ {
		if slot := shardmap.SlotOf(strconv.AppendUint(nil, uint64(n), 10)); tags[slot] == 0 {
			tags[slot] = n
			left--
		}
	}
	return &tags
})

// markKey is in the slot of its entry, unless the prefix has a brace that is no hash tag.
func markKey(prefix, key string) string {
	return fmt.Sprintf("%s%s{%d}%.16x", prefix, markFolder, slotTags()[shardmap.SlotOf([]byte(prefix+key))], sha256.Sum256([]byte(key)))
}

// writers is the content of a mark: until when, in microseconds of shard time, each writer is live.
type writers map[string]int64

// parseWriters skips what it cannot read. To a loader, the mark's existence already means doubt.
func parseWriters(value []byte) writers {
	w := make(writers)
	for field := range strings.FieldsSeq(strings.TrimPrefix(string(value), markStart)) {
		id, text, _ := strings.Cut(field, "=")
		if until, err := strconv.ParseInt(text, 10, 64); err == nil {
			w[id] = until
		}
	}
	return w
}

func (w writers) bytes() []byte {
	b := []byte(markStart)
	for _, id := range slices.Sorted(maps.Keys(w)) {
		b = fmt.Appendf(b, " %s=%d", id, w[id])
	}
	return b
}

func (w writers) liveUntil() time.Time {
	var latest int64
	for _, until := range w {
		latest = max(latest, until)
	}
	return time.UnixMicro(latest)
}

// marks are those on which the changes of one cache are working.
type marks struct {
	client *client.Client
	prefix string

	mu    sync.Mutex
	byKey map[string]*mark
}

func newMarks(c *client.Client, prefix string) *marks {
	return &marks{client: c, prefix: prefix, byKey: make(map[string]*mark)}
}

// mark is shared by a cache's changes of one key. They count as one writer, so a hot key costs neither
// a long list nor failed comparisons.
type mark struct {
	owner   *marks
	key, id string

	// These are guarded by owner.mu.
	users     int
	running   int       // users whose function has not returned
	doubtFrom time.Time // the latest of those that have failed

	turn    chan struct{} // full while somebody uses the rest
	version uint64        // as last seen; 0 if absent or unknown
	writers writers       // likewise
}

// begin counts a change of a key until finish and release. It sends nothing.
func (ms *marks) begin(key string) (m *mark, alone bool) {
	key = markKey(ms.prefix, key)
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if m = ms.byKey[key]; m == nil {
		m = &mark{owner: ms, key: key, id: rand.Text(), turn: make(chan struct{}, 1)}
		ms.byKey[key] = m
	}
	m.users++
	m.running++
	return m, m.running == 1
}

// finish notes that a change's function has returned, and from when its outcome is in doubt, if it is.
func (m *mark) finish(doubtFrom time.Time) {
	m.owner.mu.Lock()
	defer m.owner.mu.Unlock()
	m.running--
	if doubtFrom.After(m.doubtFrom) {
		m.doubtFrom = doubtFrom
	}
}

func (ms *marks) release(m *mark) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	m.users--
	if m.users == 0 {
		delete(ms.byKey, m.key)
	}
}

// wanted returns what the mark should list now, given what it was last seen to list.
func (m *mark) wanted() writers {
	m.owner.mu.Lock()
	defer m.owner.mu.Unlock()
	now := m.owner.client.ShardTime()
	next, doubt := make(writers), m.doubtFrom.UnixMicro()
	for id, until := range m.writers {
		switch {
		case id == m.id:
		case id == inDoubt || until < now.UnixMicro():
			doubt = max(doubt, until)
		default:
			next[id] = until
		}
	}
	if doubt > now.Add(-InDoubtPeriod).UnixMicro() {
		next[inDoubt] = doubt
	}
	if m.running > 0 {
		next[m.id] = m.writers[m.id]
		if next[m.id] < now.Add(markTTL-markTTL/(2*renewalsPerTTL)).UnixMicro() {
			next[m.id] = now.Add(markTTL).UnixMicro()
		}
	}
	return next
}

// update brings the stored mark up to date, together with some writes of the entry. It may apply these
// several times, and reports whether it has applied them at all.
func (m *mark) update(ctx context.Context, writes ...client.Op) (written bool, err error) {
	c := m.owner.client
	ctx, cancel := clienthooks.WithTimeout(ctx, c)
	defer cancel()
	endTurn, err := m.awaitTurn(ctx)
	if err != nil {
		return false, err
	}
	defer endTurn()
	for {
		next := m.wanted()
		if m.version != 0 && maps.Equal(next, m.writers) {
			break
		}
		write := client.OpDelete(m.key)
		if len(next) > 0 {
			write = client.OpPut(m.key, next.bytes(), expiringAt(next.liveUntil().Add(InDoubtPeriod)))
		}
		txn := c.Txn().If(client.VersionIs(m.key, m.version)).Then(write).Then(writes...).Else(client.OpGet(m.key)).Else(writes...)
		m.version, m.writers = 0, nil
		r, err := txn.Commit(ctx, client.CrossSlot())
		if err != nil {
			return written, err
		}
		written = true
		switch {
		case r.ResultsLost:
		case !r.Succeeded:
			m.version, m.writers = r.Results[0].Version, parseWriters(r.Results[0].Value)
		case len(next) > 0:
			m.version, m.writers = r.Results[0].Version, next
		}
		if r.Succeeded {
			return true, nil
		}
	}
	endTurn() // The mark is right, so the other changes of a hot key need not wait.
	if !written && len(writes) > 0 {
		_, err = c.Batch(ctx, writes...)
	}
	return err == nil, err
}

// removeIfOnlyOwn deletes a mark that nobody else needs and applies a write, both only if a guard holds.
func (m *mark) removeIfOnlyOwn(ctx context.Context, guard client.Compare, write client.Op) (removed bool, err error) {
	ctx, cancel := clienthooks.WithTimeout(ctx, m.owner.client)
	defer cancel()
	endTurn, err := m.awaitTurn(ctx)
	if err != nil {
		return false, err
	}
	defer endTurn()
	if len(m.wanted()) > 0 {
		return false, nil
	}
	txn := m.owner.client.Txn().If(client.VersionIs(m.key, m.version), guard).Then(client.OpDelete(m.key), write)
	r, err := txn.Commit(ctx, client.CrossSlot())
	if err != nil || r.Succeeded {
		m.version, m.writers = 0, nil
	}
	return r.Succeeded, err
}

// awaitTurn returns a function that may be called more than once.
func (m *mark) awaitTurn(ctx context.Context) (end func(), err error) {
	select {
	case m.turn <- struct{}{}:
		return sync.OnceFunc(func() { <-m.turn }), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// expiringAt makes a key expire at a shard time, however late its write arrives.
func expiringAt(at time.Time) client.WriteOption {
	return clienthooks.WithExpiration(at).(client.WriteOption)
}
