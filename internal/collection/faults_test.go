package collection

import (
	"bytes"
	"errors"
	"maps"
	"testing"
)

// watchedStore counts the walks that have not returned, and can panic.
type watchedStore struct {
	Store
	open   int
	panics bool
}

func (s *watchedStore) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	if s.panics {
		panic("of the store")
	}
	s.open++
	err := s.Store.Walk(from, to, reverse, visit)
	s.open--
	return err
}

func TestCO5_APanicInACommandIsAnError(t *testing.T) {
	for name, bug := range map[string]func(*run, [][]byte) Reply{
		"outside a walk": func(_ *run, args [][]byte) Reply { return bulk(args[7]) },
		"inside a walk": func(r *run, args [][]byte) Reply {
			r.walk(r.whole(), false, func(Element) bool { return args[7] == nil })
			return null
		},
	} {
		s := filled(t, List, 3)
		store := &watchedStore{Store: s.records}
		_, _, err := Open(s.head, store).Run(&Command{Spec: &Spec{Type: List, run: bug}}, 1, new(Cost))
		if !IsFault(err) || store.open != 0 {
			t.Errorf("%s: got %v, with %d walks left open", name, err, store.open)
		}
	}
}

func TestCO5_APanicOfTheStoreIsNotHidden(t *testing.T) {
	defer func() {
		if got := recover(); got != "of the store" {
			t.Errorf("recovered %v", got)
		}
	}()
	s := filled(t, Hash, 3)
	_, _, err := Open(s.head, &watchedStore{Store: s.records, panics: true}).Run(parse("hgetall"), 1, new(Cost))
	t.Errorf("the command returned %v", err)
}

// FuzzCommands runs lines of commands on one key. None may be a fault, and the head, the records and
// the patches must agree after each.
func FuzzCommands(f *testing.F) {
	setups := map[Type]string{
		Hash: "hset a 1 b 2", List: "rpush a b c b\nlrem 1 b", Set: "sadd a b 1", SortedSet: "zadd 1 a 2 b 2 c", Stream: "xadd 1-1 a b\nxadd * c d",
	}
	for _, spec := range Specs {
		args := bytes.Repeat([]byte(" 1"), max(spec.Arity, -spec.Arity)-2)
		f.Add(append([]byte(setups[spec.Type]+"\n"+spec.Name), args...), uint64(1))
	}
	patch := Patch{Type: List, Elements: []Element{{Name: ListName(7), Value: []byte("v")}}}
	f.Add([]byte("patch "+string(patch.Encode())+"\nlinsert before v w\nlpos v rank -1 count 0"), uint64(1))
	f.Add([]byte("zadd xx gt incr inf a\nzrange (1 +inf byscore rev limit 0 -1 withscores"), uint64(1))
	f.Add([]byte("xadd maxlen ~ 1 limit 5 * a b\nxtrim minid 18446744073709551615"), uint64(1))
	f.Fuzz(func(t *testing.T, script []byte, seed uint64) {
		var shard, patched stored
		for line := range bytes.SplitSeq(script, []byte("\n")) {
			words := bytes.Split(line, []byte(" "))
			encoded := (&Command{Spec: &Spec{Name: string(words[0])}, Args: words[1:], Seed: seed}).Encode()
			if _, err := Check(encoded); err != nil {
				continue
			}
			cmd, err := DecodeCommand(encoded)
			if err != nil {
				t.Fatalf("%q passes the check, but: %v", line, err)
			}
			_, _, err = Open(shard.head, shard.records).Run(cmd, 1e6, new(Cost))
			if errors.Is(err, ErrWrongType) || errors.Is(err, ErrOverBudget) {
				continue
			}
			if _, patch, _ := shard.run(t, cmd); patch != nil {
				patched.run(t, patch.Command())
			}
			for _, other := range []stored{patched, shard.copy(t)} {
				same := maps.EqualFunc(other.records, shard.records, bytes.Equal)
				if shard.head.hasGroupRecords() { // serial numbers and bounds depend on the history
					same = bytes.Equal(other.fullInfo(t), shard.fullInfo(t))
				}
				if other.head.Count != shard.head.Count || !same {
					t.Fatalf("after %q, a copy is %+v, want %+v", line, other, shard)
				}
			}
		}
	})
}
