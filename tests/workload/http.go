package workload

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/tests/history"
)

const (
	// idempotentAttempts is how often a write with an idempotency key is sent at most.
	idempotentAttempts = 4
	idempotentPause    = 50 * time.Millisecond
)

// httpClient uses the HTTP API over one connection. It does without http.Transport, which silently
// repeats some requests and would hide whether one was sent.
type httpClient struct {
	*worker
	network Network
	address string
	conn    net.Conn // nil until the next request
	in      *bufio.Reader
}

func (c *httpClient) useRegister(key string) {
	if c.rng.IntN(4) > 0 {
		c.perform(c.plainRegisterOp(key))
		return
	}
	if read := c.perform(history.Op{Kind: history.Get, Key: key}); read.Outcome == history.Done {
		op := c.replacement(read)
		op.OfVersion = read.Version
		c.perform(op)
	}
}

func (c *httpClient) useCounter(key string) {
	if c.rng.IntN(4) == 0 {
		c.perform(history.Op{Kind: history.Get, Key: key})
		return
	}
	c.perform(increment(key))
}

// perform records one operation. Half of the writes have an idempotency key.
func (c *httpClient) perform(op history.Op) history.Op {
	if c.roams() {
		c.close()
	}
	if op.Writes() && c.rng.IntN(2) == 0 {
		op.Form = formIdempotent
		return c.doIn(context.Background(), op, c.sendIdempotently)
	}
	return c.do(op, func(ctx context.Context, op *history.Op) error { return c.send(ctx, op, "") })
}

// sendIdempotently repeats a write through random nodes until one tells the result. Sometimes it
// ignores the first result, as if that had been lost. All attempts count as one operation, so the
// checkers notice if more than one takes effect.
func (c *httpClient) sendIdempotently(ctx context.Context, op *history.Op) error {
	key := fmt.Sprintf("%x-%s", c.Seed, c.unique())
	ignoreResult := c.rng.IntN(20) == 0
	var doubt error // of the last attempt that may have been applied
	for attempt := 1; ; attempt++ {
		once, cancel := context.WithTimeout(ctx, c.timeout)
		answered := *op
		err := c.send(once, &answered, key)
		cancel()
		switch decided := err == nil || errors.Is(err, errRefused); {
		case decided && ignoreResult:
			ignoreResult, doubt = false, errors.New("the response was ignored")
			c.close()
		case decided, errors.Is(err, errContract):
			*op = answered
			return err
		case !errors.Is(err, errNothingWritten):
			doubt = err
		case doubt == nil:
			return err
		}
		if attempt == idempotentAttempts || c.stopped() {
			return doubt
		}
		_ = clock.Sleep(ctx, idempotentPause) // the next attempt notices if ctx has ended
	}
}

// send makes one request and fills in the operation's result.
func (c *httpClient) send(ctx context.Context, op *history.Op, idempotencyKey string) error {
	if c.conn == nil {
		c.address = c.anyNode(c.network)
		conn, err := c.network.Dial(ctx, c.address)
		if err != nil {
			return fmt.Errorf("%w: %w", errNothingWritten, err)
		}
		c.conn, c.in = conn, bufio.NewReader(conn)
	}
	request, err := httpRequest(op, c.address)
	if err != nil {
		return fmt.Errorf("%w: %w", errContract, err)
	}
	if idempotencyKey != "" {
		request.Header.Set("Idempotency-Key", idempotencyKey)
	}
	response, body, err := c.exchange(ctx, request)
	if err != nil || response.Close || slices.Contains(faultStatuses, response.StatusCode) {
		c.close()
	}
	if err != nil {
		return err
	}
	return httpResult(op, response, body)
}

func (c *httpClient) exchange(ctx context.Context, request *http.Request) (*http.Response, []byte, error) {
	conn := c.conn
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // ends the waits below
	defer stop()
	if err := request.Write(conn); err != nil {
		return nil, nil, err
	}
	response, err := http.ReadResponse(c.in, request)
	if err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return response, body, err
}

func (c *httpClient) close() {
	if c.conn != nil {
		_ = c.conn.Close() // every request on it has been recorded
		c.conn = nil
	}
}

func httpRequest(op *history.Op, address string) (*http.Request, error) {
	method, path, body := http.MethodGet, "/v1/kv/"+op.Key, ""
	switch op.Kind {
	case history.Put:
		method, body = http.MethodPut, op.Value
	case history.Delete:
		method = http.MethodDelete
	case history.Add:
		method, path = http.MethodPost, fmt.Sprintf("/v1/counters/%s?by=%d", op.Key, op.Delta)
	}
	request, err := http.NewRequest(method, "http://"+address+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	switch op.If {
	case history.IfAbsent:
		request.Header.Set("If-None-Match", "*")
	case history.IfPresent:
		request.Header.Set("If-Match", "*")
	case history.IfValue:
		request.Header.Set("If-Match", fmt.Sprintf(`"%d"`, op.OfVersion))
	}
	return request, nil
}

// faultStatuses are the errors that faults explain.
var faultStatuses = []int{
	http.StatusFailedDependency, http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusInsufficientStorage,
}

// httpResult puts a response into the operation, or returns the error that it stands for.
func httpResult(op *history.Op, response *http.Response, body []byte) error {
	status := response.StatusCode
	unexpected := func() error { return fmt.Errorf("%w: status %d, %q", errContract, status, body) }
	switch {
	case status == http.StatusNotFound && op.Kind == history.Get:
		return nil
	case status == http.StatusPreconditionFailed && op.If != history.Always:
		return errRefused
	case slices.Contains(faultStatuses, status):
		var problem struct{ Outcome, Detail string }
		_ = json.Unmarshal(body, &problem) // a malformed one has no outcome
		switch problem.Outcome {
		case "not-applied":
			return fmt.Errorf("%w: status %d: %s", errNothingWritten, status, problem.Detail)
		case "unknown":
			return fmt.Errorf("status %d: %s", status, problem.Detail)
		}
		return unexpected()
	case status >= http.StatusMultipleChoices:
		return unexpected()
	}
	switch op.Kind {
	case history.Delete:
		return nil
	case history.Add:
		var counter struct{ Value json.Number }
		err := json.Unmarshal(body, &counter)
		if err == nil {
			op.Sum, err = counter.Value.Int64()
		}
		if err != nil {
			return unexpected()
		}
		return nil
	case history.Get:
		op.Value = string(body)
	}
	version, err := strconv.ParseUint(strings.Trim(response.Header.Get("ETag"), `"`), 10, 64)
	if err != nil {
		return fmt.Errorf("%w: the ETag is not a version: %w", errContract, err)
	}
	op.Version = version
	return nil
}
