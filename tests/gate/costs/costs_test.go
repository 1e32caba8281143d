package costs

import (
	"flag"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/ports/resp/command"
)

var update = flag.Bool("update", false, "rewrite the tables in docs/redis/costs.md")

// growth returns the most that a command may cost on collections of ten times the size.
type growth func(cost int) int

// The margins are for random samples, and for the place of an element within its page of an index. They
// are below what a walk of half of the larger collection would add.
func constant(cost int) int    { return cost + cost/2 + 10 }
func logarithmic(cost int) int { return cost + 400 }
func sampled(cost int) int     { return cost + 3500 }
func linear(cost int) int      { return 15 * cost }

const smallSize, largeSize = 1000, 10_000

// examples yields each with its row.
func examples(yield func(string, row) bool) {
	for _, section := range table {
		for _, r := range section.rows {
			for example := range r.lines() {
				if !yield(example, r) {
					return
				}
			}
		}
	}
}

func (r row) lines() iter.Seq[string] { return strings.SplitSeq(r.examples, "; ") }

// runForAll runs a command with the arguments of the numbers in [from, to), a few hundred at a time.
func (s *shard) runForAll(prefix, format string, from, to int) {
	for from < to {
		line := []byte(prefix)
		for end := min(from+500, to); from < end; from++ {
			line = append(append(line, ' '), strings.ReplaceAll(format, "#", strconv.Itoa(from))...)
		}
		s.run("%s", line)
	}
}

// addEntries is a quick way to run XADD n times.
func (s *shard) addEntries(n int, idOf func(i int) (millis, sequence int)) {
	patch, value := collection.Patch{Type: collection.Stream}, collection.FieldsValue([][]byte{{'f'}, {'v'}})
	for i := range n {
		millis, sequence := idOf(i)
		id := collection.StreamID{Millis: uint64(millis), Sequence: uint64(sequence)}
		patch.Elements = append(patch.Elements, collection.Element{Name: id.Name(), Value: value})
	}
	for page := range patch.Pages() {
		s.write(command.OnCollection([]byte("{t}stream"), page.Command()))
	}
}

// fill creates a collection of each type, with the numbers below n as names, values, scores and times. With
// churn, n other elements have been deleted at each end, and just after the middle one.
func (s *shard) fill(n int, churn bool) {
	s.run("set @string 1")
	s.run("sadd @few 1 2 3 other")
	s.runForAll("zadd @words", "# #", n, 2*n) // these names sort like their scores
	places := []int{0, n/2 + 1, n}
	for i, place := range places {
		from := places[max(i-1, 0)]
		s.runForAll("hset @hash", "# #", from, place)
		s.runForAll("rpush @list", "#", from, place)
		s.runForAll("sadd @set", "#", from, place)
		s.runForAll("zadd @zset", "# #", from, place)
		s.addEntries(place-from, func(i int) (millis, sequence int) { return from + i + 1, 1 })
		if churn {
			s.runForAll("rpush @list", "gone", 0, n)
			s.addEntries(n, func(i int) (millis, sequence int) { return place, 2 + i })
		}
	}
	s.deliverAll(n)
	if churn {
		s.churn(n, places)
	}
}

// deliverAll makes all entries pending for the consumer a, and the last few new again for its group g.
func (s *shard) deliverAll(n int) {
	s.run("xgroup create @stream g 0")
	for range 5 { // with churn, the stream has 4 n entries
		s.run("xreadgroup group g a count %d streams @stream >", n)
	}
	s.run("xgroup setid @stream g %d", n-10)
}

func (s *shard) churn(n int, places []int) {
	s.run("lrem @list 0 gone")
	for _, place := range places {
		name := fmt.Sprintf("%d-#", place)
		s.runForAll("hset @hash", name+" v", 0, n)
		s.runForAll("hdel @hash", name, 0, n)
		s.runForAll("sadd @set", name, 0, n)
		s.runForAll("srem @set", name, 0, n)
		s.runForAll("zadd @zset", fmt.Sprint(float64(place)-0.5, " ", name), 0, n)
		s.runForAll("zrem @zset", name, 0, n)
		s.runForAll("xack @stream g", name, 2, 2+n)
		s.runForAll("xdel @stream", name, 2, 2+n)
	}
	// The first read of each tombstone pays for it. TestSteadyChurnSlowsNoCommand includes that cost.
	for _, line := range []string{"hgetall @hash", "lrange @list 0 -1", "smembers @set", "zscan @zset 0 count 99999",
		"zrange @zset 0 -1", "zrevrange @zset 0 0", "xrange @stream - +", "xrevrange @stream + - count 1",
		"xpending @stream g - + 99999", "xpending @stream g - + 99999 a", "xpending @stream g"} {
		s.run("%s", line)
	}
}

func measure(t *testing.T, n int, churn bool) map[string]int {
	s, costs := newShard(t), make(map[string]int)
	s.fill(n, churn)
	s.dryRun = true
	numbers := strings.NewReplacer("MID", strconv.Itoa(n/2), "NEAR", strconv.Itoa(n/2+5), "WORD", strconv.Itoa(n+n/2))
	for example := range examples {
		s.env.Random = rand.NewPCG(1, 1).Uint64 // so that no row depends on the others
		costs[example] = s.cost(func() { s.run("%s", numbers.Replace(example)) })
	}
	return costs
}

func TestCommandsCostWhatTheirRowsSay(t *testing.T) {
	for name, churn := range map[string]bool{"fresh": false, "after churn": true} {
		t.Run(name, func(t *testing.T) {
			small, large := measure(t, smallSize, churn), measure(t, largeSize, churn)
			for example, r := range examples {
				if large[example] > r.growth(small[example]) {
					t.Errorf("%s should cost %s, but visits %d records at size %d, and %d at size %d",
						example, r.cost, small[example], smallSize, large[example], largeSize)
				} else if testing.Verbose() {
					t.Logf("%6d %6d  %s", small[example], large[example], example)
				}
			}
		})
	}
}

func TestEveryCommandHasARow(t *testing.T) {
	hasRow := make(map[string]bool)
	for example := range examples {
		hasRow[nameOf(example)] = true
	}
	for name := range commands {
		if !hasRow[name] {
			t.Errorf("%s has no row in table_test.go", name)
		}
	}
}

func (r row) markdown() string {
	var names []string
	for example := range r.lines() {
		names = append(names, strings.ToUpper(strings.ReplaceAll(nameOf(example), "|", " ")))
	}
	return fmt.Sprintf("| `%s` | `%s` | %s |\n", strings.Join(slices.Compact(names), "`, `"), r.cost, r.note)
}

func TestTheManualHasTheTable(t *testing.T) {
	const page, marker = "../../../docs/redis/costs.md", "<!-- The rest is generated by go test ./tests/gate/costs -update. -->\n"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	prose, _, _ := strings.Cut(string(text), marker)
	want := prose + marker
	for _, section := range table {
		want += fmt.Sprintf("\n## %s\n\n| Commands | Cost | Notes |\n|---|---|---|\n", section.heading)
		for _, r := range section.rows {
			want += r.markdown()
		}
	}
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(text) != want {
		t.Errorf("%s is out of date; run: go test ./tests/gate/costs -update", page)
	}
}
