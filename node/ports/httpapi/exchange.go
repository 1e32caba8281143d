package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/limits/userlimit"
)

const (
	// A client must send or receive each stepBytes of a body within stepTimeout (H6).
	stepBytes   = 128 << 10
	stepTimeout = 10 * time.Second

	// maxDiscardBytes bounds what is read of a body after its request has been refused.
	maxDiscardBytes = 64 << 20

	jsonType = "application/json"
)

// exchange is one request and its response.
type exchange struct {
	server   *Server
	executor *executor.Executor
	memory   *clientmem.Account
	ctx      context.Context // names the caller once it is authenticated
	usage    *userlimit.User // nil until then

	r           *http.Request
	key         []byte
	query       query
	bodyUnread  bool
	crossOrigin bool // it comes from a page of an allowed origin

	w    http.ResponseWriter
	conn *http.ResponseController
}

func newExchange(s *Server, w http.ResponseWriter, r *http.Request) *exchange {
	return &exchange{
		server: s, executor: s.executor, memory: s.executor.Memory().NewRequestAccount(), ctx: r.Context(),
		r: r, bodyUnread: r.ContentLength != 0, w: w, conn: http.NewResponseController(w),
	}
}

// header returns a request header that must not be repeated.
func (x *exchange) header(name string) (value string, given bool, err error) {
	switch values := x.r.Header.Values(name); len(values) {
	case 0:
		return "", false, nil
	case 1:
		return values[0], true, nil
	}
	return "", true, invalid.errorf("the header %s is repeated", name)
}

// readBody reads a body of up to limit bytes. The buffer and its charge grow with what has arrived,
// not with what the client has announced.
func (x *exchange) readBody(limit int) ([]byte, error) {
	errTooLarge := func() error { return tooLarge.errorf("the body exceeds the limit of %d bytes", limit) }
	if x.r.ContentLength > int64(limit) {
		return nil, errTooLarge()
	}
	room := limit + 1 // one more byte shows whether the body ends
	if x.r.ContentLength >= 0 {
		room = int(x.r.ContentLength) + 1
	}
	var wait *clientmem.Wait
	if room > clientmem.Allowance {
		wait = x.newWait(x.conn.SetReadDeadline)
		defer wait.End()
	}
	var body bodyBuffer
	defer body.free()
	for nextStep := 0; x.bodyUnread; {
		if len(body.unused) == 0 {
			if err := body.grow(room, x.memory); err != nil {
				return nil, err
			}
			if wait != nil {
				wait.Begin()
			}
		}
		if body.size >= nextStep {
			nextStep = body.size + stepBytes
			_ = x.conn.SetReadDeadline(time.Now().Add(stepTimeout)) // if it fails, so does the read
		}
		switch err := body.readOnce(x.r.Body); {
		case body.size > limit:
			return nil, errTooLarge()
		case err == io.EOF:
			x.bodyUnread = false
		case os.IsTimeout(err):
			return nil, tooSlow.errorf("the body arrived too slowly; send at least %d KiB every %v, and all of it within %v while the node is short of memory",
				stepBytes>>10, stepTimeout, clientmem.ScarceWait)
		case err != nil:
			return nil, invalid.errorf("the body is incomplete or malformed: %v", err)
		}
	}
	x.usage.Charge(userlimit.Cost{Bytes: body.size})
	return body.bytes(), nil
}

// discardBody reads the rest of a refused body. Many clients send all of it before they look at the
// response, and closing the connection earlier would show them a reset instead.
func (x *exchange) discardBody() {
	_ = x.conn.SetReadDeadline(time.Now().Add(stepTimeout)) // if it fails, so does the read
	interrupted := make(chan struct{})
	stop := context.AfterFunc(x.server.stopping, func() {
		defer close(interrupted)
		_ = x.conn.SetReadDeadline(time.Now())
	})
	_, _ = io.CopyN(io.Discard, x.r.Body, maxDiscardBytes) // the connection is closed in any case
	if !stop() {
		<-interrupted // the connection must not be used after the handler has returned
	}
}

// respond sends a whole response. The caller has charged the body if it can be large.
func (x *exchange) respond(status int, contentType string, body []byte) {
	h := x.w.Header()
	if contentType != "" {
		h.Set("Content-Type", contentType)
		h.Set("Content-Length", strconv.Itoa(len(body)))
	}
	if x.bodyUnread { // otherwise net/http would wait for the body before it responds
		h.Set("Connection", "close")
	}
	if status < http.StatusBadRequest && x.r.Method != http.MethodHead { // refusals must not keep a user in debt
		x.usage.Charge(userlimit.Cost{Bytes: len(body)})
	}
	x.w.WriteHeader(status)
	_ = x.send(body) // net/http closes the connection, and there is nobody to tell
}

// send writes and flushes a part of the response.
func (x *exchange) send(data []byte) error {
	if x.memory.Charged() {
		wait := x.newWait(x.conn.SetWriteDeadline)
		wait.Begin()
		defer wait.End()
	}
	extend := func() error { return x.conn.SetWriteDeadline(time.Now().Add(stepTimeout)) }
	for step := range slices.Chunk(data, stepBytes) {
		if err := extend(); err != nil {
			return err
		}
		if _, err := x.w.Write(step); err != nil {
			return err
		}
	}
	return cmp.Or(extend(), x.conn.Flush())
}

// newWait limits the time for which a transfer may hold the memory of the exchange.
func (x *exchange) newWait(setDeadline func(time.Time) error) *clientmem.Wait {
	return x.executor.Memory().NewWait(clientmem.Interrupt(setDeadline), x.memory)
}

// encodedSize estimates what a key and its value take as a JSON object, so that there is no need to encode
// what does not fit. Each control character takes six bytes.
func encodedSize(key string, value []byte) int {
	const fields = 128
	size := fields + len(key) + len(value)
	if !utf8.Valid(value) {
		return size + len(value)/3 // base64
	}
	for _, b := range value {
		if b < ' ' {
			size += len(`\u0000`) - 1
		}
	}
	return size
}

// encode returns JSON on one line, with a final newline.
func encode(v any) []byte {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false) // H2 makes it unnecessary, and it would garble messages
	if err := encoder.Encode(v); err != nil {
		panic(err) // the types of this package have no values that cannot be encoded
	}
	return b.Bytes()
}
