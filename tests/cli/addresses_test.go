package cli

import (
	"net"
	"os"
	"strconv"
	"sync/atomic"
	"testing"
)

// The range of freeAddress lies below the ephemeral ports, which the kernel may hand out twice in a
// row, or give to a connection before the node has started.
const (
	firstFreePort = 24000
	freePorts     = 1000
)

var portsTried atomic.Int32

// freeAddress returns the next address of the range at which nothing listens.
func freeAddress(t *testing.T) string {
	t.Helper()
	start := os.Getpid() * 97 // Runs of the suite that overlap begin at different ports.
	for range freePorts {
		address := "127.0.0.1:" + strconv.Itoa(firstFreePort+(start+int(portsTried.Add(1)))%freePorts)
		if l, err := net.Listen("tcp", address); err == nil {
			l.Close()
			return address
		}
	}
	t.Fatalf("all %d ports from %d are in use", freePorts, firstFreePort)
	return ""
}
