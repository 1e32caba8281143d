package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringfort/ringfort/tests/peers/internal/proc"
)

// connectionCost is what the connections command reports. Memory is the node's
// growth in KiB per connection that succeeded.
type connectionCost struct {
	Connections int     `json:"connections"`
	Failures    int     `json:"failures"`
	Sockets     float64 `json:"new_descriptors"` // shows that the connections were still open
	Median      float64 `json:"median_connect_ms"`
	Slowest     float64 `json:"slowest_connect_ms"`
	Resident    float64 `json:"rss_kib"`
	Heap        float64 `json:"heap_kib"`
	Stacks      float64 `json:"stacks_kib"`
}

// runConnections opens many client objects to a cluster of one node.
func runConnections(ctx context.Context, args []string) error {
	o, v := options{Keys: 1, ValueSize: 256, Settle: 10 * time.Second}, variant{Name: "Ringfort"}
	f := flag.NewFlagSet("peers connections", flag.ExitOnError)
	n := f.Int("n", 5000, "number of connections")
	atOnce := f.Int("at-once", 1000, "how many connect at the same time; this one process does the work of all")
	f.StringVar(&o.Bin, "bin", "bin", "directory of kvnode; otherwise it is looked for on PATH")
	f.StringVar(&o.JSON, "json", "", "`file` for the result")
	f.BoolVar(&o.TLS, "tls", false, "use mutual TLS")
	f.Func("ringfort", "the Ringfort `variant`, name=[path/to/kvnode][,--node-flag=value...]", func(text string) (err error) {
		v, err = parseVariant(text)
		return err
	})
	parse(f, args, func() error { return require(*n > 0 && *atOnce > 0, "-n and -at-once must be positive") })
	binary, _, err := v.find(o.Bin)
	if err != nil {
		return err
	}
	c := &contender{name: v.Name, binary: binary, keys: o.Keys, start: v.starter(1)}
	return o.withFleet(ctx, []*contender{c}, func() error {
		if c.err != nil {
			return c.err
		}
		cost, err := c.system.(*ringfort).openMany(ctx, *n, *atOnce)
		if cost == nil {
			return err
		}
		fmt.Printf("Growth of the node per connection; heap and stacks are measured after a garbage collection. TLS %v.\n\n", o.TLS)
		printHeader("connections", "failures", "new descriptors", "median connect", "slowest connect", "RSS", "Go heap + stacks")
		fmt.Printf("| %d | %d | %.0f | %.0f ms | %.0f ms | %.1f KiB | %.1f + %.1f = %.1f KiB |\n",
			cost.Connections, cost.Failures, cost.Sockets, cost.Median, cost.Slowest, cost.Resident, cost.Heap, cost.Stacks, cost.Heap+cost.Stacks)
		return errors.Join(err, writeJSON(o.JSON, map[string]any{"ringfort": v, "tls": o.TLS}, cost))
	})
}

// openMany connects n client objects, atOnce at a time. A connect lasts until the
// answer to the first get. If some fail, it returns both a result and an error.
func (r *ringfort) openMany(ctx context.Context, n, atOnce int) (*connectionCost, error) {
	before, err := r.footprint(ctx)
	if err != nil {
		return nil, err
	}
	stores, took, errs := make([]store, n), make([]float64, n), make([]error, n)
	defer func() {
		for _, s := range stores {
			if s != nil {
				s.close()
			}
		}
	}()
	if err := each(ctx, atOnce, func(ctx context.Context, first int) error {
		for i := first; i < n; i += atOnce {
			start := time.Now()
			if stores[i], errs[i] = r.connect(ctx); errs[i] == nil {
				errs[i] = stores[i].get(ctx, key(0))
			}
			took[i] = micros(time.Since(start)) / 1e3
		}
		return nil
	}); err != nil {
		return nil, err
	}
	errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	var failed error
	if len(errs) > 0 {
		failed = fmt.Errorf("%d connections failed, for example: %w", len(errs), errs[0])
	}
	after, err := r.footprint(ctx)
	if err != nil || len(errs) == n {
		return nil, errors.Join(err, failed)
	}
	kib := func(name string) float64 { return (after[name] - before[name]) / 1024 / float64(n-len(errs)) }
	return &connectionCost{
		Connections: n, Failures: len(errs), Sockets: after["process_open_fds"] - before["process_open_fds"],
		Median: median(took), Slowest: slices.Max(took),
		Resident: kib("rss"), Heap: kib("go_memstats_heap_alloc_bytes"), Stacks: kib("go_memstats_stack_inuse_bytes"),
	}, failed
}

// footprint returns the first node's resident memory as "rss", and its metrics
// after garbage has been collected.
func (r *ringfort) footprint(ctx context.Context) (map[string]float64, error) {
	ctx, cancel := context.WithTimeout(ctx, stallTimeout)
	defer cancel()
	rss, errRSS := proc.Resident(r.pids()[:1])
	web, errWeb := r.cluster.HTTP()
	if err := cmp.Or(errRSS, errWeb); err != nil {
		return nil, err
	}
	values := map[string]float64{"rss": float64(rss)}
	// It takes two collections to empty a sync.Pool.
	for _, path := range []string{"/debug/pprof/heap?gc=1", "/debug/pprof/heap?gc=1", "/metrics"} {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+r.nodes[0].AdminAddress+path, nil)
		if err != nil {
			return nil, err
		}
		response, err := web.Do(request)
		if err != nil {
			return nil, err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return nil, fmt.Errorf("GET %s: %s", path, response.Status)
		}
		for lines := bufio.NewScanner(response.Body); path == "/metrics" && lines.Scan(); {
			name, text, _ := strings.Cut(lines.Text(), " ")
			if value, err := strconv.ParseFloat(text, 64); err == nil {
				values[name] = value
			}
		}
	}
	return values, require(values["go_memstats_heap_alloc_bytes"] > 0, "the node's metrics do not show its heap")
}
