package postgres

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/harness"
)

// lateRows is how many commits arrive after the death of their writer, and how many during its pause.
const lateRows = 20

func TestRT10_RT11_NoRowStaysStaleWhenCallersHangUpAndWritersDie(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 0, "")

	t.Run("Change", func(t *testing.T) {
		t.Parallel()
		s := servers.newSite(t)
		// All use one type, because the load of another would replace a stale entry.
		readers := []*service{s.startCurrent("memory", "-memory"), s.startCurrent("batches", "-batches")}
		stale := s.writeThroughFaults(2000, readers, s.startCurrent)
		wantNone(t, "rows are stale", stale)
		wantNone(t, "reads have missed a finished change", s.ledger.staleReads(s.ledger.promises))
		wantNone(t, "reads have missed a commit for longer than InDoubtTTL", s.ledger.staleReads(s.ledger.commits))
	})

	t.Run("the control only invalidates", func(t *testing.T) {
		t.Parallel()
		s := servers.newSite(t)
		readers := []*service{s.startReleased("memory", "-memory"), s.startReleased("batches", "-batches")}
		stale := s.writeThroughFaults(800, readers, s.startReleased)
		if len(stale) <= lateRows {
			t.Errorf("%d rows are stale, want the %d with late commits and some of the others", len(stale), lateRows)
		}
		if len(s.ledger.staleReads(s.ledger.commits)) == 0 {
			t.Error("the ledger has found no stale read")
		}
		wantNone(t, "reads have missed a finished invalidation", s.ledger.staleReads(s.ledger.promises))
	})
}

// writeThroughFaults writes all rows, and returns those that are stale InDoubtTTL after the last commit.
func (s *site) writeThroughFaults(rows int, readers []*service, start func(string, ...string) *service) (stale []string) {
	ids := s.createProducts(rows)
	late := ids[:2*lateRows]
	s.db.run(`INSERT INTO products SELECT unnest($1::text[]), 1 ON CONFLICT DO NOTHING`, late)
	stopWatching := s.watchCommits()
	defer stopWatching()

	steady := start("steady")
	killed := start("killed")
	paused := start("paused", "-memory")
	s.commitLate(late[:lateRows], late[lateRows:], killed, paused, steady, readers)

	tr := &traffic{
		site: s, ids: ids[len(late):], hangUps: true, killed: killed,
		// The paused process also reads, so it is stopped while it holds leases and claims.
		readers: slices.Concat(readers, readers, []*service{paused}),
		writers: []*service{steady, killed, paused},
	}
	kills, pauses := 0, 0
	tr.run(func() {
		if kills == 3*pauses+3 {
			paused.signal(syscall.SIGSTOP)
			harness.Pause(s.t.Context(), rand.N(time.Second))
			paused.signal(syscall.SIGCONT)
			pauses++
			return
		}
		killed.kill()
		killed.run()
		kills++
	})

	// A handler whose caller has hung up may still be running, and a session may commit until it ends.
	for _, writer := range tr.writers {
		writer.kill()
		s.db.awaitSessions(writer, connected, 0)
	}
	stale = s.staleRows(ids, readers)
	s.t.Logf("%d of %d rows are stale after %v, with %d hang-ups, %d kills and %d pauses",
		len(stale), rows, s.ledger, tr.hungUp.Load(), kills+1, pauses+1)
	return stale
}

// watchCommits tells the ledger what the database has, until stop is called.
func (s *site) watchCommits() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var watching sync.WaitGroup
	watching.Go(func() {
		for harness.Pause(ctx, time.Second/4) {
			revisions, err := s.db.revisions(ctx)
			if err != nil && ctx.Err() == nil {
				s.t.Errorf("read the table: %v", err)
			}
			s.ledger.committed(revisions)
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

// beginWrites starts a write of each row, and returns when all wait for a lock that the test holds.
func (s *service) beginWrites(ids []string, parameters func(i int) string) (wait func() []error) {
	errs := make([]error, len(ids))
	var writing sync.WaitGroup
	s.t.Cleanup(writing.Wait)
	for i, id := range ids {
		writing.Go(func() { errs[i] = s.write(s.t.Context(), id, parameters(i)) })
	}
	s.db.awaitSessions(s, waitingForLock, len(ids))
	return func() []error {
		writing.Wait()
		return errs
	}
}

// eachWay alternates between the service's ways to write.
func (s *service) eachWay(i int) string { return "way=" + s.ways[i%len(s.ways)] }

// commitLate lets PostgreSQL commit updates after their writers' marks have lapsed and readers have cached
// the old rows again. A session that waits for a row lock does not notice that its client has died.
func (s *site) commitLate(ofKilled, ofPaused []string, killed, paused, steady *service, readers []*service) {
	ids := slices.Concat(ofKilled, ofPaused)
	release := s.db.hold(`SELECT FROM products WHERE id = ANY($1) FOR UPDATE`, ids)
	awaitKilled := killed.beginWrites(ofKilled, killed.eachWay)
	awaitPaused := paused.beginWrites(ofPaused, paused.eachWay)
	killed.kill()
	awaitKilled()
	paused.signal(syscall.SIGSTOP)
	for _, reader := range readers {
		reader.awaitCached(ids...)
	}

	release()
	harness.Eventually(s.t, "all waiting updates are committed", timeout, func() bool {
		revisions, err := s.db.revisions(s.t.Context())
		harness.Check(s.t, err)
		return !slices.ContainsFunc(ids, func(id string) bool { return revisions[id] != 2 })
	})
	// The paused writer must not store its values over these newer ones when it continues.
	for i, id := range ofPaused[:lateRows/2] {
		harness.Check(s.t, steady.write(s.t.Context(), id, steady.eachWay(i/2)))
	}
	paused.signal(syscall.SIGCONT)
	for _, err := range awaitPaused() {
		harness.Check(s.t, err)
	}
	for _, reader := range readers {
		reader.mustRead(ids...)
	}
	killed.run()
}

// staleRows compares all rows with what each reader returns, once InDoubtTTL has passed.
func (s *site) staleRows(ids []string, readers []*service) (stale []string) {
	want, err := s.db.revisions(s.t.Context())
	harness.Check(s.t, err)
	s.ledger.committed(want)
	harness.Pause(s.t.Context(), inDoubtTTL)

	var reloads int64
	for batch := range slices.Chunk(ids, 100) {
		got := make([][]int64, len(readers))
		for i, reader := range readers {
			got[i] = reader.mustRead(batch...)
			before := reader.loads(batch...)
			reader.mustRead(batch...)
			reloads += reader.loads(batch...) - before
		}
		for j, id := range batch {
			i := slices.IndexFunc(got, func(revisions []int64) bool { return revisions[j] != want[id] })
			if i >= 0 {
				stale = append(stale, fmt.Sprintf("%s reads revision %d of product %s, not %d", readers[i].name, got[i][j], id, want[id]))
			}
		}
	}
	// A cache that stored nothing would never be stale.
	if reads := int64(len(ids) * len(readers)); reloads > reads/4 {
		s.t.Errorf("%d of %d repeated reads took a load", reloads, reads)
	}
	return stale
}
