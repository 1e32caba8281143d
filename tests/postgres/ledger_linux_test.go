package postgres

import (
	"fmt"
	"sync"
	"testing"
	"time"
)

// ledger records reads, and the times from which they must see each revision. The test learns of a promise
// or a commit only after it has happened, so a slow machine makes the checks weaker but never wrong.
type ledger struct {
	mu       sync.Mutex
	reads    []read
	promises deadlines // RT10
	commits  deadlines // RT11
}

type read struct {
	reader   string
	id       string
	revision int64
	began    time.Time
}

// deadlines has, by product and revision, the time after which no read may return an earlier revision.
type deadlines map[string]map[int64]time.Time

func (d deadlines) add(id string, revision int64, from time.Time) {
	if d[id] == nil {
		d[id] = make(map[int64]time.Time)
	}
	if _, known := d[id][revision]; !known {
		d[id][revision] = from
	}
}

func newLedger() *ledger { return &ledger{promises: deadlines{}, commits: deadlines{}} }

func (l *ledger) record(r read) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reads = append(l.reads, r)
}

// promised notes that Change or Invalidate has returned.
func (l *ledger) promised(id string, revision int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.promises.add(id, revision, time.Now())
}

// committed notes what the database has.
func (l *ledger) committed(revisions map[string]int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, revision := range revisions {
		l.commits.add(id, revision, time.Now().Add(inDoubtTTL))
	}
}

// staleReads describes the reads that have missed a deadline.
func (l *ledger) staleReads(d deadlines) (stale []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.reads {
		for revision, from := range d[r.id] {
			if r.revision < revision && r.began.After(from) {
				stale = append(stale, fmt.Sprintf("%s read revision %d of product %s, %v after it had to see %d",
					r.reader, r.revision, r.id, r.began.Sub(from), revision))
				break
			}
		}
	}
	return stale
}

func (l *ledger) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	promises := 0
	for _, revisions := range l.promises {
		promises += len(revisions)
	}
	return fmt.Sprintf("%d reads and %d finished writes", len(l.reads), promises)
}

func wantNone(t *testing.T, what string, found []string) {
	t.Helper()
	if len(found) > 0 {
		t.Errorf("%d %s, such as %q", len(found), what, found[:min(len(found), 5)])
	}
}
