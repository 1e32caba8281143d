package lifecycle

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// The level changes while the node runs, says what it was, and shows in the log
// whichever way it goes; what is no level changes nothing.
func TestLogLevelChangesWhileTheNodeRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var level slog.LevelVar
		var out nodetest.LogBuffer
		c := nodetest.New(t, nodetest.Options{
			Nodes: 1, LogLevel: &level,
			Logger: slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: &level})),
		})
		if err := c.Servers[0].Start(); err != nil {
			t.Fatal(err)
		}
		conn := c.Conn(0)
		defer conn.Close()
		admin := adminv1.NewAdminClient(conn)
		changes := func() int { return strings.Count(out.String(), "the log level was changed") }
		was, logged := "info", 0
		for _, to := range []string{"", "debug", "", "error", "WARN", "error", "error", "info", "info"} {
			resp, err := admin.LogLevel(t.Context(), &adminv1.LogLevelRequest{Level: to})
			if err != nil {
				t.Fatalf("%q: %v", to, err)
			}
			want := strings.ToLower(to)
			if to == "" {
				want = was
			}
			if want != was {
				logged++
			}
			if resp.GetLevel() != want || resp.GetWas() != was || level.Level().String() != strings.ToUpper(want) {
				t.Errorf("%q: %v, %s in force; want %s after %s", to, resp, level.Level(), want, was)
			}
			if got := changes(); got != logged {
				t.Errorf("%q after %q: %d changes are logged, want %d", to, was, got, logged)
			}
			was = want
		}
		_, err := admin.LogLevel(t.Context(), &adminv1.LogLevelRequest{Level: "loud"})
		if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), `"loud" is not debug, info, warn or error`) {
			t.Error(err)
		}
		if level.Level() != slog.LevelInfo || changes() != logged {
			t.Errorf("a refused change has an effect: %s", level.Level())
		}
	})
}

// A node whose log is somebody else's says so.
func TestLogLevelMayBeFixed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.New(t, nodetest.Options{Nodes: 1})
		if err := c.Servers[0].Start(); err != nil {
			t.Fatal(err)
		}
		conn := c.Conn(0)
		defer conn.Close()
		_, err := adminv1.NewAdminClient(conn).LogLevel(t.Context(), &adminv1.LogLevelRequest{})
		if err == nil || !strings.Contains(err.Error(), "fixed log level") {
			t.Error(err)
		}
	})
}

// Equal replicas verify as equal under load; what was changed behind their backs
// in one of them is found, and nothing else is blamed.
func TestVerifyFindsWhatWasPlantedInOneReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 2})
		stop := make(chan struct{})
		var load sync.WaitGroup
		defer load.Wait()
		defer close(stop)
		for i := range 3 {
			client := c.Client(t, i)
			load.Go(func() {
				for n := 0; ; n++ {
					select {
					case <-stop:
						return
					case <-time.After(5 * time.Millisecond):
						client.MustPut(fmt.Sprintf("key%d", n%50), fmt.Sprint(i, n))
					}
				}
			})
		}
		time.Sleep(time.Second)
		for _, shard := range []shardmap.ShardID{1, 2, 3} {
			found := c.Hashes(t, shard, 1)
			for name, v := range found {
				if v.GetIndex() != found["n1"].GetIndex() || v.GetHash() != found["n1"].GetHash() || v.GetKeys() < 3 {
					t.Errorf("shard %d on %s: %v; n1: %v", shard, name, v, found["n1"])
				}
			}
		}

		victim := c.Servers[1]
		if err := victim.Stop(); err != nil {
			t.Fatal(err)
		}
		slot := shardmap.SlotOf([]byte("planted"))
		err := victim.EditState(func(db *pebble.DB) error {
			return db.Set(state.DataKey(nil, slot, []byte("planted")), []byte("x"), pebble.NoSync)
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := victim.Start(); err != nil {
			t.Fatal(err)
		}
		c.AwaitServed(t)
		rec, _ := c.Servers[0].Node().Map().Lookup(slot)
		for _, shard := range []shardmap.ShardID{1, 2, 3} {
			found := c.Hashes(t, shard, 2)
			if found["n1"].GetIndex() != found["n2"].GetIndex() || found["n1"].GetHash() != found["n3"].GetHash() {
				t.Errorf("shard %d: %v", shard, found)
			}
			if differs := found["n2"].GetHash() != found["n1"].GetHash(); differs != (shard == rec.Shard) {
				t.Errorf("shard %d: n2 differs: %t, and it was changed in shard %d", shard, differs, rec.Shard)
			}
		}
	})
}

func TestVerifyRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
		client := c.Client(t, 0)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		id := make([]byte, 16)
		watch := func(shard uint64, id []byte) error {
			stream, err := client.VerifyReplica(ctx, &adminv1.VerifyReplicaRequest{Shard: shard, Id: id})
			for err == nil {
				_, err = stream.Recv()
			}
			return wire.ErrorFromStatus(err, wire.Unsent)
		}
		propose := func(index int, shard uint64, id []byte) error {
			_, err := c.Client(t, index).ProposeVerify(ctx, &adminv1.ProposeVerifyRequest{Shard: shard, Id: id})
			return wire.ErrorFromStatus(err, wire.MaybeSent)
		}
		follower := (c.Leader(2).Index + 1) % 3
		nodetest.Await(t, "the follower knows its leader", func() bool {
			g, _ := c.Servers[follower].Node().Store().Group(2)
			_, known := g.Leader()
			return known
		})
		for _, c := range []struct {
			name string
			err  error
			want kverr.Kind
		}{
			{"a short id", watch(2, id[1:]), kverr.Invalid},
			{"a shard that is not here", watch(9, id), kverr.Invalid},
			{"proposed with a short id", propose(0, 2, id[1:]), kverr.Invalid},
			{"proposed for a shard that is not here", propose(0, 9, id), kverr.NotLeader},
			{"proposed to a follower", propose(follower, 2, id), kverr.NotLeader},
			{"an entry that never comes", watch(2, id), kverr.Deadline},
		} {
			if got := kverr.KindOf(c.err); got != c.want {
				t.Errorf("%s: %v (%v), want %v", c.name, got, c.err, c.want)
			}
		}
	})
}
