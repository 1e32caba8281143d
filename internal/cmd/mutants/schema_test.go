package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/mutants"
)

var exampleModule = map[string]string{
	"go.mod": "module example\ngo 1.26\n",
	"sum.go": `package example

const start = 0

type counter struct{ n int }

func (c *counter) add(_ string, n int) { c.n += n }

func sum(numbers ...int) (total int) {
	c := counter{start}
	defer func() { total = c.n }()
	for _, n := range numbers {
		c.add("unused", n)
	}
	return
}
`,
	"sum_test.go": `package example

import "testing"

func TestSum(t *testing.T) {
	if sum(1, 2) != 3 {
		t.Fail()
	}
}
`,
}

func TestASchemaRunsOnlyTheSelectedMutant(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	root := t.TempDir()
	for name, text := range exampleModule {
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var all []mutants.Mutant
	cases := []struct {
		name, old, new string
		shared         bool
		want           outcome
	}{
		{"method", "c.n += n", "c.n = n", true, caught},
		{"variadic", "range numbers", "range numbers[1:]", true, caught},
		{"harmless", "unused", "other", true, missed},
		{"constant", "start = 0", "start = 1", false, caught},
		{"broken", "start = 0", "begin = 0", false, rotted},
	}
	for _, c := range cases {
		all = append(all, mutants.Mutant{Name: c.name, Edits: []mutants.Edit{{File: "sum.go", Old: c.old, New: c.new}}, Suite: []string{"sum"}})
	}
	r, err := newRunner(root, t.TempDir(), all)
	if err != nil {
		t.Fatal(err)
	}
	r.stageNamed = func(name string) (mutants.Stage, bool) {
		return mutants.Stage{Name: name, Package: ".", Args: []string{"-run=Sum"}, Limit: time.Minute}, true
	}
	if err := r.showGreen(t.Context(), all, 1); err != nil {
		t.Fatal(err)
	}
	for i, c := range cases {
		r.timings.add(part{"sum", "."}, durations{"TestSum": time.Hour}) // a slow test runs last, but it runs
		if v, err := r.run(t.Context(), all[i]); err != nil || v.outcome != c.want || r.inSchema[c.name] != c.shared {
			t.Errorf("got %v, in the schema: %t, error %v; want %+v", v, r.inSchema[c.name], err, c)
		}
	}
}
