package ports

import (
	"context"
	"net"
	"slices"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/node/data/namespaces/leasetimers"
	"github.com/ringfort/ringfort/node/ports/etcd"
	"github.com/ringfort/ringfort/node/ports/etcd/members"
	"github.com/ringfort/ringfort/shardmap"
)

func (p *Ports) etcdOptions(l net.Listener) etcd.Options {
	hosts := slices.Clone(p.o.Config.HTTPAllowedHosts)
	for _, address := range []string{p.o.Self.Address, p.o.Config.EtcdListen, p.o.Listeners.etcdAddress} {
		if host, _, _ := net.SplitHostPort(address); host != "" { // they were validated
			hosts = append(hosts, host)
		}
	}
	return etcd.Options{
		Listener: l, TLS: p.o.Security.AdminTLS(), Hosts: hosts, Signpost: p.o.Listeners.signpost, Charging: p.o.KV.ClientCredentials,
		Executor: p.executor, Namespaces: p.namespaces, Gate: p.o.Gate, Guard: p.o.Guard, Identifies: p.o.Config.Identifies(),
		Self: p.o.Self.ID, ClusterID: p.o.Dir.ClusterID, Verdict: p.o.Verdict, Logger: p.o.Logger,
		Leases:  &leasetimers.Client{Self: p.o.Self.ID, Local: p.leases, Leaders: p.o.KV.Leaders(), Peer: p.leasesOf},
		Cluster: members.Cluster{Addresses: p.etcdAddresses, Led: p.o.Led, Leader: p.o.KV.Leader, DiskFull: p.o.DiskFull},
	}
}

func (p *Ports) etcdAddresses(ctx context.Context) map[shardmap.NodeID]string {
	addresses := make(map[shardmap.NodeID]string)
	for node, report := range p.reports(ctx) {
		addresses[node] = report.GetEtcdAddress()
	}
	return addresses
}

// LeaseTimers returns the timers of the etcd leases in the shards that this node leads.
func (p *Ports) LeaseTimers() *leasetimers.Timers { return p.leases }

func (p *Ports) leasesOf(node shardmap.NodeID) peerv1.EtcdLeasesClient {
	return peerv1.NewEtcdLeasesClient(p.o.Pool.To(node, leasetimers.AttemptTimeout, wire.Unsent))
}
