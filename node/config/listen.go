package config

import (
	"errors"
	"fmt"
	"net"
	"syscall"
)

// ReachableAddress is where a listener is reached: a port that was left open is
// filled in, and so is the host of a listener on all addresses.
func ReachableAddress(asked string, bound net.Addr, advertised string) string {
	host, port, err := net.SplitHostPort(asked)
	if err != nil {
		return asked
	}
	if _, p, err := net.SplitHostPort(bound.String()); err == nil { // in tests it may be no such address
		port = p
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		if h, _, err := net.SplitHostPort(advertised); err == nil {
			host = h
		}
	}
	return net.JoinHostPort(host, port)
}

// ExplainListenError says what to do about an address that another process has, or this machine has not.
func ExplainListenError(err error, flag string) error {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%w: stop the program that listens there (ss -lntup shows it), or choose another %s", err, flag)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%w: no network interface on this machine has this address: choose another %s; --advertise and --advertise-gossip set the addresses that others connect to", err, flag)
	}
	return err
}
