package main

import (
	"context"
	"flag"
	"fmt"
	"hash/maphash"
	"net"
	"os"
	"runtime"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/rawconn"
	"github.com/ringfort/ringfort/internal/workload"
)

// echoCommand is the subcommand by which this program starts itself as an echo server.
const echoCommand = "echo-server"

// The flow-control windows are those of Ringfort's client.
const (
	streamWindow = 4 << 20
	connWindow   = 16 << 20
	echoBatch    = 256 // the most operations in one frame
)

func runEchoServer(ctx context.Context, args []string) error {
	f := flag.NewFlagSet("peers "+echoCommand, flag.ExitOnError)
	port := f.Int("port", 0, "loopback port to listen on")
	size := f.Uint("value-size", 0, "bytes in the answer to a get")
	dir := f.String("certs", "", "directory of the certificate; empty means no TLS")
	_ = f.Parse(args) // It exits on an error.
	security := insecure.NewCredentials()
	if *dir != "" {
		set, err := certs.Load(*dir, certs.Node)
		if err != nil {
			return err
		}
		security = credentials.NewTLS(set.Server("h2"))
	}
	l, err := rawconn.Listen(fmt.Sprintf("127.0.0.1:%d", *port))
	if err != nil {
		return err
	}
	server := grpc.NewServer(grpc.Creds(security), grpc.MaxRecvMsgSize(1<<30),
		grpc.StaticStreamWindowSize(streamWindow), grpc.StaticConnWindowSize(connWindow))
	kvv1.RegisterKVServer(server, echoServer{value: workload.NewValues(0, 0).Fill(make([]byte, *size))})
	defer context.AfterFunc(ctx, server.Stop)()
	return server.Serve(l)
}

type echoServer struct {
	kvv1.UnimplementedKVServer
	value []byte
}

// Stream answers each frame with one frame.
func (e echoServer) Stream(stream kvv1.KV_StreamServer) error {
	for {
		frame, err := stream.Recv()
		if err != nil {
			return err
		}
		answers := make([]*kvv1.Answer, len(frame.GetOperations()))
		for i, op := range frame.GetOperations() {
			answers[i] = &kvv1.Answer{Id: op.GetId(), Version: op.GetId()}
			if op.GetKind() == kvv1.OperationKind_OPERATION_KIND_GET {
				answers[i].Found, answers[i].Value = true, e.value
			}
		}
		if err := stream.Send(&kvv1.ServerFrame{Answers: answers}); err != nil {
			return err
		}
	}
}

// echo is the network floor.
type echo struct {
	servers
	addresses []string
	security  credentials.TransportCredentials
}

func startEcho(_ context.Context, s setup) (system, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	e, dir := &echo{security: insecure.NewCredentials()}, ""
	if s.tls != nil {
		e.security, dir = credentials.NewTLS(s.tls.client()), s.tls.dir
	}
	if e.addresses, err = freeAddresses(3); err != nil {
		return nil, err
	}
	for _, address := range e.addresses {
		if err := e.start(self, echoCommand, "-port", portOf(address), "-value-size", fmt.Sprint(s.valueSize), "-certs", dir); err != nil {
			e.stop()
			return nil, err
		}
	}
	return e, nil
}

func (e *echo) connect(ctx context.Context) (store, error) {
	s := &echoStore{seed: maphash.MakeSeed()}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	for _, address := range e.addresses {
		if err := s.dial(address, e.security); err != nil {
			s.close()
			return nil, err
		}
	}
	return s, nil
}

// echoStore has one stream to each server. Its context ends when any of them fails.
type echoStore struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	seed   maphash.Seed
	conns  []*grpc.ClientConn
	queues []chan echoCall
}

type echoCall struct {
	op   *kvv1.Operation
	done chan struct{}
}

func (s *echoStore) dial(address string, security credentials.TransportCredentials) error {
	conn, err := grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(security), grpc.WithNoProxy(),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return rawconn.Dial(ctx, address, 0) }),
		grpc.WithStaticStreamWindowSize(streamWindow), grpc.WithStaticConnWindowSize(connWindow))
	if err != nil {
		return err
	}
	s.conns = append(s.conns, conn)
	var stream kvv1.KV_StreamClient
	if err := until(s.ctx, func(context.Context) (err error) {
		stream, err = kvv1.NewKVClient(conn).Stream(s.ctx, grpc.MaxCallRecvMsgSize(1<<30))
		return err
	}); err != nil {
		return err
	}
	queue, sent := make(chan echoCall, echoBatch), make(chan []echoCall, echoBatch)
	s.queues = append(s.queues, queue)
	go func() { s.cancel(s.send(stream, queue, sent)) }()
	go func() {
		for batch := range sent { // Frames are answered in order.
			if _, err := stream.Recv(); err != nil {
				s.cancel(err)
				continue
			}
			for _, call := range batch {
				close(call.done)
			}
		}
	}()
	return nil
}

// send puts all waiting calls into one frame, as Ringfort's client does.
func (s *echoStore) send(stream kvv1.KV_StreamClient, queue <-chan echoCall, sent chan<- []echoCall) error {
	defer close(sent)
	for id := uint64(1); ; {
		var batch []echoCall
		select {
		case call := <-queue:
			batch = append(batch, call)
		case <-s.ctx.Done():
			return nil
		}
		runtime.Gosched() // Callers that were woken together get into this frame.
		for len(queue) > 0 && len(batch) < echoBatch {
			batch = append(batch, <-queue)
		}
		ops := make([]*kvv1.Operation, len(batch))
		for i, call := range batch {
			ops[i], call.op.Id = call.op, id
			id++
		}
		sent <- batch
		if err := stream.Send(&kvv1.ClientFrame{Operations: ops}); err != nil {
			return err
		}
	}
}

func (s *echoStore) call(ctx context.Context, kind kvv1.OperationKind, key string, value []byte) error {
	call := echoCall{&kvv1.Operation{Kind: kind, Key: []byte(key), Value: value}, make(chan struct{})}
	for queue := s.queues[maphash.String(s.seed, key)%uint64(len(s.queues))]; ; queue = nil {
		select {
		case queue <- call:
		case <-call.done:
			return nil
		case <-s.ctx.Done():
			return context.Cause(s.ctx)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (s *echoStore) put(ctx context.Context, key string, value []byte) error {
	return s.call(ctx, kvv1.OperationKind_OPERATION_KIND_PUT, key, value)
}

func (s *echoStore) get(ctx context.Context, key string) error {
	return s.call(ctx, kvv1.OperationKind_OPERATION_KIND_GET, key, nil)
}

// putMany has nothing to do, because the servers answer a get of any key.
func (*echoStore) putMany(context.Context, []string, [][]byte) error { return nil }

func (s *echoStore) close() {
	s.cancel(nil)
	for _, conn := range s.conns {
		_ = conn.Close()
	}
}
