package flood

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// connection has two directions that do not wait for each other.
type connection struct {
	send    func([]request) error
	receive func() error // counts the next answers
}

// opener returns a connection that is closed when the context ends.
type opener func(*worker, context.Context) (connection, error)

var protocols = [...]struct {
	name string
	open opener
}{
	{"gRPC calls", (*worker).calls},
	{"gRPC streams", (*worker).stream},
	{"HTTP", (*worker).http},
	{"Redis", func(w *worker, ctx context.Context) (connection, error) { return w.redis(ctx, w.node.RedisAddress) }},
	{"Redis Cluster", func(w *worker, ctx context.Context) (connection, error) {
		return w.redis(ctx, w.node.RedisClusterAddress)
	}},
}

func (w *worker) dialGRPC(ctx context.Context) (context.Context, kvv1.KVClient, error) {
	conn, err := grpc.NewClient("passthrough:///"+w.node.Address, grpc.WithTransportCredentials(credentials.NewTLS(w.tls)), grpc.WithNoProxy())
	if err != nil {
		return nil, nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+w.token), kvv1.NewKVClient(conn), nil
}

func (w *worker) calls(ctx context.Context) (connection, error) {
	ctx, kv, err := w.dialGRPC(ctx)
	results := make(chan error)
	call := func(r request) {
		var err error
		if r.write {
			_, err = kv.Put(ctx, &kvv1.PutRequest{Key: []byte(r.key), Value: []byte(value)})
		} else {
			_, err = kv.Get(ctx, &kvv1.GetRequest{Key: []byte(r.key)})
		}
		select {
		case results <- err:
		case <-ctx.Done():
		}
	}
	send := func(batch []request) error {
		for _, r := range batch {
			go call(r) // it ends with the connection
		}
		return nil
	}
	return connection{send, func() error {
		select {
		case err := <-results:
			return w.count(status.Convert(err).Message())
		case <-ctx.Done():
			return ctx.Err()
		}
	}}, err
}

func (w *worker) stream(ctx context.Context) (connection, error) {
	ctx, kv, err := w.dialGRPC(ctx)
	if err != nil {
		return connection{}, err
	}
	stream, err := kv.Stream(ctx)
	if err != nil {
		return connection{}, err
	}
	send := func(batch []request) error {
		var frame kvv1.ClientFrame
		for _, r := range batch {
			op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: []byte(r.key)}
			if r.write {
				op.Kind, op.Value = kvv1.OperationKind_OPERATION_KIND_PUT, []byte(value)
			}
			frame.Operations = append(frame.Operations, op)
		}
		return stream.Send(&frame)
	}
	return connection{send, func() error {
		reply, err := stream.Recv()
		for _, a := range reply.GetAnswers() {
			if a.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_NOT_LEADER {
				w.counts[redirected].Add(1)
			} else {
				err = errors.Join(err, w.count(a.Error.GetMessage()))
			}
		}
		return err
	}}, stream.Send(&kvv1.ClientFrame{Hello: &kvv1.ClientHello{Format: 1}})
}

func (w *worker) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := (&tls.Dialer{Config: w.tls}).DialContext(ctx, "tcp", address)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
	}
	return conn, err
}

// pipeline sends requests of a text protocol. Each format takes the key.
func pipeline(conn net.Conn, read, write string) func([]request) error {
	return func(batch []request) error {
		var out []byte
		for _, r := range batch {
			format := read
			if r.write {
				format = write
			}
			out = fmt.Appendf(out, format, r.key)
		}
		_, err := conn.Write(out)
		return err
	}
}

func (w *worker) http(ctx context.Context) (connection, error) {
	conn, err := w.dial(ctx, w.node.HTTPAddress)
	if err != nil {
		return connection{}, err
	}
	in, head := bufio.NewReader(conn), " /v1/kv/%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer "+w.token+"\r\n"
	put := fmt.Sprintf("PUT%sContent-Length: %d\r\n\r\n%s", head, len(value), value)
	return connection{pipeline(conn, "GET"+head+"\r\n", put), func() error {
		resp, err := http.ReadResponse(in, nil)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		problem, err := io.ReadAll(resp.Body)
		if resp.StatusCode < http.StatusBadRequest || resp.StatusCode == http.StatusNotFound {
			problem = nil
		}
		return errors.Join(err, w.count(string(problem)))
	}}, nil
}

func (w *worker) redis(ctx context.Context, address string) (connection, error) {
	conn, err := w.dial(ctx, address)
	if err != nil {
		return connection{}, err
	}
	in := bufio.NewReader(conn)
	_, _ = fmt.Fprintf(conn, "AUTH %s\r\n", w.token) // if it fails, so does the read
	if line, err := in.ReadString('\n'); line != "+OK\r\n" {
		return connection{}, errors.Join(err, errors.New(line))
	}
	return connection{pipeline(conn, "GET %s\r\n", "SET %s "+value+"\r\n"), func() error {
		switch line, err := in.ReadString('\n'); {
		case err != nil || line == value+"\r\n": // a value is counted with the line before it
			return err
		case line[0] == '-':
			return w.count(line[1:])
		}
		return w.count("")
	}}, nil
}
