package postgres

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/harness"
)

// deployment has a shop of the last release and two of today's, one of which caches another type.
type deployment struct {
	*site
	cluster               harness.Operator
	old, current, changed *service
	all                   []*service
}

func (s servers) deploy(t *testing.T, flags ...string) *deployment {
	d := &deployment{site: s.newSite(t, flags...), cluster: s.operator(t)}
	d.old = d.startReleased("old", "-memory")
	d.current = d.startCurrent("current", "-memory")
	d.changed = d.startCurrent("changed", "-changed-type", "-batches")
	d.all = []*service{d.old, d.current, d.changed}
	return d
}

func TestRT12_ProgramsOfTwoReleasesShareAPrefix(t *testing.T) {
	t.Parallel()
	testDeployment(t, startServers(t, 1, ""))
}

func TestTheLibraryWorksWithNodesOfTheLastRelease(t *testing.T) {
	t.Parallel()
	testDeployment(t, startServers(t, 2, harness.LastRelease().Build(t)))
}

func testDeployment(t *testing.T, servers servers) {
	for _, tc := range []struct {
		name  string
		test  func(*deployment)
		flags []string
	}{
		{"writes reach everybody", (*deployment).writeInTurn, nil},
		{"writes reach everybody with StaleIfError", (*deployment).writeInTurn, []string{"-stale-if-error=1h"}},
		{"overlapping writes", (*deployment).overlapWrites, nil},
		{"lost races", (*deployment).loseRaces, nil},
		{"the database fails", (*deployment).failLoads, []string{"-stale-if-error=1h", "-ttl=200ms"}},
		{"a mark in doubt", (*deployment).leaveMarkInDoubt, nil},
		{"a hot key", (*deployment).readHotKey, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			tc.test(servers.deploy(t, tc.flags...))
		})
	}
}

func (d *deployment) want(id string, revision int64, readers ...*service) {
	d.t.Helper()
	for _, reader := range readers {
		if got := reader.mustRead(id)[0]; got != revision {
			d.t.Errorf("%s reads revision %d of %s, want %d", reader.name, got, id, revision)
		}
	}
}

// eachWriter calls do with a new ID for every way in which a program can write what a program has cached.
func (d *deployment) eachWriter(do func(id string, reader, writer *service, way string)) {
	for _, reader := range d.all {
		for _, writer := range d.all {
			ways := []string{"invalidate", "change", "store"}
			if writer == d.old {
				ways = ways[:1]
			}
			for _, way := range ways {
				do(fmt.Sprintf("%s-reads-%s-%ss", reader.name, writer.name, way), reader, writer, way)
			}
		}
	}
}

// writeInTurn inserts, updates and deletes rows whose previous state is cached.
func (d *deployment) writeInTurn() {
	d.eachWriter(func(id string, reader, writer *service, way string) {
		for revision := range int64(2) {
			reader.awaitCached(id)
			harness.Check(d.t, writer.write(d.t.Context(), id, "way="+way))
			d.want(id, revision+1, reader)
			d.want(id, revision+1, d.all...)
		}
		if way == "store" {
			return
		}
		reader.awaitCached(id)
		_, err := writer.call(d.t.Context(), http.MethodDelete, "/products/"+id+"?way="+way)
		harness.Check(d.t, err)
		d.want(id, 0, reader)
		d.want(id, 0, d.all...)
	})
}

func (d *deployment) overlapWrites() {
	// The old program knows no marks, but its write must still keep an earlier value from being stored.
	const id = "overtaken"
	release := d.db.hold(`SELECT pg_advisory_xact_lock(hashtext($1))`, id)
	await := d.current.beginWrites([]string{id}, func(int) string { return "way=store&then=wait" })
	harness.Check(d.t, d.old.write(d.t.Context(), id, ""))
	release()
	harness.Check(d.t, await()[0])
	d.want(id, 2, d.current, d.changed, d.old)

	// It also stores what it loads during a change, and the end of the change must remove that.
	for _, way := range d.current.ways {
		d.db.run(`INSERT INTO products VALUES ($1, 1)`, way)
		release := d.db.hold(`SELECT FROM products WHERE id = $1 FOR UPDATE`, way)
		await := d.current.beginWrites([]string{way}, func(int) string { return "way=" + way })
		d.old.awaitCached(way)
		release()
		harness.Check(d.t, await()[0])
		d.want(way, 2, d.all...)
	}

	tr := &traffic{site: d.site, ids: d.createProducts(100), readers: d.all, writers: d.all}
	tr.run(func() {})
	revisions, err := d.db.revisions(d.t.Context())
	harness.Check(d.t, err)
	for _, id := range tr.ids {
		d.want(id, revisions[id], pick(d.all))
	}
	wantNone(d.t, "reads have missed a finished write", d.ledger.staleReads(d.ledger.promises))
}

// loseRaces makes the old program fail to claim a key several times, and find the same value each time. That
// happens when today's programs repeat a notice or store a row again. It must not conclude that the row is missing.
func (d *deployment) loseRaces() {
	const id = "contended"
	c := d.cluster.Client()
	key := "cache/" + d.db.name + "/" + id
	stored := func() []byte {
		item, err := c.Get(d.t.Context(), key)
		harness.Check(d.t, err)
		return item.Value
	}
	d.db.run(`INSERT INTO products VALUES ($1, 1)`, id)
	release := d.db.hold(`SELECT pg_advisory_xact_lock(hashtext($1))`, id)
	await := d.current.beginWrites([]string{id}, func(int) string { return "then=wait" })
	d.want(id, 2, d.current) // This leaves a notice even if the first one has expired.
	notice := stored()
	release()
	harness.Check(d.t, await()[0])
	d.current.awaitCached(id)

	for _, value := range [][]byte{notice, stored()} {
		ctx, cancel := context.WithCancel(d.t.Context())
		var repeating sync.WaitGroup
		d.t.Cleanup(repeating.Wait)
		for range 4 {
			repeating.Go(func() {
				for ctx.Err() == nil {
					if _, err := c.Put(ctx, key, value, client.WithTTL(time.Second)); err != nil && ctx.Err() == nil {
						d.t.Error(err)
						return
					}
				}
			})
		}
		for range 20 {
			if got := d.old.mustRead(id)[0]; got != 2 {
				d.t.Errorf("old reads revision %d beside %q, want 2", got, value)
				break
			}
		}
		cancel()
		repeating.Wait()
	}
}

// failLoads checks that a program is served its expired value, but not after another has changed the row.
func (d *deployment) failLoads() {
	d.eachWriter(func(id string, reader, writer *service, way string) {
		d.db.run(`INSERT INTO products VALUES ($1, 1)`, id)
		d.want(id, 1, d.all...)
		reader.awaitCached(id)
		d.db.run(`UPDATE products SET broken = true WHERE id = $1`, id)
		before := reader.loads(id)
		harness.Eventually(d.t, "a load of "+id+" fails", timeout, func() bool {
			d.want(id, 1, reader)
			return reader.loads(id) > before
		})

		harness.Check(d.t, writer.write(d.t.Context(), id, "way="+way))
		got, err := reader.read(d.t.Context(), id)
		if err == nil && got[0] != 2 {
			d.t.Errorf("%s is served the replaced revision %d of %s", reader.name, got[0], id)
		}
	})
}

func (d *deployment) leaveMarkInDoubt() {
	const failed = "failed"
	if d.current.write(d.t.Context(), failed, "then=fail") == nil {
		d.t.Fatal("the error of the function was not returned")
	}
	d.want(failed, 1, d.all...)
	for i, writer := range d.all {
		harness.Check(d.t, writer.write(d.t.Context(), failed, ""))
		d.want(failed, int64(i+2), d.all...)
	}

	// Neither an invalidation nor a load of the old program may end the doubt about a dead writer's commit.
	// Each reader has its own row, because the load of another type would replace a stale entry.
	readers := map[string]*service{"late-current": d.current, "late-changed": d.changed}
	late := slices.Collect(maps.Keys(readers))
	doomed := d.startCurrent("doomed")
	release := d.db.hold(`SELECT pg_advisory_xact_lock(hashtext(unnest($1::text[])))`, late)
	await := doomed.beginWrites(late, func(int) string { return "then=wait" })
	doomed.kill()
	await()
	release()
	for id, reader := range readers {
		harness.Check(d.t, d.old.write(d.t.Context(), id, ""))
		d.want(id, 2, d.all...)
		d.old.awaitCached(id)
		reader.awaitCached(id)
		d.db.run(`UPDATE products SET revision = 3 WHERE id = $1`, id) // This stands for the late commit.
	}
	harness.Pause(d.t.Context(), inDoubtTTL)
	for id, reader := range readers {
		d.want(id, 3, reader)
	}
}

// readHotKey counts the loads of a key that two programs keep reading.
func (d *deployment) readHotKey() {
	const callersEach, readsEach = 4, 50
	count := func(a, b *service) int64 {
		id := a.name + "-and-" + b.name
		d.db.run(`INSERT INTO products VALUES ($1, 1)`, id)
		began := time.Now()
		var reading sync.WaitGroup
		for i := range 2 * callersEach {
			reader := []*service{a, b}[i%2]
			reading.Go(func() {
				for range readsEach {
					got, err := reader.read(d.t.Context(), id)
					if err != nil || got[0] != 1 {
						d.t.Errorf("%s reads %v, %v", reader.name, got, err)
						return
					}
					harness.Pause(d.t.Context(), 5*time.Millisecond)
				}
			})
		}
		reading.Wait()
		loads := a.loads(id) + b.loads(id)
		d.t.Logf("%s: %d loads for %d reads in %v", id, loads, 2*callersEach*readsEach, time.Since(began).Round(time.Millisecond))
		return loads
	}
	count(d.old, d.current)

	// The two releases cannot read each other's entries, so taking turns is their worst case.
	const inTurn = "in-turn"
	for range 10 {
		d.want(inTurn, 0, d.old, d.current)
	}
	d.t.Logf("old and current in turn: %d loads for 20 reads", d.old.loads(inTurn)+d.current.loads(inTurn))

	// Two loads are enough, and a few more happen if a claim expires on a busy machine.
	if loads := count(d.current, d.changed); loads > 6 {
		d.t.Errorf("two types keep replacing each other: %d loads", loads)
	}
}
