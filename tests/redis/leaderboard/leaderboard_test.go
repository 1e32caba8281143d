package leaderboard

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
)

var (
	members = flag.Int("members", 0, "the size of the sorted set; 0 skips the benchmark")
	calls   = flag.Int("calls", 5000, "how often each command is sent in each of three rounds")
)

const (
	key       = "board"
	fillBatch = 2000
	// maxRatio is how many times as long as ZSCORE a rank may take.
	maxRatio = 3
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// player is the member with a score, which is also its rank.
func player(i int) string { return "player:" + strconv.Itoa(i) }

// probe is a command about the member with a rank, and the reply that it must have.
type probe struct {
	name string
	call func(rank int) (args []any, want any)
}

var probes = []probe{
	{"ZSCORE", func(i int) ([]any, any) { return []any{"ZSCORE", key, player(i)}, float64(i) }},
	{"ZRANK", func(i int) ([]any, any) { return []any{"ZRANK", key, player(i)}, int64(i) }},
	{"ZREVRANK", func(i int) ([]any, any) { return []any{"ZREVRANK", key, player(i)}, int64(*members - 1 - i) }},
	{"ZRANGE by rank", func(i int) ([]any, any) { return []any{"ZRANGE", key, i, i}, []any{player(i)} }},
	{"ZCOUNT", func(i int) ([]any, any) { return []any{"ZCOUNT", key, i / 2, i}, int64(i - i/2 + 1) }},
	{"LIMIT offset", func(i int) ([]any, any) {
		return []any{"ZRANGEBYSCORE", key, 0, "inf", "LIMIT", i, 1}, []any{player(i)}
	}},
}

// The client talks to the leader, where ZSCORE is fastest. The commands alternate, so that they all meet the
// same background work.
func TestRankLatency(t *testing.T) {
	if *members == 0 {
		t.Skip("this benchmark needs -members")
	}
	client, random := connectToLeader(t), rand.New(rand.NewPCG(1, 0))
	for ranks := range slices.Chunk(random.Perm(*members), fillBatch) {
		batch := make([]redis.Z, len(ranks))
		for i, rank := range ranks {
			batch[i] = redis.Z{Score: float64(rank), Member: player(rank)}
		}
		harness.Check(t, client.ZAdd(t.Context(), key, batch...).Err())
	}
	ratios := make([][]float64, len(probes))
	for round := range 3 {
		times := measure(t, client, random)
		for i, p := range probes {
			median, slowest := medians(times[i])
			base, _ := medians(times[0])
			ratios[i] = append(ratios[i], slowest.Seconds()/base.Seconds())
			t.Logf("round %d: %-14s median %v, in its slowest tenth of the ranks %v", round+1, p.name, median, slowest)
		}
	}
	for i, p := range probes {
		ratio := middle(ratios[i])
		t.Logf("%-14s takes %.2f times as long as ZSCORE in its slowest tenth", p.name, ratio)
		if ratio > maxRatio {
			t.Errorf("%s misses the target of %d", p.name, maxRatio)
		}
	}
}

func connectToLeader(t *testing.T) *redis.Client {
	cluster := testbed.StartRingfort(t, false)
	client := redis.NewClient(&redis.Options{Addr: cluster.Node(cluster.MoveLeader(key)).RedisAddress, ReadTimeout: time.Minute})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

// latencies are those of one probe, for each tenth of the ranks.
type latencies [10][]time.Duration

func measure(t *testing.T, client *redis.Client, random *rand.Rand) []latencies {
	times := make([]latencies, len(probes))
	for call := range *calls {
		tenth := call % 10
		for i, p := range probes {
			args, want := p.call((tenth**members + random.IntN(*members)) / 10)
			began := time.Now()
			got, err := client.Do(t.Context(), args...).Result()
			times[i][tenth] = append(times[i][tenth], time.Since(began))
			if err != nil || !reflect.DeepEqual(got, want) {
				t.Fatalf("%v: got %v, %v; want %v", args, got, err, want)
			}
		}
	}
	return times
}

func medians(l latencies) (all, slowestTenth time.Duration) {
	for _, tenth := range l {
		slowestTenth = max(slowestTenth, middle(tenth))
	}
	return middle(slices.Concat(l[:]...)), slowestTenth
}

func middle[T cmp.Ordered](values []T) T { return slices.Sorted(slices.Values(values))[len(values)/2] }
