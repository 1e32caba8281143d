package commands

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	agekeys "filippo.io/age"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cli"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/nodetest"
)

// inDirectories lets nodes back up to real directories.
func inDirectories(int) backupjob.Environment {
	return backupjob.Environment{Open: func(location string) (locations.Storage, error) { return locations.Dir(location), nil }}
}

// try runs a command whose exit code is not known beforehand, and returns that with all its output.
func (s site) try(args ...string) (code int, said string) {
	var output bytes.Buffer
	code = cli.Run(s.Context(), cli.System{
		Args: append(args, "--endpoints", s.cluster.Servers[0].Address()), Dial: s.cluster.Dial,
		Stdin: strings.NewReader(""), Stdout: &output, Stderr: &output,
		Getenv: func(name string) string { return map[string]string{"RINGFORT_CONFIG": s.home + "/config.json"}[name] },
	})
	return code, output.String()
}

func (s site) newBackupKey() (private backup.Keys, public string) {
	//lint:ignore SA1019 Users have X25519 keys, which must keep working.
	key, err := agekeys.GenerateX25519Identity()
	s.must(nil, err)
	return backup.Keys{key}, key.Recipient().String()
}

// restoredValues is the target of a restore.
type restoredValues struct {
	mu     sync.Mutex
	values map[string]string
}

func (r *restoredValues) Put(_ context.Context, key string, value []byte, _ restores.Expiry) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.values[key] = string(value)
	return nil
}

func (r *restoredValues) Delete(_ context.Context, key string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.values, key)
	return nil
}

// restoreLatest returns the newest backup of a directory, with all changes after it.
func restoreLatest(ctx context.Context, dir string, keys backup.Keys) (map[string]string, error) {
	from := locations.Dir(dir)
	newest, err := backup.Find(ctx, from, "")
	if err != nil {
		return nil, err
	}
	past, err := backup.FindPast(ctx, from, newest, backup.Latest)
	if err != nil {
		return nil, err
	}
	restored := &restoredValues{values: make(map[string]string)}
	_, err = restores.Restore(ctx, past, from, keys, restored, restores.RestoreOptions{})
	return restored.values, err
}

// recordThreeShards leaves two backups and their changes in a directory, and returns the cluster's values.
// Since the second backup, one shard has new values, one has new versions only, and one is untouched.
func (s site) recordThreeShards(dir string, flags ...string) map[string]string {
	values := make(map[string]string)
	put := func(key, value string) {
		s.must(s.kv.Put(s.Context(), key, []byte(value)))
		values[key] = value
		time.Sleep(6 * time.Second) // into a segment of its own
	}
	changing, rewritten := s.cluster.KeyOf(2), "{"+s.cluster.KeyOf(3)+"}temporary"
	put(s.cluster.KeyOf(3), "constant")
	put(s.cluster.KeyOf(4), "constant")
	stop := s.follow(exit.OK, dir, flags...)
	put(changing, "first")
	s.kvctl("backup", "create", "--to", dir)
	put(rewritten, "gone")
	s.kvctl("del", rewritten)
	delete(values, rewritten)
	put(changing, "second")
	put(changing, "third")
	stop()
	time.Sleep(time.Second) // a damaged segment of the same instant might follow the next backup
	return values
}

// damageOneFile flips a bit of any file, truncates it or deletes it.
func (s site) damageOneFile(dir string, rng *rand.Rand) (name, how string) {
	var names []string
	s.must(nil, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			names = append(names, name)
		}
		return err
	}))
	name = names[rng.IntN(len(names))]
	path := filepath.Join(dir, name)
	data, err := os.ReadFile(path)
	s.must(nil, err)
	how = []string{"flipped", "flipped", "truncated", "deleted"}[rng.IntN(4)]
	switch how {
	case "flipped":
		data[rng.IntN(len(data))] ^= 1 << rng.IntN(8)
		s.must(nil, os.WriteFile(path, data, 0o600))
	case "truncated":
		s.must(nil, os.Truncate(path, rng.Int64N(int64(len(data)))))
	case "deleted":
		s.must(nil, os.Remove(path))
	}
	return name, how
}

func TestBS12_DamageToAnyFileIsNamedOrRepaired(t *testing.T) {
	seeds := testtier.Pick[uint64](t, 10, 20, 200)
	for i, way := range []string{"plain", "encrypted", "on nodes"} {
		t.Run(way, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, intact := siteOf(t, nodetest.Options{Nodes: 1, Shards: 3, Backups: inDirectories}), t.TempDir()
				keys, public := s.newBackupKey()
				source := s.recordThreeShards(intact, map[string][]string{"encrypted": {"--to-key", public}}[way]...)
				for seed := range seeds {
					dir := t.TempDir()
					s.must(nil, os.CopyFS(dir, os.DirFS(intact)))
					name, how := s.damageOneFile(dir, rand.New(rand.NewPCG(seed, uint64(i))))
					damage := fmt.Sprintf("seed %d has %s %s", seed, how, name)

					code, said := s.try("backup", "verify", "--from", dir)
					restored, err := restoreLatest(t.Context(), dir, keys)
					// Nothing refers to the newest segment, so without it the recording just ends earlier.
					shortened := how == "deleted" && strings.HasPrefix(name, "changes/")
					switch {
					case code == exit.OK && (err != nil || !shortened && !maps.Equal(restored, source)):
						t.Errorf("%s: verify succeeds, but the restore has %v (%v)", damage, restored, err)
					case code != exit.OK && (code != exit.Unhealthy || !strings.Contains(said, name) && !strings.Contains(said, "gap")):
						t.Errorf("%s: verify exits with %d: %s", damage, code, said)
					}

					s.kvctl("backup", "create", "--to", dir, fmt.Sprint("--on-nodes=", way == "on nodes"))
					s.kvctl("backup", "verify", "--from", dir)
					if restored, err := restoreLatest(t.Context(), dir, keys); err != nil || !maps.Equal(restored, source) {
						t.Errorf("%s: after a new backup, the restore has %v (%v)", damage, restored, err)
					}
				}
			})
		})
	}
}

// removeNth deletes one of the files in a directory of a location. A negative n counts from the last.
func (s site) removeNth(dir string, n int) {
	names, err := filepath.Glob(filepath.Join(dir, "*"))
	s.must(nil, err)
	s.must(nil, os.Remove(names[(n+len(names))%len(names)]))
}

func TestListFailsUnlessTheNewestBackupIsRestorable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := newSite(t, 1), t.TempDir()
		list := func(code int) { t.Helper(); s.run(t.Context(), code, "", "backup", "list", "--from", dir) }
		list(exit.NotFound)
		s.kvctl("put", "k", "old")
		s.kvctl("backup", "create", "--to", dir)
		s.removeNth(filepath.Join(dir, "packs"), 0)
		list(exit.Unhealthy)

		s.kvctl("put", "k", "new")
		stop := s.follow(exit.OK, dir)
		list(exit.OK) // only an older backup is damaged
		for _, value := range []string{"1", "2", "3"} {
			s.kvctl("put", "k", value)
			time.Sleep(5 * time.Second)
		}
		stop()
		s.removeNth(filepath.Join(dir, "changes"), -3)
		list(exit.Unhealthy)
	})
}

func TestAGapAfterTheNewestBackupFailsListAndVerify(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := siteOf(t, nodetest.Options{Nodes: 1, Shards: 1}), t.TempDir()
		s.kvctl("settings", "set", "history-keep", "0")
		s.follow(exit.OK, dir)()
		for range 12 { // more than the history in memory holds
			s.must(s.kv.Put(t.Context(), "k", make([]byte, 512<<10)))
			time.Sleep(time.Second)
		}
		s.follow(exit.OK, dir)()
		s.removeNth(filepath.Join(dir, "backups"), -1) // it had ended the gap
		for _, command := range []string{"list", "verify", "verify --all"} {
			s.run(t.Context(), exit.Unhealthy, "", append(strings.Fields("backup "+command), "--from", dir)...)
		}
	})
}
