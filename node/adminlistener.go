package node

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"

	"github.com/ringfort/ringfort/internal/hostnames"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/ports/wrongport"
	"github.com/ringfort/ringfort/node/status/adminhttp"
)

// openAdmin begins to answer on the admin listener, and returns its address. That is empty if there is none.
func (n *Node) openAdmin(signpost wrongport.Signpost) (address string, _ error) {
	if n.cfg.AdminListen == "" {
		return "", nil
	}
	listener, err := n.listenAdmin()
	if err != nil {
		return "", err
	}
	n.closers.push("admin", adminhttp.Start(adminhttp.Options{
		Listener: signpost.Listen(listener, "admin", wrongport.HTTP), ClientsLine: signpost.Line("admin", wrongport.HTTP),
		TLS: n.security.AdminTLS(), Admit: n.guard.AdmitHTTP, Permits: n.guard.PermitsHTTP, Hosts: n.adminHosts(), Certifies: n.security.Serves,
		Readiness: n.probes.Readiness, Metrics: n.probes.MetricsHandler(), AnonymousMetrics: n.probes.AnonymousMetricsHandler(),
		Logger: n.log, Faults: n.deps.Faults,
	}))
	return config.ReachableAddress(n.cfg.AdminListen, listener.Addr(), n.self.Address), nil
}

// adminHosts are the names under which the node is known.
func (n *Node) adminHosts() hostnames.Set {
	names := slices.Clone(n.cfg.HTTPAllowedHosts)
	for _, address := range []string{n.cfg.AdminListen, n.self.Address, n.cfg.AdvertiseHTTP} {
		if host, _, err := net.SplitHostPort(address); err == nil && host != "" {
			names = append(names, host)
		}
	}
	return hostnames.New(names)
}

// listenAdmin makes do with another port only where nobody named one: several
// nodes on a machine are told apart by --listen, and none should refuse to start
// for an address that was not asked for.
func (n *Node) listenAdmin() (net.Listener, error) {
	wanted := n.cfg.AdminListen
	listener, err := n.deps.Listen(wanted)
	if errors.Is(err, syscall.EADDRINUSE) && wanted == config.DefaultAdminListen {
		n.log.Warn("the default admin address is in use; listening on a free port instead (set --admin-listen to choose one)", "taken", wanted)
		listener, err = n.deps.Listen("127.0.0.1:0")
	}
	if err != nil {
		return nil, fmt.Errorf("listen on %s (--admin-listen): %w", wanted, err)
	}
	return listener, nil
}
