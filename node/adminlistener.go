package node

import (
	"errors"
	"fmt"
	"net"
	"syscall"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/status/adminhttp"
	"github.com/ringfort/ringfort/node/wrongport"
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
		TLS: n.security.AdminTLS(), Admit: n.guard.AdmitHTTP, Readiness: n.probes.Readiness, Metrics: n.probes.MetricsHandler(),
		Logger: n.log, Faults: n.deps.Faults,
	}))
	return config.ReachableAddress(n.cfg.AdminListen, listener.Addr(), n.self.Address), nil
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
