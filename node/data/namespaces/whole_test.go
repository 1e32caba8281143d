package namespaces

import (
	"context"
	"iter"
	"testing"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/shardmap"
)

// scriptedShard gives its answers in order.
type scriptedShard []*kvv1.Answer

func (s *scriptedShard) Do(context.Context, []*kvv1.Operation, executor.Mode) []*kvv1.Answer {
	next := (*s)[:1]
	*s = (*s)[1:]
	return next
}

func (*scriptedShard) Map() *shardmap.Map { return nil }

func (*scriptedShard) ScanStored(context.Context, client.Keys, ...client.ScanOption) iter.Seq2[client.Item, error] {
	panic("no test scans")
}

func answerOf(res mvcc.Response) *kvv1.Answer {
	return &kvv1.Answer{Value: collection.Reply{Kind: collection.KindBulk, Text: res.Encode()}.Encode()}
}

func TestADeletionThatHasBegunIsNotRefusedForMemory(t *testing.T) {
	full := kverr.New(kverr.Overloaded, "the memory is full")
	refusal := &kvv1.Answer{Error: wire.ErrorToProto(full)}
	grown := []mvcc.KeyValue{{Key: []byte("a"), Value: make([]byte, 1<<20)}}
	shard := scriptedShard{
		answerOf(mvcc.Response{Revision: 5}),
		answerOf(mvcc.Response{Revision: 7, More: true}), // another writer has filled the range meanwhile
		refusal,
		answerOf(mvcc.Response{Revision: 6, Count: 1, KVs: grown}),
		refusal,
		answerOf(mvcc.Response{Revision: 7}),
	}
	pool := clientmem.NewPool(1<<20, func() error { return full })
	n := New(&shard, nil).Open("n")
	n.Memory = pool.NewWorkAccount()
	res, err := n.Delete(t.Context(), &mvcc.Delete{Span: mvcc.Everything, PrevKV: true})
	if err != nil || res.Revision != 7 || len(res.KVs) != 1 || len(shard) != 0 {
		t.Errorf("it returns %d keys at revision %d and %v, and leaves %d answers", len(res.KVs), res.Revision, err, len(shard))
	}
	if pool.InUse() < 1<<20 {
		t.Errorf("only %d bytes are charged", pool.InUse())
	}
}
