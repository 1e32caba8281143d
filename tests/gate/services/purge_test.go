package services

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	dataShard = 2
	settle    = 5 * time.Second
)

var secret = []byte("correct horse battery staple")

type purgeCluster struct {
	*nodetest.Cluster
	t  *testing.T
	kv *client.Client
}

func withPurgeCluster(t *testing.T, o nodetest.Options, test func(*testing.T, purgeCluster)) {
	synctest.Test(t, func(t *testing.T) {
		o.Shards = 1
		c := purgeCluster{Cluster: nodetest.Start(t, o), t: t}
		var err error
		c.kv, err = client.Open(t.Context(), "kv://n1.test:7401", client.WithDialer(c.Dial))
		c.must(err)
		defer c.kv.Close()
		c.set("previous-values", "*")
		test(t, c)
	})
}

func (c purgeCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c purgeCluster) set(name, value string) {
	c.t.Helper()
	_, err := c.SetSetting(c.t.Context(), name, value)
	c.must(err)
}

func (c purgeCluster) put(key string, value []byte) uint64 {
	c.t.Helper()
	r, err := c.kv.Put(c.t.Context(), key, value)
	c.must(err)
	return r.Version
}

func (c purgeCluster) remove(key string) {
	c.t.Helper()
	_, err := c.kv.Delete(c.t.Context(), key)
	c.must(err)
}

func (c purgeCluster) purge() error {
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*settle)
	defer cancel()
	return c.PurgeHistory(ctx)
}

func (c purgeCluster) follower() *nodetest.Server {
	for _, s := range c.Servers {
		if s != c.Leader(dataShard) && s != c.Leader(shardmap.SystemShard) {
			return s
		}
	}
	panic("every node leads")
}

func (c purgeCluster) crashAll() {
	for _, s := range c.Servers {
		s.Crash(0, nil)
	}
}

func (c purgeCluster) startAll() {
	for _, s := range c.Servers {
		if !s.Up() {
			c.must(s.Start())
		}
	}
	c.must(c.AwaitLeaders(c.t.Context()))
}

// wantReplay checks every node. One that must not replay the key has to report a gap.
func (c purgeCluster) wantReplay(when, key string, after uint64, fromTime, want bool) {
	c.t.Helper()
	for _, s := range c.Running() {
		got, err := s.Replays(c.t.Context(), key, after, fromTime)
		for began := time.Now(); err != nil && !errors.Is(err, kverr.Compacted) && time.Since(began) < settle; {
			time.Sleep(10 * time.Millisecond)
			got, err = s.Replays(c.t.Context(), key, after, fromTime)
		}
		if got != want || !want && !errors.Is(err, kverr.Compacted) {
			c.t.Errorf("%s: %s replays %q: %t, want %t; error: %v", when, s.Name, key, got, want, err)
		}
	}
}

func (c purgeCluster) wantInFiles(when string, want bool) {
	c.t.Helper()
	for _, s := range c.Running() {
		s.Node().Store().Engine().History().Sync()
		disk, found := s.Image(), false
		names, _ := disk.List("/data/store/history") // it may not exist
		for _, name := range names {
			f, err := disk.Open("/data/store/history/" + name)
			c.must(err)
			contents, err := io.ReadAll(f)
			c.must(errors.Join(err, f.Close()))
			found = found || bytes.Contains(contents, secret)
		}
		if found != want {
			c.t.Errorf("%s: the files of %s have the secret: %t", when, s.Name, found)
		}
	}
}

func TestHF10_TurningTheHistoryOffLasts(t *testing.T) {
	withPurgeCluster(t, nodetest.Options{}, func(t *testing.T, c purgeCluster) {
		c.follower().Crash(0, nil)
		put := c.put("secret", secret)
		c.remove("secret")
		c.set("history-keep", "0")
		c.startAll()
		c.wantReplay("after a node has returned", "secret", put-1, false, false)
		c.set("history-keep", "24h")
		c.crashAll()
		c.startAll()
		c.wantReplay("after a power cut", "secret", put-1, false, false)
		c.wantReplay("as a previous value", "secret", put, false, false)
		time.Sleep(settle)
		c.wantInFiles("after a power cut", false)
	})
}

func TestHF10_TurningTheHistoryOffAgainPurgesAgain(t *testing.T) {
	withPurgeCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c purgeCluster) {
		c.set("history-keep", "0")
		put := c.put("secret", secret)
		c.remove("secret")
		c.set("history-keep", "0")
		c.set("history-keep", "24h")
		c.wantReplay("with the history on", "secret", put-1, false, false)
	})
}

func TestHF10_APurgeIsCompleteOnlyWhenNoNodeCanReturnTheValue(t *testing.T) {
	withPurgeCluster(t, nodetest.Options{}, func(t *testing.T, c purgeCluster) {
		put, absent := c.put("secret", secret), c.follower()
		time.Sleep(time.Minute) // every node flushes the secret
		c.wantInFiles("before the purge", true)
		absent.Crash(0, nil)
		c.remove("secret")
		if err := c.purge(); err == nil || !strings.Contains(err.Error(), absent.Name) {
			t.Errorf("while %s is down: %v", absent.Name, err)
		}
		c.startAll()
		c.wantReplay("after the node has returned", "secret", put-1, false, false)

		c.must(c.purge())
		c.wantInFiles("after the purge", false)
		c.crashAll()
		for _, s := range c.Servers { // alone, it cannot replay its log
			c.must(s.Start())
			if s.Holds("secret", secret) {
				t.Errorf("a weak read on %s returns the secret", s.Name)
			}
			c.wantReplay("alone after a power cut", "secret", put-1, false, false)
			s.Crash(0, nil)
		}
	})
}

func TestHF10_APurgeWaitsForALaggingReplica(t *testing.T) {
	withPurgeCluster(t, nodetest.Options{}, func(t *testing.T, c purgeCluster) {
		c.put("secret", secret)
		time.Sleep(settle)
		slow := c.follower()
		slow.HangApply()
		c.remove("secret")
		if err := c.purge(); err == nil || !strings.Contains(err.Error(), "catching up") {
			t.Errorf("while %s applies nothing: %v", slow.Name, err)
		}
		slow.Unhang()
		c.must(c.purge())
	})
}

func TestHF10_APurgeKeepsLaterChangesAndRunningWatches(t *testing.T) {
	withPurgeCluster(t, nodetest.Options{}, func(t *testing.T, c purgeCluster) {
		last := c.put("first", secret)
		purged := make(chan error, 1)
		go func() { purged <- c.purge() }()
		time.Sleep(100 * time.Millisecond) // it has read the versions, and is not recorded yet
		received := 0
		for ch, err := range c.kv.Watch(t.Context(), client.All()) {
			c.must(err)
			if received += len(ch.Events); received == 30 {
				break
			}
			c.put(fmt.Sprint("later", received), []byte("kept"))
			time.Sleep(100 * time.Millisecond)
		}
		c.must(<-purged)
		c.crashAll()
		c.startAll()
		c.wantInFiles("after the purge", false)
		c.wantReplay("from the file that had the secret", "later0", last, false, true)
	})
}

func TestHF10_ASlowReaderGetsNoQueuedChange(t *testing.T) {
	withPurgeCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c purgeCluster) {
		conn, err := grpc.NewClient("passthrough:///"+c.Servers[0].Address(), grpc.WithContextDialer(c.Dial),
			grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10))
		c.must(err)
		defer conn.Close()
		stream, err := kvv1.NewWatchesClient(conn).Stream(t.Context())
		c.must(err)
		c.must(stream.Send(&kvv1.WatchCommands{Creates: []*kvv1.WatchCreate{{
			Ranges: []*kvv1.WatchRange{{}}, Arcs: []*kvv1.WatchArc{{Slots: &kvv1.Arc{To: shardmap.Slots}}},
		}}}))
		for i := range 12 { // more than the connection takes, and less than the queue
			c.put(fmt.Sprint("filler", i), make([]byte, 64<<10))
			time.Sleep(100 * time.Millisecond)
		}
		c.put("secret", secret)
		c.remove("secret")
		c.must(c.purge())
		for {
			frame, err := stream.Recv()
			if err != nil && strings.Contains(err.Error(), "purged") {
				return
			}
			c.must(err)
			for _, e := range frame.Events {
				if e.Ended != nil || e.Set != nil && bytes.Equal(e.Set.Changes[0].Value, secret) {
					t.Fatalf("the reader got %v", e)
				}
			}
		}
	})
}

func TestHF10_APurgeIncludesAnUnavailableShard(t *testing.T) {
	withPurgeCluster(t, nodetest.Options{Nodes: 7}, func(t *testing.T, c purgeCluster) {
		put := c.put("secret", secret)
		c.remove("secret")
		time.Sleep(time.Second)
		for _, s := range c.Servers {
			if groups := s.Node().Store().Groups(); len(groups) == 1 && groups[0].Shard() == dataShard {
				s.Crash(0, nil)
			}
		}
		if err := c.purge(); err == nil || !strings.Contains(err.Error(), "[2] are unavailable") {
			t.Fatalf("without a quorum: %v", err)
		}
		c.startAll()
		time.Sleep(settle)
		if got, err := c.Leader(dataShard).Replays(t.Context(), "secret", put-1, false); !errors.Is(err, kverr.Compacted) {
			t.Errorf("the secret is replayed: %t, %v", got, err)
		}
		c.must(c.purge())
	})
}
