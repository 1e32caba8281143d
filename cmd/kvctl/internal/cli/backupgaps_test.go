package cli

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

func TestListAndVerifyNameAGapAndSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := siteOf(t, nodetest.Options{Nodes: 1, Shards: 1, NewestLevel: func(int) int { return 4 }}), t.TempDir()
		follow := func() {
			ctx, interrupt := context.WithCancelCause(t.Context())
			time.AfterFunc(10*time.Second, func() { interrupt(errInterrupted) })
			s.run(ctx, exitOK, "", "backup", "follow", "--to", dir)
		}
		follow()
		for range 12 { // more than the history in memory holds
			s.must(s.kv.Put(t.Context(), "k", make([]byte, 512<<10)))
			time.Sleep(time.Second)
		}
		follow()
		for _, command := range []string{"list", "verify", "verify --all --read"} {
			stdout, stderr := s.outputs(t.Context(), exitOK, "", append(strings.Fields("backup "+command), "--from", dir)...)
			if strings.Count(stderr, "have a gap: times between 20") != 1 || strings.Contains(stdout, "gap") {
				t.Errorf("%s printed:\n%s\n%s", command, stdout, stderr)
			}
		}
		if list := s.kvctl("backup", "list", "--from", dir, "-o", "json"); strings.Count(list, `"gap"`) != 1 {
			t.Error(list)
		}
	})
}
