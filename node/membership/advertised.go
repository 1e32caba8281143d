package membership

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/ringfort/ringfort/cluster/gossip"
)

// lookupTimeout bounds the look-up of the node's own name.
const lookupTimeout = 10 * time.Second

// CheckAdvertised warns when the advertised name has no address here. It may have one
// later, or elsewhere, so the node goes on.
func CheckAdvertised(ctx context.Context, address string, resolver gossip.Resolver, logger *slog.Logger) {
	host, _, err := net.SplitHostPort(address)
	if err != nil || resolver == nil {
		return
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if _, err := resolver.LookupNetIP(ctx, "ip", host); err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		logger.Warn("the advertised host name does not resolve on this machine; if other machines cannot resolve it either, this node is unreachable (see --advertise)",
			"address", address, "error", err)
	}
}
