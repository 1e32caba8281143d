//go:build !linux

package rawconn

import (
	"net"
	"syscall"
	"time"
)

func wrap(c net.Conn) net.Conn { return c }

func withUserTimeout(time.Duration) func(network, address string, c syscall.RawConn) error {
	return nil
}
