package commands

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func TestCO6_LargeTrimsAreExportedAndRestored(t *testing.T) {
	line := func(key, kind, element string) string {
		elements := make([]string, 4500)
		for i := range elements {
			elements[i] = fmt.Sprintf(element, i+1)
		}
		return fmt.Sprintf(`{"key":%q,%q:[%s]}`+"\n", key, kind, strings.Join(elements, ","))
	}
	const want = `{"key":"l","list":["new","4500"]}
{"key":"z","zset":[["1",1],["7",7],["4500",4500]]}
{"key":"x","stream":[["4500-0","f","v"]],"last_id":"4500-0","metadata":[{"entries_removed":4499,"max_deleted_id":"0-0"}]}
`
	synctest.Test(t, func(t *testing.T) {
		from, to, dir := newSite(t, 2), newSite(t, 1), t.TempDir()
		from.load(exit.OK, line("l", "list", `"%d"`)+line("z", "zset", `["%d",%[1]d]`)+line("x", "stream", `["%d-0","f","v"]`))
		from.kvctl("backup", "create", "--to", dir)
		following, interrupt := context.WithCancelCause(t.Context())
		var follower sync.WaitGroup
		follower.Go(func() { from.run(following, exit.OK, "", "backup", "follow", "--to", dir, "--every", "1s") })
		time.Sleep(2 * time.Second)
		from.must(from.redis("ltrim l -1 -1", "lpush l new", "zremrangebyrank z 1 -2", "zadd z 7 7", "xtrim x maxlen 1"))
		from.wantLines(want)
		time.Sleep(2 * time.Second)
		at := time.Now().Format(time.RFC3339Nano)
		time.Sleep(2 * time.Second)
		interrupt(exit.ErrInterrupted)
		follower.Wait()
		from.kvctl("backup", "verify", "--from", dir, "--read")
		to.kvctl("backup", "restore", "--from", dir, "--at", at)
		to.wantLines(want)
	})
}
