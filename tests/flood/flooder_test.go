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
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/respclient"
)

// flooder is the application that ignores its limits.
type flooder struct {
	certs                   *certs.Set
	token                   string
	served, refused, dialed atomic.Int64
}

// protocols each flood one connection until it fails.
var protocols = []func(*worker, context.Context) error{
	(*worker).calls, (*worker).stream, (*worker).http,
	func(w *worker, ctx context.Context) error { return w.redis(ctx, w.node.RedisAddress) },
	func(w *worker, ctx context.Context) error { return w.redis(ctx, w.node.RedisClusterAddress) },
}

func (f *flooder) start(t *testing.T, nodes []local.NodeStatus) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for i := range *factor * *maxConns {
		if i == *maxConns {
			harness.Pause(ctx, 2*time.Second) // so that every port has its part of the allowed connections
		}
		for _, node := range nodes {
			w := &worker{flooder: f, node: node, tls: f.certs.Client("127.0.0.1"), sent: i}
			if i%2 == 0 {
				w.tls.Certificates = nil // otherwise the node ignores the token
			}
			running.Go(func() { w.run(ctx, protocols[i%len(protocols)]) })
		}
	}
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

type rates struct{ served, refused, dialed float64 }

// during returns what the flood achieves per second while work runs.
func (f *flooder) during(work func()) rates {
	served, refused, dialed, began := f.served.Load(), f.refused.Load(), f.dialed.Load(), time.Now()
	work()
	rate := func(n int64) float64 { return float64(n) / time.Since(began).Seconds() }
	return rates{rate(f.served.Load() - served), rate(f.refused.Load() - refused), rate(f.dialed.Load() - dialed)}
}

// worker has one connection at a time.
type worker struct {
	*flooder
	node local.NodeStatus
	tls  *tls.Config
	sent int
}

func (w *worker) run(ctx context.Context, protocol func(*worker, context.Context) error) {
	for ctx.Err() == nil {
		w.dialed.Add(1)
		connection, cancel := context.WithCancel(ctx)
		_ = protocol(w, connection) // it reconnects whatever the reason is
		cancel()
	}
}

// flood has send make the requests that are due, up to a batch at a time, until it fails.
func (w *worker) flood(ctx context.Context, batch int, send func(n int) error) error {
	interval := time.Second * time.Duration(*maxConns) / time.Duration(*factor**maxRate)
	for due := time.Now(); harness.Pause(ctx, time.Until(due)); {
		n := min(batch, 1+int(time.Since(due)/interval))
		if err := send(n); err != nil {
			return err
		}
		due = due.Add(time.Duration(n) * interval)
	}
	return ctx.Err()
}

const pipelineDepth = 100

func (w *worker) next() (key string, write bool) {
	w.sent++
	return fmt.Sprint("greedy/", w.sent/writeEvery%keyCount), w.sent%writeEvery == 0
}

// count takes the text of a request's error, and returns an error if the connection should be replaced.
func (w *worker) count(problem string) error {
	switch {
	case problem == "":
		w.served.Add(1)
	case strings.Contains(problem, "--max-rate"):
		w.refused.Add(1)
	default:
		return errors.New(problem)
	}
	return nil
}

func (w *worker) withGRPC(ctx context.Context, use func(context.Context, kvv1.KVClient) error) error {
	conn, err := grpc.NewClient("passthrough:///"+w.node.Address, grpc.WithTransportCredentials(credentials.NewTLS(w.tls)), grpc.WithNoProxy())
	if err != nil {
		return err
	}
	defer conn.Close()
	return use(metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+w.token), kvv1.NewKVClient(conn))
}

func (w *worker) calls(ctx context.Context) error {
	return w.withGRPC(ctx, func(ctx context.Context, kv kvv1.KVClient) error {
		return w.flood(ctx, 1, func(int) (err error) {
			if key, write := w.next(); write {
				_, err = kv.Put(ctx, &kvv1.PutRequest{Key: []byte(key), Value: []byte(value)})
			} else {
				_, err = kv.Get(ctx, &kvv1.GetRequest{Key: []byte(key)})
			}
			return w.count(status.Convert(err).Message())
		})
	})
}

func (w *worker) stream(ctx context.Context) error {
	return w.withGRPC(ctx, func(ctx context.Context, kv kvv1.KVClient) error {
		stream, err := kv.Stream(ctx)
		if err != nil {
			return err
		}
		_ = stream.Send(&kvv1.ClientFrame{Hello: &kvv1.ClientHello{Format: 1}}) // if it fails, so does the next
		return w.flood(ctx, pipelineDepth, func(n int) error { return w.exchangeFrames(stream, n) })
	})
}

func (w *worker) exchangeFrames(stream kvv1.KV_StreamClient, n int) error {
	var frame kvv1.ClientFrame
	for range n {
		key, write := w.next()
		op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: []byte(key)}
		if write {
			op.Kind, op.Value = kvv1.OperationKind_OPERATION_KIND_PUT, []byte(value)
		}
		frame.Operations = append(frame.Operations, op)
	}
	err := stream.Send(&frame)
	for n > 0 && err == nil {
		var reply *kvv1.ServerFrame
		reply, err = stream.Recv()
		for _, a := range reply.GetAnswers() {
			if a.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_NOT_LEADER { // a redirect counts as served
				a.Error = nil
			}
			n, err = n-1, errors.Join(err, w.count(a.Error.GetMessage()))
		}
	}
	return err
}

// dial returns a connection that is closed when ctx ends.
func (w *worker) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := (&tls.Dialer{Config: w.tls}).DialContext(ctx, "tcp", address)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
	}
	return conn, err
}

func (w *worker) http(ctx context.Context) error {
	conn, err := w.dial(ctx, w.node.HTTPAddress)
	if err != nil {
		return err
	}
	in := bufio.NewReader(conn)
	return w.flood(ctx, 1, func(int) error {
		method, body := http.MethodGet, ""
		key, write := w.next()
		if write {
			method, body = http.MethodPut, value
		}
		_, _ = fmt.Fprintf(conn, "%s /v1/kv/%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s",
			method, key, w.token, len(body), body) // if it fails, so does the read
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
	})
}

func (w *worker) redis(ctx context.Context, address string) error {
	raw, err := w.dial(ctx, address)
	if err != nil {
		return err
	}
	conn := respclient.NewConn(raw)
	if reply, err := conn.Do(ctx, "AUTH", w.token); err != nil || reply.Code() != "" {
		return errors.Join(err, errors.New(reply.Text))
	}
	return w.flood(ctx, pipelineDepth, func(n int) error {
		commands := make([][]string, n)
		for i := range commands {
			key, write := w.next()
			if commands[i] = []string{"GET", key}; write {
				commands[i] = []string{"SET", key, value}
			}
		}
		replies, err := conn.Pipeline(ctx, commands...)
		for _, reply := range replies {
			if code := reply.Code(); code == "" || code == "MOVED" {
				reply.Text = ""
			}
			err = errors.Join(err, w.count(reply.Text))
		}
		return err
	})
}
