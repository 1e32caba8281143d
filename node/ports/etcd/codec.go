package etcd

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ringfort/ringfort/node/data/kvserver"
)

// maxTxnItems bounds the compares and operations that are decoded. An empty one takes two bytes on the wire and
// over a hundred in memory, before the request can be charged.
const maxTxnItems = kvserver.MaxFrameItems

// txnField is the field of a RequestOp that holds a nested transaction.
const txnField = 4

// boundedCodec refuses a transaction with too many items before it is decoded.
type boundedCodec struct{ encoding.CodecV2 }

// Unmarshal implements encoding.CodecV2.
func (c boundedCodec) Unmarshal(data mem.BufferSlice, v any) error {
	txn, isTxn := v.(*pb.TxnRequest)
	if !isTxn || data.Len() <= 2*maxTxnItems || countItems(data.Materialize(), 0) <= maxTxnItems {
		return c.CodecV2.Unmarshal(data, v)
	}
	// gRPC would report an error as Internal. The service refuses this stand-in as etcd refuses the original.
	txn.Compare = make([]*pb.Compare, maxTxnItems+1)
	return nil
}

// countItems counts the items of an encoded TxnRequest. Deep nesting counts as too many. It leaves malformed
// input to the decoder.
func countItems(txn []byte, depth int) (items int) {
	const maxDepth = 1000
	if depth > maxDepth {
		return maxTxnItems + 1
	}
	eachMessage(txn, func(field protowire.Number, item []byte) {
		items++
		isOperation := field != 1
		eachMessage(item, func(field protowire.Number, nested []byte) {
			if isOperation && field == txnField {
				items += countItems(nested, depth+1)
			}
		})
	})
	return items
}

// eachMessage visits the length-delimited fields of a message.
func eachMessage(message []byte, visit func(protowire.Number, []byte)) {
	for {
		field, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return
		}
		if kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(message)
			value, _ := protowire.ConsumeBytes(message[tag:])
			visit(field, value)
		}
		message = message[size:]
	}
}
