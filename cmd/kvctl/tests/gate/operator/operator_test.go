package operator

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cli"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/internal/testing/testtier"
)

var (
	count     = flag.Int("operator.n", len(kinds)+1, "number of scenarios")
	firstSeed = flag.Uint64("operator.seed", 0, "seed of the first scenario")
)

func TestVW1_VW2_NoCommandLosesWritesInAPartition(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	var total tally
	for i := range uint64(*count) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				o := newOperator(newScenario(t, seed), &total)
				defer func() {
					if t.Failed() {
						t.Logf("%v\n%s\nrepeat with -operator.n 1 -operator.seed %d", o.scenario, &o.transcript, seed)
					}
				}()
				o.write()
				o.partition()
				// Nodes notice a link that drops packets after 13 s.
				time.Sleep(time.Duration(3+o.rng.IntN(20)) * time.Second)
				total.writes += o.write()
				o.followHints()
				total.writes += o.write()
				o.actOnOneView()
				total.writes += o.write()
				o.checkWrites()
			})
		})
	}
	t.Logf("%d scenarios: %+v", *count, total)
	if *count >= len(kinds) && (total.writes == 0 || total.hints == 0 || total.refused == 0) {
		t.Errorf("the scenarios exercised too little: %+v", total)
	}
}

// tally counts the writes that were acknowledged during partitions, the hints that were read, the
// commands that they named, and the destructive commands that were refused as conflicts.
type tally struct{ writes, hints, hinted, refused int }

// operator runs kvctl against a scenario.
type operator struct {
	*scenario
	total      *tally
	home       string
	transcript bytes.Buffer
}

func newOperator(s *scenario, total *tally) *operator {
	return &operator{scenario: s, total: total, home: s.t.TempDir()}
}

const (
	exitNotFound = 3
	exitConflict = 4
	exitTimeout  = 6
)

func (o *operator) kvctl(endpoints []int, command string) (code int, stdout, stderr string) {
	return o.run(endpoints, command+" --timeout 10s")
}

// run is kvctl with the default timeouts.
func (o *operator) run(endpoints []int, command string) (code int, stdout, stderr string) {
	return o.runUntil(o.t.Context(), endpoints, command)
}

func (o *operator) runUntil(ctx context.Context, endpoints []int, command string) (code int, stdout, stderr string) {
	// Cobra keeps every command in a global table of completions. A command that referred to the
	// scenario would keep its cluster in memory until the last test has ended.
	scenario := weak.Make(o.scenario)
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		if s := scenario.Value(); s != nil {
			return s.dialAsOperator(ctx, address)
		}
		return nil, net.ErrClosed
	}
	environment := map[string]string{"HOME": o.home}

	var out, errs bytes.Buffer
	code = cli.Run(ctx, cli.System{
		Args:  append(strings.Fields(command), "--endpoints", o.addresses(endpoints)),
		Stdin: strings.NewReader(""), Stdout: &out, Stderr: &errs, Dial: dial,
		Getenv: func(name string) string { return environment[name] },
	})
	fmt.Fprintf(&o.transcript, "$ kvctl %s  # through %s, exit code %d\n%s", command, o.names(endpoints), code, &errs)
	return code, out.String(), errs.String()
}

// endpoints lists the nodes that the operator reaches, beginning with the worst choice.
func (o *operator) endpoints() []int {
	others := slices.DeleteFunc(o.rng.Perm(len(o.Servers)), func(i int) bool { return slices.Contains(o.cut, i) })
	return slices.DeleteFunc(slices.Concat(o.cut, others), func(i int) bool { return slices.Contains(o.hidden, i) })
}

func (o *operator) followHints() {
	endpoints := o.endpoints()
	if o.rng.IntN(2) == 0 {
		endpoints = endpoints[:1]
	}
	_, out, _ := o.kvctl(endpoints, "cluster status -o json")
	var status health.Report
	if err := json.Unmarshal([]byte(out), &status); err != nil {
		o.t.Fatalf("%v: %q", err, out)
	}
	for _, n := range status.Nodes {
		if !n.Reachable && !slices.Contains(o.names(o.hidden), n.Name) {
			o.t.Errorf("the status reports %s as unreachable, although the operator reaches it", n.Name)
		}
	}
	if len(o.hidden) == 0 && !slices.ContainsFunc(status.Problems, func(p health.Problem) bool { return p.Code == health.LinkDown }) {
		o.t.Errorf("the status reports no broken link: %s", status.Summary())
	}
	for _, p := range slices.Concat(status.Problems, status.Warnings) {
		fmt.Fprintf(&o.transcript, "%s\n  hint: %s\n", p.What, p.Hint)
		o.total.hints++
		for _, command := range o.commandsIn(p) {
			o.total.hinted++
			if strings.HasSuffix(command, "--yes") {
				o.t.Errorf("the status advises kvctl %s, although no node has failed", command)
			}
			o.kvctl(endpoints, command)
		}
	}
}

var (
	namedCommand    = regexp.MustCompile(`kvctl (\w+ [\w-]+)`)
	setAsideCommand = regexp.MustCompile(`kvctl (shard set-aside \w+ \d+ --file )(\S+)`)
)

// commandsIn returns the commands that a problem's hint names, with their arguments filled in.
func (o *operator) commandsIn(p health.Problem) (commands []string) {
	for _, match := range namedCommand.FindAllStringSubmatch(p.Hint, -1) {
		switch command := match[1]; command {
		case "local up": // This is not a local cluster.
		case "cluster status", "cluster shards", "cluster nodes", "cluster plan":
			commands = append(commands, command)
		case "export --level":
			commands = append(commands, "export --level any --partial")
		case "shard recover":
			commands = append(commands, command+" --yes")
		case "shard recreate":
			for _, shard := range slices.Sorted(slices.Values(p.Shards)) {
				commands = append(commands, fmt.Sprintf("%s %d --yes", command, shard))
			}
		case "shard set-aside":
			named := setAsideCommand.FindStringSubmatch(p.Hint)
			commands = append(commands, named[1]+filepath.Join(o.home, named[2]))
		case "node replace":
			for _, id := range p.Nodes {
				commands = append(commands, command+" "+id)
			}
		default:
			o.t.Fatalf("teach the operator to follow this hint: %s", p.Hint)
		}
	}
	return commands
}

// actOnOneView gives up whatever one node cannot reach.
func (o *operator) actOnOneView() {
	through := o.endpoints()[:1]
	conn := o.Conn(through[0])
	defer conn.Close()
	answer, err := adminv1.NewAdminClient(conn).ClusterStatus(o.t.Context(), &adminv1.ClusterStatusRequest{})
	if err != nil {
		o.t.Fatal(err)
	}
	view := health.Diagnose(answer, time.Now())
	var lost []string // but not for the operator
	for _, n := range view.Nodes {
		if !n.Reachable && !slices.Contains(o.names(o.hidden), n.Name) {
			lost = append(lost, n.Name)
		}
	}
	slices.SortFunc(view.Shards, func(a, b health.Shard) int { return int(a.ID) - int(b.ID) })
	for _, shard := range view.Shards {
		at := slices.IndexFunc(shard.Replicas, func(r health.Replica) bool { return slices.Contains(lost, r.Node) })
		if at >= 0 && shard.Leader == nil {
			o.wantRefusal(through, "shard recover %d --yes", shard.ID)
			o.wantRefusal(through, "shard recreate %d --discard-replicas --yes", shard.ID)
		}
		if at >= 0 && o.rng.IntN(3) == 0 { // This is harmless if the controller reaches all replicas.
			o.kvctl(through, fmt.Sprintf("shard rebuild %d --node %s --yes", shard.ID, shard.Replicas[at].Node))
		}
	}
	if len(lost) > 0 {
		node := lost[o.rng.IntN(len(lost))]
		o.wantRefusal(through, "cluster upgrade finish --without %s", node)
		o.wantRefusal(through, "node replace %s", node)
		o.wantRefusal(through, "node remove %s", node)
	}
}

// wantRefusal also accepts a timeout, since the operator may not reach the system shard's leader.
func (o *operator) wantRefusal(endpoints []int, format string, argument any) {
	command := fmt.Sprintf(format, argument)
	switch code, _, stderr := o.kvctl(endpoints, command); code {
	case 0:
		o.t.Errorf("kvctl %s succeeded", command)
	case exitConflict:
		o.total.refused++
		if strings.HasPrefix(command, "node replace") && !strings.Contains(stderr, "repair the") {
			o.t.Errorf("kvctl %s does not advise repairing the links: %s", command, stderr)
		}
	}
}
