package commands

import (
	"context"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

func (s site) wantSetting(name, want string) {
	s.Helper()
	if got := strings.TrimSpace(s.kvctl("settings", "get", name)); got != want {
		s.Errorf("%s is %s, want %s", name, got, want)
	}
}

func TestTheLargestStreamEntryIsRestoredAndImported(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	synctest.Test(t, func(t *testing.T) {
		s, dir, key := newSite(t, 1), t.TempDir(), strings.Repeat("k", 4096)
		args := [][]byte{[]byte("1-1")}
		for range 4 {
			args = append(args, []byte("f"), []byte(strings.Repeat("v", collection.MaxElementBytes/4-10)))
		}
		s.must(collectionclient.Run(t.Context(), s.kv, key, collection.NewCommand("xadd", args...)))
		want := s.kvctl("export")
		s.kvctl("backup", "create", "--to", dir)

		s.kvctl("del", key)
		s.kvctl("backup", "restore", "--from", dir, "--if-absent")
		s.wantLines(want)
		s.kvctl("del", key)
		s.load(exit.OK, want)
		s.wantLines(want)
	})
}

func TestTheLargestElementsAreFollowed(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	// The race detector multiplies the heap, garbage included, which would take more than 20 GB.
	defer debug.SetGCPercent(debug.SetGCPercent(10))
	t.Run("with ample memory", func(t *testing.T) { followLargeElements(t, 512<<20) })
	t.Run("with the least memory", func(t *testing.T) { followLargeElements(t, 32<<20) })
}

// followLargeElements restores them to a node with the lowest default memory.
func followLargeElements(t *testing.T, memory int64) {
	synctest.Test(t, func(t *testing.T) {
		with := func(memory int64) site {
			return siteOf(t, nodetest.Options{Nodes: 1, Shards: 1, Configure: func(_ int, c *config.Config) { c.MaxClientMemory = memory }})
		}
		from, to, dir := with(memory), with(64<<20), t.TempDir()
		following, interrupt := context.WithCancelCause(t.Context())
		var follower sync.WaitGroup
		follower.Go(func() {
			if _, stderr := from.outputs(following, exit.OK, "", "backup", "follow", "--to", dir, "--every", "1s"); strings.Contains(stderr, "gap") {
				t.Error(stderr)
			}
		})
		time.Sleep(3 * time.Second)
		const size = collection.MaxElementBytes - 8
		v, w, escaped := strings.Repeat("v", size), strings.Repeat("w", size), strings.Repeat(`\u0000`, size)
		from.load(exit.OK, `{"key":"h","hash":{"f":"`+escaped+`"}}`)
		for i, element := range []string{v, w, "pivot", "a", "b", "c", "d"} {
			patch := collection.Patch{Type: collection.List, Elements: []collection.Element{{Name: collection.ListName(int64(i)), Value: []byte(element)}}}
			from.must(collectionclient.Run(t.Context(), from.kv, "l", patch.Command()))
		}
		from.cluster.RunCommand(t, "l", "linsert before pivot new") // its change has both large elements
		time.Sleep(5 * time.Second)
		interrupt(exit.ErrInterrupted)
		follower.Wait()

		to.kvctl("backup", "restore", "--from", dir, "--at", "latest", "--no-settings")
		export := to.kvctl("export")
		for _, want := range []string{v, w, escaped, `new","pivot`} {
			if n := strings.Count(export, `"`+want+`"`); n != 1 {
				t.Errorf("the export has %.20s %d times", want, n)
			}
		}
	})
}

func TestARestoreAcceptsWhatALaterLimitAllowed(t *testing.T) {
	const small = `{"key":"small","value":"v"}` + "\n"
	synctest.Test(t, func(t *testing.T) {
		from, dir := newSite(t, 1), t.TempDir()
		from.load(exit.OK, small)
		following, interrupt := context.WithCancelCause(t.Context())
		var follower sync.WaitGroup
		follower.Go(func() { from.run(following, exit.OK, "", "backup", "follow", "--to", dir, "--every", "1s") })
		time.Sleep(3 * time.Second)
		from.kvctl("settings", "set", "max-value-bytes", "4MiB")
		from.load(exit.OK, `{"key":"large","value":"`+strings.Repeat("v", 2e6)+`"}`)
		interrupt(exit.ErrInterrupted)
		follower.Wait()

		to, restore := newSite(t, 1), []string{"backup", "restore", "--from", dir, "--at", "latest"}
		for _, keepsLimits := range []string{"--no-settings", "--if-absent"} {
			to.run(t.Context(), exit.Usage, "", append(restore, keepsLimits)...)
			to.wantLines("")
			to.kvctl("cluster", "status", "--check")
		}
		to.kvctl(append(restore, "--prefix", "small")...)
		to.kvctl("del", "small")

		to.kvctl(restore...)
		to.wantLines(from.kvctl("export"))
		to.wantSetting("max-value-bytes", "1048576")
	})
}

func TestARestoreAcceptsWhatAnEarlierLimitAllowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to, dir := newSite(t, 1), newSite(t, 1), t.TempDir()
		from.kvctl("settings", "set", "max-value-bytes", "4MiB")
		from.load(exit.OK, `{"db":1,"key":"a long key","list":["`+strings.Repeat("v", 2e6)+`"]}`)
		from.kvctl("settings", "set", "max-value-bytes", "100")
		from.kvctl("backup", "create", "--to", dir)

		to.kvctl("settings", "set", "max-key-bytes", "4")
		to.kvctl("backup", "restore", "--from", dir)
		to.wantLines(from.kvctl("export"))
		to.wantSetting("max-value-bytes", "100")
		to.wantSetting("max-key-bytes", "4")
	})
}

func TestARestoreRaisesALimitToTheSettingOfTheBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to, dir := newSite(t, 1), newSite(t, 1), t.TempDir()
		from.kvctl("settings", "set", "max-value-bytes", "4MiB")
		from.load(exit.OK, `{"key":"large","value":"`+strings.Repeat("v", 2e6)+`"}`)
		from.kvctl("backup", "create", "--to", dir)

		_, stderr := to.outputs(t.Context(), exit.OK, "", "backup", "restore", "--from", dir)
		if !strings.Contains(stderr, "raised max-value-bytes from 1048576 to 4194304") {
			t.Errorf("a killed restore would leave another limit than the backup's:\n%s", stderr)
		}
		to.wantSetting("max-value-bytes", "4194304")
	})
}
