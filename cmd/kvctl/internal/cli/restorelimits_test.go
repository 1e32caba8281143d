package cli

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/internal/collection"
)

func (s site) wantSetting(name, want string) {
	s.Helper()
	if got := strings.TrimSpace(s.kvctl("settings", "get", name)); got != want {
		s.Errorf("%s is %s, want %s", name, got, want)
	}
}

func TestTheLargestStreamEntryIsRestoredAndImported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir, key := newSite(t, 1), t.TempDir(), strings.Repeat("k", 4096)
		args := [][]byte{[]byte("1-1")}
		for range 4 {
			args = append(args, []byte("f"), []byte(strings.Repeat("v", collection.MaxElementBytes/4-10)))
		}
		s.kvctl("settings", "set", "max-value-bytes", "5MiB")
		synctest.Wait()
		s.must(collectionclient.Run(t.Context(), s.kv, key, collection.NewCommand("xadd", args...)))
		s.kvctl("settings", "reset", "max-value-bytes")
		want := s.kvctl("export")
		s.kvctl("backup", "create", "--to", dir)

		s.kvctl("del", key)
		s.kvctl("backup", "restore", "--from", dir, "--if-absent")
		s.wantLines(want)
		s.kvctl("del", key)
		s.load(exitOK, want)
		s.wantLines(want)
	})
}

func TestARestoreAcceptsWhatALaterLimitAllowed(t *testing.T) {
	const small = `{"key":"small","value":"v"}` + "\n"
	synctest.Test(t, func(t *testing.T) {
		from, dir := newSite(t, 1), t.TempDir()
		from.load(exitOK, small)
		following, interrupt := context.WithCancelCause(t.Context())
		var follower sync.WaitGroup
		follower.Go(func() { from.run(following, exitOK, "", "backup", "follow", "--to", dir, "--every", "1s") })
		time.Sleep(3 * time.Second)
		from.kvctl("settings", "set", "max-value-bytes", "4MiB")
		from.load(exitOK, `{"key":"large","value":"`+strings.Repeat("v", 2e6)+`"}`)
		interrupt(errInterrupted)
		follower.Wait()

		to, restore := newSite(t, 1), []string{"backup", "restore", "--from", dir, "--at", "latest"}
		for _, keepsLimits := range []string{"--no-settings", "--if-absent"} {
			to.run(t.Context(), exitUsage, "", append(restore, keepsLimits)...)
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
		from.load(exitOK, `{"db":1,"key":"a long key","list":["`+strings.Repeat("v", 2e6)+`"]}`)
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
		from.load(exitOK, `{"key":"large","value":"`+strings.Repeat("v", 2e6)+`"}`)
		from.kvctl("backup", "create", "--to", dir)

		_, stderr := to.outputs(t.Context(), exitOK, "", "backup", "restore", "--from", dir)
		if !strings.Contains(stderr, "raised max-value-bytes from 1048576 to 4194304") {
			t.Errorf("a killed restore would leave another limit than the backup's:\n%s", stderr)
		}
		to.wantSetting("max-value-bytes", "4194304")
	})
}
