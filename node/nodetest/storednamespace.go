package nodetest

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/data/namespaces"
)

// Namespace is an etcd namespace, as the ports of one running node reach it.
type Namespace struct {
	namespaces.Namespace
	t *testing.T
}

// Namespace returns the namespace with a name, which need not exist.
func (s *Server) Namespace(t *testing.T, name string) Namespace {
	return Namespace{s.Node().Parts().Ports.Namespaces().Open(name), t}
}

// Context returns one for the methods of namespaces.Namespace.
func (n Namespace) Context() context.Context { return executor.Identified(n.t.Context()) }

// Try runs a request.
func (n Namespace) Try(r mvcc.Request) (mvcc.Response, error) { return n.Do(n.Context(), r) }

// Must runs a request, and ends the test if it fails.
func (n Namespace) Must(r mvcc.Request) mvcc.Response {
	n.t.Helper()
	res, err := n.Try(r)
	if err != nil {
		n.t.Fatalf("%T in namespace %s: %v", r, n.Name(), err)
	}
	return res
}

// Put returns the revision of a put.
func (n Namespace) Put(key, value string) int64 {
	n.t.Helper()
	return n.Must(&mvcc.Put{Key: []byte(key), Value: []byte(value)}).Revision
}

// Fill puts numbered keys with a prefix, and returns the last revision.
func (n Namespace) Fill(prefix string, keys int, value string) (revision int64) {
	n.t.Helper()
	for from := 0; from < keys; from += 128 {
		txn := new(mvcc.Txn)
		for i := from; i < min(keys, from+128); i++ {
			txn.Success = append(txn.Success, &mvcc.Put{Key: fmt.Appendf(nil, "%s%06d", prefix, i), Value: []byte(value)})
		}
		revision = n.Must(txn).Revision
	}
	return revision
}

// NamespaceContents is what clients see of a namespace at present.
type NamespaceContents struct {
	Revision int64
	KVs      []mvcc.KeyValue
	Leases   []mvcc.Lease
}

// Contents reads all keys, and a page of leases.
func (n Namespace) Contents() NamespaceContents {
	n.t.Helper()
	all, err := n.Range(n.Context(), &mvcc.Range{Span: mvcc.Everything})
	if err != nil {
		n.t.Fatalf("list namespace %s: %v", n.Name(), err)
	}
	return NamespaceContents{all.Revision, all.KVs, n.Must(&mvcc.ListLeases{}).Leases}
}

// Want requires exactly these contents.
func (n Namespace) Want(want NamespaceContents) {
	n.t.Helper()
	if got := n.Contents(); !reflect.DeepEqual(got, want) {
		n.t.Errorf("namespace %s has %d keys and the leases %v at revision %d, want %d, %v and %d, with equal keys",
			n.Name(), len(got.KVs), got.Leases, got.Revision, len(want.KVs), want.Leases, want.Revision)
	}
}

// WantRaised requires the keys and leases of want at a revision above one that clients have seen, which must
// be compacted (NS4). It returns the new revision.
func (n Namespace) WantRaised(want NamespaceContents, seen int64) int64 {
	n.t.Helper()
	want.Revision = n.Must(&mvcc.ListLeases{}).Revision
	if want.Revision <= seen {
		n.t.Errorf("namespace %s has revision %d, but clients have seen %d", n.Name(), want.Revision, seen)
	}
	if _, err := n.Range(n.Context(), &mvcc.Range{Span: mvcc.Everything, Revision: seen}); !errors.Is(err, mvcc.ErrCompacted) {
		n.t.Errorf("a read of namespace %s at revision %d: %v", n.Name(), seen, err)
	}
	n.Want(want)
	return want.Revision
}

// AwaitPurge waits until the space of all compacted revisions is free, and returns the remaining size.
func (n Namespace) AwaitPurge() (bytes int64) {
	n.t.Helper()
	Await(n.t, "the purge", func() bool {
		state := n.Must(&mvcc.Status{}).State
		bytes = state.Bytes
		return !state.NeedsPurge()
	})
	return bytes
}
