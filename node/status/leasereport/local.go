package leasereport

import (
	"maps"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/lease"
)

// delayWindow is how long a delay is reported, so that old ones do not outrank the current cause.
const delayWindow = time.Hour

// Node is the lease state of one node.
type Node struct {
	Name   string
	Now    time.Duration // on the node's monotonic clock
	Tables []lease.Status
	Stats  kvserver.LeaseStats
}

// Tables returns the lease tables of the shards that a store leads.
func Tables(store *raftstore.Store) (tables []lease.Status) {
	for _, g := range store.Groups() {
		if t := g.Leases(); t != nil {
			tables = append(tables, t.Status())
		}
	}
	return tables
}

// Local returns the report of one node, with at most limit entries in each list.
func Local(n Node, limit uint32) *adminv1.CacheLeasesResponse {
	r := &adminv1.CacheLeasesResponse{Prefixes: n.prefixes(), Holders: n.holders(), Delays: n.delays()}
	r.Nodes = []*adminv1.LeaseNode{{
		Name: n.Name, Holders: uint32(len(r.Holders)),
		MemoryBytes: uint64(n.Stats.Bytes), MemoryLimitBytes: uint64(n.Stats.MaxBytes),
		WaitingWrites: uint32(n.Stats.WaitingWrites), BlockedWrites: n.Stats.BlockedWrites, BlockedUs: micros(n.Stats.BlockedTime),
	}}
	return ranked(r, limit)
}

func (n Node) prefixes() []*adminv1.LeasePrefix {
	type holding struct {
		prefix string
		client lease.Client
	}
	all, counted := make(map[string]*adminv1.LeasePrefix), make(map[holding]bool)
	for _, table := range n.Tables {
		for _, prefix := range table.Prefixes {
			if all[prefix] == nil {
				all[prefix] = &adminv1.LeasePrefix{Prefix: []byte(prefix)}
			}
			p := all[prefix]
			p.Shards++
			p.GraceUs = max(p.GraceUs, micros(table.Grace))
			for _, l := range table.Leases {
				if !slices.Contains(l.Prefixes, prefix) {
					continue
				}
				p.Keys += uint64(l.Keys)
				p.KeysIsUpperBound = p.KeysIsUpperBound || len(l.Prefixes) > 1
				if h := (holding{prefix, l.Client}); !counted[h] {
					counted[h] = true
					p.Holders++
				}
			}
		}
	}
	return slices.Collect(maps.Values(all))
}

func (n Node) holders() []*adminv1.LeaseHolder {
	all := make(map[lease.Client]*adminv1.LeaseHolder)
	for _, table := range n.Tables {
		for _, l := range table.Leases {
			if all[l.Client] == nil {
				all[l.Client] = &adminv1.LeaseHolder{Client: n.client(l.Client)}
			}
			h := all[l.Client]
			h.Shards++
			h.Keys += uint64(l.Keys)
			h.Revocations += l.Revocations
			h.SlowestAckUs = max(h.SlowestAckUs, micros(l.SlowestAck))
			h.WaitingUs = max(h.WaitingUs, micros(l.Waiting))
		}
	}
	return slices.Collect(maps.Values(all))
}

func (n Node) delays() []*adminv1.LeaseDelay {
	all := make(map[lease.Client]*adminv1.LeaseDelay)
	for _, one := range n.Stats.Delays { // oldest first
		age := n.Now - one.At
		if age > delayWindow {
			continue
		}
		if all[one.Client] == nil {
			all[one.Client] = &adminv1.LeaseDelay{Client: n.client(one.Client)}
		}
		d := all[one.Client]
		d.Count++
		if one.Expired {
			d.Expired++
		}
		d.TotalUs += micros(one.Duration)
		d.LongestUs = max(d.LongestUs, micros(one.Duration))
		d.AgeUs = micros(age)
	}
	return slices.Collect(maps.Values(all))
}

func (n Node) client(c lease.Client) *adminv1.LeaseClient {
	return &adminv1.LeaseClient{Id: c.ID, User: c.User, Address: c.Address, NodeName: n.Name}
}

func micros(d time.Duration) uint64 { return uint64(max(0, d.Microseconds())) }
