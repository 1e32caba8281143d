package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ringfort/ringfort/tests/mutants"
)

// outcome is what became of a mutant.
type outcome string

const (
	caught outcome = "caught"
	hung   outcome = "hung" // caught by a stage that ran out of time
	missed outcome = "MISSED"
	rotted outcome = "ROTTED" // it does not compile
)

type verdict struct {
	name    string
	outcome outcome
	by      string // stage and test, or what is wrong
	took    time.Duration
	said    string // by the test
}

func (v verdict) String() string {
	return fmt.Sprintf("%-7s %-34s %7.1f s  %s", v.outcome, v.name, v.took.Seconds(), v.by)
}

// summary counts; the median is of those that were caught.
func summary(all []verdict) string {
	count := make(map[outcome]int)
	var took []time.Duration
	for _, v := range all {
		count[v.outcome]++
		if v.outcome == caught || v.outcome == hung {
			took = append(took, v.took)
		}
	}
	s := fmt.Sprintf("%d mutants: %d caught, %d of them by a hang; %d missed, %d rotted",
		len(all), len(took), count[hung], count[missed], count[rotted])
	if len(took) > 0 {
		slices.Sort(took)
		median := (took[(len(took)-1)/2] + took[len(took)/2]) / 2
		s += fmt.Sprintf("; time to catch: median %.1f s, maximum %.1f s", median.Seconds(), took[len(took)-1].Seconds())
	}
	return s
}

// runner runs stages.
type runner struct {
	root string // of the module
	temp string

	schema     *build
	inSchema   map[string]bool
	stageNamed func(string) (mutants.Stage, bool)
	timings    timings
}

func newRunner(root, temp string, chosen []mutants.Mutant) (*runner, error) {
	s := newSchema(root)
	for _, m := range chosen {
		if err := s.add(m); err != nil {
			return nil, err
		}
	}
	b, err := newBuild(root, temp, s.sources())
	return &runner{root: root, temp: temp, schema: b, inSchema: s.members, stageNamed: mutants.StageNamed}, err
}

// run runs a mutant's stages until one is red.
func (r *runner) run(ctx context.Context, m mutants.Mutant) (verdict, error) {
	v := verdict{name: m.Name, outcome: missed, by: fmt.Sprintf("green: %v", m.Suite)}
	began := time.Now()
	b := r.schema
	if !r.inSchema[m.Name] {
		sources, err := m.Sources(r.root)
		if err != nil {
			return v, err
		}
		if b, err = newBuild(r.root, r.temp, sources); err != nil {
			return v, err
		}
		defer os.RemoveAll(b.dir)
	}
	for _, name := range m.Suite {
		stage, ok := r.stageNamed(name)
		if !ok {
			return v, fmt.Errorf("%s names the stage %q, which does not exist", m.Name, name)
		}
		f, err := r.stage(ctx, stage, b, m.Name)
		v.took = time.Since(began)
		switch {
		case errors.Is(err, errUnbuilt) && b != r.schema:
			v.outcome, v.by = rotted, err.Error()
			return v, nil
		case err != nil:
			return v, err
		case f.late && !stage.Hangs:
			v.by = name + ": timed out in " + f.test
			return v, nil
		case f.red():
			v.outcome, v.by, v.said = caught, name+": "+f.test, f.tail
			if f.late {
				v.outcome = hung
			}
			return v, nil
		}
	}
	return v, nil
}

// exitTime is allowed for beside a stage's limit.
const exitTime = time.Minute

// stage runs one, with a mutant unless that is empty, until its first red test.
func (r *runner) stage(ctx context.Context, s mutants.Stage, b *build, mutant string) (f finding, err error) {
	pending := append([]string{s.Package}, s.Also...)
	passed := map[string]durations{}
	for _, pkg := range pending {
		passed[pkg] = durations{}
	}
	for _, limit := range passLimits {
		var later []string
		for _, pkg := range pending {
			s.Package = pkg
			skip, deferred := r.timings.of(part{s.Name, pkg}).skipped(limit, passed[pkg])
			f, err = r.runPackage(ctx, s, b, mutant, skip, passed[pkg])
			r.timings.add(part{s.Name, pkg}, passed[pkg])
			switch {
			case err != nil || f.red():
				return f, err
			case deferred:
				later = append(later, pkg)
			case len(passed[pkg]) == 0:
				return f, fmt.Errorf("the stage %s ran no test in %s", s.Name, pkg)
			}
		}
		pending = later
	}
	return f, nil
}

// runPackage runs the tests of a stage in s.Package, and adds those that pass to passed.
func (r *runner) runPackage(ctx context.Context, s mutants.Stage, b *build, mutant string, skip []string, passed durations) (finding, error) {
	binary, err := b.tests(ctx, s.Package)
	if err != nil {
		return finding{}, err
	}
	temp, err := os.MkdirTemp(r.temp, s.Name+"-")
	if err != nil {
		return finding{}, err
	}
	defer os.RemoveAll(temp)
	args := []string{"tool", "test2json", "-p", s.Package, binary, "-test.v=test2json", "-test.failfast", "-test.timeout", s.Limit.String()}
	for _, arg := range s.Args {
		if pattern, ok := strings.CutPrefix(arg, "-run="); ok {
			arg = "-test.run=" + pattern
		}
		args = append(args, arg)
	}
	if len(skip) > 0 {
		args = append(args, "-test.skip=^("+strings.Join(skip, "|")+")$")
	}
	ctx, cancel := context.WithTimeout(ctx, s.Limit+exitTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = filepath.Join(r.root, s.Package)
	// A test that builds programs needs the overlay too, and must pass the selector on to them.
	cmd.Env = append(os.Environ(), "TMPDIR="+temp, selector+"="+mutant, "RINGFORT_OVERLAY="+b.overlay(), "TEST_TIER=soak")
	// The test binary is a child of go's: end both.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = 10 * time.Second
	out, err := cmd.StdoutPipe()
	if err != nil {
		return finding{}, err
	}
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return finding{}, fmt.Errorf("go test: %w", err)
	}
	f := read(out, passed)
	if f.red() {
		_ = cmd.Cancel() // what comes after is of no interest; it may have ended already
	}
	err = cmd.Wait()
	switch {
	case f.red() && f.begun == 0:
		return f, fmt.Errorf("the stage %s ended before its first test\n%s", s.Name, f.tail)
	case f.red():
		return f, nil
	case ctx.Err() != nil:
		return f, fmt.Errorf("the stage %s: %w", s.Name, ctx.Err())
	case err != nil:
		return f, fmt.Errorf("the stage %s failed without reporting a failed test: %w\n%s", s.Name, err, f.tail)
	}
	return f, nil
}
