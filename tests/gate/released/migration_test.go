package released

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/auth/security"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/respclient"
)

const (
	// One secure node that was killed after it had written markedKeys.
	marked = "level3/migration/marked"
	// One node with three expiring keys, and 100 more that it has written ten times with a later expiration.
	expirations = "level5/migration/expirations"
	// Three nodes that were killed when two of them had been upgraded to 0.8.0.
	unfinished = "level7/migration/unfinished"
)

// markedKeys each have the value "value of KEY". The first one expires.
var markedKeys = []string{
	database.Marker + "expiring", "plain", database.Marker, database.Marker + "{a}", database.Marker + "{b}", database.Marker + "\xff\x01",
	string(database.Number(1).Store([]byte("k"))),
	database.Marker + "taken", string(database.Number(0).Store([]byte(database.Marker + "taken"))),
}

// wantMarkedKeys compares everything that is stored, in any database.
func (r recording) wantMarkedKeys() {
	t := r.t
	t.Helper()
	all, err := client.Open(t.Context(), r.Servers[0].Address(), client.WithDialer(r.Dial),
		client.WithTransportCredentials(credentials.NewTLS(r.TLS(nodetest.Root, 0))),
		client.WithDialOptions(grpc.WithPerRPCCredentials(database.Selection(database.All))))
	harness.Check(t, err)
	defer all.Close()
	got, want := make(map[string]string), make(map[string]string)
	for item, err := range all.Scan(t.Context(), client.All()) {
		harness.Check(t, err)
		got[item.Key] = string(item.Value)
	}
	for _, key := range markedKeys {
		want[string(database.Number(0).Store([]byte(key)))] = "value of " + key
	}
	if !maps.Equal(got, want) {
		t.Errorf("the stored keys are\n%q, want\n%q", got, want)
	}
}

func TestDB4_MarkedKeysStayInDatabase0(t *testing.T) {
	withRecording(t, marked, secure(t), func(t *testing.T, r recording) {
		r.migrate()
		r.wantMarkedKeys()
		for i, key := range markedKeys {
			got, err := r.kv().Get(t.Context(), &kvv1.GetRequest{Key: []byte(key)})
			left := time.Until(time.UnixMicro(int64(got.GetExpiresUs()))).Round(time.Hour)
			if err != nil || !got.GetFound() || (i == 0) != (left == 24*time.Hour) {
				t.Errorf("%q is %v, %v", key, got, err)
			}
		}
	})
}

// Only a sync changes what a power cut leaves, so one cut before each sync covers every step.
func TestDB4_TheMigrationSurvivesACrashAtEachStep(t *testing.T) {
	o := secure(t)
	for step, crashed := 1, true; crashed && !t.Failed(); step++ {
		var server *nodetest.Server
		var syncs atomic.Int64
		o.WrapDisk = func(_ int, disk vfs.FS) vfs.FS {
			return errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
				isSync := op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData
				if isSync && syncs.Add(1) == int64(step) {
					server.CutPowerNow(0, nil)
				}
				return nil
			}))
		}
		t.Run(fmt.Sprint("before sync ", step), func(t *testing.T) {
			withRecording(t, marked, o, func(t *testing.T, r recording) {
				server = r.Servers[0]
				nodetest.StartNodes(t, server)
				nodetest.Await(t, "the crash or the end of the migration", func() bool { return server.PowerCut() || r.migrated() })
				crashed = server.PowerCut()
				syncs.Store(int64(step)) // the next life is spared
				server.Crash(0, nil)
				r.migrate()
				r.wantMarkedKeys()
			})
		})
	}
}

// stallMigration starts a node that cannot search its own data shards, which it does through the network.
func (r recording) stallMigration() {
	r.Network.Cut(0, 0)
	nodetest.StartNodes(r.t, r.Servers...)
	time.Sleep(30 * time.Second)
}

func withStalledMigration(t *testing.T, test func(*testing.T, recording)) {
	withRecording(t, marked, secure(t), func(t *testing.T, r recording) {
		r.stallMigration()
		test(t, r)
	})
}

func TestDB4_TheMigrationWaitsForASilentShard(t *testing.T) {
	withStalledMigration(t, func(t *testing.T, r recording) {
		if r.migrated() {
			t.Fatal("the cluster was migrated although its shards could not be searched")
		}
		r.Network.Heal(0, 0)
		r.awaitMigration()
		r.wantMarkedKeys()
	})
}

func TestDB4_FinishingAnUpgradeCannotSkipTheMigration(t *testing.T) {
	withStalledMigration(t, func(t *testing.T, r recording) {
		if _, err := r.FinishUpgrade(t); !errors.Is(err, kverr.Unavailable) || !strings.Contains(err.Error(), "being migrated") {
			t.Errorf("finishing the upgrade returns %v", err)
		}
	})
}

func TestDB4_TheMigrationDoesNotWaitForAQuarantinedShard(t *testing.T) {
	withStalledMigration(t, func(t *testing.T, r recording) {
		r.LoseReplicas(2)
		r.Network.Heal(0, 0)
		nodetest.Await(t, "the cluster is migrated", r.migrated)
		r.wantValue("value of "+database.Marker+"{a}", database.Marker+"{a}") // in the other shard
	})
}

func TestDB4_ALostSystemShardIsRebuiltAndThenMigrated(t *testing.T) {
	withStalledMigration(t, func(t *testing.T, r recording) {
		r.LoseReplicas(shardmap.SystemShard)
		r.Network.Heal(0, 0)
		r.RebuildSystem(t, func(i int) adminv1.AdminClient { return r.Client(t, i) })
		r.awaitMigration()
		r.wantMarkedKeys()
	})
}

func TestN5_AnOlderNodeCannotJoinDuringTheMigration(t *testing.T) {
	withRecording(t, "level3/migration/prepared", nodetest.Options{}, func(t *testing.T, r recording) {
		r.stallMigration()
		var plaintext *security.Guard
		conn, err := grpc.NewClient("passthrough:///"+r.Servers[0].Address(),
			grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(plaintext.Dialer(r.Dial)))
		harness.Check(t, err)
		defer conn.Close()
		older := wire.NodeToProto(shardmap.Node{ID: fixture.NodeID(2), Name: "n2", Address: "n2.test:7401"})
		_, err = peerv1.NewPeerClient(conn).Join(t.Context(), &peerv1.JoinRequest{Format: 2, Node: older, NewestLevel: shardmap.OldestLevel - 1})
		if r.migrated() || err == nil || !strings.Contains(err.Error(), "n2 runs an older release") {
			t.Errorf("the join returns %v; migrated: %t", err, r.migrated())
		}
	})
}

func TestKeysAreRefusedUntilTheMigrationIsComplete(t *testing.T) {
	withStalledMigration(t, func(t *testing.T, r recording) {
		_, errGet := r.kv().Get(t.Context(), &kvv1.GetRequest{Key: []byte("plain"), Level: kvv1.ReadLevel_READ_LEVEL_ANY})
		_, errPut := r.kv().Put(t.Context(), &kvv1.PutRequest{Key: []byte("plain")})
		_, errHeader := r.kv().Put(auth.AsMigration(t.Context()), &kvv1.PutRequest{Key: []byte("plain")}) // only nodes may
		for _, err := range []error{errGet, errPut, errHeader} {
			if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), "migrated") {
				t.Errorf("an operation returns %v", err)
			}
		}
	})
}

func TestN5_TheDiskIsStampedBeforeTheClusterAgrees(t *testing.T) {
	withRecording(t, unfinished, nodetest.Options{}, func(t *testing.T, r recording) {
		nodetest.StartNodes(t, r.Servers[0])
		conn := r.Conn(0)
		defer conn.Close()
		got, err := adminv1.NewAdminClient(conn).NodeStatus(t.Context(), new(adminv1.NodeStatusRequest))
		if err != nil || got.GetStoredLevel() != shardmap.OldestLevel || r.migrated() {
			t.Errorf("the disk has cluster version %d, and the map %d; error: %v", got.GetStoredLevel(), r.Servers[0].Node().Map().Level(), err)
		}
	})
}

func TestAnUnfinishedUpgradeIsMigratedWithoutOneOfItsNodes(t *testing.T) {
	withRecording(t, unfinished, nodetest.Options{}, func(t *testing.T, r recording) {
		nodetest.StartNodes(t, r.Servers[0], r.Servers[2])
		r.awaitMigration()
		r.wantValue("before", "{a}")
		r.wantValue("during", "{b}")
		nodetest.StartNodes(t, r.Servers[1])
		r.awaitMigration()
	})
}

// onFullDisk leaves so many bytes of the disk free.
func onFullDisk(t *testing.T, o nodetest.Options, free int64) nodetest.Options {
	o.WrapDisk = func(_ int, below vfs.FS) vfs.FS {
		disk, err := quotafs.New(below, "/data", 300<<20)
		harness.Check(t, err)
		disk.FillUp(free)
		return disk
	}
	return o
}

func (r recording) wantSpace(want diskspace.Level) {
	r.t.Helper()
	if got := r.Servers[0].Node().Store().Engine().Space().Level(); got != want {
		r.t.Errorf("the disk is %v, want %v", got, want)
	}
}

func TestDB4_MarkedKeysAreMovedOnALowDisk(t *testing.T) {
	withRecording(t, marked, onFullDisk(t, secure(t), 50<<20), func(t *testing.T, r recording) {
		r.migrate()
		r.wantSpace(diskspace.Low)
		r.wantMarkedKeys()
	})
}

// The value is larger than what a low disk lets any move add.
func TestDB4_ALargeMarkedValueIsMovedOnALowDisk(t *testing.T) {
	key, value := database.Marker+"{a}", strings.Repeat("v", 64<<10)
	withRecording(t, marked, onFullDisk(t, secure(t), 50<<20), func(t *testing.T, r recording) {
		r.stallMigration()
		g, _ := r.Servers[0].Node().Store().Group(3)
		put := storetest.PutOp(key, value)
		put.Prepaid = true // as if it had come before the disk ran low
		_, err := storetest.Do(g, put)
		harness.Check(t, err)
		r.Network.Heal(0, 0)
		r.awaitMigration()
		r.wantSpace(diskspace.Low)
		r.wantValue(value, key)
	})
}

// fullOnceConverted is a disk that has room for the conversion of the logs, and stays critical after it.
type fullOnceConverted struct{ *quotafs.FS }

func (d fullOnceConverted) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	if _, err := d.Stat(oldLogs); err != nil {
		d.FillUp(12 << 20)
	}
	return d.FS.GetDiskUsage(path)
}

const oldLogs = "/data/store/log/db"

func TestAMigrationOnACriticalDiskAllowsDeletes(t *testing.T) {
	o := nodetest.Options{WrapDisk: func(_ int, below vfs.FS) vfs.FS {
		disk, err := quotafs.New(below, "/data", 300<<20)
		harness.Check(t, err)
		return fullOnceConverted{disk}
	}}
	withRecording(t, expirations, o, func(t *testing.T, r recording) {
		r.migrate()
		r.wantSpace(diskspace.Critical)
		_, err := r.kv().Delete(t.Context(), &kvv1.DeleteRequest{Key: []byte("session/1")})
		harness.Check(t, err)
	})
}

func TestLS4_ANodeWaitsForRoomToConvertItsLogs(t *testing.T) {
	disks := make(chan *quotafs.FS, 1)
	o := nodetest.Options{WrapDisk: func(_ int, below vfs.FS) vfs.FS {
		disk, err := quotafs.New(below, "/data", 300<<20)
		harness.Check(t, err)
		disk.FillUp(12 << 20) // the logs have 54 MB
		disks <- disk
		return disk
	}}
	withRecording(t, expirations, o, func(t *testing.T, r recording) {
		started := make(chan error, 1)
		go func() { started <- r.Servers[0].Start() }()
		disk := <-disks
		time.Sleep(2500 * time.Millisecond)
		if _, err := disk.Stat(oldLogs); err != nil || len(started) > 0 {
			t.Errorf("the node has not waited: looking for its old logs gives the error %v", err)
		}
		disk.Fill(0)
		harness.Check(t, <-started)
		r.awaitMigration()
	})
}

// Each node crashed at a step of a transaction that changes keys in all of its shards from old to new.
func TestTX1_OpenTransactionsEndAsAWhole(t *testing.T) {
	keys := []string{"{a}", "{b}", "{c}", "{d}"}
	for _, tc := range []struct {
		name, want string
		keys       []string
	}{
		{"level3/migration/prepared", "old", keys},
		{"level3/migration/committed", "new", append([]string{database.Marker + "{a}"}, keys...)},
		{"level4/migration/delegated", "old", keys},
		{"level4/migration/decided", "new", keys},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withRecording(t, tc.name, nodetest.Options{}, func(t *testing.T, r recording) {
				r.migrate()
				kv := r.kv()
				for _, key := range tc.keys {
					nodetest.Await(t, "the recovery has unlocked "+key, func() bool {
						_, err := kv.Get(t.Context(), &kvv1.GetRequest{Key: []byte(key)})
						return status.Code(err) != codes.ResourceExhausted
					})
				}
				r.wantValue(tc.want, tc.keys...)
				for _, key := range tc.keys { // a lock would block these
					_, err := kv.Put(t.Context(), &kvv1.PutRequest{Key: []byte(key)})
					harness.Check(t, err)
				}
			})
		})
	}
}

// The user root has sent these three requests to 0.3.0, which recorded neither their user nor their contents.
func TestP3_RetriesAcrossTheMigrationCountOnce(t *testing.T) {
	withRecording(t, "level3/migration/retries", secure(t), func(t *testing.T, r recording) {
		add := func(user string, number, lowestOpen uint64, keys ...string) {
			t.Helper()
			txn := &kvv1.Txn{CrossSlot: true}
			for _, key := range keys {
				txn.Then = append(txn.Then, &kvv1.Leaf{Kind: kvv1.OperationKind_OPERATION_KIND_ADD, Key: []byte(key), Delta: 1})
			}
			id := &kvv1.RequestId{
				ClientId: []byte("a billing client"), Number: number, LowestOpen: lowestOpen, NotAfterUs: uint64(time.Now().Add(time.Minute).UnixMicro()),
			}
			_, err := kvv1.NewKVClient(r.ConnAs(user, 0)).Txn(t.Context(), &kvv1.TxnRequest{Txn: txn, RequestId: id})
			harness.Check(t, err)
		}
		r.migrate()
		add("guest", 1<<63, 1<<63, "guest/{a}") // this must not close the requests of others
		add("guest", 1<<63, 1<<63, "guest/{b}")
		add(nodetest.Root, 1, 1, "{a}")
		add(nodetest.Root, 2, 1, "{a}", "{b}")
		r.wantValue("2", "{a}")
		r.wantValue("1", "{b}")

		request, err := http.NewRequestWithContext(t.Context(), "POST", "https://"+httpAddress+"/v1/counters/orders", nil)
		harness.Check(t, err)
		request.Header.Set("Idempotency-Key", "order-1")
		dial := func(ctx context.Context, _, address string) (net.Conn, error) { return r.Dial(ctx, address) }
		transport := &http.Transport{TLSClientConfig: r.TLS(nodetest.Root, 0), DisableKeepAlives: true, DialContext: dial}
		response, err := transport.RoundTrip(request)
		harness.Check(t, err)
		harness.Check(t, response.Body.Close())
		if response.StatusCode != http.StatusOK {
			t.Errorf("the retry over HTTP returns %s", response.Status)
		}
		r.wantValue("1", "orders")
	})
}

// The sorted set has the members 0 to 5999, each with itself as its score. The stream has 1-0 to 6000-0.
func TestCO7_CollectionsOfVersion4GetTheirRankIndexes(t *testing.T) {
	withRecording(t, "level4/migration/ranks", nodetest.Options{}, func(t *testing.T, r recording) {
		r.migrate()
		for _, key := range []string{"board", "stream"} {
			if !r.needsRankIndex(key) {
				t.Errorf("%s was recorded with an index", key)
			}
		}
		redis := respclient.New(r.Dial, redisAddress)
		defer redis.Close()
		for _, tc := range []struct {
			command string
			want    int64
		}{{"ZREVRANK board 3000", 2999}, {"ZCARD board", 6000}, {"XTRIM stream MINID 5001", 5000}, {"XLEN stream", 1000}} {
			if got, err := redis.Do(t.Context(), strings.Fields(tc.command)...); err != nil || got.Int != tc.want {
				t.Errorf("%s returns %v, %v; want %d", tc.command, got, err, tc.want)
			}
		}
	})
}

func (r recording) needsRankIndex(key string) bool {
	g, _ := r.Servers[0].Node().Store().Group(2)
	value, err := storetest.Get(g, key)
	harness.Check(r.t, err)
	head, err := collection.DecodeHead(value.Data)
	harness.Check(r.t, err)
	return head.NeedsIndex()
}

func TestRS8_StaleExpirationsOfVersion5AreRemoved(t *testing.T) {
	withRecording(t, expirations, nodetest.Options{}, func(t *testing.T, r recording) {
		r.migrate()
		entries := func() (n int) {
			for _, g := range r.Servers[0].Node().Store().Groups() {
				n += storetest.CountDeadlines(t, g)
			}
			return n
		}
		before := entries()
		time.Sleep(80 * time.Second)
		if after := entries(); before < 1003 || after != 103 {
			t.Errorf("the index of 103 keys had %d entries, and now has %d", before, after)
		}
	})
}
