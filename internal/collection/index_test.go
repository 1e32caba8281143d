package collection

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/btree"

	"github.com/ringfort/ringfort/internal/testing/testtier"
)

// rankedShard holds one large collection as a shard does, and counts the accesses to its records.
type rankedShard struct {
	t       *testing.T
	rules   Rules
	head    Head
	records *btree.BTreeG[Record]

	accesses, pageAccesses int
}

func newRankedShard(t *testing.T, rules Rules) *rankedShard {
	return &rankedShard{t: t, rules: rules, records: btree.NewG(16, func(a, b Record) bool { return bytes.Compare(a.Key, b.Key) < 0 })}
}

func (s *rankedShard) clone() *rankedShard {
	return &rankedShard{t: s.t, rules: s.rules, head: s.head, records: s.records.Clone()}
}

func (s *rankedShard) access(key []byte) {
	s.accesses++
	if key[0] == pageSpace {
		s.pageAccesses++
	}
}

func (s *rankedShard) Get(key []byte) ([]byte, bool, error) {
	s.access(key)
	rec, found := s.records.Get(Record{Key: key})
	return rec.Value, found, nil
}

func (s *rankedShard) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	var key []byte // reused, as by a real store
	pass := func(rec Record) bool {
		if !(span{from, to}).covers(rec.Key) {
			return bytes.Equal(rec.Key, to)
		}
		s.access(rec.Key)
		key = append(key[:0], rec.Key...)
		defer clear(key)
		return visit(key, rec.Value)
	}
	if reverse {
		s.records.DescendLessOrEqual(Record{Key: to}, pass)
	} else {
		s.records.AscendGreaterOrEqual(Record{Key: from}, pass)
	}
	return nil
}

func (s *rankedShard) keys(from, to []byte) (keys [][]byte) {
	s.records.AscendRange(Record{Key: from}, Record{Key: to}, func(rec Record) bool {
		keys = append(keys, rec.Key)
		return true
	})
	return keys
}

func (s *rankedShard) commit(c *Collection) {
	s.head = c.Head()
	if s.head.ID == (ID{}) {
		s.records.Clear(false)
	}
	if s.head.Type != None {
		s.head.ID = NewID(1, 0)
	}
	for from, to := range c.Dropped() {
		for _, key := range s.keys(from, to) {
			s.records.Delete(Record{Key: key})
		}
	}
	for rec := range c.Written() {
		s.access(rec.Key)
		s.records.ReplaceOrInsert(rec)
		if rec.Deleted {
			s.records.Delete(rec)
		}
	}
}

func (s *rankedShard) try(cmd *Command) (Reply, error) {
	cmd.Rules = s.rules
	c := Open(s.head, s)
	reply, changed, err := c.Run(cmd, 1e6, new(Cost))
	if changed && err == nil {
		s.commit(c)
	}
	return reply, err
}

func (s *rankedShard) do(format string, args ...any) Reply {
	s.t.Helper()
	line := fmt.Sprintf(format, args...)
	reply, err := s.try(parse(line))
	if err != nil {
		s.t.Fatalf("%.80s: %v", line, err)
	}
	return reply
}

func (s *rankedShard) buildStep() {
	s.t.Helper()
	c := Open(s.head, s)
	if cost, err := c.BuildIndex(); err != nil || cost.Steps > 2*buildSteps {
		s.t.Fatalf("a step of the build cost %+v: %v", cost, err)
	}
	s.commit(c)
}

// view opens the collection as a script does.
func (s *rankedShard) view() *Collection { return Open(s.head, NewCache(s.head, s.try)) }

// restore adds the elements numbered from 0 to n-1 with patches.
func (s *rankedShard) restore(typ Type, n int, padding string) {
	p := Patch{Type: typ, Replace: true}
	for i := range n {
		e := Element{Name: ListName(int64(i)), Value: fmt.Append(nil, padding, i)}
		switch typ {
		case SortedSet:
			e = Element{Name: e.Value, Value: ScoreValue(float64(i))}
		case Stream:
			e = Element{Name: StreamID{Millis: uint64(i + 1)}.Name(), Value: FieldsValue([][]byte{nil, e.Value})}
		}
		p.Elements = append(p.Elements, e)
	}
	for page := range p.Pages() {
		if _, err := s.try(page.Command()); err != nil {
			s.t.Fatal(err)
		}
	}
}

// checkIndex compares every segment, and some ranks, with a plain list of the order keys.
func (s *rankedShard) checkIndex(random *rand.Rand) {
	s.t.Helper()
	r := &run{Collection: Open(s.head, s), cmd: &Command{Patient: true}, rules: Rules5}
	space := r.whole().from[0]
	keys, x := s.keys([]byte{space}, []byte{space + 1}), r.decodeIndex()
	s.pageAccesses = 0
	for rank := int64(0); rank < int64(len(keys)); {
		seg := x.at(rank)
		end := rank + seg.Count
		limited := s.head.hasIndex() && !(r.unindexed && end == s.head.Count)
		if seg.Before != rank || seg.Count <= 0 || end > int64(len(keys)) || limited && x.tooLong(seg.Count) ||
			x.find(keys[rank]).Before != rank || x.find(keys[end-1]).Before != rank {
			s.t.Fatalf("rank %d of %d has the segment %+v (%v)", rank, len(keys), seg, r.err)
		}
		rank = end
	}
	if pages := len(s.keys([]byte{pageSpace}, []byte{pageSpace + 1})); pages != s.pageAccesses {
		s.t.Fatalf("%d of %d pages are in use", s.pageAccesses, pages)
	}
	for range min(len(keys), 4) {
		i, j := random.IntN(len(keys)), random.IntN(len(keys))
		if n := r.count(span{keys[i], keys[j]}); n != int64(max(j-i, 0)) || !bytes.Equal(r.keyAt(int64(i)), keys[i]) {
			s.t.Fatalf("the ranks from %d to %d count as %d, or the first has another key (%v)", i, j, n, r.err)
		}
	}
}

// rankGrammar has commands with placeholders: # is an element, @ a score or ID, ^ a rank, and ? a count.
// What follows a bar is repeated, to fill segments.
var rankGrammar = map[Type][]string{
	SortedSet: {
		"zadd | @ #", "zadd | 777 #", "zadd | -@ #", "zadd | 9@ #", "zadd @ #", "zincrby ? #", "zrem | #", "zpopmin ?", "zpopmax ?",
		"zremrangebyscore 777 777", "zremrangebyrank 300 ?", "zrank #", "zrevrank #", "zcount @ (@", "zcount -inf @", "zrange ^ ^",
		"zrevrange ^ ^", "zrangebyscore @ inf limit ^ 3", "zrevrangebyscore @ @ limit ? 3", "zrangebyscore @ @ limit ? 3",
	},
	List: {
		"lpush | #", "rpush | #", "rpush | same", "lpop ?", "rpop ?", "lrem 1 #", "lrem ? same", "linsert before # #",
		"ltrim ? -?", "lset ^ #", "lindex ^", "lrange ^ ^",
	},
	Stream: {"xadd * f #", "xadd * f #", "xadd * f #", "xdel | @", "xtrim minid ?", "xtrim maxlen 2?0"},
}

func drawRankCommand(random *rand.Rand, typ Type, n int, padding string) string {
	choices := rankGrammar[typ]
	start, repeated, _ := strings.Cut(choices[random.IntN(len(choices))], "|")
	var line []byte
	for _, c := range []byte(start + strings.Repeat(repeated, 1+random.IntN(300))) {
		switch c {
		case '#':
			line = fmt.Append(line, padding, random.IntN(n))
		case '@':
			line = fmt.Append(line, random.IntN(n))
		case '^':
			line = fmt.Append(line, random.IntN(2*n)-n)
		case '?':
			line = fmt.Append(line, 1+random.IntN(1<<random.IntN(10)))
		default:
			line = append(line, c)
		}
	}
	return string(line)
}

func eachOrderedType(t *testing.T, seeds uint64, test func(*testing.T, Type, *rand.Rand)) {
	for _, typ := range []Type{List, SortedSet, Stream} {
		for seed := range seeds {
			t.Run(fmt.Sprint(typ, "/", seed), func(t *testing.T) { test(t, typ, rand.New(rand.NewPCG(seed, uint64(typ)))) })
		}
	}
}

func wantSameReply(t *testing.T, line string, got Reply, err error, want Reply) {
	t.Helper()
	if err != nil || !bytes.Equal(got.Encode(), want.Encode()) {
		t.Fatalf("%.80s: got %.80q, %v; want %.80q", line, got.Encode(), err, want.Encode())
	}
}

// The model runs under Rules4, where every command walks.
func TestCO7_TheIndexAgreesWithWalking(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	eachOrderedType(t, 6, func(t *testing.T, typ Type, random *rand.Rand) {
		n, padding := []int{300, 1500, 9000}[random.IntN(3)], strings.Repeat("p", 150*random.IntN(2))
		shard, model := newRankedShard(t, Rules5), newRankedShard(t, Rules4)
		shard.restore(typ, n, padding)
		model.restore(typ, n, padding)
		for range 20 {
			view, transaction := shard.clone().view(), Open(shard.head, shard.clone())
			for range 10 {
				line := drawRankCommand(random, typ, n, padding)
				cmd, want := parse(line), model.do("%s", line)
				got, err := shard.try(cmd)
				wantSameReply(t, line, got, err, want)
				view = view.Clone()
				for _, c := range []*Collection{view, transaction} {
					got, _, err = c.Run(cmd, 1e6, new(Cost))
					wantSameReply(t, line, got, err, want)
				}
			}
			if shard.head.NeedsIndex() || model.head.hasIndex() {
				t.Fatal("Rules5 must create the index, and Rules4 must not")
			}
			shard.checkIndex(random)
		}
	})
}

func TestCO7_TheIndexIsBuiltBetweenCommands(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	eachOrderedType(t, 2, func(t *testing.T, typ Type, random *rand.Rand) {
		const n = 40_000
		model := newRankedShard(t, Rules4)
		model.restore(typ, n, "")
		if typ == List {
			model.do("lrem 1 20000")
		}
		shard, steps := model.clone(), 0
		for shard.rules = Rules5; shard.head.NeedsIndex(); steps++ {
			for range 10 {
				line := drawRankCommand(random, typ, n, "")
				cmd := parse(line)
				cmd.Patient = !cmd.Spec.Writes()
				if got, err := shard.try(cmd); cmd.Patient || !errors.Is(err, ErrUnindexed) {
					wantSameReply(t, line, got, err, model.do("%s", line))
				}
			}
			if shard.head.NeedsIndex() {
				shard.buildStep()
			}
			shard.checkIndex(random)
		}
		if steps < 2 && shard.head.Count > n/2 {
			t.Errorf("the build took %d steps", steps)
		}
	})
}

func TestCO7_DroppedSpansLeaveTheIndex(t *testing.T) {
	eachOrderedType(t, 4, func(t *testing.T, typ Type, random *rand.Rand) {
		shard := newRankedShard(t, Rules5)
		shard.restore(typ, 12_000, "")
		for shard.head.Count > 2 {
			r := &run{Collection: Open(shard.head, shard), rules: Rules5, changed: true, lowRemoved: true, highRemoved: typ == List}
			n := 1 + random.Int64N(r.head.Count/2)
			first := []int64{0, r.head.Count - n, random.Int64N(r.head.Count - n)}[random.IntN(3)]
			s := span{r.keyAt(first), successor(r.keyAt(first + n - 1))}
			dropped := r.dropSpan(s)
			r.dropRecords(s)
			r.settle()
			if dropped != n || r.err != nil {
				t.Fatalf("dropped %d of %d elements: %v", dropped, n, r.err)
			}
			shard.commit(r.Collection)
			shard.checkIndex(random)
		}
		if shard.head.hasIndex() {
			t.Error("a small collection has kept its index")
		}
	})
}

func TestCO7_RanksVisitFewRecords(t *testing.T) {
	for typ, lines := range map[Type][]string{
		List:      {"lrange 15000 15009", "lindex -14000", "lset 16000 v"},
		SortedSet: {"zrank 15000", "zrevrank 5", "zcount 1 29000", "zrevrange 15000 15009", "zrangebyscore 7 inf limit 20000 1"},
	} {
		shard := newRankedShard(t, Rules4)
		shard.restore(typ, 30_000, "")
		if typ == List {
			shard.do("lrem 1 10")
		}
		expect := func(want error, most int) {
			for _, line := range lines {
				shard.accesses = 0
				if _, err := shard.try(parse(line)); !errors.Is(err, want) || shard.accesses > most {
					t.Errorf("%s: %v after %d records; want %v after at most %d", line, err, shard.accesses, want, most)
				}
			}
		}
		for shard.rules = Rules5; shard.head.NeedsIndex(); shard.buildStep() {
			expect(ErrUnindexed, unindexedSteps+10)
		}
		expect(nil, 200)
	}
}

func TestQueuesSeldomUseTheTree(t *testing.T) {
	const backlog, jobs = 20_000, 2000
	for _, queue := range [][2]string{
		{"rpush %d", "lpop"}, {"lpush %d", "rpop"}, {"zadd %d %[1]d", "zpopmin"}, {"xadd * job %d", "xtrim maxlen 20000"},
	} {
		shard := newRankedShard(t, Rules5)
		shard.restore(parse(queue[1]).Spec.Type, backlog, "")
		shard.pageAccesses = 0
		for i := range jobs {
			shard.do(queue[0], backlog+i)
			shard.do("%s", queue[1])
		}
		if shard.pageAccesses > jobs/7 {
			t.Errorf("%q: %d jobs read or wrote %d pages", queue, jobs, shard.pageAccesses)
		}
	}
}

func TestWritesOnAViewFetchNoPage(t *testing.T) {
	shard := newRankedShard(t, Rules5)
	shard.restore(SortedSet, 2000, "")
	shard.pageAccesses = 0
	if _, _, err := shard.view().Run(parse("zincrby 500 700"), 1, new(Cost)); err != nil || shard.pageAccesses > 0 {
		t.Errorf("%d pages were fetched: %v", shard.pageAccesses, err)
	}
}

// A view whose records are from different moments is run again after ErrInconsistent, but not after a panic.
func TestATornIndexDoesNotPanic(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	eachOrderedType(t, 3, func(t *testing.T, typ Type, random *rand.Rand) {
		const n = 5000
		shard := newRankedShard(t, Rules5)
		shard.restore(typ, n, "")
		view := shard.view()
		for range 300 {
			shard.do("%s", drawRankCommand(random, typ, n, ""))
			switch _, _, err := view.Run(parse(drawRankCommand(random, typ, n, "")), 1e6, new(Cost)); {
			case errors.Is(err, ErrInconsistent), err == nil && random.IntN(10) == 0:
				view = shard.view()
			case err != nil:
				t.Fatal(err)
			}
		}
	})
}
