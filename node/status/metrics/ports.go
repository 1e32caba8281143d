package metrics

// PortConnections counts the connections of one port.
type PortConnections struct {
	Port          string
	Open, Refused int64
}

func addPorts(b *catalog, from Sources) {
	s := section(b, "Client ports",
		"One series for each enabled port: grpc, http, redis, redis-cluster, redis-sentinel or etcd. The operations of all ports are counted together.",
		rows(from.Node, func(f NodeFacts) (all []row[PortConnections]) {
			for _, p := range f.Ports {
				all = append(all, row[PortConnections]{labels: []string{p.Port}, value: p})
			}
			return all
		}), "port")
	s.gauge("ringfort_port_connections", "Open client connections.", "",
		func(p PortConnections) float64 { return float64(p.Open) })
	s.counter("ringfort_port_connections_refused_total", "Connections that were refused because the ports had reached their limit.",
		"Find clients that leak connections with kvctl clients, or raise the node's open file limit.",
		func(p PortConnections) float64 { return float64(p.Refused) })
}
