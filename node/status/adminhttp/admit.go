package adminhttp

import (
	"net/http"
	"net/netip"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
)

// admit says why a request that needs a right is refused. Probes need none, and may have any Host:
// load balancers send names of their own, and learn nothing that is not public.
func (o Options) admit(r *http.Request, right access.Right) error {
	if right == access.Anybody {
		return o.Admit(r, right)
	}
	if name, allowed := o.Hosts.Check(r.Host); !allowed && !o.Certifies(name) {
		return kverr.New(kverr.Denied, "this node does not accept the host name %.255q; use its IP address, or add the name to --http-allowed-hosts", name)
	}
	if right == access.View && isLocal(r) { // the figures of the node, but no keys, names or profiles
		return nil
	}
	return o.Admit(r, right)
}

func isLocal(r *http.Request) bool {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	return err == nil && from.Addr().IsLoopback()
}
