package workload

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/history"
)

// Checker is a checker of a workload's history, by the name that reports give it.
type Checker struct {
	Name  string
	Check func([]history.Op) checker.Verdict
}

// ErrorsChecker is the one that looks at how operations failed. It has a look at every
// operation, so what it checked says nothing of how much was checked.
const ErrorsChecker = "errors"

// Run is what checkers have to know of a run beside its histories.
type Run struct {
	// Honest: no clock was wrong.
	Honest bool
	// RateErrorPPM is by how many millionths the monotonic clocks of nodes may have run too slowly.
	RateErrorPPM int
	// Settled: the faults ended, every shard served again, and every workload settled.
	// What was only cut off is checked by what was seen.
	Settled bool
	// Quiet is when every shard served again.
	Quiet time.Duration
	// Final is every key that there is in the end, with its value: see Final.
	Final []history.Item
	// Ports are those that the workloads of PortNames went through, if NewThrough made them.
	Ports []Port
}

// late is how late a deadline may take effect when all is well. The promise is a
// second; the rest is for a busy machine.
const late = 3 * time.Second

// Checkers are those of a workload's history.
func Checkers(workload string, r Run) []Checker {
	all := append(checkers(workload, r), Checker{ErrorsChecker, checker.Errors})
	if !r.Settled {
		all = slices.DeleteFunc(all, func(j Checker) bool { return j.Name == "kept" })
	}
	return all
}

// CheckersOf is Checkers with the workload's own, if it checks as it works.
func CheckersOf(w Workload, name string, r Run) []Checker {
	all := Checkers(name, r)
	if o, is := w.(*Origin); is {
		all = append(all, o.Checker())
	}
	return all
}

func checkers(workload string, r Run) []Checker {
	if len(r.Ports) > 0 && slices.Contains(PortNames(), workload) {
		return portCheckers(workload, r.Ports)
	}
	deadlines := checker.Deadlines{Honest: r.Honest}
	if r.Settled {
		deadlines.Quiet, deadlines.Late = r.Quiet, late
	}
	kept := Checker{"kept", func(ops []history.Op) checker.Verdict { return checker.Kept(ops, r.of(workload)) }}
	switch workload {
	case "registers":
		return []Checker{{"register", checker.Register}, {"versions", checker.Versions}, {"shards", checker.Shards}, kept}
	case "lists", CrossLists:
		return []Checker{{"append", checker.Append}}
	case "bank":
		return []Checker{{"bank", func(ops []history.Op) checker.Verdict { return checker.Bank(ops, empty(allAccounts())) }}}
	case CrossBank:
		return []Checker{
			{"bank", func(ops []history.Op) checker.Verdict { return checker.Bank(ops, empty(crossAccounts)) }},
			byLeaf("sums", checker.Sums), byLeaf("versions", checker.Versions),
		}
	case CrossCounters:
		return []Checker{
			byLeaf("counter", checker.Counter), byLeaf("sums", checker.Sums), byLeaf("versions", checker.Versions),
			byLeaf("ttl", func(ops []history.Op) checker.Verdict { return checker.TTL(ops, deadlines) }),
		}
	case "set":
		return []Checker{{"set", func(ops []history.Op) checker.Verdict { return checker.Set(ops, setPrefix) }}, {"scan", checker.Scan}, kept}
	case "counters":
		return []Checker{{"counter", checker.Counter}}
	case "levels":
		return []Checker{{"levels", r.levels}, {"sessions", checker.Sessions}, kept}
	case "watches":
		return []Checker{{"watch", checker.Watch}, kept}
	case "deadlines":
		return []Checker{{"ttl", func(ops []history.Op) checker.Verdict {
			return checker.TTL(ops, deadlines)
		}}}
	case "locks", "leases":
		return []Checker{{"lock", func(ops []history.Op) checker.Verdict { return checker.Lock(ops, r.Honest) }}}
	case "scans":
		return []Checker{{"scan", checker.Scan}, {"versions", checker.Versions}, kept}
	case Directories:
		return []Checker{{"ranges", checker.Ranges}}
	case Queues:
		return []Checker{{"queue", checker.Queue}}
	case Cache:
		return []Checker{{"cache", checker.Cache}, {"versions", checker.Versions}, {"levels", checker.Levels}}
	}
	return nil
}

// byLeaf applies a checker of single keys to each leaf of the transactions.
func byLeaf(name string, check func([]history.Op) checker.Verdict) Checker {
	return Checker{name, func(ops []history.Op) checker.Verdict { return check(checker.ByLeaf(ops)) }}
}

// portCheckers need no versions, which Redis does not show. The final reads of Settle let them notice
// lost writes.
func portCheckers(workload string, ports []Port) []Checker {
	all := []Checker{{"register", checker.Register}}
	if workload == countersName {
		all = []Checker{{"counter", checker.Counter}}
	}
	if slices.Contains(ports, Redis) || slices.Contains(ports, RedisCluster) {
		all = append(all, Checker{"pipelines", checker.Pipelines})
	}
	return all
}

// levels is checker.Levels with each staleness bound as long as the slowest clock measures it.
func (r Run) levels(ops []history.Op) checker.Verdict {
	if r.RateErrorPPM != 0 {
		ops = slices.Clone(ops)
		for i := range ops {
			ops[i].Bound = ops[i].Bound * 1e6 / time.Duration(1e6-r.RateErrorPPM)
		}
	}
	return checker.Levels(ops)
}

// prefixes are what the keys of workloads begin with.
var prefixes = map[string]string{
	"registers": "register-", "set": setPrefix, "levels": "level-", "watches": watchPrefix, "scans": scanPrefix,
}

// of is what there is of a workload in the end.
func (r Run) of(workload string) (items []history.Item) {
	for _, it := range r.Final {
		if strings.HasPrefix(it.Key, prefixes[workload]) {
			items = append(items, it)
		}
	}
	return items
}

// Final reads every key that there is. It comes after every workload has settled.
func Final(ctx context.Context, w *World) ([]history.Item, error) {
	var items []history.Item
	for item, err := range w.Clients[0].Scan(ctx, client.All(), client.BySlot(), client.AnyType(), client.Piecewise()) {
		if err != nil {
			return nil, err
		}
		items = append(items, history.Item{Shard: w.ShardOf(item.Key), Key: item.Key, Value: string(item.Value), Version: item.Version})
	}
	return items, nil
}
