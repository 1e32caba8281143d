package commands

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func (s site) wantHistoryOutput(args string, code int, want string) {
	s.Helper()
	if stdout, stderr := s.outputs(s.Context(), code, "", strings.Fields(args)...); !strings.Contains(stdout+stderr, want) {
		s.Errorf("%s printed\n%s%s\nwithout %q", args, stdout, stderr, want)
	}
}

func TestHF10_OnlyAConfirmedPurgeDeletesTheHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := siteOf(t, nodetest.Options{})
		s.kvctl("put", "purge", "hunter2")
		s.kvctl("del", "purge")
		s.wantHistoryOutput("history purge", exit.Usage, "--yes")
		s.wantHistoryOutput("history purge --dry-run", exit.OK, "backup recording")
		for _, limited := range []string{"key", "purge --since 1h", "purge --database 1"} {
			s.wantHistoryOutput("history --yes "+limited, exit.Usage, "cannot be limited")
		}
		s.wantHistoryOutput("history --hex 7075726765", exit.OK, "68756e74657232")

		s.must(nil, s.cluster.Servers[2].Stop())
		s.wantHistoryOutput("history purge --yes --timeout 10s", exit.Unavailable, "not complete: waiting for n3")
		s.must(nil, s.cluster.Servers[2].Start())
		s.wantHistoryOutput("history purge --yes -o json", exit.OK, `"complete": true`)
		s.wantHistoryOutput("history --hex 7075726765", exit.OK, "the key has not changed since 2000")
		s.wantHistoryOutput("cluster events", exit.OK, "history was purged")
	})
}

func TestHF10_APurgeWaitsUntilNamespacesAreFreed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		n := s.etcd("app")
		n.Must(&mvcc.Create{})
		n.Fill("k", 3000, "old") // freeing them takes several steps
		n.Fill("k", 3000, "new")
		s.etcd("importing").Must(&mvcc.Create{ForImport: true})
		want, before := n.Contents(), n.Must(&mvcc.Status{}).State

		s.kvctl("settings", "set", "history-keep", "0")
		if state := n.Must(&mvcc.Status{}).State; state.Compacted != before.Compacted {
			t.Error("turning the change history off has compacted a namespace")
		}
		s.kvctl("history", "purge", "--yes")
		if state := n.Must(&mvcc.Status{}).State; state.NeedsPurge() || state.Bytes > before.Bytes*6/10 {
			t.Errorf("the purge has left %d of %d bytes", state.Bytes, before.Bytes)
		}
		n.Want(want)
		s.kvctl("history", "purge", "--yes")
	})
}

func TestHF10_APurgeThatMissesANamespaceFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := recordedSite(t)
		s.createWithLease("app")
		s.kvctl("standby", "demote")
		s.wantHistoryOutput("history purge --yes", exit.Conflict, "cannot compact any etcd namespaces")
	})
}

func TestHF10_APurgeCompactsTheNamespacesBesideALostShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := siteOf(t, nodetest.Options{})
		n := s.etcd("app")
		n.Must(&mvcc.Create{})
		revision := n.Put("k", "v")
		own, _ := s.cluster.Servers[0].Node().Map().Lookup(shardmap.SlotOf(n.Key()))
		s.cluster.LoseReplicas(2 + 3 - own.Shard) // the other data shard
		s.wantHistoryOutput("history purge --yes", exit.Unavailable, "are unavailable")
		if got := n.Must(&mvcc.Status{}).State.Compacted; got != revision {
			t.Errorf("the namespace is compacted to %d, want %d", got, revision)
		}
	})
}

func TestHF9_SinceGoesByShardTime(t *testing.T) {
	for _, skew := range []time.Duration{24 * time.Hour, -24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var skews nodetest.Skews
			skews.Set(0, skew) // to the cluster, the clock of kvctl is wrong
			s := siteOf(t, nodetest.Options{Nodes: 1, Shards: 1, Clock: skews.Clock})
			s.kvctl("settings", "set", "history-keep", "0")
			s.kvctl("put", "k", "old")
			time.Sleep(50 * time.Second)
			between := time.Now().Add(skew - time.Second).Format(time.RFC3339)
			s.kvctl("put", "k", "new")
			wantNew := func(args string) {
				if out := s.kvctl(strings.Fields(args)...); strings.Contains(out, "old") || !strings.Contains(out, "new") {
					t.Fatalf("with a difference of %v, %s printed %q", skew, args, out)
				}
			}
			wantNew("history k --since 10s")
			wantNew("history k --since " + between)
			wantNew("watch k --since 10s --limit 1")
			time.Sleep(20 * time.Second)
			wantNew("history k")
		})
	}
}
