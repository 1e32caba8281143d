package commands

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
)

// The simulator's kind readers does this for the other interfaces, but cannot import kvctl.
func TestReadsWithoutFlagsShowOneMoment(t *testing.T) {
	testtier.Require(t, testtier.Gate)
	const files = 4
	// Each file is renamed back and forth, so it has exactly one of its two names at any moment.
	name := func(file, turn int) string { return fmt.Sprintf("dir/%c%d/file", "ab"[turn%2], file) }
	numbers := regexp.MustCompile(`dir/[ab](\d)/`)
	hasEachFileOnce := func(output string) bool {
		var found []string
		for _, match := range numbers.FindAllStringSubmatch(output, -1) {
			found = append(found, match[1])
		}
		slices.Sort(found)
		return strings.Join(found, "") == "0123"
	}
	synctest.Test(t, func(t *testing.T) {
		s := siteOf(t, nodetest.Options{Nodes: 3, Shards: 3, Latency: time.Millisecond})
		var running sync.WaitGroup
		var over atomic.Bool
		defer running.Wait()
		defer over.Store(true)
		repeat := func(pause time.Duration, step func(turn int)) {
			running.Go(func() {
				for turn := 0; !over.Load() && !t.Failed(); turn++ {
					step(turn)
					time.Sleep(pause)
				}
			})
		}
		get := []string{"get"}
		for file := range files {
			s.must(s.kv.Put(t.Context(), name(file, 0), nil))
			get = append(get, name(file, 0), name(file, 1))
			repeat(20*time.Millisecond, func(turn int) {
				rename := s.kv.Txn().Then(client.OpDelete(name(file, turn)), client.OpPut(name(file, turn+1), nil))
				if _, err := rename.Commit(t.Context(), client.CrossSlot()); err != nil {
					t.Error(err)
				}
			})
		}
		for _, c := range []struct {
			args  []string
			code  int
			right func(output string) bool
		}{
			{[]string{"scan", "dir/"}, exit.OK, hasEachFileOnce},
			{[]string{"scan", "dir/", "--order", "slot"}, exit.OK, hasEachFileOnce},
			{[]string{"ls", "dir/"}, exit.OK, hasEachFileOnce},
			{[]string{"export", "dir/"}, exit.OK, hasEachFileOnce},
			{get, exit.NotFound, hasEachFileOnce},
			{[]string{"count", "dir/"}, exit.OK, func(output string) bool { return output == fmt.Sprintln(files) }},
		} {
			repeat(100*time.Millisecond, func(int) {
				if output := s.run(t.Context(), c.code, "", slices.Clip(c.args)...); !c.right(output) {
					t.Errorf("%q has shown a state that did not exist:\n%s", c.args, output)
				}
			})
		}

		time.Sleep(time.Second)
		s.must(s.cluster.Split(t, &adminv1.SplitShardRequest{Shard: 2}))
		s.must(s.cluster.Merge(t, &adminv1.MergeShardRequest{Shard: 3}))
		nodetest.Restart(t, s.cluster.Servers[1]) // kvctl knows only the address of the first node
		time.Sleep(time.Second)
	})
}
