package client

import (
	"math/rand/v2"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestP6_TokensKeepTheirPositionWhileTheWatchAdvances(t *testing.T) {
	rng, arcs := rand.New(rand.NewPCG(1, 2)), append(shardmap.Arcs(20), shardmap.Arcs(3)...)
	var p position
	var plain []versionRange
	var tokens, wanted []Token
	for i := range uint64(500) {
		arc, version := arcs[rng.IntN(len(arcs))], i+rng.Uint64N(20)
		p.raise(arc, version)
		plain = raised(plain, arc, version)
		tokens, wanted = append(tokens, p.token("c")), append(wanted, Token{cluster: "c", exact: true, ranges: plain})
	}
	for i := range tokens {
		if tokens[i].String() != wanted[i].String() {
			t.Fatalf("token %d has %v, want %v", i, tokens[i].flat().ranges, wanted[i].ranges)
		}
	}
}
