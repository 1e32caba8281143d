package testtier

import (
	"slices"
	"testing"
)

// recorder notes how a test would have ended.
type recorder struct {
	testing.TB
	skipped, failed bool
}

func (r *recorder) Skipf(string, ...any)  { r.skipped = true }
func (r *recorder) Fatalf(string, ...any) { r.failed = true }

func TestATierIncludesTheEarlierOnes(t *testing.T) {
	for name, want := range map[string][]Tier{
		"quick": {Quick}, "": {Quick, Gate}, "gate": {Quick, Gate}, "soak": {Quick, Gate, Soak},
	} {
		t.Setenv(Variable, name)
		var ran []Tier
		for _, first := range []Tier{Quick, Gate, Soak} {
			r := &recorder{TB: t}
			Require(r, first)
			if !r.skipped {
				ran = append(ran, first)
			}
		}
		if picked := Pick(t, 1, 2, 3); !slices.Equal(ran, want) || picked != len(want) {
			t.Errorf("%q ran %v and picked %d, want %v and %d", name, ran, picked, want, len(want))
		}
	}
}

func TestAMisspelledTierFails(t *testing.T) {
	t.Setenv(Variable, "saok")
	r := &recorder{TB: t}
	if Of(r); !r.failed {
		t.Error("an unknown tier was accepted")
	}
}
