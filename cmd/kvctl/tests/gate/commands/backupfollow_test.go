package commands

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	agekeys "filippo.io/age"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/followed"
	"github.com/ringfort/ringfort/node/nodetest"
)

// follow starts kvctl backup follow. stop interrupts it, and returns its messages.
func (s site) follow(code int, dir string, flags ...string) (stop func() string) {
	ctx, interrupt := context.WithCancelCause(s.Context())
	said := make(chan string, 1)
	go func() {
		_, stderr := s.outputs(ctx, code, "", append([]string{"backup", "follow", "--to", dir, "--every", "5s"}, flags...)...)
		said <- stderr
	}()
	time.Sleep(3 * time.Second)
	return func() string {
		interrupt(exit.ErrInterrupted)
		return <-said
	}
}

func TestBS10_FollowNoticesWritesThatTheClusterHasLost(t *testing.T) {
	for _, c := range []struct{ rollsBack, keepsRunning, writesAgain bool }{
		{true, false, true}, {true, false, false}, {true, true, true}, {true, true, false}, {false, false, true}, {false, true, true},
	} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, dir := newSite(t, 2), t.TempDir()
				node := s.cluster.Servers[0]
				s.kvctl("put", "{k}", "kept")
				s.must(nil, node.Stop())
				image := node.Image()
				s.must(nil, node.Start())
				s.must(nil, s.cluster.AwaitLeaders(t.Context()))
				stop := s.follow(exit.OK, dir)
				s.kvctl("put", "{k}", "lost")
				time.Sleep(5 * time.Second)
				if !c.keepsRunning {
					stop()
				}
				s.must(nil, node.Stop())
				if time.Sleep(10 * time.Second); c.rollsBack {
					node.SetImage(image)
				}
				s.must(nil, node.Start())
				s.must(nil, s.cluster.AwaitLeaders(t.Context()))
				if c.writesAgain {
					s.kvctl("put", "{k}2", "new")
				}
				if !c.keepsRunning {
					stop = s.follow(exit.OK, dir)
				}
				time.Sleep(15 * time.Second)
				if said := stop(); strings.Contains(said, "has a gap") != c.rollsBack {
					t.Errorf("follow said:\n%s", said)
				}
				for _, into := range []string{"before-prune", "after-prune"} {
					s.kvctl("backup", "restore", "--from", dir, "--at", "latest", "--prefix", "{k}", "--into-prefix", into)
					if got, want := s.kvctl("get", into), s.kvctl("get", "{k}"); got != want {
						t.Errorf("%s: restored %q, but the cluster has %q", into, got, want)
					}
					s.kvctl("backup", "create", "--to", dir)
					s.kvctl("backup", "prune", "--from", dir, "--keep-last", "1")
				}
			})
		})
	}
}

func TestBS5_FollowKeepsEncryptingInAnEmptiedDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := siteOf(t, nodetest.Options{Nodes: 1, Shards: 1})
		dir := filepath.Join(t.TempDir(), "backups")
		//lint:ignore SA1019 Users have X25519 keys, which must keep working.
		key, err := agekeys.GenerateX25519Identity()
		s.must(nil, err)
		s.kvctl("backup", "create", "--to", dir, "--to-key", key.Recipient().String())
		s.kvctl("backup", "create", "--to", t.TempDir(), "--no-encryption") // the cluster forgets the key
		s.follow(exit.OK, dir)()
		s.must(nil, os.RemoveAll(dir))
		if said := s.follow(exit.Usage, dir)(); !strings.Contains(said, "--no-encryption") {
			t.Error(said)
		}
		s.run(t.Context(), exit.Usage, "", "backup", "create", "--to", dir)
		s.follow(exit.OK, dir, "--no-encryption")()
		s.must(nil, os.RemoveAll(dir))
		if said := s.follow(exit.OK, dir)(); !strings.Contains(said, "new location without encryption") {
			t.Error(said)
		}
	})
}

func TestACopyWithoutItsNewestPackNamesATimeThatWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := newSite(t, 1), t.TempDir()
		packs := func() []string {
			names, err := filepath.Glob(filepath.Join(dir, "packs", "*"))
			s.must(nil, err)
			return names
		}
		stop := s.follow(exit.OK, dir)
		s.kvctl("put", "k", "copied")
		time.Sleep(10 * time.Second)
		copied := packs()
		s.kvctl("put", "k", "late")
		stop()
		for _, name := range packs() {
			if !slices.Contains(copied, name) {
				s.must(nil, os.Remove(name))
			}
		}
		_, said := s.outputs(t.Context(), exit.Unhealthy, "", "backup", "restore", "--from", dir, "--at", "latest", "--prefix", "k")
		_, advice, found := strings.Cut(said, "--at ")
		if !found || strings.Contains(said, "new backup") {
			t.Fatal(said)
		}
		s.kvctl("backup", "restore", "--from", dir, "--at", strings.Fields(advice)[0], "--prefix", "k", "--overwrite")
		if got := s.kvctl("get", "k"); !strings.HasPrefix(got, "copied") {
			t.Errorf("restored %q", got)
		}
	})
}

// Mounting needs privileges, so the test only makes kvctl remember a mount point.
func TestBS5_NothingStartsOnAnEmptyMountPoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, mountPoint := newSite(t, 1), t.TempDir()
		dir := filepath.Join(mountPoint, "shop")
		earlier := followed.Registry{Getenv: func(string) string { return s.home + "/config.json" }}
		s.must(nil, earlier.Save(dir, followed.Directory{MountPoint: mountPoint}))
		s.follow(exit.Conflict, dir)()
		s.run(t.Context(), exit.Conflict, "", "backup", "create", "--to", dir)
		link := filepath.Join(t.TempDir(), "link")
		s.must(nil, os.Symlink(mountPoint, link))
		s.run(t.Context(), exit.Conflict, "", "backup", "create", "--to", filepath.Join(link, "shop"))
		s.must(nil, earlier.Save(link, followed.Directory{MountPoint: mountPoint}))
		s.run(t.Context(), exit.Conflict, "", "backup", "create", "--to", mountPoint)
		if entries, err := os.ReadDir(mountPoint); err != nil || len(entries) > 0 {
			t.Errorf("the mount point has %v (%v)", entries, err)
		}
		s.kvctl("backup", "create", "--to", dir, "--new-location")
		s.follow(exit.OK, dir)()
	})
}
