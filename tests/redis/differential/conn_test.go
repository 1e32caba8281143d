package differential

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// exchangeTimeout bounds the wait for the replies to one pipeline.
const exchangeTimeout = time.Minute

// reply is a reply as it arrived. It is parsed here, so that a mistake in Ringfort's own protocol
// package cannot cancel itself out.
type reply struct {
	raw   string  // all of its bytes
	text  string  // the content of a string, an error or a number
	items []reply // of an aggregate
}

func (r reply) isError() bool { return r.raw[0] == '-' }
func (r reply) isNull() bool  { return r.raw[0] == '_' || r.raw == "*-1\r\n" || r.raw == "$-1\r\n" }
func (r reply) isArray() bool { return r.raw[0] == '*' && r.text != "-1" }

func (r reply) integer() (n int64, ok bool) {
	n, err := strconv.ParseInt(r.text, 10, 64)
	return n, err == nil && r.raw[0] == ':'
}

// texts returns the sorted contents of an array.
func (r reply) texts() (texts []string) {
	for _, item := range r.items {
		texts = append(texts, item.text)
	}
	slices.Sort(texts)
	return texts
}

func (r reply) String() string { return abbreviate(r.raw, 400) }

func abbreviate(s string, limit int) string {
	if len(s) > limit {
		return fmt.Sprintf("%q...(%d bytes)", s[:limit], len(s))
	}
	return strconv.Quote(s)
}

func readReply(in *bufio.Reader) (reply, error) {
	line, err := in.ReadString('\n')
	if err != nil {
		return reply{}, err
	}
	if len(line) < 3 || !strings.HasSuffix(line, "\r\n") {
		return reply{}, fmt.Errorf("malformed reply %q", line)
	}
	r := reply{raw: line, text: line[1 : len(line)-2]}
	n, err := strconv.Atoi(r.text)
	if !strings.Contains("$=*~%>", line[:1]) || n < 0 {
		return r, nil
	}
	if err != nil {
		return reply{}, fmt.Errorf("malformed length in %q", line)
	}
	switch line[0] {
	case '$', '=':
		body := make([]byte, n+len("\r\n"))
		_, err := io.ReadFull(in, body)
		return reply{raw: line + string(body), text: string(body[:n])}, err
	case '%':
		n *= 2
	}
	parts := []string{line}
	for range n {
		item, err := readReply(in)
		if err != nil {
			return reply{}, err
		}
		r.items, parts = append(r.items, item), append(parts, item.raw)
	}
	r.raw = strings.Join(parts, "")
	return r, nil
}

// conn is a connection to one of the two servers.
type conn struct {
	net.Conn
	in *bufio.Reader
}

func dial(network, address string, protocol int) (*conn, error) {
	socket, err := net.DialTimeout(network, address, exchangeTimeout)
	if err != nil {
		return nil, err
	}
	c := &conn{socket, bufio.NewReader(socket)}
	if protocol == 2 {
		return c, nil
	}
	hello, err := c.do("HELLO", "3")
	if err == nil && hello.raw[0] != '%' {
		err = fmt.Errorf("HELLO 3 was answered with %v", hello)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// exchange sends commands as one pipeline. After an error, it returns the replies that did arrive.
func (c *conn) exchange(commands [][]string) (replies []reply, err error) {
	var request []byte
	for _, args := range commands {
		request = fmt.Appendf(request, "*%d\r\n", len(args))
		for _, arg := range args {
			request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	if err := c.SetDeadline(time.Now().Add(exchangeTimeout)); err != nil {
		return nil, err
	}
	// A server may stop reading until its replies are read.
	written := make(chan error, 1)
	go func() {
		_, err := c.Write(request)
		written <- err
	}()
	for range commands {
		r, err := readReply(c.in)
		if err != nil {
			return replies, errors.Join(err, <-written)
		}
		replies = append(replies, r)
	}
	return replies, <-written
}

func (c *conn) do(args ...string) (reply, error) {
	replies, err := c.exchange([][]string{args})
	if err != nil {
		return reply{}, err
	}
	return replies[0], nil
}

// scan follows the cursors of any scan command to the end, and returns the first reply that is not a
// page, or else the distinct keys or elements in sorted order.
func (c *conn) scan(args []string) (reply, error) {
	args = slices.Clone(args)
	cursorAt := 2
	if args[0] == "SCAN" {
		cursorAt = 1
	}
	var items []reply
	for {
		page, err := c.do(args...)
		if err != nil || len(page.items) != 2 {
			return page, err
		}
		cursor := page.items[0]
		if _, err := strconv.ParseUint(cursor.text, 10, 64); err != nil || cursor.raw[0] != '$' || !page.items[1].isArray() {
			return reply{}, fmt.Errorf("malformed page %v", page)
		}
		items = append(items, page.items[1].items...)
		if args[cursorAt] = cursor.text; cursor.text == "0" {
			break
		}
	}
	distinct := slices.Compact(elements(args[0], items))
	return reply{raw: fmt.Sprintf("*%d\r\n%s", len(distinct), strings.Join(distinct, ""))}, nil
}
