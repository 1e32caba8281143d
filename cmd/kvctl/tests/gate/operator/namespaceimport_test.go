package operator

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cli"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/nodetest"
)

const sourceAddress = "source.test:2379"

// move has two clusters. The namespace default of one stands for an etcd, and is imported into the other.
type move struct {
	*operator
	source   *nodetest.Cluster
	from, to *clientv3.Client
}

func withMove(t *testing.T, test func(*testing.T, move)) {
	synctest.Test(t, func(t *testing.T) {
		start := func(address string) *nodetest.Cluster {
			return nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 1, Latency: time.Millisecond, Configure: withEtcdPort(address)})
		}
		source, target := start(sourceAddress), start(targetAddress)
		test(t, move{operate(t, target), source, etcdClient(t, source, sourceAddress), etcdClient(t, target, targetAddress)})
	})
}

// importUntil runs the command, and checks its exit code and a part of its output.
func (m move) importUntil(ctx context.Context, flags string, code int, part string) {
	m.t.Helper()
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		if address == sourceAddress {
			return m.source.Dial(ctx, address)
		}
		return m.Dial(ctx, address)
	}
	var out bytes.Buffer
	got := cli.Run(ctx, cli.System{
		Args:   strings.Fields("namespace import default --from " + sourceAddress + " --endpoints " + m.Servers[0].Address() + " " + flags),
		Stdout: &out, Stderr: &out, Dial: dial, Getenv: func(name string) string { return map[string]string{"HOME": m.home}[name] },
	})
	if got != code || !strings.Contains(out.String(), part) {
		m.t.Fatalf("exit code %d, want %d with %q:\n%s", got, code, part, &out)
	}
}

// put writes some keys to the source in one revision, in descending order.
func (m move) put(prefix string, n int, opts ...clientv3.OpOption) int64 {
	var ops []clientv3.Op
	for i := range n {
		ops = append(ops, clientv3.OpPut(fmt.Sprint(prefix, 999-i), strings.Repeat("v", 3*i), opts...))
	}
	return sure(m.from.Txn(m.t.Context()).Then(ops...).Commit()).Header.Revision
}

// meanwhile calls do at an interval until it has been called n times, or the result is called.
func meanwhile(n int, interval time.Duration, do func(i int)) (stop func()) {
	stopped := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for i := range n {
			select {
			case <-stopped:
				return
			case <-time.After(interval):
				do(i)
			}
		}
	})
	return func() {
		close(stopped)
		running.Wait()
	}
}

// contents describes all that clients can see from a revision on.
func contents(ctx context.Context, e *clientv3.Client, from int64) (lines []string) {
	all := sure(e.Get(ctx, "", clientv3.WithPrefix()))
	lines = append(lines, fmt.Sprint("revision ", all.Header.Revision))
	for _, kv := range slices.Concat(all.Kvs, sure(e.Get(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(from))).Kvs) {
		lines = append(lines, kv.String())
	}
	for _, l := range sure(e.Leases(ctx)).Leases {
		lease := sure(e.TimeToLive(ctx, l.ID, clientv3.WithAttachedKeys()))
		lines = append(lines, fmt.Sprintf("lease %d %d %q", l.ID, lease.GrantedTTL, lease.Keys))
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	stream := sure(pb.NewWatchClient(e.ActiveConnection()).Watch(ctx)) // e.Watch would stop virtual time
	create := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: from, PrevKv: true}
	sure(0, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))
	for res, err := stream.Recv(); err == nil; res, err = stream.Recv() {
		for _, event := range res.Events {
			lines = append(lines, fmt.Sprint(event.Type, event.Kv, event.PrevKv))
		}
	}
	return lines
}

func (m move) wantEqualFrom(revision int64) {
	m.t.Helper()
	want, got := contents(m.t.Context(), m.from, revision), contents(m.t.Context(), m.to, revision)
	for i := range min(len(want), len(got)) {
		if got[i] != want[i] {
			m.t.Fatalf("the copy has\n%s\ninstead of\n%s", got[i], want[i])
		}
	}
	if len(got) != len(want) {
		m.t.Fatalf("the copy has %d keys, leases and events, want %d", len(got), len(want))
	}
}

func TestAnImportCopiesHistoryAndLeases(t *testing.T) {
	withMove(t, func(t *testing.T, m move) {
		ctx := t.Context()
		sure(m.from.Grant(ctx, 700))
		m.put("leased/", 3, clientv3.WithLease(sure(m.from.Grant(ctx, 600)).ID))
		for i := range 11 { // more than a batch
			m.put(fmt.Sprint(i, "/"), 100)
		}
		compacted := sure(m.from.Txn(ctx).Then(clientv3.OpPut("z", ""), clientv3.OpDelete("0/999"), clientv3.OpPut("1/999", "")).Commit()).Header.Revision
		sure(m.from.Compact(ctx, compacted))
		m.put("1/", 5)
		sure(m.from.Delete(ctx, "2/", clientv3.WithPrefix()))

		m.importUntil(ctx, "", exit.OK, "(keys: 1003, leases: 2, history from revision 14)")
		m.wantEqualFrom(compacted)
		if _, err := m.to.Get(ctx, "z", clientv3.WithRev(compacted-1)); err == nil {
			t.Error("the copy serves a revision of which it has only a part")
		}
		m.importUntil(ctx, "", exit.Conflict, "never replaces")
	})
}

func TestImportedLeasesExpire(t *testing.T) {
	withMove(t, func(t *testing.T, m move) {
		m.put("leased/", 3, clientv3.WithLease(sure(m.from.Grant(t.Context(), 20)).ID))
		m.importUntil(t.Context(), "", exit.OK, "leases: 1")
		time.Sleep(30 * time.Second)
		if left := sure(m.to.Get(t.Context(), "", clientv3.WithPrefix())); left.Count != 0 {
			t.Errorf("%d keys have outlived their lease", left.Count)
		}
	})
}

func TestAnImportFollowsItsSourceThroughCompactionsAndBrokenConnections(t *testing.T) {
	withMove(t, func(t *testing.T, m move) {
		m.put("old/", 100)
		var compacted int64
		defer meanwhile(100, 7*time.Millisecond, func(i int) {
			if revision := m.put("new/", 2); i < 3 {
				sure(m.from.Compact(t.Context(), revision))
				compacted = revision
			}
		})()
		defer meanwhile(30, 37*time.Millisecond, func(int) { m.Network.Reset(0) })()
		m.importUntil(t.Context(), "", exit.OK, "at revision 102")
		m.wantEqualFrom(compacted)
	})
}

func TestAnImportOfABusySourceSaysThatItIsBehind(t *testing.T) {
	withMove(t, func(t *testing.T, m move) {
		defer meanwhile(1000, time.Millisecond, func(int) { m.put("k", 1) })()
		m.importUntil(t.Context(), "--quiet-for 0", exit.Differ, "the copy is behind")
	})
}

func TestAnInterruptedImportServesNobodyAndStartsAgain(t *testing.T) {
	withMove(t, func(t *testing.T, m move) {
		m.put("k", 3)
		ctx, interrupt := context.WithCancelCause(t.Context())
		time.AfterFunc(time.Second, func() { interrupt(exit.ErrInterrupted) })
		m.importUntil(ctx, "--quota 1MiB", exit.Interrupted, "serves nobody")
		if _, err := m.to.Get(t.Context(), "k999"); err == nil {
			t.Error("an unfinished import serves clients")
		}
		m.expect(exit.OK, "namespace list", "importing")
		m.importUntil(t.Context(), "", exit.OK, "keys: 3")
		m.wantEqualFrom(1)
		m.expect(exit.OK, "namespace list", "ready", "1.0 MiB")
	})
}

func (m move) service() adminv1.NamespacesClient {
	conn := m.Conn(0)
	m.t.Cleanup(func() { _ = conn.Close() })
	return adminv1.NewNamespacesClient(conn)
}

func (m move) step(r mvcc.Request) error {
	req := &adminv1.ImportNamespaceRequest{Name: "default", Request: mvcc.EncodeRequest(r)}
	_, err := m.service().ImportNamespace(m.t.Context(), req)
	return err
}

func TestAnImportDoesNotOpenACopyThatDiffers(t *testing.T) {
	withMove(t, func(t *testing.T, m move) {
		m.put("k", 3)
		for _, key := range []string{"k998", "z"} {
			stop := meanwhile(1, time.Second, func(int) { _ = m.step(&mvcc.DuringImport{Request: &mvcc.Put{Key: []byte(key)}}) })
			m.importUntil(t.Context(), "", exit.Differ, `"`+key+`"`)
			stop()
			m.expect(exit.OK, "namespace list", "importing")
		}
	})
}

func TestARepeatedBatchOfAnImportHasNoEffect(t *testing.T) {
	withMove(t, func(t *testing.T, m move) {
		m.put("k", 1)
		sure(m.service().CreateNamespace(t.Context(), &adminv1.CreateNamespaceRequest{Name: "default", ForImport: true}))
		batch := &mvcc.Import{Changes: []mvcc.KeyValue{{Key: []byte("k999"), CreateRevision: 2, ModRevision: 2, Version: 1}}}
		m.must(m.step(batch))
		m.must(m.step(batch))
		if m.step(&mvcc.Import{Offset: 5, Changes: batch.Changes}) == nil || m.step(&mvcc.FinishImport{Changes: 6}) == nil {
			t.Error("the steps of another import were accepted")
		}
		m.must(m.step(&mvcc.FinishImport{Revision: 2, Compacted: -1, Changes: 1}))
		m.wantEqualFrom(1)
	})
}

func TestAnImportGetsTheQuotaOfItsSourceUnlessOneWasChosen(t *testing.T) {
	withMove(t, func(t *testing.T, m move) {
		m.put("k", 3)
		m.expect(exit.OK, "settings set namespace-quota 2GiB")
		operate(t, m.source).expect(exit.OK, "namespace limit default --quota 8GiB")
		m.importUntil(t.Context(), "", exit.OK, "keys: 3")
		m.expect(exit.OK, "namespace list", "8.0 GiB")

		m.expect(exit.OK, "namespace remove default --yes")
		m.expect(exit.OK, "namespace create default --quota 1GiB")
		m.importUntil(t.Context(), "", exit.OK, "keys: 3")
		m.expect(exit.OK, "namespace list", "1.0 GiB")
	})
}

func TestNS7_AnImportContinuesAboveARemovedNamespace(t *testing.T) {
	withMove(t, func(t *testing.T, m move) {
		ctx := t.Context()
		var seen int64
		for range 5 {
			seen = sure(m.to.Put(ctx, "old", "")).Header.Revision
		}
		m.expect(exit.OK, "namespace remove default --yes")
		m.put("k", 3)
		m.importUntil(ctx, "", exit.OK, "a removed namespace had this name")
		if all := sure(m.to.Get(ctx, "", clientv3.WithPrefix())); all.Count != 3 || all.Header.Revision <= seen {
			t.Errorf("the copy has %v after revision %d", all, seen)
		}
		if _, err := m.to.Get(ctx, "old", clientv3.WithRev(seen)); err == nil {
			t.Error("the copy serves a revision of the removed namespace")
		}
		m.importUntil(ctx, "", exit.Conflict, "never replaces")

		// After a rehearsal, the source is further ahead, and its clients continue where they were.
		m.expect(exit.OK, "namespace remove default --yes")
		var last int64
		for range 20 {
			last = m.put("k", 1)
		}
		m.importUntil(ctx, "", exit.OK, fmt.Sprint("at revision ", last))
		m.wantEqualFrom(last - 5)
	})
}
