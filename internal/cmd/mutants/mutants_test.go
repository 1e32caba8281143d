package main

import (
	"strings"
	"testing"
	"time"
)

func TestReadEndsAtTheFirstRedTest(t *testing.T) {
	const begun = `{"Action":"start","Package":"p"}
{"Action":"run","Package":"p","Test":"TestA"}
{"Action":"pass","Package":"p","Test":"TestA"}
{"Action":"run","Package":"p","Test":"TestB"}
{"Action":"run","Package":"p","Test":"TestB/one"}
{"Action":"output","Package":"p","Test":"TestB/one","Output":"    b_test.go:7: lost\n"}
`
	for name, tc := range map[string]struct {
		in   string
		want finding
	}{
		"a subtest": {
			begun + `{"Action":"fail","Package":"p","Test":"TestB/one"}
{"Action":"fail","Package":"p","Test":"TestB"}
`,
			finding{test: "TestB/one", begun: 3, over: true},
		},
		"all green": {
			begun + `{"Action":"pass","Package":"p","Test":"TestB/one"}
{"Action":"pass","Package":"p","Test":"TestB"}
{"Action":"pass","Package":"p"}
`,
			finding{begun: 3},
		},
		"the process dies": {
			begun + `{"Action":"output","Package":"p","Output":"panic: no\n"}
{"Action":"fail","Package":"p"}
`,
			finding{test: "TestB/one (the process died)", begun: 3, over: true},
		},
		"time runs out": {
			begun + `{"Action":"output","Package":"p","Test":"TestB/one","Output":"panic: test timed out after 3m0s\n"}
{"Action":"fail","Package":"p","Test":"TestB/one"}
`,
			finding{test: "TestB/one", begun: 3, late: true, over: true},
		},
		"outside of tests": {
			`{"Action":"start","Package":"p"}
{"Action":"output","Package":"p","Output":"goleak: found\n"}
{"Action":"fail","Package":"p"}
`,
			finding{test: "p (no test)", over: true},
		},
		"nothing": {"", finding{}},
	} {
		got := read(strings.NewReader(tc.in), durations{})
		got.tail = ""
		if got != tc.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tc.want)
		}
	}
}

func TestReadTimesTheTopLevelTestsThatPass(t *testing.T) {
	passed := durations{}
	read(strings.NewReader(`{"Action":"pass","Test":"TestA/one","Elapsed":1}
{"Action":"pass","Test":"TestA","Elapsed":1.5}
{"Action":"skip","Test":"TestB"}
{"Action":"pass","Elapsed":2}
`), passed)
	if len(passed) != 1 || passed["TestA"] != 1500*time.Millisecond {
		t.Errorf("got %v", passed)
	}
}

func TestReadKeepsWhatTheGoCommandSays(t *testing.T) {
	got := read(strings.NewReader("go: cannot find main module\n"+`{"Action":"output","Package":"p","Output":"b_test.go:7: lost\n"}`+"\n"), durations{})
	if want := "go: cannot find main module\nb_test.go:7: lost\n"; got.tail != want {
		t.Errorf("got %q, want %q", got.tail, want)
	}
}

func TestSummaryCountsAndTakesTheMedian(t *testing.T) {
	s := func(n int) time.Duration { return time.Duration(n) * time.Second }
	got := summary([]verdict{
		{outcome: caught, took: s(5)}, {outcome: hung, took: s(90)}, {outcome: missed, took: s(300)},
		{outcome: caught, took: s(1)}, {outcome: caught, took: s(15)}, {outcome: rotted},
	})
	want := "6 mutants: 4 caught, 1 of them by a hang; 1 missed, 1 rotted; time to catch: median 10.0 s, maximum 90.0 s"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got := summary([]verdict{{outcome: missed}}); strings.Contains(got, "median") {
		t.Errorf("nothing was caught: %s", got)
	}
}

func TestChooseRefusesWhatDoesNotExist(t *testing.T) {
	all, err := choose(nil, nil)
	if err != nil || len(all) == 0 {
		t.Fatalf("%d mutants, %v", len(all), err)
	}
	some, err := choose([]string{all[0].Name}, []string{"sim"})
	if err != nil || len(some) != 1 || len(some[0].Suite) != 1 {
		t.Errorf("%+v, %v", some, err)
	}
	for _, tc := range [][2][]string{{{"no-such-mutant"}, nil}, {nil, {"no-such-stage"}}} {
		if _, err := choose(tc[0], tc[1]); err == nil {
			t.Errorf("%v: no error", tc)
		}
	}
}
