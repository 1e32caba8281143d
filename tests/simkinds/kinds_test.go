package simkinds

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// A row without a test would pass in the soak without running anything.
func TestEveryKindHasATestAndGetsNewSeeds(t *testing.T) {
	files, err := filepath.Glob("../sim/*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	declaration := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	tested := make(map[Kind]bool)
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range declaration.FindAllSubmatch(source, -1) {
			if k, err := OfTest(string(match[1])); err == nil {
				tested[k] = true
			}
		}
	}
	for _, k := range All() {
		if !tested[k] {
			t.Errorf("kind %s has no test of its own", k.Name)
		}
		if k.Gate < 1 {
			t.Errorf("kind %s has no seed in the gate", k.Name)
		}
		if min(k.Full, k.Round, k.Share) < 1 {
			t.Errorf("kind %s is left out of the fixed or the new seeds of the soak", k.Name)
		}
		if named, err := Named(k.Name); err != nil || named != k {
			t.Errorf("the name %s selects %+v, %v", k.Name, named, err)
		}
	}
}
