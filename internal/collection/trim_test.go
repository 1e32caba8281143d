package collection

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/internal/collection/collectiontest"
	"github.com/ringfort/ringfort/internal/testing/testtier"
)

var trimSeeds = flag.Uint64("trim.seeds", 1, "how many seeds the model of large removals tries for each type")

// runTight runs a command late in a transaction, where a few dozen elements are a large range.
func runTight(t *testing.T, c *Collection, cmd *Command) Reply {
	t.Helper()
	cmd.Rules = Rules5
	reply, _, err := c.Run(cmd, 1, &Cost{Changed: Rules5.Budget().Changed/2 + 1})
	if err != nil {
		t.Fatalf("%s %.20q: %v", cmd.Spec.Name, cmd.Args, err)
	}
	return reply
}

func (s *stored) opened() *Collection { return Open(s.head, s.records) }

// absorb stores the changes of several commands.
func (s *stored) absorb(c *Collection) {
	s.head = c.Head()
	if s.head.ID == (ID{}) {
		s.records = make(collectiontest.Store)
	}
	if s.head.Type != None {
		s.head.ID = NewID(1, 0)
	}
	for from, to := range c.Dropped() {
		s.records.DeleteRange(from, to)
	}
	for rec := range c.Written() {
		s.records[string(rec.Key)] = rec.Value
		if rec.Deleted {
			delete(s.records, string(rec.Key))
		}
	}
}

func (s *stored) purge(t *testing.T, steps int) {
	for ; steps > 0 && s.head.NeedsPurge(); steps-- {
		c := s.opened()
		if _, err := c.Purge(); err != nil {
			t.Fatal(err)
		}
		s.absorb(c)
	}
}

func (s *stored) recordsIn(space byte) collectiontest.Store {
	part := maps.Clone(s.records)
	maps.DeleteFunc(part, func(key string, _ []byte) bool { return key[0] != space })
	return part
}

func TestCO6_RemovalsAgreeWithAModel(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	for name, next := range map[string]func(*orderModel) []prediction{
		"list":      (*orderModel).nextOnList,
		"stream":    (*orderModel).nextOnStream,
		"scores":    func(m *orderModel) []prediction { return m.nextOnSortedSet(30) },
		"one score": func(m *orderModel) []prediction { return m.nextOnSortedSet(1) },
	} {
		for seed := range *trimSeeds {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				r := modelRun{t: t, next: next, model: &orderModel{Rand: rand.New(rand.NewPCG(seed, 1))}}
				for range 100 {
					r.transact()
					r.check()
				}
				if r.large < 10 {
					t.Errorf("only %d transactions removed a large range", r.large)
				}
			})
		}
	}
}

// modelRun keeps a shard, and a copy that is made of its patches, in step with a model.
type modelRun struct {
	t               *testing.T
	model           *orderModel
	next            func(*orderModel) []prediction
	shard, restored stored
	large           int
}

// transact runs some commands on a view, under which the purge continues, and then on the shard.
func (r *modelRun) transact() {
	var steps []prediction
	for range 1 + r.model.IntN(6) {
		steps = append(steps, r.next(r.model)...)
	}
	r.expect("view", steps, Open(r.shard.head, NewCache(r.shard.head, func(cmd *Command) (Reply, error) {
		if r.model.IntN(100) == 0 {
			r.shard.purge(r.t, 1)
		}
		return runTight(r.t, r.shard.opened(), cmd), nil
	})))
	c := r.shard.opened()
	r.expect("shard", steps, c)
	r.shard.absorb(c)

	patch := c.TakePatch()
	if patch.Type == None {
		r.restored = stored{}
		return
	}
	if slices.ContainsFunc(patch.Elements, func(e Element) bool { return e.Range }) {
		r.large++
	}
	patch.Incomplete = true
	c = r.restored.opened()
	runTight(r.t, c, patch.Command())
	r.restored.absorb(c)
}

func (r *modelRun) expect(where string, steps []prediction, c *Collection) {
	for _, step := range steps {
		if got := flatten(runTight(r.t, c, parse(step.line))); got != step.want {
			r.t.Fatalf("%.80s on the %s: got %.200q, want %.200q", step.line, where, got, step.want)
		}
	}
}

func (r *modelRun) check() {
	if r.shard.head.hasStale() && r.model.IntN(3) == 0 {
		r.checkMembers()
	}
	purged := r.model.IntN(8) == 0
	for _, s := range []*stored{&r.shard, &r.restored} {
		if purged {
			s.purge(r.t, 17)
		}
		want, stale := len(r.model.items), int(s.head.stale().count)
		if n := len(s.recordsIn(elementSpace)); int(s.head.Count) != want || n != want+stale || purged && stale > 0 {
			r.t.Fatalf("%d elements have %d records, but the head counts %d and %d stale ones", want, n, s.head.Count, stale)
		}
	}
	order := (&run{Collection: r.shard.opened()}).whole().from[0]
	for name, other := range map[string]stored{"patches": r.restored, "pages": r.shard.copy(r.t)} {
		if !maps.EqualFunc(other.recordsIn(order), r.shard.recordsIn(order), bytes.Equal) {
			r.t.Fatalf("the copy from %s differs", name)
		}
	}
}

// checkMembers checks the commands that find members by their digests.
func (r *modelRun) checkMembers() {
	ask := func(format string, arg any) []string {
		return strings.Fields(flatten(runTight(r.t, r.shard.opened(), parse(fmt.Sprintf(format, arg)))))
	}
	want, scanned := map[string]string{}, map[string]string{}
	for _, it := range r.model.items {
		want[it.text] = fmt.Sprint(it.number)
	}
	for cursor := "00"; cursor != "0"; {
		page := ask("zscan %s count 300", cursor)
		for pair := range slices.Chunk(page[1:], 2) {
			scanned[pair[0]] = pair[1]
		}
		cursor = page[0]
	}
	if !maps.Equal(scanned, want) {
		r.t.Fatalf("ZSCAN found %d members, want %d", len(scanned), len(want))
	}
	for _, n := range []int{8, -3, -maxDraws - 1} {
		drawn, size := ask("zrandmember %d", n), -n
		if n > 0 {
			slices.Sort(drawn)
			drawn, size = slices.Compact(drawn), min(n, len(want))
		}
		if len(drawn) != size || slices.ContainsFunc(drawn, func(name string) bool { return want[name] == "" }) {
			r.t.Fatalf("ZRANDMEMBER %d gave %d members, or a removed one", n, len(drawn))
		}
	}
}

func TestRemovedElementsAreNotChargedAsReturned(t *testing.T) {
	for _, line := range []string{"zremrangebyrank 0 0", "zremrangebyrank 1 50", "zremrangebyscore 1 50", "ltrim 10 50"} {
		for _, rules := range []Rules{Rules4, Rules5} {
			cmd := parse(line)
			cmd.Rules = rules
			s := filled(t, cmd.Spec.Type, 100)
			if _, _, cost := s.run(t, cmd); (cost.Returned == 0) != (rules == Rules5) {
				t.Errorf("%s under rules %d costs %+v", line, rules, cost)
			}
		}
	}
}

func TestTheLimitOfApproximateTrimming(t *testing.T) {
	capped, long := Open(Head{}, nil), Open(Head{}, nil)
	for range 1000 {
		runTight(t, capped, parse("xadd maxlen ~ 20 limit 50 * f v"))
	}
	if n := capped.Head().Count; n != 20 {
		t.Errorf("a limit below the batch size leaves %d entries", n)
	}
	for range 12_000 {
		runTight(t, long, parse("xadd * f v"))
	}
	for options, want := range map[string]int64{
		"maxlen ~ 50": maxTrim, "maxlen ~ 50 limit 0": 11_900, "maxlen ~ 50 limit 11050": 11_000, "maxlen ~ 50 limit 7": 7,
		"minid ~ 1": maxTrim, "minid ~ 1 limit 0": 12_000, "minid ~ 1 limit 7": 7,
	} {
		if got := runTight(t, long.Clone(), parse("xtrim "+options)).Int; got != want {
			t.Errorf("%s removes %d entries, want %d", options, got, want)
		}
	}
}

func TestALargeRemovalShrinksTheDataAsMuchAsASmallOne(t *testing.T) {
	for _, lines := range [][]string{
		{"lset 5 longer-than-before", "ltrim 40 -1", "lpush a b", "ltrim 50 -41"},
		{"zrem 5", "zadd 500 6", "zadd 8 new", "zremrangebyscore 0 50", "zadd 7 7", "zremrangebyrank 0 60", "zadd 9 9"},
	} {
		s := filled(t, parse(lines[0]).Spec.Type, 200)
		large, small := s.opened(), s.opened()
		for _, line := range lines {
			runTight(t, large, parse(line))
			if _, _, err := small.Run(parse(line), 1, new(Cost)); err != nil {
				t.Fatal(err)
			}
		}
		got, _ := large.Growth(new(Cost))
		want, _ := small.Growth(new(Cost))
		if slack := 100; got < want || got > want+slack { // members that were written and dropped stay until the purge
			t.Errorf("%q grow the data by %d bytes, want %d", lines, got, want)
		}
	}
}

func TestBK4_OlderReadersRefuseAPatchWithARange(t *testing.T) {
	p := Patch{Type: List, Elements: []Element{{Deleted: true, Range: true}}}
	encoded := p.Encode()
	if Type(encoded[0]&^(patchReplaces|flagIncomplete)) <= Stream || TypeOfPatch(encoded) != List {
		t.Errorf("the patch begins with %#x", encoded[0])
	}
	for _, first := range []byte{byte(List), byte(Hash) | patchHasRanges} {
		encoded[0] = first
		if _, err := DecodePatch(encoded); err == nil {
			t.Errorf("a range was accepted after %#x", first)
		}
	}
}
