package commands

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
)

func numberedRecords(n int) string {
	var lines strings.Builder
	for i := range n {
		fmt.Fprintf(&lines, `{"key":"k%04d","value":"%05d"}`+"\n", i, i)
	}
	return lines.String()
}

// The first shard's keys are complete when kvctl is killed, so its packs are not needed again.
func TestBK7_ARestoreResumesFromItsCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source, target, dir := newSite(t, 4), newSite(t, 1), t.TempDir()
		lines := numberedRecords(400) + `{"key":"{b}list","list":["x"]}` + "\n" + `{"db":3,"key":"{b}ttl","value":"","ttl_ms":3600000}` + "\n"
		source.load(exit.OK, lines)
		source.kvctl("backup", "create", "--to", dir)
		ctx, kill := context.WithCancelCause(t.Context())
		time.AfterFunc(25*time.Second, func() { kill(exit.ErrInterrupted) })
		target.run(ctx, exit.Interrupted, "", "backup", "restore", "--from", dir, "--rate", "100")

		manifest, err := backup.Find(t.Context(), locations.Dir(dir), "")
		target.must(nil, err)
		pack := manifest.Ranges[0].Packs[0]
		target.must(nil, os.WriteFile(filepath.Join(dir, "packs", pack.SHA256), make([]byte, pack.Bytes), 0o600))
		_, notes := target.outputs(t.Context(), exit.OK, "", "backup", "restore", "--from", dir)
		if !strings.Contains(notes, "402 records in") || !strings.Contains(notes, "had already written 2") {
			t.Error(notes)
		}
		target.wantLines(lines)
	})
}

func TestRestoresAndImportsYieldToClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir, lines := siteOf(t, nodetest.Options{Nodes: 1, Shards: 1}), t.TempDir(), numberedRecords(5000)
		s.load(exit.OK, lines)
		s.kvctl("backup", "create", "--to", dir)
		s.cluster.Servers[0].SlowLog(100 * time.Millisecond)
		for _, command := range [][]string{{"import", "-"}, {"backup", "restore", "--from", dir, "--prefix", "k", "--overwrite"}} {
			measure := func(pause time.Duration, flags ...string) time.Duration {
				ctx, stop := context.WithCancel(t.Context())
				var other sync.WaitGroup
				defer other.Wait()
				defer stop()
				other.Go(func() {
					for clock.Sleep(ctx, pause) == nil {
						s.must(s.kv.Put(t.Context(), "other", nil))
					}
				})
				time.Sleep(2 * time.Second)
				began := time.Now()
				s.run(t.Context(), exit.OK, lines, append(command, flags...)...)
				return time.Since(began)
			}
			alone, yielding, forced := measure(time.Hour), measure(time.Millisecond), measure(time.Millisecond, "--rate", "0")
			if t.Logf("%s: %s alone, %s beside a client, %s with --rate 0", command[0], alone, yielding, forced); yielding < 2*max(alone, forced) {
				t.Fail()
			}
		}
	})
}
