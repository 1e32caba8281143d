package client

import (
	"bytes"
	"cmp"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// modelMaker lets a test run against several placements of the replicas.
type modelMaker func(t *testing.T, nodes, shards int) *model

type fakeRanges struct {
	kvv1.UnimplementedRangesServer
	node *fakeNode
}

func (f fakeRanges) Scan(st kvv1.Ranges_ScanServer) error {
	f.node.waitThawed()
	if f.node.ranges == nil {
		return f.UnimplementedRangesServer.Scan(st)
	}
	for {
		if err := f.node.ranges(f.node, st); err != errStop { // which keeps the stream for the next scan
			return err
		}
	}
}

// rangesState belongs to the model's Ranges service. The model's mutex guards it.
type rangesState struct {
	refuses  func(node int, s *modelShard) bool
	requests []int // by node
	sent     int   // bytes of pages
}

// newPlacedModel places factor replicas of each shard on the nodes in turn.
func newPlacedModel(t *testing.T, nodes, shards, factor int) *model {
	m := newModel(t, nodes, shards)
	m.w.factor = factor
	for _, s := range m.shards {
		s.record = m.w.record(s.record.Shard, s.record.Arc.From, s.record.Arc.To, 1)
	}
	m.tellMap(1)
	return m
}

func withFactor(factor int) modelMaker {
	return func(t *testing.T, nodes, shards int) *model { return newPlacedModel(t, nodes, shards, factor) }
}

// cost returns the number of requests of both services and the bytes of the Ranges service since
// the last call.
func (m *model) cost() (requests, sent int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	requests, sent = len(m.streams.scans), m.sent
	for _, n := range m.requests {
		requests += n
	}
	clear(m.requests)
	m.streams.scans, m.sent = nil, 0
	return requests, sent
}

func (m *model) nodeScan(n *fakeNode, st kvv1.Ranges_ScanServer) error {
	r, err := st.Recv()
	if err != nil {
		return err
	}
	m.mu.Lock()
	m.requests[m.index(n)]++
	if m.streams.most > 0 && m.streams.now[n] >= m.streams.most {
		m.streams.refused++
		m.mu.Unlock()
		return wire.StatusFromError(&kverr.Error{Kind: kverr.Overloaded, Message: "too many scans", RetryAfter: 50 * time.Millisecond})
	}
	m.streams.now[n]++
	m.streams.peak = max(m.streams.peak, m.streams.now[n])
	defer func() {
		m.mu.Lock()
		m.streams.now[n]--
		m.mu.Unlock()
	}()
	page, items := m.view(m.index(n), r)
	size, onPage := m.streams.page, m.streams.onPage
	m.mu.Unlock()
	page.Paced = r.GetFirstPageItems() > 0
	granted := uint32(0) // pages after the first
	for count, sent := 0, 0; ; count, page = count+1, new(kvv1.NodeScanPage) {
		if onPage != nil {
			if err := onPage(n, &kvv1.ScanRequest{Slots: r.GetSlots()[0], After: r.GetAfter()}, count); err != nil {
				return err
			}
		}
		n.waitThawed()
		end := min(sent+size, len(items))
		if page.Paced {
			end = min(end, int(r.GetFirstPageItems()))
		}
		page.Seeks, page.Examined = 1, uint64(end)
		if page.Items, page.Done = items[sent:end], end == len(items); end > 0 {
			page.Last = items[end-1].GetKey()
		}
		if r.GetCountOnly() {
			page.Items, page.Count = nil, uint64(end-sent)
		}
		m.mu.Lock()
		m.sent += proto.Size(page)
		m.mu.Unlock()
		if err := st.Send(page); err != nil || page.Done {
			return err
		}
		sent = end
		if r.GetFirstPageItems() == 0 {
			continue
		}
		if granted == 0 {
			next, err := st.Recv()
			if err != nil {
				return err
			}
			if next.GetStop() {
				return errStop
			}
			granted = next.GetMorePages()
		}
		granted--
	}
}

// view returns the first page without its items, and all items.
func (m *model) view(node int, r *kvv1.NodeScanRequest) (first *kvv1.NodeScanPage, items []*kvv1.ScanItem) {
	served := new(kvv1.ServedSlots)
	first = &kvv1.NodeScanPage{Served: served}
	for _, arc := range r.GetSlots() {
		for from := arc.GetFrom(); from < arc.GetTo(); {
			s := m.shardOf(shardmap.Slot(from))
			part := &kvv1.Arc{From: from, To: min(arc.GetTo(), uint32(s.record.Arc.To))}
			from = part.To
			if kind := m.refusal(node, s); kind != 0 {
				first.Refused = append(first.Refused, &kvv1.RefusedSlots{
					Slots: part, Error: &kvv1.Error{Kind: kind, Message: "refused"}, Record: wire.RecordToProto(s.record),
				})
				continue
			}
			var least uint64
			for _, v := range r.GetMinVersions() {
				if v.GetArc().GetFrom() < part.To && part.From < v.GetArc().GetTo() {
					least = max(least, v.GetVersion())
				}
			}
			replica, by := m.readable(s, node, r.GetLevel(), least, r.GetMaxAgeUs(), true)
			served.ServedBy = by
			served.From, served.To = append(served.From, part.From), append(served.To, part.To)
			served.Versions = append(served.Versions, replica.version)
			items = append(items, m.collect(replica, &kvv1.ScanRequest{Slots: part, From: r.GetFrom(), To: r.GetTo(), KeysOnly: r.GetKeysOnly()})...)
		}
	}
	return first, selectItems(items, r)
}

func (m *model) refusal(node int, s *modelShard) kvv1.ErrorKind {
	switch {
	case !slices.ContainsFunc(s.record.Replicas, func(r shardmap.Replica) bool { return r.Node == m.w.nodes[node].id }):
		return kvv1.ErrorKind_ERROR_KIND_WRONG_SHARD
	case m.refuses != nil && m.refuses(node, s):
		return kvv1.ErrorKind_ERROR_KIND_UNAVAILABLE
	}
	return 0
}

// selectItems applies a request's separator, order, start and limit.
func selectItems(items []*kvv1.ScanItem, r *kvv1.NodeScanRequest) []*kvv1.ScanItem {
	for i, item := range items {
		key, n := item.GetKey(), int(r.GetPrefixLength())
		if at := bytes.Index(key[n:], r.GetSeparator()); at >= 0 && len(r.GetSeparator()) > 0 {
			items[i] = &kvv1.ScanItem{Key: key[:n+at+len(r.GetSeparator())], IsPrefix: true}
		}
	}
	order := bytes.Compare
	if r.GetReverse() {
		order = func(a, b []byte) int { return bytes.Compare(b, a) }
	}
	items = slices.DeleteFunc(items, func(i *kvv1.ScanItem) bool { return len(r.GetAfter()) > 0 && order(i.GetKey(), r.GetAfter()) <= 0 })
	slices.SortFunc(items, func(a, b *kvv1.ScanItem) int { return order(a.GetKey(), b.GetKey()) })
	items = slices.CompactFunc(items, func(a, b *kvv1.ScanItem) bool { return order(a.GetKey(), b.GetKey()) == 0 })
	return items[:min(len(items), cmp.Or(int(r.GetLimit()), len(items)))]
}
