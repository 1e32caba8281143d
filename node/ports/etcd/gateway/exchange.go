package gateway

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/internal/clientmem"
)

const (
	// A client must receive each stepBytes of a response within stepTimeout.
	stepBytes   = 128 << 10
	stepTimeout = 10 * time.Second
	// jsonFactor is how much larger than the limit for a message its JSON may be.
	jsonFactor = 2
)

var (
	decoding = protojson.UnmarshalOptions{DiscardUnknown: true, RecursionLimit: 1000}
	encoding = protojson.MarshalOptions{UseProtoNames: true}

	errEnded = status.Error(codes.Canceled, "the request has ended")
)

// exchange is one request and its response. It implements grpc.ServerStream.
type exchange struct {
	o    *Options
	ctx  context.Context
	conn *http.ResponseController

	streams, bidirectional bool
	endless                bool           // the body is a WebSocket
	reader                 sync.WaitGroup // of awaitClose

	receiving sync.Mutex
	body      io.Reader
	drained   atomic.Bool // the body has ended
	begun     bool        // a request has been received
	requests  *json.Decoder
	size      int // of what was read for the current message
	received  *clientmem.Account

	sending sync.Mutex
	w       http.ResponseWriter
	began   bool
	unsent  *clientmem.Account

	ended atomic.Bool
}

func newExchange(o *Options, w http.ResponseWriter, r *http.Request) *exchange {
	x := &exchange{o: o, conn: http.NewResponseController(w), body: r.Body, w: w, received: o.Memory.NewAccount(), unsent: o.Memory.NewAccount()}
	x.ctx = metadata.NewIncomingContext(context.WithValue(r.Context(), exchangeKey{}, x), metadataOf(r.Header))
	x.requests = json.NewDecoder(x)
	return x
}

func (x *exchange) beginStream(bidirectional bool) {
	x.streams, x.bidirectional = true, bidirectional
	if bidirectional { // both fail only on a connection that is broken
		_ = x.conn.EnableFullDuplex()
		_ = x.conn.SetReadDeadline(time.Time{})
		x.w.Header().Set("Connection", "close") // the stream may end before its body
	}
}

// Read implements io.Reader for the decoder. It charges the body as it arrives.
func (x *exchange) Read(p []byte) (int, error) {
	wait := x.o.Memory.NewWait(clientmem.Interrupt(x.conn.SetReadDeadline), x.received)
	wait.Begin()
	defer wait.End()
	n, err := x.body.Read(p)
	x.drained.Store(err == io.EOF)
	x.size += n
	if x.size > jsonFactor*x.o.MaxMessageBytes {
		return 0, x.tooLarge(x.size)
	}
	if x.received.Reserve(n) != nil {
		return 0, rpctypes.ErrGRPCRequestTooManyRequests
	}
	return n, err
}

func (x *exchange) tooLarge(size int) error {
	return status.Errorf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d)", size, x.o.MaxMessageBytes)
}

// RecvMsg implements grpc.ServerStream.
func (x *exchange) RecvMsg(m any) error {
	x.receiving.Lock()
	defer x.receiving.Unlock()
	if x.ended.Load() {
		return errEnded
	}
	if x.begun && !x.bidirectional {
		return io.EOF
	}
	x.begun = true
	x.size = 0
	x.received.Release()
	err := x.decode(m.(proto.Message))
	switch {
	case x.bidirectional:
	case x.endless:
		x.awaitClose()
	case err == nil || err == io.EOF: // an empty body is an empty request
		_, err = io.Copy(io.Discard, x) // only at its end does the server watch for a client that leaves
	}
	if _, isStatus := status.FromError(err); isStatus || err == io.EOF {
		return err
	}
	return status.Error(codes.InvalidArgument, err.Error())
}

func (x *exchange) decode(message proto.Message) error {
	var text json.RawMessage
	if err := x.requests.Decode(&text); err != nil {
		return err
	}
	if bytes.Count(text, []byte("{")) > 2*x.o.MaxItems { // an operation has two objects, and strings are base64
		return rpctypes.ErrGRPCTooManyOps
	}
	if err := decoding.Unmarshal(text, message); err != nil {
		return err
	}
	if size := proto.Size(message); size > x.o.MaxMessageBytes {
		return x.tooLarge(size)
	}
	return nil
}

// SendMsg implements grpc.ServerStream.
func (x *exchange) SendMsg(m any) error {
	x.sending.Lock()
	defer x.sending.Unlock()
	if x.ended.Load() {
		return errEnded
	}
	return x.send(http.StatusOK, "result", m.(proto.Message))
}

// send writes a message. In a stream, that is a line with an object that has the message as its field.
func (x *exchange) send(code int, field string, message proto.Message) error {
	text, err := encoding.Marshal(message)
	if err != nil {
		return status.Error(codes.Internal, err.Error())
	}
	if x.streams {
		text = slices.Concat([]byte(`{"`+field+`":`), text, []byte("}"))
	}
	var out bytes.Buffer
	_ = json.Compact(&out, text) // it is valid, but has spaces that differ from build to build
	if x.streams {
		out.WriteByte('\n')
	} else {
		x.w.Header().Set("Content-Length", strconv.Itoa(out.Len()))
	}
	if !x.began {
		x.began = true
		x.w.Header().Set("Content-Type", "application/json")
		x.w.WriteHeader(code)
	}
	return x.write(out.Bytes())
}

func (x *exchange) write(data []byte) error {
	x.unsent.Adjust(len(data))
	defer x.unsent.Release()
	wait := x.o.Memory.NewWait(clientmem.Interrupt(x.conn.SetWriteDeadline), x.unsent)
	wait.Begin()
	defer wait.End()
	for step := range slices.Chunk(data, stepBytes) {
		err := x.conn.SetWriteDeadline(time.Now().Add(stepTimeout))
		if _, written := x.w.Write(step); cmp.Or(err, written) != nil {
			return errEnded
		}
	}
	if errors.Join(x.conn.Flush(), x.conn.SetWriteDeadline(time.Time{})) != nil {
		return errEnded
	}
	return nil
}

// finish sends the error, if there is one. Afterward, the handler no longer reaches the connection.
func (x *exchange) finish(err error) {
	x.ended.Store(true)
	x.sending.Lock()
	defer x.sending.Unlock()
	if err != nil && (x.streams || !x.began) {
		failure := status.Convert(err)
		if failure.Code() == codes.Unauthenticated {
			x.w.Header().Set("WWW-Authenticate", failure.Message())
		}
		_ = x.send(runtime.HTTPStatusFromCode(failure.Code()), "error", failure.Proto()) // there is nobody else to tell
	}
	if x.endless || x.bidirectional && !x.drained.Load() {
		_ = x.conn.SetReadDeadline(time.Now()) // the handler may be waiting for a request
	}
	x.receiving.Lock()
	defer x.receiving.Unlock()
	if x.endless {
		_ = x.conn.SetReadDeadline(time.Now()) // awaitClose may have just cleared it
		x.reader.Wait()
	}
	x.received.Release()
	_ = x.conn.SetWriteDeadline(time.Now().Add(stepTimeout)) // for the end of the response
}

// Context implements grpc.ServerStream.
func (x *exchange) Context() context.Context { return x.ctx }

// SetHeader implements grpc.ServerStream. No service of etcd sends metadata.
func (*exchange) SetHeader(metadata.MD) error { return nil }

// SendHeader implements grpc.ServerStream.
func (*exchange) SendHeader(metadata.MD) error { return nil }

// SetTrailer implements grpc.ServerStream.
func (*exchange) SetTrailer(metadata.MD) {}
