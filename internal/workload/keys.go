package workload

import (
	"fmt"
	"math"
	"math/rand/v2"
)

// Distribution says how often each key is chosen.
type Distribution string

// The distributions.
const (
	Uniform Distribution = "uniform"
	// Zipfian chooses the key of rank r in proportion to 1/r^0.99, as YCSB does,
	// and scatters the popular keys over the key space.
	Zipfian Distribution = "zipfian"
)

// Validate reports an unknown distribution.
func (d Distribution) Validate() error {
	if d != Uniform && d != Zipfian {
		return fmt.Errorf("%q is not one of uniform, zipfian", string(d))
	}
	return nil
}

// theta is YCSB's skew. rand.Zipf cannot be used, because it needs an exponent above 1.
const theta = 0.99

// Keys chooses key numbers from 0 to n-1.
type Keys struct {
	n       uint64
	zipfian bool

	// The constants of the method of Gray et al., which YCSB also uses.
	zetaN, zeta2, eta float64
	stride            uint64 // distance between the keys of successive ranks
}

// NewKeys prepares the choice among n keys, where n is from 1 to 2^32.
func NewKeys(d Distribution, n int) *Keys {
	k := &Keys{n: uint64(n), zipfian: d == Zipfian}
	if !k.zipfian {
		return k
	}
	k.zetaN, k.zeta2 = zeta(n), zeta(2)
	k.eta = (1 - math.Pow(2/float64(n), 1-theta)) / (1 - k.zeta2/k.zetaN)
	// A stride coprime to n permutes the keys. A hash, as in YCSB, would map
	// several ranks to one key and leave other keys unused.
	k.stride = uint64(float64(n) / math.Phi)
	for gcd(k.stride, k.n) != 1 {
		k.stride++
	}
	return k
}

func (k *Keys) choose(random *rand.Rand) int {
	if !k.zipfian {
		return random.IntN(int(k.n))
	}
	return k.scramble(k.rank(random.Float64()))
}

// rank maps u in [0, 1) to a rank; 0 is the most popular.
func (k *Keys) rank(u float64) uint64 {
	switch {
	case u*k.zetaN < 1:
		return 0
	case u*k.zetaN < k.zeta2:
		return 1
	}
	return min(uint64(float64(k.n)*math.Pow(k.eta*(u-1)+1, 1/(1-theta))), k.n-1)
}

func (k *Keys) scramble(rank uint64) int { return int((rank + 1) * k.stride % k.n) }

// zeta is the sum of 1/i^theta for i from 1 to n. The tail is integrated, since
// adding 100 million terms would take seconds.
func zeta(n int) float64 {
	exact := min(n, 1000)
	var sum float64
	for i := 1; i <= exact; i++ {
		sum += math.Pow(float64(i), -theta)
	}
	return sum + (math.Pow(float64(n)+0.5, 1-theta)-math.Pow(float64(exact)+0.5, 1-theta))/(1-theta)
}

func gcd(a, b uint64) uint64 {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}
