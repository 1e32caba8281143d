package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/workload"
)

// This file has the readers of the HTTP port and of the gRPC service Keyspace.

// onSomeNode acts like a load balancer. It sends a request to a node that is in service, and repeats it
// only if that node itself has left service or stalled meanwhile. A stall can use up a request's five seconds.
func (a *actor) onSomeNode(request func(node int) error) error {
	for {
		node := a.rng.IntN(len(a.downtimes))
		left := a.downtimes[node].watch()
		if left() {
			continue
		}
		stalled := a.nodeStalls[node].watch()
		if err := request(node); err == nil || !left() && !stalled() {
			return err
		}
	}
}

// pageQuery selects a range, or else the directories of a ledger.
type pageQuery struct {
	from, to string
	ledger   string
	reverse  bool
	limit    int
	cursor   string
}

// portPage has the directories of a listing among its items.
type portPage struct {
	items  []client.Item
	cursor string
}

type pageReader func(a *actor, node int, q pageQuery) (portPage, error)

// followCursors sends each page to another node. The first page must have its moment.
func (a *actor) followCursors(seen *sighting, read pageReader, q pageQuery, use func(client.Item) (nextLimit int)) error {
	linger := sync.OnceFunc(a.linger)
	for {
		var page portPage
		err := a.onSomeNode(func(node int) (err error) {
			page, err = read(a, node, q)
			return err
		})
		if q.cursor == "" {
			seen.to = a.now()
		}
		if err != nil {
			return err
		}
		for _, item := range page.items {
			q.limit = use(item)
		}
		if page.cursor == "" {
			return nil
		}
		q.cursor = page.cursor
		linger()
	}
}

func scanThrough(read pageReader) func(*actor, string) error {
	return func(a *actor, name string) error {
		p := a.someRange()
		seen := a.newSighting(name, a.now())
		q := pageQuery{from: p.from, to: p.to, reverse: p.reverse, limit: []int{p.nextLimit(), 100}[a.rng.IntN(2)]}
		err := a.followCursors(seen, read, q, func(item client.Item) int {
			p.pass(item)
			return min(p.nextLimit(), 1000)
		})
		p.ended = err == nil
		seen.add(p.fact())
		return err
	}
}

func listThrough(read pageReader) func(*actor, string) error {
	return func(a *actor, name string) error {
		q := pageQuery{ledger: a.someLedgers()[0], reverse: a.rng.IntN(2) == 0, limit: 1 + a.rng.IntN(ledgerDirectories)}
		seen := a.newSighting(name, a.now())
		var directories []string
		err := a.followCursors(seen, read, q, func(item client.Item) int {
			directories = append(directories, item.Key)
			return q.limit
		})
		if err != nil {
			return err
		}
		if q.reverse {
			slices.Reverse(directories)
		}
		seen.add(listFact(q.ledger, directories))
		return nil
	}
}

func (a *actor) keyspacePage(node int, q pageQuery) (page portPage, _ error) {
	req := &kvv1.KeyspaceScanRequest{From: []byte(q.from), To: []byte(q.to), Reverse: q.reverse, Limit: uint32(q.limit), Cursor: q.cursor}
	if q.ledger != "" {
		req.Prefix, req.Separator = []byte(q.ledger), []byte("/")
	}
	conn := a.cluster.Conn(node)
	defer conn.Close()
	stream, err := kvv1.NewKeyspaceClient(conn).Scan(a.ctx, req, grpc.WaitForReady(true)) // the node may be stalled
	if err != nil {
		return page, err
	}
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return page, nil
		}
		if err != nil {
			return page, err
		}
		for _, item := range part.GetItems() {
			page.items = append(page.items, client.Item{Key: string(item.GetKey()), Value: item.GetValue()})
		}
		page.cursor = part.GetCursor()
	}
}

func (a *actor) httpPage(node int, q pageQuery) (page portPage, _ error) {
	query := url.Values{"from": {q.from}, "to": {q.to}}
	if q.ledger != "" {
		query = url.Values{"prefix": {q.ledger}, "separator": {"/"}}
	}
	query.Set("reverse", fmt.Sprint(q.reverse))
	query.Set("limit", fmt.Sprint(q.limit))
	if q.cursor != "" {
		query.Set("cursor", q.cursor)
	}
	var body struct {
		Items    []struct{ Key, Value string }
		Prefixes []struct{ Key, Value string }
		Cursor   string
	}
	err := a.httpGet(node, "/v1/kv", query, &body)
	for _, item := range append(body.Items, body.Prefixes...) {
		page.items = append(page.items, client.Item{Key: item.Key, Value: []byte(item.Value)})
	}
	page.cursor = body.Cursor
	return page, err
}

func (a *actor) httpCount(name string) error {
	prefix := a.someLedgers()[0]
	return a.during(name, func(seen *sighting) error {
		var body struct{ Count uint64 }
		err := a.onSomeNode(func(node int) error { return a.httpGet(node, "/v1/count", url.Values{"prefix": {prefix}}, &body) })
		if err == nil {
			seen.add(countFact(prefix, body.Count))
		}
		return err
	})
}

func (a *actor) httpGet(node int, path string, query url.Values, body any) error {
	address := portAddress(a.cluster.Servers[node].Address(), workload.HTTP)
	req, err := http.NewRequestWithContext(a.ctx, http.MethodGet, "http://"+address+path+"?"+query.Encode(), nil)
	if err != nil {
		return err
	}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return a.cluster.Dial(ctx, address) }
	transport := &http.Transport{DialContext: dial}
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d: %s", resp.StatusCode, text)
	}
	return json.Unmarshal(text, body)
}
