package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/config"
)

// lateDNS knows no name before a point in time.
type lateDNS struct{ from time.Time }

func (r lateDNS) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	if time.Now().Before(r.from) {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return []netip.Addr{netip.IPv6Loopback()}, nil
}

func TestStartWaitsForDNS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		await := func(cfg *config.Config, delay time.Duration) error {
			return awaitDNS(t.Context(), cfg, lateDNS{time.Now().Add(delay)}, slog.New(slog.DiscardHandler))
		}
		const name = "n1.test:1"
		for flag, cfg := range map[string]*config.Config{
			"--listen": {Listen: name}, "--admin-listen": {AdminListen: name},
			"--gossip-listen": {GossipListen: name}, "--advertise-gossip": {AdvertiseGossip: name},
		} {
			if err := await(cfg, 35*time.Second); err != nil {
				t.Errorf("%s with a late record: %v", flag, err)
			}
			// Supervisors restart after this exit code.
			if err := await(cfg, time.Hour); exitCode(err) != exitOther || !strings.Contains(err.Error(), flag+" "+name) {
				t.Errorf("%s without a record: exit code %d, %v", flag, exitCode(err), err)
			}
		}
		if err := await(&config.Config{Listen: ":1", GossipListen: "[::1]:1", Advertise: name, Join: []string{name}}, time.Hour); err != nil {
			t.Errorf("waited for a name that starting does not need: %v", err)
		}
	})
}

func TestAProcessThatWaitsForDNSHandlesSignals(t *testing.T) {
	p := launchNodeProcess(t, "--advertise-gossip", "n1.test:7501")
	p.awaitLog("cannot resolve a host name; retrying")
	p.must(p.Process.Signal(syscall.SIGHUP))
	p.awaitLog("reloaded the configuration")
	p.must(errors.Join(p.Process.Signal(syscall.SIGTERM), p.Wait()))
}
