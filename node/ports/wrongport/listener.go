package wrongport

import (
	"bytes"
	"errors"
	"io"
	"net"
	"regexp"
	"time"
)

const (
	// window is how much of a connection's beginning is looked at.
	window = 1 << 10
	// answerTimeout is how long a client on the wrong port may stay connected.
	answerTimeout = 5 * time.Second
)

// openings are the beginnings that are valid in only one protocol. An HTTP request needs its whole first
// line, because "GET /key" is also an inline Redis command.
var openings = []struct {
	protocol Protocol
	pattern  *regexp.Regexp
	answer   func(in io.Reader, out io.Writer, lineFor func(Protocol) string) error
}{
	{GRPC, regexp.MustCompile(`^PRI \* HTTP/2\.0\r\n`), answerHTTP2},
	{Etcd, regexp.MustCompile(`^POST /v3(beta)?/\S* HTTP/1\.[01]\r\n`), answerHTTP1},
	{HTTP, regexp.MustCompile(`^(GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS) /\S* HTTP/1\.[01]\r\n`), answerHTTP1},
	{Redis, regexp.MustCompile(`^\*[0-9]`), answerRedis},
}

// Listen returns a listener that answers the clients of other protocols than serves. Messages call
// the port by its name.
func (s Signpost) Listen(l net.Listener, name string, serves Protocol) net.Listener {
	return &listener{Listener: l, signpost: s, name: name, serves: serves}
}

type listener struct {
	net.Listener
	signpost Signpost
	name     string
	serves   Protocol
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	accepted, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: accepted, port: l}, nil
}

// conn is an accepted connection. Reads are not concurrent, as with every net.Conn that carries a stream.
type conn struct {
	net.Conn
	port *listener

	passing bool   // the beginning was accepted, and the server has read it
	unread  []byte // of the accepted beginning
	refused bool
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	if c.passing {
		return c.Conn.Read(p)
	}
	var err error
	if len(c.unread) == 0 && !c.refused {
		err = c.begin(p)
	}
	if c.refused { // the rest, such as the body of a web page's request, must not be taken for commands
		return 0, io.EOF
	}
	n := copy(p, c.unread)
	if c.unread = c.unread[n:]; n > 0 && len(c.unread) == 0 {
		c.passing, c.unread = true, nil
	}
	return n, err
}

// begin reads once, into first if that is large enough, and answers a client that is on the wrong port.
func (c *conn) begin(first []byte) error {
	if len(first) < window {
		first = make([]byte, window)
	}
	n, err := c.Conn.Read(first)
	c.unread = first[:n]
	for _, o := range openings {
		if !c.port.accepts(o.protocol) && o.pattern.Match(first[:min(n, window)]) {
			c.refuse(o.answer, func(wanted Protocol) string { return c.port.line(o.protocol, wanted) })
			break
		}
	}
	return err
}

// accepts reports whether the port serves a protocol without TLS, or leaves its refusal to the server.
func (l *listener) accepts(begun Protocol) bool {
	if l.serves == Etcd {
		return begun != Redis && !l.signpost.TLS
	}
	return begun == l.serves
}

// line directs a client. What it has begun with may say more than what its answer finds.
func (l *listener) line(begun, wanted Protocol) string {
	if begun == Etcd || l.serves == Etcd && begun == HTTP {
		wanted = Etcd
	}
	return l.signpost.Line(l.name, wanted)
}

// refuse answers, and waits for the client to close. Closing a socket with unread input resets it, and
// the client could lose the answer.
func (c *conn) refuse(answer func(io.Reader, io.Writer, func(Protocol) string) error, lineFor func(Protocol) string) {
	c.refused = true
	// A timer leaves the deadlines to the server, which uses them to stop.
	timeout := time.AfterFunc(answerTimeout, func() { _ = c.Conn.Close() })
	defer timeout.Stop()
	if answer(io.MultiReader(bytes.NewReader(c.unread), c.Conn), c.Conn, lineFor) == nil {
		_ = c.CloseWrite() // the server closes the connection in any case
		_, _ = io.Copy(io.Discard, c.Conn)
	}
}

// CloseWrite ends the sending direction, if the connection can do that.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
