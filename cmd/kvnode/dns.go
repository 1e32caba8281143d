package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/config"
)

const (
	// dnsTimeout is longer than the 30 s for which Kubernetes caches a missing record.
	dnsTimeout       = time.Minute
	dnsRetryInterval = time.Second
)

// awaitDNS waits until the host names that the node needs for starting resolve. A machine may
// boot before its DNS server, and a new record takes time to appear. The wait comes before the
// node opens anything, so that no replica runs on a node that cannot serve yet.
func awaitDNS(ctx context.Context, cfg *config.Config, resolver gossip.Resolver, l *slog.Logger) error {
	ctx, cancel := context.WithTimeout(ctx, dnsTimeout)
	defer cancel()
	for _, setting := range []struct{ flag, address string }{
		{"--listen", cfg.Listen}, {"--admin-listen", cfg.AdminListen},
		{"--gossip-listen", cfg.GossipListen}, {"--advertise-gossip", cfg.AdvertiseGossip},
	} {
		host, _, _ := net.SplitHostPort(setting.address) // validated, or empty
		if _, err := netip.ParseAddr(host); err == nil || host == "" {
			continue
		}
		_, err := resolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			l.Warn("cannot resolve a host name; retrying", "flag", setting.flag, "timeout", dnsTimeout, "error", err)
		}
		for err != nil {
			if clock.Sleep(ctx, dnsRetryInterval) != nil {
				return fmt.Errorf("%s %s did not resolve within %v: %w; check the name and the DNS server",
					setting.flag, setting.address, dnsTimeout, err)
			}
			_, err = resolver.LookupNetIP(ctx, "ip", host)
		}
	}
	return nil
}
