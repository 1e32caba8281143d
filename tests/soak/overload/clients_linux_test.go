package overload

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
)

// A kind is one way to stall or to ask for too much. Its function gets a connection, which stays open
// after it has returned. It ignores errors, because the node is entitled to refuse and to disconnect it.
type kind struct {
	name string
	run  func(ctx context.Context, conn net.Conn, s shard)
}

// shard is the one that has the keys with the hash tag {big}, and a number that differs for each client.
type shard struct {
	id     uint64
	slots  *kvv1.Arc
	client int
}

// The keys that exist before the clients connect, and the prefix that is written afterwards.
const (
	largeKey = "{big}large" // 1 MiB of text
	zerosKey = "{big}zeros" // 250 KiB, which is six times as much in JSON and on a page
	listKey  = "{big}list"  // 200,000 elements of one byte
	watched  = "job/"
)

var filler = strings.Repeat("x", mib)

// ports has the kinds of clients of each port. The console shares the HTTP port, and counts separately.
var ports = []struct {
	name  string
	port  int
	kinds []kind
}{
	{"grpc", grpcPort, grpcKinds}, {"http", httpPort, httpKinds}, {"console", httpPort, consoleKinds},
	{"redis", redisPort, redisKinds}, {"redis-cluster", redisClusterPort, redisKinds},
}

// dial connects as if over Ethernet. With the segments of loopback, the kernel would take megabytes of
// responses off the node's hands for each connection.
func dial(ctx context.Context, port int) (net.Conn, error) {
	dialer := net.Dialer{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		return errors.Join(raw.Control(func(fd uintptr) {
			err = errors.Join(
				syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, 1460),
				syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 32<<10),
				syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_SNDBUF, 64<<10))
		}), err)
	}}
	return dialer.DialContext(ctx, "tcp", address(port))
}

// sends returns a client that sends some text and reads nothing.
func sends(parts ...string) func(context.Context, net.Conn, shard) {
	text := []byte(strings.Join(parts, ""))
	return func(_ context.Context, conn net.Conn, _ shard) { _, _ = conn.Write(text) }
}

func command(args ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(args))
	for _, arg := range args {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(arg), arg)
	}
	return b.String()
}

var redisKinds = []kind{
	{"unread-values", sends(strings.Repeat(command("GET", largeKey), 6))},
	{"unread-absent-keys", sends(command(strings.Fields("MGET" + strings.Repeat(" k", 12_000))...))},
	{"open-multi", sends(command("MULTI"), strings.Repeat(command("SET", "k", filler[:100<<10]), 20))},
	{"unfinished-request", sends(command("MSET", "{k}a", filler, "{k}b", filler)[:2*mib-100])},
	{"script-reply", func(_ context.Context, conn net.Conn, s shard) {
		_, _ = io.WriteString(conn, command("EVAL", "return string.rep('x', ARGV[1])", "0", fmt.Sprint(30_000_000>>(s.client%6))))
	}},
	{"script-values", func(_ context.Context, conn net.Conn, s shard) {
		args := []string{"EVAL", "for _, k in ipairs(KEYS) do redis.call('SETRANGE', k, 1048575, 'x') end while true do end", ""}
		for i := range 60 >> (s.client % 6) {
			args = append(args, fmt.Sprintf("{%d}%d", s.client, i))
		}
		args[2] = fmt.Sprint(len(args) - 3)
		_, _ = io.WriteString(conn, command(args...))
	}},
	{"unread-elements", sends(command("LRANGE", listKey, "0", "-1"))},
	{"exec-elements", sends(command("MULTI"), command("LRANGE", listKey, "0", "-1"), command("LLEN", listKey), command("EXEC"))},
	{"script-elements", func(_ context.Context, conn net.Conn, s shard) {
		_, _ = io.WriteString(conn, command("EVAL", "return redis.call('LRANGE', ARGV[1], 0, ARGV[2])", "0", listKey, fmt.Sprint(200_000>>(s.client%6))))
	}},
	{"script-memory", func(_ context.Context, conn net.Conn, s shard) {
		const holdAndRead = "local held = string.rep('x', ARGV[1]) for i = 1, 1000 do redis.call('EXISTS', '{big}'..i) end"
		_, _ = io.WriteString(conn, command("EVAL", holdAndRead, "0", fmt.Sprint(60_000_000>>(s.client%8))))
	}},
	{"exec-reply", func(_ context.Context, conn net.Conn, s shard) {
		key := fmt.Sprint("scratch", s.client)
		pair := command("SETRANGE", key, "1048575", "x") + command("GETDEL", key)
		_, _ = io.WriteString(conn, command("MULTI")+strings.Repeat(pair, 60>>(s.client%6))+command("EXEC"))
	}},
}

func request(line string, headers ...string) string {
	return strings.Join(append([]string{line + " HTTP/1.1", "Host: 127.0.0.1"}, headers...), "\r\n") + "\r\n\r\n"
}

func length(n int) string { return fmt.Sprint("Content-Length: ", n) }

var readZeros = `{"then": [` + strings.Repeat(`{"op": "get", "key": "`+zerosKey+`"}, `, 2) + `{"op": "get", "key": "` + zerosKey + `"}]}`

var httpKinds = []kind{
	{"unread-value", sends(request("GET /v1/key?key=" + largeKey))},
	{"unread-page", sends(request("GET /v1/kv?prefix={big}"))},
	{"unread-result", sends(request("POST /v1/txn", length(len(readZeros))), readZeros)},
	{"unfinished-body", sends(request("PUT /v1/kv/k", length(mib)), filler[1:])},
	{"slow-watcher", func(ctx context.Context, conn net.Conn, _ shard) {
		_, err := io.WriteString(conn, request("GET /v1/watch?prefix="+watched))
		for err == nil && harness.Pause(ctx, time.Second) { // just enough to meet the limit of the port
			_, err = io.CopyN(io.Discard, conn, 16<<10)
		}
	}},
}

var consoleKinds = []kind{
	{"unread-page", sends(request("GET /ui/data/edit?as=hex&key=" + zerosKey))},
	{"unfinished-form", sends(
		request("POST /ui/data/edit", length(mib), "Content-Type: multipart/form-data; boundary=b", "Origin: http://127.0.0.1", "Sec-Fetch-Site: same-origin"),
		"--b\r\nContent-Disposition: form-data; name=\"value\"\r\n\r\n", filler[:mib-1000])},
}

// calls returns a gRPC client. It answers pings, so that the node sees it alive, but it reads no message.
func calls(call func(context.Context, *grpc.ClientConn, shard)) func(context.Context, net.Conn, shard) {
	return func(ctx context.Context, conn net.Conn, s shard) {
		once := make(chan net.Conn, 1)
		once <- conn
		close(once)
		cc, err := grpc.NewClient("passthrough:node", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10),
			grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) {
				if conn, first := <-once; first {
					return conn, nil
				}
				return nil, net.ErrClosed
			}))
		if err != nil {
			panic(err) // the options are valid
		}
		defer cc.Close()
		call(ctx, cc, s)
		<-ctx.Done()
	}
}

// stream asks for large values, and then sends some frames of writes.
func stream(frames int) func(context.Context, *grpc.ClientConn, shard) {
	get := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: []byte(largeKey)}
	put := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: []byte("k"), Value: []byte(filler)}
	return func(ctx context.Context, cc *grpc.ClientConn, _ shard) {
		st, err := kvv1.NewKVClient(cc).Stream(ctx)
		if err == nil {
			err = st.Send(&kvv1.ClientFrame{Hello: &kvv1.ClientHello{Format: 1}, Operations: []*kvv1.Operation{get, get, get, get}})
		}
		for i := 0; i < frames && err == nil; i++ {
			err = st.Send(&kvv1.ClientFrame{Operations: []*kvv1.Operation{put, put, put}})
		}
	}
}

// unfinishedCalls returns a connection with three requests of 1 MiB that all lack their end.
func unfinishedCalls() string {
	var headers, wire bytes.Buffer // writing to them cannot fail
	encoder, frames := hpack.NewEncoder(&headers), http2.NewFramer(&wire, nil)
	for _, h := range [][2]string{{":method", "POST"}, {":scheme", "http"}, {":path", kvv1.KV_Put_FullMethodName}, {":authority", "node"}, {"content-type", "application/grpc"}} {
		_ = encoder.WriteField(hpack.HeaderField{Name: h[0], Value: h[1]})
	}
	_ = frames.WriteSettings()
	for stream := uint32(1); stream <= 5; stream += 2 {
		_ = frames.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: headers.Bytes(), EndHeaders: true})
		_ = frames.WriteData(stream, false, binary.BigEndian.AppendUint32([]byte{0}, mib))
		for range 63 {
			_ = frames.WriteData(stream, false, make([]byte, 16<<10))
		}
	}
	return http2.ClientPreface + wire.String()
}

var grpcKinds = []kind{
	{"unread-stream", calls(stream(0))},
	{"greedy-stream", calls(stream(2))},
	{"unread-calls", calls(func(ctx context.Context, cc *grpc.ClientConn, _ shard) {
		for range 4 {
			if call, err := cc.NewStream(ctx, &grpc.StreamDesc{}, kvv1.KV_Get_FullMethodName); err == nil {
				_ = call.SendMsg(&kvv1.GetRequest{Key: []byte(largeKey)})
			}
		}
	})},
	{"unfinished-request", sends(unfinishedCalls())},
	{"unread-scan", calls(func(ctx context.Context, cc *grpc.ClientConn, s shard) {
		_, _ = kvv1.NewKVClient(cc).Scan(ctx, &kvv1.ScanRequest{Shard: s.id, Slots: s.slots, Order: kvv1.ScanOrder_SCAN_ORDER_SLOT})
	})},
	{"unread-watch", calls(func(ctx context.Context, cc *grpc.ClientConn, s shard) {
		_, _ = kvv1.NewKVClient(cc).Watch(ctx, &kvv1.WatchRequest{Shard: s.id, Slots: s.slots, FromNow: true})
	})},
}

// bigShard asks the node where the large keys are.
func bigShard(ctx context.Context) (s shard, err error) {
	cc, err := grpc.NewClient("passthrough:"+address(grpcPort), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	if err != nil {
		return s, err
	}
	defer cc.Close()
	st, err := kvv1.NewKVClient(cc).Stream(ctx)
	if err != nil {
		return s, err
	}
	_ = st.Send(&kvv1.ClientFrame{Hello: &kvv1.ClientHello{Format: 1}}) // Recv has the error
	hello, err := st.Recv()
	if err != nil {
		return s, err
	}
	m, err := wire.MapFromProto(hello.Map)
	if err != nil {
		return s, err
	}
	record, _ := m.Lookup(shardmap.SlotOf([]byte(largeKey)))
	return shard{id: uint64(record.Shard), slots: &kvv1.Arc{From: uint32(record.Arc.From), To: uint32(record.Arc.To)}}, nil
}
