package testtier

import (
	"cmp"
	"os"
	"slices"
	"testing"
)

// Variable names the tier in the environment.
const Variable = "TEST_TIER"

// Tier is how thorough a run is. Each tier includes the earlier ones.
type Tier int

// The tiers, in order.
const (
	Quick Tier = iota
	Gate
	Soak
)

var names = []string{Quick: "quick", Gate: "gate", Soak: "soak"}

func (t Tier) String() string { return names[t] }

// Of returns the tier that runs a test. It must be read during a test, because go test ignores
// variables that are read earlier, and would reuse the cached result of another tier.
func Of(t testing.TB) Tier {
	t.Helper()
	name := cmp.Or(os.Getenv(Variable), Gate.String())
	tier := slices.Index(names, name)
	if tier < 0 {
		t.Fatalf("%s is %q; use one of %q", Variable, name, names)
	}
	return Tier(tier)
}

// Require leaves a test to the given tier and the later ones.
func Require(t testing.TB, first Tier) {
	t.Helper()
	if Of(t) < first {
		t.Skipf("this test runs with %s=%s", Variable, first)
	}
}

// Pick returns the value for the current tier, such as a number of seeds.
func Pick[T any](t testing.TB, quick, gate, soak T) T {
	t.Helper()
	return []T{Quick: quick, Gate: gate, Soak: soak}[Of(t)]
}
