package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"
)

const (
	exitFailed = 1
	exitUsage  = 2
	// tailLines is how much of a failed round's output is printed. Its log has the rest.
	tailLines = 40
)

func main() {
	duration := flag.Duration("duration", 30*time.Minute, "how long to run; every stage runs at least once")
	seed := flag.Uint64("seed", 0, "the seed from which all others follow; 0 draws one")
	only := flag.String("only", "", "run only these stages, separated by commas")
	jobs := flag.Int("jobs", 2, "how many rounds run at once")
	flag.Parse()
	if *seed == 0 {
		*seed = 1 + rand.Uint64N(1e9)
	}
	tests, err := listTests()
	if err != nil {
		exit(exitFailed, err)
	}
	stages, err := choose(allStages(*seed, *duration, tests), *only)
	if err != nil {
		exit(exitUsage, err)
	}
	if *jobs < 1 || *duration < 0 {
		exit(exitUsage, errors.New("JOBS must be at least 1, and DURATION must not be negative"))
	}
	logs, err := os.MkdirTemp("", "ringfort-soak-")
	if err != nil {
		exit(exitFailed, err)
	}
	fmt.Printf("soak: %v with SEED=%d; the logs are in %s\n", *duration, *seed, logs)

	// A signal only stops further rounds. Ctrl-C also reaches the running ones, through the terminal.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	began := time.Now()
	s := newSchedule(stages, began.Add(*duration))
	s.run(ctx, *jobs, func(st stage, index int) bool {
		return runRound(os.Stdout, st.name, st.target(index), filepath.Join(logs, fmt.Sprintf("%s-%d.log", st.name, index+1)))
	})
	printSummary(os.Stdout, s)
	took := time.Since(began).Round(time.Second)
	switch {
	case ctx.Err() != nil:
		exit(exitFailed, fmt.Errorf("interrupted after %v with SEED=%d; the logs are in %s", took, *seed, logs))
	case !s.clean():
		exit(exitFailed, fmt.Errorf("FAILED after %v with SEED=%d; the logs are in %s", took, *seed, logs))
	}
	if err := os.RemoveAll(logs); err != nil {
		exit(exitFailed, err)
	}
	fmt.Printf("soak: clean after %v with SEED=%d\n", took, *seed)
}

func exit(code int, err error) {
	fmt.Fprintln(os.Stderr, "soak:", err)
	os.Exit(code)
}

// choose returns the stages that a comma-separated list names, or all for an empty list.
func choose(all []stage, list string) ([]stage, error) {
	if list == "" {
		return all, nil
	}
	var names []string
	for _, st := range all {
		names = append(names, st.name)
	}
	wanted := strings.Split(list, ",")
	for _, name := range wanted {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("there is no stage %q; the stages are %s", name, strings.Join(names, ", "))
		}
	}
	return slices.DeleteFunc(all, func(st stage) bool { return !slices.Contains(wanted, st.name) }), nil
}

// runRound runs make with its output in a log, prints the verdict, and reports whether it passed.
func runRound(out io.Writer, name, target, log string) bool {
	began := time.Now()
	err := runMake(target, log)
	line := fmt.Sprintf("%-12s %6v  make %s", name, time.Since(began).Round(time.Second), target)
	if err == nil {
		fmt.Fprintf(out, "ok    %s\n", line)
		return true
	}
	fmt.Fprintf(out, "FAIL  %s\n%s%v; the whole output is in %s\n", line, tail(log), err, log)
	return false
}

func runMake(target, log string) error {
	f, err := os.Create(log)
	if err != nil {
		return err
	}
	cmd := exec.Command("make", strings.Fields(target)...)
	cmd.Stdout, cmd.Stderr = f, f
	// make passes the variables of its command line on. The soak's own must not reach the rounds.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return slices.Contains([]string{"MAKEFLAGS", "MAKELEVEL", "DURATION", "SEED", "ONLY", "JOBS"}, name)
	})
	return errors.Join(cmd.Run(), f.Close())
}

func tail(log string) string {
	lines, err := exec.Command("tail", "-n", fmt.Sprint(tailLines), log).Output()
	if err != nil {
		return fmt.Sprintf("cannot read the log: %v\n", err)
	}
	return string(lines)
}

func printSummary(out io.Writer, s *schedule) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nSTAGE\tROUNDS\tTIME\tRESULT")
	for _, p := range s.stages {
		result := "ok"
		switch {
		case p.failed:
			result = "FAILED"
		case p.rounds == 0:
			result = "not run"
		}
		fmt.Fprintf(w, "%s\t%d\t%v\t%s\n", p.name, p.rounds, p.used.Round(time.Second), result)
	}
	w.Flush()
}
