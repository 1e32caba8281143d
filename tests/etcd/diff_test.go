package etcd

import (
	"flag"
	"fmt"
	"iter"
	"maps"
	"math"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/ringfort/ringfort/tests/etcddiff"
	"github.com/ringfort/ringfort/tests/harness"
)

var (
	requests = flag.Int("etcd.requests", 100_000, "the number of requests to compare")
	seed     = flag.Uint64("etcd.seed", 0, "the seed of the requests; 0 draws one")
	record   = flag.Bool("etcd.record", false, "record etcd's digests for the gate")
)

func connect(t *testing.T, address string) etcddiff.Server {
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
	harness.Check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	harness.Eventually(t, address+" serves", timeout, func() bool {
		_, err := pb.NewKVClient(conn).Range(t.Context(), &pb.RangeRequest{Key: []byte("a")})
		return err == nil
	})
	return etcddiff.Server{Conn: conn, HTTP: &http.Client{Transport: &http.Transport{}}, URL: "http://" + address}
}

func startEtcd(t *testing.T) etcddiff.Server {
	address := fmt.Sprint("127.0.0.1:", otherPort(0))
	peer := fmt.Sprint("http://127.0.0.1:", otherPort(1))
	newProcess(t, "etcd", "--data-dir", t.TempDir(), "--unsafe-no-fsync", "--log-level=error",
		"--listen-client-urls=http://"+address, "--advertise-client-urls=http://"+address,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer).start()
	return connect(t, address)
}

// runAhead lets both servers work at the same time.
func runAhead(t *testing.T, run iter.Seq[etcddiff.Exchange]) <-chan etcddiff.Exchange {
	exchanges := make(chan etcddiff.Exchange, 1000)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		defer close(exchanges)
		for e := range run {
			select {
			case exchanges <- e:
			case <-t.Context().Done():
				return
			}
		}
	})
	return exchanges
}

func TestDiffRandomRequests(t *testing.T) {
	if *seed == 0 {
		*seed = 1 + rand.Uint64N(1e9)
	}
	replicas := 1 + 2*(*seed%2) // With one, the node may have to forward even serializable reads.
	c := startCluster(t, "etcd-diff", "--shards=1", fmt.Sprint("--replication-factor=", replicas))
	c.Kvctl("namespace", "create", "default").Wants(t, "created") // An absent namespace has no term.
	t.Log("seed", *seed)
	wanted := runAhead(t, etcddiff.Run(t.Context(), startEtcd(t), *seed))
	calls, refusals := map[string]int{}, map[string]int{}
	number := 0
	for got := range etcddiff.Run(t.Context(), connect(t, c.Nodes[*seed%3].Etcd), *seed) {
		number++
		want := <-wanted
		if got.Sum() != want.Sum() || got.Err != nil || want.Err != nil {
			t.Fatalf("request %d of make etcd-diff SEED=%d\nrequest:  %s\netcd:     %s\nRingfort: %s",
				number, *seed, got.Asked(), want.Answered(got), got.Answered(want))
		}
		calls[got.Call]++
		if got.Refusal != "" && !strings.HasPrefix(got.Call, "/v3") {
			refusals[got.Refusal]++
		}
		if number%5000 == 0 {
			t.Log(number, "requests have equal outcomes")
		}
		if number == *requests {
			break
		}
	}
	for _, counts := range []map[string]int{calls, refusals} {
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			t.Logf("%6d %s", counts[name], name)
		}
	}
	c.Agree()
}

// recordedRequests is the length of the gate's run.
const recordedRequests = 2000

func TestDiffDigestsAreThoseOfEtcd(t *testing.T) {
	if !*enabled {
		t.Skip("make etcd-diff runs this test")
	}
	var digests []string
	for e := range etcddiff.Run(t.Context(), startEtcd(t), etcddiff.RecordedSeed) {
		if e.Err != nil {
			t.Fatalf("%s: %v", e.Asked(), e.Err)
		}
		digests = append(digests, e.Digest())
		if len(digests) == recordedRequests {
			break
		}
	}
	if *record {
		var text strings.Builder
		for line := range slices.Chunk(digests, 20) {
			fmt.Fprintln(&text, strings.Join(line, " "))
		}
		harness.Check(t, os.WriteFile("../etcddiff/digests.txt", []byte(text.String()), 0o644))
	} else if !slices.Equal(digests, etcddiff.Recorded()) {
		t.Error("etcd or the requests have changed; record the digests again with make etcd-diff RECORD=1")
	}
}
