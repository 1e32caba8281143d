package redisports

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
)

func (c *cluster) goClient() *client.Client {
	kv, err := client.Open(c.t.Context(), c.Servers[0].Address(), client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))
	c.must(err)
	c.t.Cleanup(func() { kv.Close() })
	return kv
}

// addUnlisted writes more keys than a flush would name.
func (s *session) addUnlisted(tag string) {
	s.addAll("MSET", formatted(tag+"old%d v", state.MaxListedFlush+1))
}

// stallOnce delays the next coordinator that reaches a failpoint.
func stallOnce(points *failpoint.Set, at failpoint.Name, d time.Duration) (reached <-chan struct{}) {
	signal := make(chan struct{})
	var once sync.Once
	points.Hook(func(name failpoint.Name) {
		stalls := false
		if name == at {
			once.Do(func() { stalls = true })
		}
		if stalls {
			close(signal)
			time.Sleep(d)
		}
	})
	return signal
}

func TestFL1_AWriteAfterAFlushWasSeenSurvivesIt(t *testing.T) {
	for _, flush := range []string{"FLUSHDB", "FLUSHDB ASYNC", "FLUSHALL"} {
		t.Run(flush, func(t *testing.T) {
			withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
				const first, last = "0" + high, "~" + low
				s := c.connect(plainPort, 1)
				s.addAll("MSET", append(formatted("old%d v", 1500), formatted(low+"old%d v", 3000)...))
				s.want("SET "+first+" v", "OK", "SET "+last+" old", "OK", "RPUSH "+last+"list old", "1", "SET "+low+"leased v", "OK")
				holder := c.leaseAndFallSilent(low + "leased") // it holds up the flush
				flushed := c.connect(plainPort, 0).start(flush, "OK")
				c.eventually("the flush shows", func() bool { return s.do("EXISTS "+first).String() == "0" })
				if item, err := holder.Get(c.briefly(), low+"leased"); err == nil {
					t.Errorf("a cache still has %q", item.Value)
				}
				s.want("SETNX "+last+" new", "1", "RPUSH "+last+"list new", "1", "SET "+last+"2 new", "OK")
				flushed()
				s.want("MGET "+last+" "+last+"2", `["new" "new"]`, "LRANGE "+last+"list 0 -1", `["new"]`, "DBSIZE", "3")
			})
		})
	}
}

func (c *cluster) briefly() context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Millisecond)
	c.t.Cleanup(cancel)
	return ctx
}

func TestFL2_AFlushWaitsForATransactionThatHasCommitted(t *testing.T) {
	withFailpoints(t, func(t *testing.T, c *cluster, points *failpoint.Set) {
		committed := stallOnce(points, failpoint.TxnCommitted, 500*time.Millisecond)
		written := c.connect(plainPort, 0).start("MSET "+low+" v "+high+" v", "OK")
		<-committed
		s := c.connect(plainPort, 2)
		s.want("FLUSHDB", "OK")
		written()
		s.want("DBSIZE", "0")
	})
}

func TestAFlushEmptiesOnlyWhatItCovers(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		c.lead(high, 1)
		s, fill := c.connect(plainPort, 2), "MSET "+low+" v "+high+" v ~~"+low+" v ~Kq7xZ4vW-db"+low+" v"
		s.addUnlisted(low)
		s.want(fill, "OK", "SELECT 1", "OK", fill, "OK", "FLUSHDB ASYNC", "OK", "DBSIZE", "0", fill, "OK", "SELECT 0", "OK")
		c.connect(clusterPort, 0).want("FLUSHALL ASYNC", "OK")
		s.want("KEYS *", fmt.Sprintf("[%q]", high), "GET "+low, "(nil)", "SELECT 1", "OK", "DBSIZE", "4", "FLUSHALL ASYNC", "OK", "DBSIZE", "0", "SELECT 0", "OK", "DBSIZE", "0")
	})
}

func TestIX1_AKeyThatReturnsAfterAFlushIsIndexed(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.addUnlisted(low)
		s.want("FLUSHDB", "OK")
		time.Sleep(5 * time.Second) // the entries are swept
		s.want("SET "+low+"old1 v", "OK", "KEYS *", fmt.Sprintf("[%q]", low+"old1"))
	})
}

func TestWH10_AFlushThatNamesNoKeysEndsWatchesAndConflicts(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		s, kv := c.connect(plainPort, 0), c.goClient()
		watched := client.Prefix(low + "old7")
		s.addUnlisted(low)
		var since client.Token
		for ch, err := range kv.Watch(t.Context(), watched, client.FromNow()) {
			if err != nil {
				break
			}
			if len(ch.Events) > 0 {
				t.Fatalf("got %v", ch.Events)
			}
			if since.IsZero() && !ch.Token.IsZero() {
				since = ch.Token
				s.want("SELECT 1", "OK")
				s.addUnlisted(low)
				s.want("FLUSHDB", "OK")
				c.wantUnchanged(kv, watched, since, true)
				s.want("SELECT 0", "OK", "FLUSHDB", "OK")
			}
		}
		c.wantUnchanged(kv, watched, since, false)
		for _, err := range kv.Watch(t.Context(), watched, client.From(since)) {
			if err != nil && !errors.Is(err, client.ErrCompacted) {
				t.Error(err)
			}
		}
	})
}

func (c *cluster) wantUnchanged(kv *client.Client, keys client.Keys, since client.Token, want bool) {
	c.t.Helper()
	r, err := kv.Txn().If(client.Unchanged(keys, since)).Then(client.OpPut(high, nil)).Commit(c.t.Context(), client.CrossSlot())
	c.must(err)
	if r.Succeeded != want {
		c.t.Errorf("the range counts as unchanged: %t", r.Succeeded)
	}
}

func TestAFlushEndsTheWaitOfAGroupsConsumer(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		s := c.connect(plainPort, 0)
		s.addUnlisted(low)
		s.want("XGROUP CREATE "+low+" g $ MKSTREAM", "OK")
		ended := c.connect(plainPort, 0).start("XREADGROUP GROUP g c BLOCK 0 STREAMS "+low+" >", "UNBLOCKED")
		time.Sleep(time.Second)
		s.want("FLUSHDB", "OK")
		ended()
	})
}

func TestFL3_ABackupHasAFlushWholeOrNotAtAll(t *testing.T) {
	for _, at := range []failpoint.Name{failpoint.TxnPrepared, failpoint.TxnCommitted} {
		points, bucket := new(failpoint.Set), new(nodetest.Bucket)
		open := func(string) (locations.Storage, error) { return bucket, nil }
		withCluster(t, nodetest.Options{
			Failpoints: func(int) *failpoint.Set { return points },
			Backups:    func(int) backupjob.Environment { return backupjob.Environment{Open: open} },
		}, func(t *testing.T, c *cluster) {
			s := c.connect(plainPort, 0)
			s.want("MSET "+low+" v "+high+" v", "OK")
			stalled := stallOnce(points, at, 2*time.Second)
			flushed := c.connect(plainPort, 2).start("FLUSHDB", "OK")
			<-stalled
			c.must(c.ScheduleBackups(t.Context(), &adminv1.BackupSchedule{Location: "/backups", EveryUs: 3600e6}))
			flushed()
			c.eventually("there is a backup", func() bool {
				status, _ := c.Backups()
				return status.GetProgress().GetLast() != nil
			})
			catalog, err := backup.OpenCatalog(t.Context(), bucket)
			c.must(err)
			restored, err := restores.Restore(t.Context(), &backup.Past{Manifest: catalog.Entries()[0].Manifest}, bucket, nil, restores.ClusterTarget{Client: c.goClient(), Timeout: time.Minute}, restores.RestoreOptions{})
			c.must(err)
			if restored.Records != map[failpoint.Name]int64{failpoint.TxnPrepared: 2}[at] {
				t.Errorf("a backup at %v has %d of 2 keys", at, restored.Records)
			}
		})
	}
}
