package membership

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/nodetest/fixture"
)

func TestSeedsVerdict(t *testing.T) {
	type answers map[string]seedAnswer // of addresses a, b, c
	of := func(node int, cluster string) seedAnswer {
		return seedAnswer{node: fixture.NodeID(node), cluster: cluster}
	}
	foreign := answers{"a": of(2, "y"), "b": of(3, "y"), "c": of(4, "y")}
	for _, c := range []struct {
		name       string
		own        string
		othersSeen bool
		answers    answers
		wrong      string // part of the error; empty for none
	}{
		{"nobody answered", "x", false, nil, ""},
		{"blank among blanks", "", false, answers{"a": of(2, ""), "b": of(3, "")}, ""},
		{"blank, one cluster", "", false, answers{"a": of(2, "y"), "b": of(3, "")}, ""},
		{"blank, two clusters", "", false, answers{"a": of(2, "y"), "b": of(3, "z")}, "different clusters (y: a; z: b)"},
		{"one stale address", "x", false, answers{"a": of(2, "y"), "b": of(3, "x"), "c": of(4, "x")}, ""},
		{"others still silent", "x", false, answers{"a": of(2, "y"), "b": of(3, "y")}, ""},
		{"all foreign", "x", false, foreign, "belongs to cluster x"},
		{"all but itself", "x", false, answers{"a": of(1, "x"), "b": of(3, "y"), "c": of(4, "y")}, "belongs to cluster x"},
		{"all foreign, other members seen", "x", true, foreign, ""},
		{"only itself", "x", false, answers{"a": of(1, "x"), "b": of(1, "x"), "c": of(1, "x")}, ""},
	} {
		s := &Seeds{addresses: []string{"a", "b", "c"}, self: fixture.NodeID(1), answers: c.answers}
		err := s.checkClusters(c.own, c.othersSeen)
		refused := errors.Is(err, kverr.WrongCluster)
		if refused != (c.wrong != "") || refused != (err != nil) || (refused && !strings.Contains(err.Error(), c.wrong)) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// A node whose log entries this build cannot read must not get into the registry.
func TestAJoinOfAnEarlierBuildIsRefused(t *testing.T) {
	for _, format := range []uint32{0, 1, peerFormat + 1} {
		if _, err := new(Registrar).register(t.Context(), &peerv1.JoinRequest{Format: format}, 0); kverr.KindOf(err) != kverr.Format {
			t.Errorf("format %d: %v", format, err)
		}
	}
}

type names map[string]bool

func (known names) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	if !known[host] {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return []netip.Addr{netip.MustParseAddr("10.0.0.1")}, nil
}

func TestANameWithoutAnAddressIsWarnedOf(t *testing.T) {
	for address, warned := range map[string]bool{"n1.test:7401": false, "nosuch.test:7401": true, "10.0.0.2:7401": false, "[::1]:7401": false} {
		var log strings.Builder
		CheckAdvertised(t.Context(), address, names{"n1.test": true}, slog.New(slog.NewTextHandler(&log, nil)))
		if got := log.String(); strings.Contains(got, address) != warned || (got != "") != warned {
			t.Errorf("%s: %q", address, got)
		}
	}
}
