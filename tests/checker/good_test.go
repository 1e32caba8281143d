package checker

import (
	"math/rand/v2"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/history"
)

// generator makes good histories, of which all its checkers must accept each, and
// mutations break them: a checker must then reject each.
type generator struct {
	name      string
	histories int
	make      func(*rand.Rand) generated
	mutations []mutation
}

// generated is a history with what else its checkers look at.
type generated struct {
	ops   ops
	final []history.Item // what there is in the end
	check func(generated) []Verdict
}

func plain(make func(*rand.Rand) ops, checkers ...checker) func(*rand.Rand) generated {
	return func(rng *rand.Rand) generated {
		return generated{ops: make(rng), check: func(g generated) (all []Verdict) {
			for _, j := range checkers {
				all = append(all, j(g.ops))
			}
			return all
		}}
	}
}

func checkWorld(g generated) []Verdict {
	return []Verdict{Register(g.ops), Versions(g.ops), Shards(g.ops), Levels(g.ops), Sessions(g.ops),
		TTL(g.ops, Deadlines{Honest: true, Quiet: 1, Late: worldLate}), Scan(g.ops), Watch(g.ops), Kept(g.ops, g.final)}
}

func makeWorld(rng *rand.Rand) generated {
	w := newWorld(rng)
	return generated{w.ops, w.final(), checkWorld}
}

var generators = []generator{
	{"worlds", 1500, makeWorld, worldMutations},
	{"registers", 500, plain(goodRegister, Register, Versions, Shards), registerMutations},
	{"append-lists", 2500, plain(goodAppends, Append), appendMutations},
	{"banks", 2000, plain(goodBank, func(o ops) Verdict { return Bank(o, accounts) }), bankMutations},
	{"sets", 1500, plain(goodSet, func(o ops) Verdict { return Set(o, "s/") }), setMutations},
	{"counters", 2000, plain(goodCounter, Counter), counterMutations},
	{"locks", 2000, plain(goodLock, func(o ops) Verdict { return Lock(o, true) }), lockMutations},
}

const (
	minGood    = 10_000 // histories that are accepted
	minMutants = 20     // of each mutation that are rejected
)

func TestGeneratedHistories(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	good, mutants := 0, 0
	for _, gen := range generators {
		broken, checked := make(map[string]int), make([]int, 9)
		checkers := 0
		for seed := range uint64(gen.histories) {
			rng := rand.New(rand.NewPCG(seed, 3))
			g := gen.make(rng)
			verdicts := g.check(g)
			if err := Join(verdicts...); err != nil {
				t.Fatalf("%s, seed %d: good, and rejected: %v", gen.name, seed, err)
			}
			for i, v := range verdicts {
				if v.Checked > 0 {
					checked[i]++
				}
			}
			good, checkers = good+1, len(verdicts)
			m := gen.mutations[int(seed)%len(gen.mutations)]
			bad := g.copy()
			if !m.apply(rng, &bad) {
				continue
			}
			broken[m.name]++
			mutants++
			if Join(bad.check(bad)...) == nil {
				t.Errorf("%s, seed %d: accepted with %s", gen.name, seed, m.name)
			}
		}
		for i := range checkers {
			if checked[i] < gen.histories*9/10 {
				t.Errorf("%s: checker %d had a say about %d histories only", gen.name, i, checked[i])
			}
		}
		for _, m := range gen.mutations {
			if broken[m.name] < minMutants {
				t.Errorf("%s: only %d histories could be broken by %s", gen.name, broken[m.name], m.name)
			}
		}
	}
	t.Logf("%d good histories accepted, %d broken ones rejected", good, mutants)
	if good < minGood {
		t.Errorf("%d good histories", good)
	}
}

func (g generated) copy() generated {
	g.ops = append(ops(nil), g.ops...)
	g.final = append([]history.Item(nil), g.final...)
	return g
}
