package scale

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/workload"
)

var (
	wanted     = flag.Bool("scale.run", false, "run the tests, which take from minutes to an hour")
	keep       = flag.String("scale.keep", "", "a directory in which the nodes' files stay; the saturation, move and repair tests reuse the data there")
	rate       = flag.String("scale.rate", "64MiB", "--snapshot-rate of the nodes")
	moreFlags  = flag.String("scale.flags", "", "further flags of the nodes")
	size       = flag.String("scale.size", "", "size of the dataset (default: 256MiB for growth, 5GiB for saturation, 4GiB for the move, 1GiB for repairs)")
	valueBytes = flag.Int("scale.value", 1024, "bytes per value of the dataset, at least 8")
)

const (
	// firstPort keeps the nodes away from those of other tests and of users.
	firstPort = 26301
	// callTimeout is generous: what counts is that no call ends without an answer.
	callTimeout = 30 * time.Second
	// askEvery keeps the processes that ask for the status from being a load of their own.
	askEvery = time.Second
	// workTimeout bounds the wait for work that depends on the size of the dataset.
	workTimeout = 30 * time.Minute
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// needed skips a test unless it was asked for.
func needed(t *testing.T, target string) {
	if !*wanted {
		t.Skip("it takes long: make " + target)
	}
}

func bytesOf(t *testing.T, text string) uint64 {
	n, err := humanize.ParseBytes(text)
	harness.Check(t, err)
	return n
}

// directory is where a test's cluster has its files.
func directory(t *testing.T) string { return filepath.Join(cmp.Or(*keep, t.TempDir()), t.Name()) }

// today configures so many nodes of today's build.
func today(t *testing.T, nodes int, flags ...string) local.Config {
	return local.Config{Nodes: nodes, Binary: harness.Program(t, "kvnode"), FirstPort: firstPort,
		NodeFlags: slices.Concat(flags, []string{"--snapshot-rate", *rate}, strings.Fields(*moreFlags))}
}

// manual keeps a cluster from moving, splitting and merging the shards that a test has arranged.
var manual = []string{"--balance", "off", "--split-bytes", "0", "--split-load", "0"}

// await polls rarely enough to leave the processors to the nodes.
func await(t *testing.T, what string, within time.Duration, is func() bool) {
	t.Helper()
	harness.Eventually(t, what, within, func() bool { return harness.Pause(t.Context(), askEvery) && is() })
}

func metric(c *harness.Cluster, node, name string) float64 {
	c.T.Helper()
	metrics, err := harness.Scrape(c.Node(node).AdminAddress)
	harness.Check(c.T, err)
	value, err := metrics.Sum(name)
	harness.Check(c.T, err)
	return value
}

// holders returns the nodes that have a replica of a shard, and one of four nodes that has none.
func holders(s harness.Shard) (names []string, spare string) {
	for _, r := range s.Replicas {
		names = append(names, r.Node)
	}
	all := []string{"n1", "n2", "n3", "n4"}
	slices.Sort(names)
	return names, slices.DeleteFunc(all, func(n string) bool { return slices.Contains(names, n) })[0]
}

// lightMix adds to counters, writes new keys and reads the latest.
var lightMix = workload.Mix{Prefix: "light/", Workers: 8, Gets: 3, Adds: 3}

// startLight begins a load that leaves the nodes processor time to move data. check ends it, and
// fails the test if a call has failed or a write is lost or counted twice.
func startLight(t *testing.T, c *client.Client) (l *workload.Load, check func()) {
	_, err := c.DeleteRange(t.Context(), client.Prefix(lightMix.Prefix), nil) // of an earlier run
	harness.Check(t, err)
	l = workload.Start(lightMix, c, 1, workload.Span{Most: 8 * time.Millisecond}, callTimeout)
	t.Cleanup(l.Stop)
	return l, func() {
		t.Helper()
		if err := errors.Join(lightMix.Check(t.Context(), l, c), l.Failed()); err != nil {
			t.Error(err)
		}
	}
}

// verify compares the replicas of all shards, however large they are.
func verify(c *harness.Cluster) {
	c.T.Helper()
	c.Must(0, "cluster", "verify", "--timeout", fmt.Sprint(workTimeout))
}
