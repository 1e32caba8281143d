package workload

import (
	"encoding/binary"
	"math/rand/v2"
)

// Generator draws the operations of one caller.
type Generator struct {
	keys   *Keys
	mix    Mix
	random *rand.Rand
}

// NewGenerator returns the generator of one caller. Callers that share a seed
// get different operations.
func NewGenerator(keys *Keys, mix Mix, seed uint64, caller int) *Generator {
	return &Generator{keys: keys, mix: mix, random: rand.New(rand.NewPCG(seed, uint64(caller)))}
}

// Next returns an operation and the number of its key.
func (g *Generator) Next() (op Op, key int) {
	key = g.keys.choose(g.random)
	if g.random.Float64() < g.mix.Reads {
		return Get, key
	}
	return g.mix.Write, key
}

// Values is a stream of incompressible values. It belongs to one goroutine.
type Values struct{ random *rand.ChaCha8 }

// NewValues returns the stream of one caller. Streams that differ in seed or
// caller are independent.
func NewValues(seed uint64, caller int) Values {
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], seed)
	binary.LittleEndian.PutUint64(key[8:], uint64(caller))
	return Values{rand.NewChaCha8(key)}
}

// Fill overwrites all of value and returns it. Values that repeated any part of
// an earlier one would compress within a storage block.
func (v Values) Fill(value []byte) []byte {
	_, _ = v.random.Read(value) // It never fails.
	return value
}
