package readthrough

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clienthooks"
)

// A key's mark says that the origin may change under it. In the simple case, a change creates the mark,
// and deletes it when it has succeeded. A mark that stays tells loaders to store their results only
// briefly. It is a key of its own, so that no delete of the entry can lose it.
//
// Changes can overlap, so the mark lists their writers, and each writer updates it by compare-and-swap.

const (
	// InDoubtPeriod is how long a commit may take to arrive after its writer has died or has given up.
	InDoubtPeriod = time.Hour
	// markLife is longer, because a load that began before the last such commit must still find the mark.
	markLife = InDoubtPeriod + 5*time.Minute
	// markTTL is how long a mark is live after its last renewal.
	markTTL = 5 * time.Second
	// maxSwapPause limits the pause of a writer whose mark others keep changing.
	maxSwapPause = 250 * time.Millisecond

	markStart = "changing:"
	// inDoubt stands for all writers that have failed or fallen silent, so that the list stays short.
	inDoubt = "-"
)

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
	owner         *marks
	key, entryKey string
	id            string

	// These are guarded by owner.mu.
	users     int
	begun     int       // how many there have been
	running   int       // users whose function has not returned
	doubtFrom time.Time // the latest of those that have failed

	turn    chan struct{} // full while somebody uses the rest
	version uint64        // as last seen; 0 if absent or unknown
	writers writers       // likewise
}

// begin counts a change of a key until finish and release. It sends nothing. The number of the
// change is 0 if another one is running.
func (ms *marks) begin(key string) (m *mark, number int) {
	entryKey := ms.prefix + key
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if m = ms.byKey[entryKey]; m == nil {
		m = &mark{owner: ms, key: markKey(ms.prefix, key), entryKey: entryKey, id: rand.Text(), turn: make(chan struct{}, 1)}
		ms.byKey[entryKey] = m
	}
	m.users++
	m.running++
	m.begun++
	if m.running > 1 {
		return m, 0
	}
	return m, m.begun
}

// ranAlone reports whether no other change of this cache has overlapped the one with a number.
func (m *mark) ranAlone(number int) bool {
	m.owner.mu.Lock()
	defer m.owner.mu.Unlock()
	return m.begun == number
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
		delete(ms.byKey, m.entryKey)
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
	if doubt > now.Add(-markLife).UnixMicro() {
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
	for attempt, began := 1, time.Now(); ; attempt++ {
		next := m.wanted()
		if m.version != 0 && maps.Equal(next, m.writers) {
			break
		}
		var otherwise []client.Op
		if !written {
			otherwise = writes
		}
		swapped, err := m.swap(ctx, next, writes, otherwise)
		written = written || err == nil
		if swapped || err != nil {
			return written, err
		}
		// Many processes that kept retrying at once would take a quadratic number of attempts. After a pause,
		// the first attempt only finds out what the mark is now.
		if attempt%2 == 0 && !pause(ctx, mathrand.N(min(time.Since(began), maxSwapPause)+1)) {
			return written, ctx.Err()
		}
	}
	endTurn() // The mark is right, so the other changes of a hot key need not wait.
	if !written && len(writes) > 0 {
		_, err = c.Batch(ctx, writes...)
	}
	return err == nil, err
}

// swap replaces the mark and applies some writes if it is as last seen. Otherwise it reads the mark, and
// applies others.
func (m *mark) swap(ctx context.Context, next writers, then, otherwise []client.Op) (swapped bool, err error) {
	c := m.owner.client
	write := client.OpDelete(m.key)
	if len(next) > 0 {
		ttl := max(next.liveUntil().Add(markLife).Sub(c.ShardTime()), minTTL)
		write = client.OpPut(m.key, next.bytes(), client.WithTTL(ttl))
	}
	if m.version == 0 && len(then) == 0 { // Somebody has deleted the mark, so a load may have missed it.
		then = []client.Op{client.OpDelete(m.entryKey)}
	}
	txn := c.Txn().If(client.VersionIs(m.key, m.version)).Then(write).Then(then...).Else(client.OpGet(m.key)).Else(otherwise...)
	m.version, m.writers = 0, nil
	r, err := txn.Commit(ctx, client.CrossSlot())
	switch {
	case err != nil || r.ResultsLost:
	case !r.Succeeded:
		m.version, m.writers = r.Results[0].Version, parseWriters(r.Results[0].Value)
	case len(next) > 0:
		m.version, m.writers = r.Results[0].Version, next
	}
	return r.Succeeded, err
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
