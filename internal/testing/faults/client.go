package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/ringfort/ringfort/internal/kverr"
)

// ErrOff is returned where a node was started without --fault-injection.
var ErrOff = errors.New("fault injection is disabled: the node was started without --fault-injection")

// maxAnswer bounds what is read of a node's answer.
const maxAnswer = 1 << 20

// Client breaks one node, whose admin listener has no TLS. Safe for concurrent use.
type Client struct {
	// Admin is the host:port of the node's admin listener.
	Admin string
	// HTTP makes the requests; default http.DefaultClient.
	HTTP *http.Client
}

// Report says how things stand.
func (c *Client) Report(ctx context.Context) (*Report, error) {
	return c.call(ctx, http.MethodGet, "/faults", nil)
}

// Put replaces the whole set of faults. A set that is refused is an error of kind
// Invalid, and changes nothing.
func (c *Client) Put(ctx context.Context, s Set) (*Report, error) {
	document, err := json.Marshal(s)
	if err != nil {
		return nil, kverr.New(kverr.Invalid, "faults: %w", err) // a share that is no number
	}
	return c.call(ctx, http.MethodPut, "/faults", document)
}

// Heal ends all faults.
func (c *Client) Heal(ctx context.Context) (*Report, error) { return c.Put(ctx, Set{}) }

// Reset breaks the connections that the node has dialled, to these addresses or all.
func (c *Client) Reset(ctx context.Context, addresses ...string) (*Report, error) {
	path := "/faults/reset"
	if len(addresses) > 0 {
		path += "?" + url.Values{"peer": addresses}.Encode()
	}
	return c.call(ctx, http.MethodPost, path, nil)
}

func (c *Client) call(ctx context.Context, method, path string, document []byte) (*Report, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+c.Admin+path, bytes.NewReader(document))
	if err != nil {
		return nil, kverr.New(kverr.Invalid, "faults: %w", err)
	}
	if document != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	client := c.HTTP
	if client == nil {
		client = http.DefaultClient
	}
	answer, err := client.Do(request)
	if err != nil {
		return nil, fmt.Errorf("faults: %w", err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(io.LimitReader(answer.Body, maxAnswer))
	if err != nil {
		return nil, fmt.Errorf("faults: %s %s: %w", method, request.URL, err)
	}
	if answer.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("faults: %s %s: %w", method, request.URL, failure(answer.StatusCode, body))
	}
	var report Report
	if err := json.Unmarshal(body, &report); err != nil {
		return nil, fmt.Errorf("faults: %s %s: %w", method, request.URL, err)
	}
	return &report, nil
}

func failure(status int, body []byte) error {
	var f Failure
	if json.Unmarshal(body, &f) != nil || f.Error == "" {
		f.Error = strings.TrimSpace(string(body))
	}
	switch status {
	case http.StatusNotFound:
		return ErrOff
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge:
		return kverr.New(kverr.Invalid, "%s", f.Error)
	}
	return fmt.Errorf("status %d: %s", status, f.Error)
}
