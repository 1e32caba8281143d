package flood

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/tests/harness"
)

var (
	rounds    = flag.Int("flood.rounds", 0, "pairs of a quiet and a flooded round; 0 skips the test")
	duration  = flag.Duration("flood.duration", 20*time.Second, "how long each round is measured")
	timeout   = flag.Duration("flood.timeout", 3*time.Second, "after how much silence the flooding user replaces a connection")
	maxRate   = flag.Int("flood.rate", 100, "the flooding user's --max-rate")
	maxConns  = flag.Int("flood.connections", 10, "the flooding user's --max-connections")
	factor    = flag.Int("flood.factor", 10, "how many times its connection limit that user tries to take")
	each      = flag.Int("flood.each", 2, "how many times its rate limit it offers over each of the five protocols")
	firstPort = flag.Int("flood.port", 16701, "port of the first node")
)

const (
	nodeCount, keyCount, writeEvery = 3, 1000, 10
	// settle lets the first handshakes of a flood pass, and its last delayed refusals.
	settle = 4 * time.Second
)

var value = strings.Repeat("v", 100)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

func TestAFloodCostsLittleWorkPerRefusal(t *testing.T) {
	if *rounds == 0 {
		t.Skip("it runs only with -flood.rounds")
	}
	c := harness.New(t, t.TempDir(), local.Config{Nodes: nodeCount, Secure: true, FirstPort: *firstPort})
	greedy := &flooder{certs: addUser(c, "greedy"), token: strings.TrimSpace(c.Must(0, "user", "token", "greedy").Stdout)}
	c.Must(0, "user", "set", "greedy", "--max-rate", fmt.Sprint(*maxRate), "--max-connections", fmt.Sprint(*maxConns))
	addUser(c, "steady")
	steady := c.With("RINGFORT_CERTS=" + filepath.Join(filepath.Dir(c.Certs()), "steady"))

	var ratios []float64
	for round := 1; round <= *rounds; round++ {
		quiet := throughput(steady)
		stop := greedy.start(c)
		var flooded float64
		flood := greedy.during(func() { flooded = throughput(steady, "--no-preload") })
		ratios = append(ratios, flooded/quiet)
		t.Logf("round %d: steady %.0f/s quiet, %.0f/s flooded (%.2f); the flooder itself used %.2f of %d cores",
			round, quiet, flooded, flooded/quiet, flood.cores, runtime.NumCPU())
		checkFlood(t, flood)
		checkWork(t, c, greedy)
		if round == *rounds {
			intervene(t, c, greedy)
		}
		stop()
	}
	slices.Sort(ratios)
	median := (ratios[len(ratios)/2] + ratios[(len(ratios)-1)/2]) / 2
	t.Logf("steady kept a median of %.0f%% of its throughput", 100*median)
}

// checkFlood requires that the flood was served at its limit.
func checkFlood(t *testing.T, flood rates) {
	limit := float64(*maxRate)
	for p, r := range flood.byProtocol {
		t.Logf("  %-13s offered %4.1f times the limit; per second and node: %4.0f served, %5.0f refused, %.0f redirected, %.0f connections",
			protocols[p].name, r[offered]/limit, r[served], r[refused], r[redirected], r[dialed])
	}
	if got := flood.total[served]; got < 0.9*limit || got > limit*(1+2/duration.Seconds()) {
		t.Errorf("each node served greedy %.0f times per second, want about %.0f", got, limit)
	}
}

func addUser(c *harness.Cluster, name string) *certs.Set {
	dir := filepath.Dir(c.Certs())
	c.Must(0, "role", "set", name, "--read", name+"/", "--write", name+"/", "--may", "view")
	c.Must(0, "user", "set", name, "--roles", name)
	c.Must(0, "cert", "user", name, "--dir", dir)
	set, err := certs.Load(filepath.Join(dir, name), certs.User)
	harness.Check(c.T, err)
	return set
}

// throughput runs the user without limits, in a process of its own. None of its requests may fail.
func throughput(steady harness.Operator, flags ...string) float64 {
	var report struct {
		PerSecond float64 `json:"ops_per_second"`
		Errors    map[string]int
	}
	steady.JSON(&report, append([]string{"bench", "--load", "90/10", "--key-prefix", "steady/", "--value-size", fmt.Sprint(len(value)),
		"--warmup", settle.String(), "--duration", duration.String()}, flags...)...)
	if len(report.Errors) > 0 {
		steady.T.Errorf("requests of steady failed: %v", report.Errors)
	}
	return report.PerSecond
}

// intervene does what an operator would do about the flood.
func intervene(t *testing.T, c *harness.Cluster, greedy *flooder) {
	t.Logf("kvctl clients\n%s%s", c.Must(0, "clients").Stdout, c.Must(0, "clients", "--user", "greedy", "--sources").Stdout)
	for _, command := range []string{"cluster status", "user disable greedy"} {
		began := time.Now()
		c.Must(0, strings.Fields(command)...)
		t.Logf("kvctl %s took %v", command, time.Since(began).Round(time.Millisecond))
	}
	wait := func() { harness.Pause(t.Context(), settle) }
	wait()
	if rate := greedy.during(wait).total[served]; rate != 0 {
		t.Errorf("the disabled user is served %.1f times per second", rate)
	}
}
