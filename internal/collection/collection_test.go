package collection

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"testing"

	"github.com/ringfort/ringfort/internal/collection/collectiontest"
)

// The replies themselves are compared with those of Redis in tests/redis/differential.

// stored is a collection that is written after every command, as in a shard.
type stored struct {
	head    Head
	records collectiontest.Store
}

func (s *stored) run(t *testing.T, cmd *Command) (reply Reply, patch *Patch, cost Cost) {
	t.Helper()
	c := Open(s.head, s.records)
	reply, changed, err := c.Run(cmd, 1e6, &cost)
	if err != nil || changed && reply.Kind == KindError {
		t.Fatalf("%s %q: error %v, changed %t, reply %q", cmd.Spec.Name, cmd.Args, err, changed, reply.Text)
	}
	if !changed {
		return reply, nil, cost
	}
	if s.head = c.Head(); s.head.Type == None {
		s.records = nil
		return reply, &Patch{Type: Set, Replace: true}, cost
	}
	if s.head.Inline() {
		s.records = nil
	} else if s.head.ID == (ID{}) {
		s.head.ID, s.records = NewID(1, 0), make(collectiontest.Store)
	}
	if s.head, err = DecodeHead(s.head.Encode()); err != nil {
		t.Fatal(err)
	}
	for from, to := range c.Dropped() {
		s.records.DeleteRange(from, to)
	}
	for rec := range c.Written() {
		if s.records[string(rec.Key)] = rec.Value; rec.Deleted {
			delete(s.records, string(rec.Key))
		}
	}
	return reply, new(c.TakePatch()), cost
}

func parse(line string) *Command {
	words := bytes.Fields([]byte(line))
	return NewCommand(string(words[0]), words[1:]...)
}

var vocabulary = append(bytes.Fields([]byte("0 1 2 3 4 5 1 2 3 4 5 -1 -2 * * - + (1 [2 inf -inf before after count maxlen ~ xx incr withscores "+
	"9223372036854775807 -9223372036854775808")), nil, bytes.Repeat([]byte("m"), maxOrderedBytes+1))

func randomCommand(random *rand.Rand, specs []*Spec) *Command {
	cmd := &Command{Spec: specs[random.IntN(len(specs))], Seed: random.Uint64()}
	n := cmd.Spec.Arity - 2
	if n < 0 {
		n = -cmd.Spec.Arity - 2 + random.IntN(3)
	}
	for range n {
		cmd.Args = append(cmd.Args, vocabulary[random.IntN(len(vocabulary))])
	}
	return cmd
}

func TestCO1_CO3_OverlaysPatchesAndPagesAgreeWithTheStore(t *testing.T) {
	for _, specs := range [][]*Spec{hashCommands, listCommands, setCommands, sortedSetCommands, streamCommands} {
		random := rand.New(rand.NewPCG(1, uint64(specs[0].Type)))
		var shard, patched stored
		for range 300 {
			overlaid := Open(shard.head, maps.Clone(shard.records))
			for range 40 {
				cmd := randomCommand(random, specs)
				want, patch, _ := shard.run(t, cmd)
				if got, _, err := overlaid.Run(cmd, 1e6, new(Cost)); err != nil || !bytes.Equal(got.Encode(), want.Encode()) {
					t.Fatalf("%s %q on an overlay: %+v, %v; want %+v", cmd.Spec.Name, cmd.Args, got, err, want)
				}
				if patch != nil {
					patched.run(t, patch.Command())
				}
			}
			for name, other := range map[string]stored{"patches": patched, "pages": shard.copy(t)} {
				if other.head.Count != shard.head.Count || other.head.LastID() != shard.head.LastID() || !maps.EqualFunc(other.records, shard.records, bytes.Equal) {
					t.Fatalf("%s give %+v, want %+v", name, other, shard)
				}
			}
		}
	}
}

func (s *stored) copy(t *testing.T) (copied stored) {
	for cursor, more := []byte(nil), s.head.Type != None; more; more = len(cursor) > 0 {
		reply, _, _ := s.run(t, PageCommand(cursor))
		page, next, err := PageOf(reply)
		if err != nil {
			t.Fatal(err)
		}
		copied.run(t, page.Command())
		cursor = next
	}
	return copied
}

func filled(t *testing.T, typ Type, n int) (s stored) {
	p := Patch{Type: typ, Replace: true}
	for i := range n {
		e := Element{Name: []byte(strconv.Itoa(i)), Value: ScoreValue(float64(i))}
		if typ == List {
			e.Name = ListName(int64(i))
		}
		p.Elements = append(p.Elements, e)
	}
	for page := range p.Pages() {
		s.run(t, page.Command())
	}
	return s
}

func TestCostDoesNotGrowWithTheCollection(t *testing.T) {
	for _, line := range []string{"hget 50", "zadd 7 new", "zrangebyscore 50 inf limit 0 10", "zrange -10 -1", "zcount -inf inf", "zpopmin", "lrange 70 79", "rpop"} {
		cmd := parse(line)
		small, large := filled(t, cmd.Spec.Type, 100), filled(t, cmd.Spec.Type, 3000)
		_, _, want := small.run(t, cmd)
		if _, _, got := large.run(t, cmd); got.Steps != want.Steps {
			t.Errorf("%s takes %d steps on a large collection, and %d on a small one", line, got.Steps, want.Steps)
		}
		if copied := large.copy(t); !reflect.DeepEqual(copied.records, large.records) {
			t.Errorf("after %s, a copy in several pages differs", line)
		}
	}
}

func TestCO4_WalksBeginAtTheFirstElement(t *testing.T) {
	s := filled(t, SortedSet, 10)
	for i, line := range []string{"zpopmin", "zrem 1", "zadd 99 2", "zremrangebyscore -inf 3"} {
		if s.run(t, parse(line)); ScoreOf([]byte(s.head.low)) != float64(i+1) {
			t.Errorf("after %s, walks begin at the score %v", line, ScoreOf([]byte(s.head.low)))
		}
	}
}

func TestExpectRefusesAnotherReply(t *testing.T) {
	c, cmd := Open(Head{}, nil), parse("rpush a")
	cmd.Expect = integer(1).Digest()
	for want := range slices.Values([]error{nil, ErrUnexpected}) {
		if _, _, err := c.Run(cmd, 1, new(Cost)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestCO1_OnlyNewRulesStoreLargeElements(t *testing.T) {
	push := NewCommand("rpush", make([]byte, maxElementBytes4))
	for rules, want := range map[Rules]error{Rules4: ErrOverBudget, Rules5: nil} {
		push.Rules = rules
		if _, _, err := Open(Head{}, nil).Run(push, 1, new(Cost)); !errors.Is(err, want) {
			t.Errorf("rules %d: got %v, want %v", rules, err, want)
		}
	}
}
