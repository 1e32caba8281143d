package kvserver

import (
	"math/rand/v2"
	"runtime"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/kvserver/grpcmem"
)

// field is an encoded field with these bytes; times it repeats one.
func field(number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value)
}

func times(n int, b []byte) (all []byte) {
	all = make([]byte, 0, n*len(b))
	for range n {
		all = append(all, b...)
	}
	return all
}

// Where the messages of kv.v1 have parts.
const (
	frameOperations = protowire.Number(2)
	operationTxn    = protowire.Number(24)
	txnCompares     = protowire.Number(1)
	txnThen         = protowire.Number(2)
	txnOtherwise    = protowire.Number(3)
	requestTxn      = protowire.Number(1)
)

// TestP9_PartsAreBoundedBeforeTheyAreDecoded sends what fits a frame and would be
// decoded to most of a gigabyte. None of it is, and the caller is told why.
func TestP9_PartsAreBoundedBeforeTheyAreDecoded(t *testing.T) {
	const empty = 2_000_000
	hello, err := proto.Marshal(&kvv1.ClientFrame{Hello: &kvv1.ClientHello{Format: Format}})
	if err != nil {
		t.Fatal(err)
	}
	inTxns := func(ops int, txn []byte) []byte { return times(ops, field(frameOperations, field(operationTxn, txn))) }
	for name, message := range map[string]struct {
		method string
		bytes  []byte
	}{
		"operations":          {kvv1.KV_Stream_FullMethodName, times(empty, field(frameOperations, nil))},
		"leaves of one":       {kvv1.KV_Stream_FullMethodName, inTxns(1, times(empty, field(txnThen, nil)))},
		"leaves of many":      {kvv1.KV_Stream_FullMethodName, inTxns(1000, times(empty/1000, field(txnOtherwise, nil)))},
		"compares in pieces":  {kvv1.KV_Stream_FullMethodName, field(frameOperations, times(100_000, field(operationTxn, times(10, field(txnCompares, nil)))))},
		"damaged at the end":  {kvv1.KV_Stream_FullMethodName, append(times(empty, field(frameOperations, nil)), 0xff)},
		"of a call":           {kvv1.KV_Txn_FullMethodName, field(requestTxn, times(empty, field(txnThen, nil)))},
		"of a call in pieces": {kvv1.KV_Txn_FullMethodName, times(300_000, field(requestTxn, times(3, field(txnCompares, nil))))},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t, nil)
			stream, err := e.raw.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true, ClientStreams: true},
				message.method, grpc.ForceCodecV2(rawCodec{}))
			if err != nil {
				t.Fatal(err)
			}
			if message.method == kvv1.KV_Stream_FullMethodName {
				if err := stream.SendMsg(hello); err != nil {
					t.Fatal(err)
				}
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			if err := stream.SendMsg(message.bytes); err != nil {
				t.Fatal(err)
			}
			if err := stream.CloseSend(); err != nil {
				t.Fatal(err)
			}
			for err == nil {
				err = stream.RecvMsg(nil)
			}
			runtime.ReadMemStats(&after)
			if kind := kverr.KindOf(wire.ErrorFromStatus(err, wire.MaybeSent)); kind != kverr.TooLarge {
				t.Errorf("%v (%v)", err, kind)
			}
			allocated := (after.TotalAlloc - before.TotalAlloc) >> 20
			t.Logf("%d bytes: %d MiB allocated", len(message.bytes), allocated)
			if allocated > 32 { // both ends' buffers and copies of the bytes are in it
				t.Errorf("%d MiB were allocated for a message of %d bytes", allocated, len(message.bytes))
			}
		})
	}
}

func TestAPutIsRefusedBeforeDecodingOnlyIfItsValueIsTooLarge(t *testing.T) {
	const limit = 100
	encode := func(size int) []byte {
		b, err := proto.Marshal(&kvv1.PutRequest{Key: make([]byte, 2*limit), Value: make([]byte, size), TtlUs: 1 << 40})
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	for name, tc := range map[string]struct {
		bytes   []byte
		refused kverr.Kind
	}{
		"at the limit":            {encode(limit), kverr.None},
		"beyond the limit":        {encode(limit + 1), kverr.TooLarge},
		"replaced by a later one": {append(encode(limit+1), encode(1)...), kverr.None},
	} {
		for cut := range tc.bytes {
			put := new(kvv1.PutRequest)
			in := inbound{message: put, maxValue: limit}
			data := mem.BufferSlice{mem.SliceBuffer(tc.bytes[:cut+1]), mem.SliceBuffer(tc.bytes[cut+1:])}
			err := boundedCodec{grpcmem.Codec()}.Unmarshal(data, &in)
			if decoded := put.Key != nil; err != nil || in.refused != tc.refused || decoded != (tc.refused == kverr.None) {
				t.Fatalf("%s, divided after byte %d: refused as %v, decoded: %v, error: %v", name, cut, in.refused, decoded, err)
			}
		}
	}
}

// What a frame may hold is served, however it is made up.
func TestFramesOfManyPartsAreServed(t *testing.T) {
	inBubble(t, nil, func(e *env) {
		c := e.open()
		var ops []*kvv1.Operation
		leaf := &kvv1.Leaf{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: []byte("foo")}
		for id := range MaxFrameItems / 1024 {
			txn := &kvv1.Txn{}
			for range 1023 {
				txn.Then = append(txn.Then, leaf)
			}
			ops = append(ops, &kvv1.Operation{Id: uint64(id + 1), Kind: kvv1.OperationKind_OPERATION_KIND_TXN, Txn: txn})
		}
		for id, a := range c.do(ops...) {
			if a.Error != nil {
				t.Fatalf("%d: %v", id, a.Error)
			}
		}
	})
}

// count is what a walk over the decoded message counts, for any message.
func TestPartsAreCountedAsTheyAreDecoded(t *testing.T) {
	seed := rand.Uint64()
	rng := rand.New(rand.NewPCG(seed, 1))
	frame := (&kvv1.ClientFrame{}).ProtoReflect().Descriptor()
	request := (&kvv1.TxnRequest{}).ProtoReflect().Descriptor()
	txn := func() *kvv1.Txn {
		if rng.IntN(3) == 0 {
			return nil
		}
		t := &kvv1.Txn{}
		for range rng.IntN(4) {
			t.Compares = append(t.Compares, &kvv1.Compare{Kind: 3, Key: []byte("k"), Version: rng.Uint64()})
		}
		for range rng.IntN(4) {
			t.Then = append(t.Then, &kvv1.Leaf{Value: make([]byte, rng.IntN(300))})
			t.Otherwise = append(t.Otherwise, &kvv1.Leaf{})
		}
		return t
	}
	for range 2000 {
		f, r := &kvv1.ClientFrame{LowestOpen: 7}, &kvv1.TxnRequest{Txn: txn(), RequestId: &kvv1.RequestId{Number: 3}}
		if rng.IntN(2) == 0 {
			f.Hello = &kvv1.ClientHello{Format: 1, ClientId: []byte("x")}
		}
		for range rng.IntN(5) {
			f.Operations = append(f.Operations, &kvv1.Operation{Id: rng.Uint64(), Key: []byte("key"), Txn: txn(), WantPrevious: true})
		}
		for _, m := range []proto.Message{f, r} {
			b, err := proto.Marshal(m)
			if err != nil {
				t.Fatal(err)
			}
			shape, want := shapeOf(m.ProtoReflect().Descriptor()), messagesIn(m.ProtoReflect())
			if got := MaxFrameItems - shape.count(b, MaxFrameItems); got != want {
				t.Fatalf("seed %d: counted %d, there are %d in %v", seed, got, want, m)
			}
			if want > 0 && shape.count(b, want-1) >= 0 {
				t.Fatalf("seed %d: %d parts fit %d", seed, want, want-1)
			}
			for range 10 { // damaged bytes are decoded to no more than was counted, if at all
				d := append([]byte(nil), b...)
				if len(d) > 0 {
					d[rng.IntN(len(d))] ^= byte(1 << rng.IntN(8))
				}
				into := m.ProtoReflect().New()
				_ = proto.Unmarshal(d, into.Interface()) // decoded or not, what is in it took memory
				if got, there := MaxFrameItems-shape.count(d, MaxFrameItems), messagesIn(into); got < there {
					t.Fatalf("seed %d: counted %d, %d were decoded from %x", seed, got, there, d)
				}
			}
		}
	}
	if shapeOf(frame) == nil || shapeOf(request) == nil || shapeOf((&kvv1.PutRequest{}).ProtoReflect().Descriptor()) != nil {
		t.Error("shapes")
	}
}

// messagesIn counts the messages in repeated fields.
func messagesIn(m protoreflect.Message) (n int) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil:
		case f.IsList():
			for i := range v.List().Len() {
				n += 1 + messagesIn(v.List().Get(i).Message())
			}
		default:
			n += messagesIn(v.Message())
		}
		return true
	})
	return n
}

// BenchmarkParts is what it costs to count a frame that is long enough for it, beside
// what its decoding costs: with values of bytes that look like nothing, and of such in
// which everything occurs.
func BenchmarkParts(b *testing.B) {
	shape := shapeOf((&kvv1.ClientFrame{}).ProtoReflect().Descriptor())
	for _, kind := range []string{"put", "put-random", "get"} {
		wire := benchFrame(b, kind[:3], 1024, 8)
		if kind == "put-random" {
			frame := &kvv1.ClientFrame{}
			if err := proto.Unmarshal(wire, frame); err != nil {
				b.Fatal(err)
			}
			rng := rand.New(rand.NewPCG(1, 1))
			for _, op := range frame.Operations {
				for i := range op.Value {
					op.Value[i] = byte(rng.Uint32())
				}
			}
			var err error
			if wire, err = proto.Marshal(frame); err != nil {
				b.Fatal(err)
			}
		}
		report := func(b *testing.B) {
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*1024), "ns/op-in-frame")
		}
		b.Run(kind+"/count", func(b *testing.B) {
			for b.Loop() {
				shape.count(wire, MaxFrameItems)
			}
			report(b)
		})
		b.Run(kind+"/decode", func(b *testing.B) {
			for b.Loop() {
				if err := proto.Unmarshal(wire, &kvv1.ClientFrame{}); err != nil {
					b.Fatal(err)
				}
			}
			report(b)
		})
	}
}
