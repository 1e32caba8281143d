// Command mutants puts the bugs of tests/mutants back, one at a time, and runs the
// stages of the test suite that have to see each until one is red. It prints a line
// for each and a summary, and exits 1 when one was missed, does not compile any more
// or does not fit the code.
//
// The tree is never touched: go test builds a mutant through -overlay, and what
// failing tests write goes into a temporary directory. Most mutants share one build: see [schema].
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/tests/mutants"
)

func main() {
	list := flag.Bool("list", false, "list the mutants and exit")
	only := flag.String("only", "", "run these mutants, separated by commas")
	stage := flag.String("stage", "", "run these stages, separated by commas, instead of each mutant's own")
	trust := flag.Bool("trust", false, "skip the baseline run without a mutant")
	verbose := flag.Bool("v", false, "print the output of failed tests")
	jobs := flag.Int("jobs", 2, "how many stages run at a time")
	flag.Parse()
	if *list {
		printAll(os.Stdout)
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ok, err := run(ctx, split(*only), split(*stage), max(1, *jobs), *trust, *verbose)
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
	}
	if !ok || err != nil {
		stop()
		os.Exit(1)
	}
}

func split(s string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return r == ',' })
}

func printAll(out io.Writer) {
	for _, m := range mutants.All() {
		fmt.Fprintf(out, "%-34s %s\n", m.Name, m.Bug)
	}
}

// run does the work and reports whether all mutants were caught.
func run(ctx context.Context, only, stages []string, jobs int, trust, verbose bool) (ok bool, err error) {
	chosen, err := choose(only, stages)
	if err != nil {
		return false, err
	}
	root, err := moduleRoot(ctx)
	if err != nil {
		return false, err
	}
	temp, err := os.MkdirTemp("", "ringfort-mutants-")
	if err != nil {
		return false, err
	}
	defer os.RemoveAll(temp)
	r, err := newRunner(root, temp, chosen)
	if err != nil {
		return false, err
	}
	fmt.Printf("%d of %d mutants share one build\n", len(r.inSchema), len(chosen))
	if !trust {
		if err := r.showGreen(ctx, chosen, jobs); err != nil {
			return false, err
		}
	}
	all := make([]verdict, len(chosen))
	if err := each(ctx, len(chosen), jobs, func(i int) error {
		v, err := r.run(ctx, chosen[i])
		if err != nil {
			return fmt.Errorf("%s: %w", v.name, err)
		}
		fmt.Println(v)
		if verbose && v.said != "" {
			fmt.Println(v.said)
		}
		all[i] = v
		return nil
	}); err != nil {
		return false, err
	}
	fmt.Println(summary(all))
	return !slices.ContainsFunc(all, func(v verdict) bool { return v.outcome != caught && v.outcome != hung }), nil
}

// choose picks mutants, and gives them other stages if any are named.
func choose(only, stages []string) ([]mutants.Mutant, error) {
	var chosen []mutants.Mutant
	for _, m := range mutants.All() {
		if len(only) == 0 || slices.Contains(only, m.Name) {
			if len(stages) > 0 {
				m.Suite = stages
			}
			chosen = append(chosen, m)
		}
	}
	if len(only) > 0 && len(chosen) != len(only) {
		return nil, fmt.Errorf("%d of the %d mutants named by -only exist; -list prints all", len(chosen), len(only))
	}
	for _, name := range stages {
		if _, ok := mutants.StageNamed(name); !ok {
			return nil, fmt.Errorf("unknown stage %q", name)
		}
	}
	return chosen, nil
}

func moduleRoot(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("go env GOMOD: %w", err)
	}
	return filepath.Dir(strings.TrimSpace(string(out))), nil
}

// showGreen runs every stage that the mutants use without any: what is red by
// itself catches nothing.
func (r *runner) showGreen(ctx context.Context, chosen []mutants.Mutant, jobs int) error {
	var names []string
	for _, m := range chosen {
		for _, name := range m.Suite {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return each(ctx, len(names), jobs, func(i int) error {
		name := names[i]
		stage, _ := r.stageNamed(name)
		began := time.Now()
		f, err := r.stage(ctx, stage, r.schema, "")
		if err != nil {
			return err
		}
		if f.late {
			return fmt.Errorf("stage %s exceeded its limit of %v without a mutant, in %s", name, stage.Limit, f.test)
		}
		if f.red() {
			return fmt.Errorf("stage %s fails without a mutant: %s\n%s", name, f.test, f.tail)
		}
		fmt.Printf("green   %-34s %7.1f s\n", name, time.Since(began).Seconds())
		return nil
	})
}

// each makes n calls, so many at a time. Only a failed compilation ends it early, because a long
// run should report all that is wrong.
func each(ctx context.Context, n, jobs int, call func(i int) error) error {
	errs := make([]error, n)
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(jobs)
	for i := 0; i < n && running.Err() == nil; i++ {
		group.Go(func() error {
			if errs[i] = call(i); errors.Is(errs[i], errUnbuilt) {
				return errs[i]
			}
			return nil
		})
	}
	return cmp.Or(group.Wait(), ctx.Err(), errors.Join(errs...))
}
