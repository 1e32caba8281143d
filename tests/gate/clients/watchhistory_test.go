package clients

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/history/watchhistory"
)

// wantChanges fails unless a watch from the token begins with these puts, in any order.
func (a application) wantChanges(token client.Token, want ...string) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(a.t.Context(), time.Minute)
	defer cancel()
	var got []string
	for ch, err := range a.Watch(ctx, client.All(), client.From(token)) {
		if err != nil {
			a.t.Fatalf("the watch ended after %q: %v", got, err)
		}
		for _, e := range ch.Events {
			got = append(got, e.Key+"="+string(e.Value))
		}
		if len(got) >= len(want) {
			break
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		a.t.Errorf("the watch delivered %q, want %q", got, want)
	}
}

func stopGracefully(t *testing.T, servers ...*nodetest.Server) {
	t.Helper()
	for _, s := range servers {
		if err := s.Stop(); err != nil {
			t.Fatal(err)
		}
	}
}

// withoutHistoryFiles leaves the change buffers as the only history.
func withoutHistoryFiles(_ int, c *config.Config) { c.HistoryKeep = 0 }

func TestV2_AGracefulRestartKeepsTheWatchHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Configure: withoutHistoryFiles})
		app := openApplication(t, c)
		_, token := app.scan()
		app.put("a", "1")
		app.put("b", "2")
		for _, key := range []string{"c", "d"} { // the second stop saves what the first start loaded
			stopGracefully(t, c.Servers...)
			nodetest.StartNodes(t, c.Servers...)
			app.put(key, "3")
		}
		app.wantChanges(token, "a=1", "b=2", "c=3", "d=3")
	})
}

// loneNode is a cluster of one node, with one write after the token.
type loneNode struct {
	*nodetest.Server
	app   application
	token client.Token
	file  string // of the saved history
}

func startLoneNode(t *testing.T, o nodetest.Options) *loneNode {
	n := new(loneNode)
	var file atomic.Pointer[string]
	tune := o.Tune
	o.Logger, o.Nodes, o.Shards, o.Configure = nodetest.Logger(), 1, 1, withoutHistoryFiles
	o.Tune = func(i int, o *raftstore.Options) {
		file.Store(new(o.FS.PathJoin(o.Dir, watchhistory.Name)))
		if tune != nil {
			tune(i, o)
		}
	}
	c := nodetest.Start(t, o)
	n.Server, n.app, n.file = c.Servers[0], openApplication(t, c), *file.Load()
	_, n.token = n.app.scan()
	n.app.put("a", "1")
	return n
}

// stopAndRead stops the node and returns its saved history.
func (n *loneNode) stopAndRead(t *testing.T) []byte {
	t.Helper()
	stopGracefully(t, n.Server)
	f, err := n.Image().Open(n.file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	data, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// startWith starts the node with data in place of its saved history.
func (n *loneNode) startWith(t *testing.T, data []byte) {
	t.Helper()
	disk := n.Image()
	f, err := disk.Create(n.file, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write(data); err != nil {
		t.Fatal(err)
	}
	n.SetImage(disk)
	nodetest.StartNodes(t, n.Server)
}

func TestV2_ADoubtfulWatchHistoryIsDropped(t *testing.T) {
	for name, restart := range map[string]func(*testing.T, *loneNode){
		"a later crash": func(t *testing.T, n *loneNode) {
			n.startWith(t, n.stopAndRead(t))
			n.Crash(0, nil)
			nodetest.StartNodes(t, n.Server)
		},
		"the file is older than the state": func(t *testing.T, n *loneNode) {
			old := n.stopAndRead(t)
			nodetest.StartNodes(t, n.Server)
			n.app.put("b", "2")
			stopGracefully(t, n.Server)
			n.startWith(t, old)
		},
		"the state is older than the file": func(t *testing.T, n *loneNode) {
			stopGracefully(t, n.Server)
			old := n.Image()
			nodetest.StartNodes(t, n.Server)
			n.app.put("b", "2")
			newer := n.stopAndRead(t)
			n.SetImage(old)
			n.startWith(t, newer)
		},
		"a flipped bit": func(t *testing.T, n *loneNode) {
			data := n.stopAndRead(t)
			data[len(data)-1] ^= 1
			n.startWith(t, data)
		},
		"stale data is allowed": func(t *testing.T, n *loneNode) {
			stopGracefully(t, n.Server)
			n.Configure(func(c *config.Config) { c.AllowStaleData = true })
			nodetest.StartNodes(t, n.Server)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startLoneNode(t, nodetest.Options{})
				restart(t, n)
				n.app.wantCompacted("after the restart", n.token)
			})
		})
	}
}

// shrinkingDisk reports little free space once it is told to.
type shrinkingDisk struct {
	vfs.FS
	low *atomic.Bool
}

func (d shrinkingDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	usage := vfs.DiskUsage{TotalBytes: 1 << 30, AvailBytes: 1 << 30}
	if d.low.Load() {
		usage.AvailBytes = 50 << 20
	}
	return usage, nil
}

func TestAStopSucceedsWithoutSavingTheWatchHistory(t *testing.T) {
	var low atomic.Bool
	failWrites := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWrite && strings.HasSuffix(op.Path, watchhistory.Name) {
			return errorfs.ErrInjected
		}
		return nil
	})
	for name, o := range map[string]nodetest.Options{
		"a write fails": {WrapDisk: func(_ int, disk vfs.FS) vfs.FS { return errorfs.Wrap(disk, failWrites) }},
		"disk space is low": {
			WrapDisk: func(_ int, disk vfs.FS) vfs.FS { return shrinkingDisk{disk, &low} },
			Tune:     func(_ int, o *raftstore.Options) { o.BallastBytes = -1 },
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				low.Store(false)
				n := startLoneNode(t, o)
				low.Store(true)
				time.Sleep(2 * time.Second) // the node reads the free space every second
				stopGracefully(t, n.Server)
				nodetest.StartNodes(t, n.Server)
				n.app.wantCompacted("after the restart", n.token)
			})
		})
	}
}
