package differential

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/redis/internal/testbed"
)

var (
	commandsWanted = flag.Int("redis.commands", 100_000, "how many random commands to send; from 50000, each command must succeed at least once")
	seedWanted     = flag.Uint64("redis.seed", 1, "what the commands are drawn from; 0 draws it")
)

const (
	rounds = 8
	// coveringCommands is usually enough for every command to succeed in every mode.
	coveringCommands = 50_000
	// A long run has more sessions in a round, which is faster because they share commits.
	minSessions, maxSessions, commandsPerSession = 12, 48, 2500
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// run is one comparison of the two servers.
type run struct {
	t        *testing.T
	seed     uint64
	ringfort *testbed.Cluster
	redis    string
	record   *record
	sessions int // opened so far
}

func TestRepliesMatchRedis(t *testing.T) {
	r := &run{t: t, seed: *seedWanted, ringfort: testbed.StartRingfort(t, false), redis: testbed.StartRedis(t), record: newRecord()}
	if r.seed == 0 {
		r.seed = rand.Uint64()>>1 | 1
	}
	t.Logf("to repeat this run: -redis.seed %d -redis.commands %d", r.seed, *commandsWanted)
	for round := range rounds {
		if err := r.round(round); err != nil {
			t.Fatal(err)
		}
	}
	// Each limit is drawn so rarely that some seeds leave one out.
	s := r.open(2)
	for n := range limitCases {
		if _, err := s.send(s.limit(n)...); err != nil {
			t.Fatal(err)
		}
	}
	if *commandsWanted >= coveringCommands {
		r.checkCoverage()
	}
	t.Logf("%d commands, of which %d got an error; tolerated differences: %v", r.record.commands, r.record.errors, r.record.tolerated)
	r.checkMissingCommands()
}

func (r *run) open(protocol int) *session {
	r.sessions++
	s := &session{
		generator: &generator{Rand: rand.New(rand.NewPCG(r.seed, uint64(r.sessions))), name: fmt.Sprintf("s%d", r.sessions)},
		record:    r.record, protocol: protocol,
	}
	s.database, s.focus = "0", dataTypes[s.IntN(len(dataTypes))]
	r.t.Cleanup(s.close)
	for i, p := range []*pair{&s.first, &s.second} {
		node := r.ringfort.Nodes[(r.sessions+i)%len(r.ringfort.Nodes)]
		var errRingfort, errRedis error
		p.ringfort, errRingfort = dial("tcp", node.RedisAddress, protocol)
		p.redis, errRedis = dial("unix", r.redis, protocol)
		if err := errors.Join(errRingfort, errRedis); err != nil {
			r.t.Fatal(err)
		}
	}
	return s
}

func (r *run) round(round int) error {
	var wg sync.WaitGroup
	sessions := min(max(*commandsWanted/(rounds*commandsPerSession), minSessions), maxSessions)
	errs := make([]error, sessions)
	for i := range errs {
		s := r.open(2 + i%2)
		wg.Go(func() {
			defer s.close()
			if errs[i] = s.use(s.pick("0", "0", "15")); errs[i] == nil {
				errs[i] = s.work(*commandsWanted/(rounds*sessions) + 1)
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}

	s := r.open(2 + round%2)
	defer s.close()
	if _, err := s.send(s.ranking(round%3 == 0)...); err != nil {
		return err
	}
	for _, database := range databases {
		if err := errors.Join(s.use(database), s.compareKeyspace(), s.searchKeyspace()); err != nil {
			return err
		}
	}
	// The first rounds try both commands in both protocols. The others let the keys accumulate.
	if round < 4 {
		return s.flush([]string{"FLUSHALL", "FLUSHDB"}[round/2])
	}
	return nil
}

// checkCoverage fails if gaps remain after more rounds, which some seeds need for the rarest commands.
func (r *run) checkCoverage() {
	for round := rounds; round < 3*rounds && len(r.coverageGaps()) > 0; round++ {
		if err := r.round(round); err != nil {
			r.t.Fatal(err)
		}
	}
	for _, gap := range r.coverageGaps() {
		r.t.Error(gap)
	}
}

// coverageGaps describes the commands that the run has left out, and the rules that it did not need.
func (r *run) coverageGaps() (gaps []string) {
	for _, rule := range rules {
		if r.record.tolerated[rule.name] == 0 {
			gaps = append(gaps, fmt.Sprintf("the rule %q never applied", rule.name))
		}
	}
	names := []string{"MULTI", "EXEC", "DISCARD", "WATCH", "EVAL", "EVALSHA", "EVAL_RO", "EVALSHA_RO", "SCRIPT"}
	known := slices.Concat(grammar, outsideTransactions)
	for _, t := range dataTypes {
		known = append(known, t.grammar...)
	}
	for _, s := range known {
		names = append(names, s.name)
	}
	for _, protocol := range []int{2, 3} {
		singly, pipelined := mode{protocol, false}, mode{protocol, true}
		for _, name := range names {
			if !r.record.succeeded[success{name, singly}] || !r.record.succeeded[success{name, pipelined}] {
				gaps = append(gaps, fmt.Sprintf("%s did not succeed both singly and in a pipeline in RESP%d", name, protocol))
			}
		}
		for _, name := range []string{"SCAN", "DBSIZE", "RANDOMKEY", "FLUSHALL", "FLUSHDB"} {
			if !r.record.succeeded[success{name, singly}] && !r.record.succeeded[success{name, pipelined}] {
				gaps = append(gaps, fmt.Sprintf("%s never succeeded in RESP%d", name, protocol))
			}
		}
	}

	table, err := r.open(2).first.ringfort.do("COMMAND")
	if err != nil || len(table.items) == 0 {
		r.t.Fatalf("COMMAND: %v, %v", table, err)
	}
	for _, entry := range table.items {
		name, firstKey := strings.ToUpper(entry.items[0].text), entry.items[3].text
		if firstKey != "0" && !slices.Contains(names, name) && name != "MEMORY" { // Sizes cannot be compared.
			gaps = append(gaps, fmt.Sprintf("Ringfort has the command %s, which the generator does not know", name))
		}
	}
	return gaps
}
