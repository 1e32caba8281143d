package main

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path"
	"strings"
	"time"

	"github.com/ringfort/ringfort/tests/mutants"
	"github.com/ringfort/ringfort/tests/simkinds"
)

// stage is one kind of test.
type stage struct {
	name string
	// share is the stage's weight in the division of time. A stage with 0 runs once, because another
	// run would find nothing new.
	share int
	// target returns the arguments of make for a round, counted from 0.
	target func(round int) string
}

const (
	// fuzzDivisor gives each fuzz test its time: 3 seconds in half an hour, and a minute in ten hours.
	fuzzDivisor = 600
	// raceTests is how many tests of one package a round runs under the race detector.
	raceTests = 15
)

// allStages returns the stages, with the slow ones first so that they overlap with the others.
func allStages(seed uint64, duration time.Duration, tests []test) []stage {
	once := func(name, target string) stage {
		return stage{name, 0, func(int) string { return target }}
	}
	// A round uses up n consecutive seeds, so no seed runs twice.
	seeded := func(name string, share int, target string, n int) stage {
		return stage{name, share, func(round int) string {
			return fmt.Sprintf("%s SEED=%d", strings.ReplaceAll(target, "#", fmt.Sprint(n)), seed+uint64(round*n))
		}}
	}
	drawn := func(name string, share int, target func(*rand.Rand) string) stage {
		return stage{name, share, func(round int) string { return target(rand.New(rand.NewPCG(seed, uint64(round)))) }}
	}
	stages := []stage{
		once("fuzz", fmt.Sprint("fuzz FUZZTIME=", max(duration/fuzzDivisor, time.Second).Round(time.Second))),
		seeded("upgrade", 2, "upgrade ROUNDS=#", 1),
		seeded("client-diff", 2, "client-diff N=#", 200),
		once("cross", "cross generate-check"),
		once("long", "test-soaked"),
		once("network", "fault-network"),
		once("race-server", "race-server"),
		once("txn-model", "txn-model"),
		once("console", "test-console"),
		once("examples", "test-examples"),
		seeded("redis", 1, "redis-clients COMMANDS=50000", 1),
		once("redis-apps", "redis-apps redis-apps-faults ONLY=./Ringfort JOBS=1000 ROUNDS=1"),
		once("postgres", "test-postgres"),
		once("secure", "secure"),
		seeded("restart", 1, "restart ROUNDS=#", 1),
		seeded("recording", 1, "drill-recording SIZE=short", 1),
		seeded("sites", 1, "drill-standby ROUNDS=2", 1),
		seeded("resume", 1, "resume MIB=64 KILL=1", 1),
		seeded("overload", 1, "overload N=500", 1),
		seeded("operator", 2, "operator N=#", 30),
		seeded("damage", 1, "damage N=20", 1),
		seeded("torture", 2, "fault DURATION=30s NODES=3 REPORT=bin/torture.html", 1),
		seeded("torture-queues", 1, "fault DURATION=30s NODES=3 WORKLOADS=queues REPORT=bin/queues.html", 1),
		seeded("torture-cache", 1, "leases DURATION=30s HITS=3000 ARGS=--workloads=read-through REPORT=bin/cache.html", 1),
		drawn("race", 3, func(r *rand.Rand) string { return raceTarget(r, tests) }),
		drawn("mutants", 2, func(r *rand.Rand) string {
			all := mutants.All()
			return "mutants ONLY=" + all[r.IntN(len(all))].Name
		}),
	}
	for _, kind := range simkinds.All() {
		stages = append(stages, seeded(kind.Name, kind.Share, "sim KIND="+kind.Name+" N=#", kind.Round))
	}
	return stages
}

// test is a test function and the directory of its package.
type test struct{ dir, name string }

// listTests returns the tests of the server and the client, package by package.
func listTests() ([]test, error) {
	var tests []test
	out, err := exec.Command("git", "grep", "-oE", `^func Test[A-Za-z0-9_]+\(t `, "--",
		"client", "cluster", "node", "raftstore", "tests/gate",
		// These have fixed ports, which other stages use, or no goroutines.
		":!tests/gate/upgrade", ":!tests/gate/released", ":!tests/gate/seeding", ":!tests/gate/*model/*").Output()
	if err != nil {
		return nil, fmt.Errorf("list the tests with git grep (run this in the root of a clone): %w", err)
	}
	for line := range strings.Lines(string(out)) {
		file, declaration, _ := strings.Cut(line, ":func ")
		name, _, _ := strings.Cut(declaration, "(")
		tests = append(tests, test{path.Dir(file), name})
	}
	return tests, nil
}

// raceTarget draws a test and those that follow it in its package. All tests would take hours.
func raceTarget(r *rand.Rand, tests []test) string {
	tests = tests[r.IntN(len(tests)):]
	var names []string
	for _, t := range tests {
		if t.dir == tests[0].dir && len(names) < raceTests {
			names = append(names, t.name)
		}
	}
	return fmt.Sprintf("race PACKAGES=./%s ONLY=%s", tests[0].dir, strings.Join(names, ","))
}
