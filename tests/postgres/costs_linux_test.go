package postgres

import (
	"context"
	"flag"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sys/unix"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/readthrough"
	"github.com/ringfort/ringfort/tests/harness"
)

var measureFor = flag.Duration("postgres.measure", 0, "how long each cost is measured; 0 skips the benchmark")

const (
	items = 1000
	// catalog gives each item 500 bytes of text, and each of 50 categories 400 sales.
	catalog = `
		CREATE TABLE items AS SELECT id, 'Item ' || id AS name, repeat(md5(id::text), 16) AS description, id % 50 AS category, id AS price
			FROM generate_series(0, 999) id;
		ALTER TABLE items ADD PRIMARY KEY (id);
		CREATE TABLE sales AS SELECT n % 1000 AS item, 1 + n % 7 AS quantity, n % 9973 AS customer FROM generate_series(1, 20000) n;
		CREATE INDEX ON sales (item);
		ANALYZE`
	byPrimaryKey = `SELECT id, name, description, category, price FROM items WHERE id = $1`
	aggregate    = `SELECT sum(quantity * price), count(DISTINCT customer) FROM items JOIN sales ON item = id WHERE category = $1`
)

type item struct {
	ID          int
	Name        string
	Description string
	Category    int
	Price       int
}

// operation is the nth call of what is measured.
type operation func(ctx context.Context, n int) error

// TestCosts prints what queries, misses, hits and writes cost. One caller shows the latency, and many show
// the CPU time under load. The nodes' time includes their idle work, which the last line states.
func TestCosts(t *testing.T) {
	if *measureFor == 0 {
		t.Skip("make bench-postgres runs this benchmark")
	}
	servers := startServers(t, 4, "")
	db := servers.newDatabase(t, catalog)
	load := func(ctx context.Context, n int) (i item, err error) {
		err = db.QueryRow(ctx, byPrimaryKey, n%items).Scan(&i.ID, &i.Name, &i.Description, &i.Category, &i.Price)
		return i, err
	}
	update := func(ctx context.Context, n int) error {
		_, err := db.Exec(ctx, `UPDATE items SET price = price + 1 WHERE id = $1`, n%items)
		return err
	}
	open := func(prefix string, shared bool, options ...client.Option) *readthrough.CacheOf[int, item] {
		cache, err := readthrough.NewOf(servers.cluster.Client(options...), readthrough.ConfigOf[int, item]{
			Prefix: prefix, TTL: time.Hour, Load: load, Shared: shared,
		})
		harness.Check(t, err)
		t.Cleanup(cache.Close)
		return cache
	}
	hits := func(cache *readthrough.CacheOf[int, item]) operation {
		get := func(ctx context.Context, n int) error {
			_, err := cache.Get(ctx, n%items)
			return err
		}
		for n := range 2 * items {
			harness.Check(t, get(t.Context(), n))
		}
		return get
	}
	inMemory := []client.Option{client.WithCache(64 << 20), client.WithLeases("hits/")}
	missing, changing := open("misses/", false), open("changes/", false)

	m := &meter{db: db, nodes: servers.cluster.Nodes, table: tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', tabwriter.AlignRight)}
	fmt.Fprintln(m.table, "µs per call\tcallers\tmean latency\tCPU of PostgreSQL\tof the nodes\tof the client\ttotal\t")
	m.measure("query by primary key", func(ctx context.Context, n int) error {
		_, err := load(ctx, n)
		return err
	})
	m.measure("join and aggregate", func(ctx context.Context, n int) error {
		var revenue, customers int64
		return db.QueryRow(ctx, aggregate, n%50).Scan(&revenue, &customers)
	})
	m.measure("miss, with the query by key", func(ctx context.Context, n int) error {
		_, err := missing.Get(ctx, n)
		return err
	})
	m.measure("update", update)
	m.measure("update within Change", func(ctx context.Context, n int) error {
		return changing.Change(ctx, []int{n % items}, func(ctx context.Context) error { return update(ctx, n) })
	})
	m.measure("hit in the cluster", hits(open("hits/", false)))
	m.measure("hit in memory", hits(open("hits/", false, inMemory...)))
	m.measure("hit in memory, shared", hits(open("hits/", true, inMemory...)))
	harness.Check(t, m.table.Flush())

	before := m.cpu()
	harness.Pause(t.Context(), *measureFor)
	fmt.Printf("The idle nodes use %.1f%% of a core.\n", 100*float64(m.cpu().nodes-before.nodes)/float64(*measureFor))
}

type meter struct {
	db    *database
	nodes []*harness.Node
	table *tabwriter.Writer
	next  atomic.Int64 // No number is used twice, so that a miss is always one.
}

type cpuTimes struct{ postgres, nodes, client time.Duration }

func (m *meter) measure(name string, op operation) {
	m.repeat(op, callers, *measureFor/4) // This opens connections and prepares statements.
	for _, concurrent := range []int{1, callers} {
		before := m.cpu()
		began := time.Now()
		calls := m.repeat(op, concurrent, *measureFor)
		elapsed := time.Since(began)
		after := m.cpu()

		each := func(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) / float64(calls) }
		postgres := each(after.postgres - before.postgres)
		nodes := each(after.nodes - before.nodes)
		own := each(after.client - before.client)
		fmt.Fprintf(m.table, "%s\t%d\t%.2f\t%.2f\t%.2f\t%.2f\t%.2f\t\n",
			name, concurrent, each(elapsed)*float64(concurrent), postgres, nodes, own, postgres+nodes+own)
	}
}

// repeat calls op from several goroutines for a time, and returns the number of calls.
func (m *meter) repeat(op operation, concurrent int, d time.Duration) int64 {
	var over atomic.Bool
	var calls atomic.Int64
	var running sync.WaitGroup
	ctx := m.db.t.Context()
	for range concurrent {
		// Callers begin at different rows, and share no counter that would slow down hits in memory.
		first := int(m.next.Add(1)) << 32
		running.Go(func() {
			n := first
			for ; n == first || !over.Load(); n++ {
				if err := op(ctx, n); err != nil {
					m.db.t.Error(err)
					break
				}
			}
			calls.Add(int64(n - first))
		})
	}
	harness.Pause(ctx, d)
	over.Store(true)
	running.Wait()
	return calls.Load()
}

func (m *meter) cpu() (times cpuTimes) {
	t := m.db.t
	// Workers for vacuums and parallel queries come and go, so their time would get lost.
	rows, _ := m.db.Query(t.Context(), `SELECT pid FROM pg_stat_activity WHERE backend_type NOT LIKE '%worker'`) // The rows carry the error.
	sessions, err := pgx.CollectRows(rows, pgx.RowTo[int])
	harness.Check(t, err)
	for _, pid := range sessions {
		times.postgres += cpuOf(t, pid)
	}
	for _, node := range m.nodes {
		times.nodes += cpuOf(t, node.PID())
	}
	times.client = cpuOf(t, os.Getpid())
	return times
}

// cpuOf reads the CPU clock of a process, whose ID is computed as in clock_getcpuclockid(3).
func cpuOf(t *testing.T, pid int) time.Duration {
	var used unix.Timespec
	harness.Check(t, unix.ClockGettime(int32(^pid<<3|2), &used))
	return time.Duration(used.Nano())
}
