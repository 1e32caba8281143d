package operator

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func (o *operator) putKeys(prefix string, n int) {
	pairs := make([]client.KV, n)
	for i := range pairs {
		pairs[i].Key = fmt.Sprint(prefix, i)
	}
	_, err := o.client().PutMany(o.t.Context(), pairs)
	o.must(err)
}

func TestDeleteJobsAreManaged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{}))
		detach := func(args string) string {
			return strings.TrimSpace(o.expect(exit.OK, "delete-range --yes --detach "+args))
		}
		o.putKeys("a/", 50)
		o.putKeys("secret/", 100)
		first, second := detach("a/ --rate 20"), detach("secret/ --rate 1")
		o.expect(exit.OK, "job list", first, `prefix "secret/"`, "running")
		o.expect(exit.OK, "job list -o json", `"from": "a/"`)
		o.expect(exit.OK, "cluster status", "delete job "+second+": running")
		o.expect(exit.OK, "job wait -o json "+first, `"deleted": 50`)
		o.expect(exit.OK, "job cancel "+first, "done, 100%")
		o.expect(exit.Conflict, "job wait none", "is unknown")

		o.LoseReplicas(2)
		o.LoseReplicas(3)
		o.expect(exit.Unavailable, "job wait --timeout 3s "+second, "no reachable leader", "the job continues")
		o.expect(exit.Unavailable, "delete-range a/ --yes --detach", "no leader has answered")
		o.expect(exit.OK, "job cancel "+second, "canceled")
		o.expect(exit.Conflict, "job wait "+second, "was canceled")
	})
}

// Some of the interrupts and crashes hit the start of the job.
func TestARangeDeleteEndsWithAnInterruptButNotWithItsNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const command = "delete-range a/ --yes --rate 20"
		o := operate(t, nodetest.Start(t, nodetest.Options{Latency: 10 * time.Millisecond}))
		for i, delay := range []time.Duration{60 * time.Millisecond, 130 * time.Millisecond, time.Second} {
			o.putKeys("a/", 100)
			ctx, interrupt := context.WithCancelCause(t.Context())
			time.AfterFunc(delay, func() { interrupt(exit.ErrInterrupted) })
			code, _, stderr := o.runUntil(ctx, o.endpoints(), command)
			time.Sleep(2 * time.Second)
			left, err := o.client().Count(t.Context(), client.All())
			if err != nil || code != exit.Interrupted || left < 50 || !strings.Contains(stderr, fmt.Sprintf("\n%d keys were deleted", 100-left)) {
				t.Fatalf("after %v: exit code %d, %d keys left, %v:\n%s", delay, code, left, err, stderr)
			}

			victim, crashed := o.Leader(shardmap.SystemShard), make(chan struct{})
			time.AfterFunc(delay, func() { victim.Crash(0, nodetest.Rand(1)); close(crashed) })
			code, stdout, stderr := o.run([]int{victim.Index, (victim.Index + 1) % 3}, command+" -o json")
			<-crashed
			if !strings.Contains(stdout, fmt.Sprint(left)) && !strings.Contains(stdout, "undercounted") {
				t.Errorf("after %v: %d keys were deleted, but the output is %s", delay, left, stdout)
			}
			o.must(victim.Start())
			if code != exit.OK || o.expect(exit.OK, "count") != "0\n" || strings.Count(o.expect(exit.OK, "job list"), "prefix") != 2*(i+1) {
				t.Fatalf("after %v: exit code %d:\n%s%s", delay, code, stderr, o.expect(exit.OK, "job list"))
			}
			o.must(o.AwaitLeaders(t.Context()))
		}
	})
}

func TestDeleteRangeWorksWithoutJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{}))
		o.putKeys("a/", 50)
		o.LoseReplicas(shardmap.SystemShard)
		time.Sleep(time.Second)
		o.expect(exit.Unavailable, "delete-range a/ --yes -o json", "--include-changed") // it could not spare newer writes
		o.expect(exit.Unavailable, "delete-range a/ --yes --detach")
		o.expect(exit.Unavailable, "delete-range a/ --yes --rate 10")
		o.expect(exit.OK, "delete-range a/ --yes -o json --include-changed", `"deleted": 50`, "deletes the keys itself")
	})
}

func TestSizesIncludeCollections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := operate(t, nodetest.Start(t, nodetest.Options{Nodes: 1}))
		o.expect(exit.OK, "put a/1 12345")
		o.expect(exit.OK, "put a/b/ 1")
		o.expect(exit.OK, "put z 12")
		for page := range 3 {
			command := "hset"
			for i := range 500 {
				command += fmt.Sprintf(" %d%03d value!", page, i)
			}
			o.RunCommand(t, "a/b/h", command)
		}
		for command, want := range map[string]string{
			"count --bytes":                   "4\t15021\n",
			"count a/b --bytes -o ndjson":     `{"count":2,"bytes":15010}` + "\n",
			"ls --bytes":                      "a/\t3\t15018\nz\t1\t3\n",
			"ls a/ --bytes --reverse":         "a/b/\t2\t15010\na/1\t1\t8\n",
			"ls --bytes --limit 1 -o csv":     "key,is_prefix,count,bytes\na/,true,3,15018\n",
			"ls --bytes --after a/ -o ndjson": `{"key":"z","is_prefix":false,"count":1,"bytes":3}` + "\n",
			"ls nothing --bytes --database 1": "",
		} {
			if got := o.expect(exit.OK, command); got != want {
				t.Errorf("%s: got %q, want %q", command, got, want)
			}
		}
		o.expect(exit.Usage, "count --bytes --position AQ")
	})
}
