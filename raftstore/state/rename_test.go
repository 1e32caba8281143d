package state

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/shardmap"
)

func onKey(key, name string, args ...[]byte) Op {
	return Op{Kind: OpCollection, Key: []byte(key), Value: collection.NewCommand(name, args...).Encode()}
}

func renameOf(from, to string) []Op {
	return []Op{onKey(from, "renamefrom"), onKey(to, "renameto")}
}

// commit applies a transaction under Rules5, which must succeed.
func (l listShard) commit(leaves ...Op) Result {
	l.t.Helper()
	_, term := l.m.Applied()
	res := apply(l.t, l.m, l.s, Entry{Term: term, ShardTime: 1, Rules: Rules5, Ops: []Op{txnOf(leaves...)}})[0]
	if res.Verdict != Applied {
		l.t.Fatalf("the transaction failed: %v", res.Verdict)
	}
	return res
}

func TestRS5_ARenameTouchesNoElementAndSurvivesALateReclaim(t *testing.T) {
	l := newListShard(t)
	created := l.commit(onKey("{k}a", "rpush", make([][]byte, 5000)...))
	before := l.records()
	l.commit(renameOf("{k}a", "{k}b")...)
	after, written := l.records(), l.records()
	maps.DeleteFunc(written, func(key, value string) bool { return before[key] == value })
	if len(written) != 2 || len(after) != len(before) || l.m.spent.Steps != 0 {
		t.Errorf("the rename took %d steps and wrote %d records, want only the head and the owner", l.m.spent.Steps, len(written))
	}
	// An audit has read the owner before the rename, and the key after it.
	stale := Garbage{Key: []byte("{k}a"), ID: collection.NewID(created.Version, 0)}
	l.at(1, stale.Op())
	if !maps.Equal(l.records(), after) {
		t.Error("the records of the renamed list were reclaimed")
	}
}

func TestTheLeavesOfARenameCannotBeSeparated(t *testing.T) {
	pair, twoVersions := renameOf("{k}a", "{k}b"), renameOf("{k}a", "{k}b")
	twoVersions[1].NewVersion = true
	for name, leaves := range map[string][]Op{
		"no destination": pair[:1],
		"no source":      pair[1:],
		"apart":          {pair[0], onKey("{k}a", "llen"), pair[1]},
		"two slots":      renameOf("a", "b"),
		"two versions":   twoVersions,
	} {
		if err := (&Txn{Then: leaves}).Validate(); err == nil {
			t.Errorf("%s: the transaction is valid", name)
		}
	}
}

// contents models keys as their names or their value, in order. A string is its value after an equals sign.
type contents map[string][]string

// draw returns random leaves, and applies them to the model.
func (c contents) draw(rng *rand.Rand, serial int) []Op {
	key, other := fmt.Sprint("{k}", rng.IntN(3)), fmt.Sprint("{k}", rng.IntN(3))
	held := c[key]
	switch choice := rng.IntN(12); {
	case choice < 5:
		if held != nil {
			delete(c, key)
			c[other] = held
		}
		return renameOf(key, other)
	case choice == 5:
		c[key] = []string{fmt.Sprint("=", serial)}
		return []Op{{Kind: OpPut, Key: []byte(key), Value: []byte(c[key][0])}}
	case choice == 6:
		return []Op{{Kind: OpExpire, Key: []byte(key), Expiry: ExpireAfter, TTL: 1e9 + uint64(serial)}}
	case choice == 7, held != nil && held[0][0] == '=':
		delete(c, key)
		return []Op{{Kind: OpDelete, Key: []byte(key)}}
	}
	member := fmt.Sprintf("%0400d", serial) // a few of them no longer fit the head
	c[key] = append(held, member)
	return []Op{onKey(key, "sadd", []byte(member))}
}

// follow applies changes as a watch with patches would.
func (c contents) follow(t *testing.T, changes []Change) {
	var before contents
	for i, change := range changes {
		if i == 0 || change.Version != changes[i-1].Version {
			before = maps.Clone(c)
		}
		switch key := string(change.Key); change.Kind {
		case ChangePut:
			c[key] = []string{string(change.Value)}
		case ChangeDelete:
			delete(c, key)
		case ChangeCollection:
			source, encoded := collection.CutRename(change.Value)
			patch, err := collection.DecodePatch(encoded)
			switch {
			case err != nil:
				t.Fatal(err)
			case source != nil:
				c[key] = before[string(source)]
			case patch.Replace:
				c[key] = nil
			}
			for _, e := range patch.Elements {
				c[key] = append(c[key], string(e.Name))
			}
		}
	}
}

func (l listShard) contentOf(key string) (content []string) {
	if v := l.commit(Op{Kind: OpGet, Key: []byte(key), Condition: AnyType}).Detail.Leaves[0]; v.Found && !v.Value.Collection {
		return []string{string(v.Value.Data)}
	}
	members, err := collection.DecodeReply(l.commit(onKey(key, "smembers")).Detail.Leaves[0].Reply)
	if err != nil {
		l.t.Fatal(err)
	}
	for _, member := range members.Items {
		content = append(content, string(member.Text))
	}
	return content
}

func (l listShard) wantNoOrphans(slot shardmap.Slot) {
	for key, value := range l.records() {
		if key[keyHeader-1] == kindOwner {
			g := Garbage{Key: []byte(value), ID: collection.ID([]byte(key[keyHeader:]))}
			if used, err := g.InUse(newBatch(l.s), slot); !used {
				l.t.Fatalf("an owner record names %s, which does not have its collection (%v)", value, err)
			}
		}
	}
}

func TestCO3_TheChangesOfRenamesReproduceTheirKeys(t *testing.T) {
	for seed := range uint64(50) {
		l, rng := newListShard(t), rand.New(rand.NewPCG(seed, 0))
		want, watched := make(contents), make(contents)
		for round := range 30 {
			var leaves []Op
			for i := range 1 + rng.IntN(8) {
				more := want.draw(rng, 10*round+i)
				more[0].NewVersion = i > 0 && rng.IntN(4) == 0
				leaves = append(leaves, more...)
			}
			l.commit(leaves...)
			watched.follow(t, l.m.Changes())
			for _, key := range []string{"{k}0", "{k}1", "{k}2"} {
				if stored := l.contentOf(key); !slices.Equal(stored, want[key]) || !slices.Equal(watched[key], want[key]) {
					t.Fatalf("seed %d, round %d: %s has %d members, and %d by its changes; want %d", seed, round, key, len(stored), len(watched[key]), len(want[key]))
				}
			}
			l.wantNoOrphans(shardmap.SlotOf([]byte("k")))
		}
		for key := range want {
			l.commit(Op{Kind: OpDelete, Key: []byte(key)})
		}
		if left := l.records(); len(left) != 0 {
			t.Fatalf("seed %d: %d records outlive their keys", seed, len(left))
		}
	}
}
