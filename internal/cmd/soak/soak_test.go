package main

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

func TestTimeIsDividedByShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		took := map[string]time.Duration{"once": 5 * time.Minute, "large": 7 * time.Second, "small": 20 * time.Second}
		deadline := time.Now().Add(45 * time.Minute)
		s := newSchedule([]stage{{name: "once"}, {name: "large", share: 3}, {name: "small", share: 1}}, deadline)
		s.run(t.Context(), 1, func(st stage, _ int) bool {
			time.Sleep(took[st.name])
			return true
		})
		for i, want := range []time.Duration{5 * time.Minute, 30 * time.Minute, 10 * time.Minute} {
			if p := s.stages[i]; (p.used - want).Abs() > time.Minute {
				t.Errorf("%s used %v, want about %v", p.name, p.used, want)
			}
		}
		if left := time.Until(deadline); left < 0 || left > took["large"] || !s.clean() {
			t.Errorf("%v are left; clean: %t", left, s.clean())
		}
	})
}

func TestEveryStageRunsOnceAndNeverBesideItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, duration := range []time.Duration{0, time.Hour} {
			var running sync.Map
			s := newSchedule([]stage{{name: "a"}, {name: "b", share: 1}, {name: "c"}}, time.Now().Add(duration))
			s.run(t.Context(), 2, func(st stage, _ int) bool {
				if _, twice := running.LoadOrStore(st.name, true); twice {
					t.Errorf("%s runs twice at once", st.name)
				}
				defer running.Delete(st.name)
				time.Sleep(time.Minute)
				return true
			})
			if !s.clean() {
				t.Errorf("a soak of %v left out a stage", duration)
			}
		}
	})
}

func TestAFailedOrSkippedStageIsNotClean(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stages := []stage{{name: "bad", share: 1}, {name: "good", share: 1}}
		s := newSchedule(stages, time.Now().Add(time.Hour))
		s.run(t.Context(), 1, func(st stage, round int) bool {
			time.Sleep(time.Minute)
			return st.name == "good" || round != 2
		})
		if bad, good := s.stages[0], s.stages[1]; s.clean() || bad.rounds != 3 || good.rounds < 50 {
			t.Errorf("clean: %t, after %d rounds of the failing stage and %d of the other", s.clean(), bad.rounds, good.rounds)
		}

		ctx, interrupt := context.WithCancel(t.Context())
		s = newSchedule(stages, time.Now().Add(time.Hour))
		s.run(ctx, 1, func(stage, int) bool {
			interrupt()
			return true
		})
		if s.clean() {
			t.Error("a soak that was interrupted in its first stage is clean")
		}
	})
}

func TestStagesUseExistingTargetsAndNewSeeds(t *testing.T) {
	t.Chdir("../../..")
	makefile, err := os.ReadFile("Makefile")
	if err != nil {
		t.Fatal(err)
	}
	suites, err := os.ReadFile("tests/suites.mk")
	if err != nil {
		t.Fatal(err)
	}
	makefile = append(makefile, suites...)
	tests, err := listTests()
	if err != nil {
		t.Fatal(err)
	}
	for _, st := range allStages(1, time.Hour, tests) {
		for _, word := range strings.Fields(st.target(0)) {
			pattern := `(?m)^` + word + `:`
			if name, _, isVariable := strings.Cut(word, "="); isVariable {
				pattern = `\$\(` + name + `\)`
			}
			if !regexp.MustCompile(pattern).Match(makefile) {
				t.Errorf("stage %s: the Makefile does not know %s", st.name, word)
			}
		}
		if st.share > 0 && st.target(0) == st.target(1) {
			t.Errorf("stage %s repeats make %s", st.name, st.target(0))
		}
	}
}

func TestAFailedRoundPrintsItsCommandAndOutput(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("ONLY", "sim") // as after make soak ONLY=sim
	if err := os.WriteFile("Makefile", []byte("check:\n\t@echo seed $(SEED)$(ONLY).; test $(SEED) = 1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	log := filepath.Join(t.TempDir(), "log")
	if !runRound(&out, "stage", "check SEED=1", log) || runRound(&out, "stage", "check SEED=2", log) {
		t.Errorf("wrong verdicts:\n%s", &out)
	}
	if !regexp.MustCompile(`^ok .* make check SEED=1\nFAIL .* make check SEED=2\nseed 2\.\n`).MatchString(out.String()) {
		t.Errorf("the output is:\n%s", &out)
	}
}

func TestAnUnknownStageIsRefused(t *testing.T) {
	all := func() []stage { return []stage{{name: "sim"}, {name: "fuzz"}} }
	if chosen, err := choose(all(), "fuzz"); err != nil || len(chosen) != 1 || chosen[0].name != "fuzz" {
		t.Errorf("chose %v, %v", chosen, err)
	}
	if _, err := choose(all(), "fuzz,sims"); err == nil {
		t.Error("the stage sims was accepted")
	}
}
