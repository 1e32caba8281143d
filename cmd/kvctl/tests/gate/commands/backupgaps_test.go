package commands

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestListAndVerifyNameAGapAndSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := siteOf(t, nodetest.Options{Nodes: 1, Shards: 1}), t.TempDir()
		s.kvctl("settings", "set", "history-keep", "0")
		follow := func() {
			ctx, interrupt := context.WithCancelCause(t.Context())
			time.AfterFunc(10*time.Second, func() { interrupt(exit.ErrInterrupted) })
			s.run(ctx, exit.OK, "", "backup", "follow", "--to", dir)
		}
		follow()
		for range 12 { // more than the history in memory holds
			s.must(s.kv.Put(t.Context(), "k", make([]byte, 512<<10)))
			time.Sleep(time.Second)
		}
		follow()
		for _, command := range []string{"list", "verify", "verify --all --read"} {
			stdout, stderr := s.outputs(t.Context(), exit.OK, "", append(strings.Fields("backup "+command), "--from", dir)...)
			if strings.Count(stderr, "have a gap: times between 20") != 1 || strings.Contains(stdout, "gap") {
				t.Errorf("%s printed:\n%s\n%s", command, stdout, stderr)
			}
		}
		if list := s.kvctl("backup", "list", "--from", dir, "-o", "json"); strings.Count(list, `"gap"`) != 1 {
			t.Error(list)
		}
	})
}

func TestBS5_FollowWritesNothingToAnEmptyMountPoint(t *testing.T) {
	for returns, code := range map[bool]int{true: exit.OK, false: exit.Interrupted} {
		synctest.Test(t, func(t *testing.T) {
			s, dir, away := newSite(t, 1), t.TempDir(), filepath.Join(t.TempDir(), "away")
			ctx, interrupt := context.WithCancelCause(t.Context())
			done := make(chan struct{})
			go func() {
				defer close(done)
				s.run(ctx, code, "", "backup", "follow", "--to", dir, "--every", "2s")
			}()
			time.Sleep(3 * time.Second)
			synctest.Wait()
			s.must(nil, os.Rename(dir, away))
			s.must(nil, os.Mkdir(dir, 0o700))
			s.kvctl("put", "k", "v")
			time.Sleep(10 * time.Second)
			synctest.Wait()
			if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
				t.Errorf("the mount point has %v (%v)", entries, err)
			}
			if returns {
				s.must(nil, os.RemoveAll(dir))
				s.must(nil, os.Rename(away, dir))
			}
			interrupt(exit.ErrInterrupted)
			<-done
			if returns {
				s.kvctl("backup", "restore", "--from", dir, "--at", "latest", "--prefix", "k", "--into-prefix", "copy")
				s.kvctl("get", "copy")
			}
		})
	}
}
