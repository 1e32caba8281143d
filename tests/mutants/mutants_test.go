package mutants

import (
	"go/parser"
	"go/token"
	"regexp"
	"testing"
)

const root = "../.."

// fewest is how many bugs there have to be.
const fewest = 20

// Every edit still fits the code, once, and leaves a file that parses. That it
// compiles and is caught only `make mutants` tells.
func TestEveryMutantFitsTheCode(t *testing.T) {
	for _, m := range All() {
		sources, err := m.Sources(root)
		if err != nil {
			t.Error(err)
			continue
		}
		for file, source := range sources {
			if _, err := parser.ParseFile(token.NewFileSet(), file, source, parser.SkipObjectResolution); err != nil {
				t.Errorf("mutant %s: %v", m.Name, err)
			}
		}
	}
}

func TestTheTableIsWhole(t *testing.T) {
	if n := len(All()); n < fewest {
		t.Errorf("%d mutants; there were at least %d", n, fewest)
	}
	names, used := make(map[string]bool), make(map[string]bool)
	name := regexp.MustCompile(`^[a-z0-9-]{3,34}$`)
	for _, m := range All() {
		if names[m.Name] || !name.MatchString(m.Name) {
			t.Errorf("%q is no name, or that of two mutants", m.Name)
		}
		names[m.Name] = true
		if m.Bug == "" || len(m.Edits) == 0 || len(m.Suite) == 0 {
			t.Errorf("mutant %s has no sentence, no edits or no stages", m.Name)
		}
		for _, e := range m.Edits {
			if e.Old == e.New {
				t.Errorf("mutant %s changes nothing in %s", m.Name, e.File)
			}
		}
		for _, s := range m.Suite {
			used[s] = true
			if _, ok := StageNamed(s); !ok {
				t.Errorf("mutant %s names the stage %q, which does not exist", m.Name, s)
			}
		}
	}
	for _, s := range stages {
		if !used[s.Name] {
			t.Errorf("no mutant needs the stage %s, or an earlier stage has its name", s.Name)
		}
		delete(used, s.Name)
	}
}

func TestAnEditFitsOnce(t *testing.T) {
	e := Edit{File: "a.go", Old: "x", New: "y"}
	for source, fits := range map[string]bool{"": false, "a x b": true, "x x": false} {
		got, err := e.Apply(source)
		if (err == nil) != fits {
			t.Errorf("%q: %v", source, err)
		}
		if fits && got != "a y b" {
			t.Errorf("%q became %q", source, got)
		}
	}
}
