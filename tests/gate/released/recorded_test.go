package released

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
)

// recording is a cluster in testdata/*/migration. Its nodes run in virtual time, from the moment at which
// it was recorded, so that its request IDs and TTLs have not expired.
type recording struct {
	*nodetest.Cluster
	t *testing.T
}

const (
	httpAddress  = "n1.test:7601"
	redisAddress = "n1.test:7701"
)

// withRecording runs a test with nodes that have not been started.
func withRecording(t *testing.T, name string, o nodetest.Options, test func(*testing.T, recording)) {
	dir := unpacked(t, filepath.Join("testdata", name+".tar.gz"))
	var state struct {
		Nodes []struct {
			Listen    string
			StartedAt time.Time `json:"started_at"`
		}
	}
	harness.Check(t, json.Unmarshal([]byte(readFile(t, filepath.Join(dir, "cluster.json"))), &state))
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(state.Nodes[0].StartedAt.Add(time.Minute)))
		o.Nodes, o.Logger = len(state.Nodes), nodetest.Logger()
		o.Configure = func(i int, c *config.Config) {
			if o.Nodes > 1 { // they find each other by the recorded addresses
				c.Listen, c.Advertise = state.Nodes[i].Listen, state.Nodes[i].Listen
			} else {
				c.HTTPListen, c.RedisListen = httpAddress, redisAddress
			}
		}
		r := recording{nodetest.New(t, o), t}
		for _, s := range r.Servers {
			disk, err := loadDisk(filepath.Join(dir, s.Name))
			harness.Check(t, err)
			s.SetImage(disk)
		}
		test(t, r)
	})
}

// secure returns the options for a recording with access control. It has no keys, so the cluster gets a new CA.
func secure(t *testing.T) nodetest.Options {
	return nodetest.Options{Certs: testcert.Dir(t, []string{"n1.test"}, []string{nodetest.Root, "guest"})}
}

// loadDisk returns a disk on which the contents of a directory are durable.
func loadDisk(dir string) (*vfs.MemFS, error) {
	disk := vfs.NewCrashableMem()
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			return disk.MkdirAll("/"+path, 0o700)
		}
		return vfs.CopyAcrossFS(vfs.Default, filepath.Join(dir, path), disk, "/"+path)
	})
	if err != nil {
		return nil, fmt.Errorf("load %s: %w", dir, err)
	}
	return disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: nodetest.Rand(0)}), nil
}

func (r recording) migrated() bool {
	for _, s := range r.Running() {
		if s.Node().Map().Level() != shardmap.OldestLevel {
			return false
		}
	}
	return true
}

// migrate starts all nodes, and waits until they serve.
func (r recording) migrate() {
	r.t.Helper()
	nodetest.StartNodes(r.t, r.Servers...)
	r.awaitMigration()
}

func (r recording) awaitMigration() {
	r.t.Helper()
	nodetest.Await(r.t, "the cluster is migrated", r.migrated)
	r.AwaitServed(r.t)
}

// kv connects to n1.
func (r recording) kv() kvv1.KVClient {
	conn := r.Conn(0)
	r.t.Cleanup(func() { harness.Check(r.t, conn.Close()) })
	return kvv1.NewKVClient(conn)
}

// wantValue checks keys of database 0.
func (r recording) wantValue(want string, keys ...string) {
	r.t.Helper()
	kv := r.kv()
	for _, key := range keys {
		if got, err := kv.Get(r.t.Context(), &kvv1.GetRequest{Key: []byte(key)}); err != nil || string(got.GetValue()) != want {
			r.t.Errorf("%q is %q, want %q; error: %v", key, got.GetValue(), want, err)
		}
	}
}
