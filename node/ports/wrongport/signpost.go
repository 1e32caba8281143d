package wrongport

import (
	"fmt"
	"strings"
)

// Protocol is what a client speaks, or what a port serves.
type Protocol string

// The protocols, as messages name them.
const (
	GRPC  Protocol = "gRPC"
	HTTP  Protocol = "HTTP"
	Redis Protocol = "Redis"
	Etcd  Protocol = "etcd" // gRPC and HTTP, with etcd's services
)

// OfMethod returns Etcd for the full name of one of etcd's gRPC methods, and otherwise GRPC.
func OfMethod(method string) Protocol {
	if strings.HasPrefix(method, "/etcdserverpb.") || strings.HasPrefix(method, "/v3") {
		return Etcd
	}
	return GRPC
}

// Port is where the clients of a protocol should go.
type Port struct {
	Number      string // empty if the port is off
	Setting     string // the flag that turns it on
	MayBeMapped bool   // clients may reach it under a number that the node does not know
}

// Signpost knows the ports of a node.
type Signpost struct {
	Ports map[Protocol]Port
	TLS   bool
}

// Line tells a client of a protocol, which has reached the port with the name here, where to go.
func (s Signpost) Line(here string, wanted Protocol) string {
	port := s.Ports[wanted]
	if port.Number == "" {
		return fmt.Sprintf("this is the %s port; the %s port is off, so start the node with %s", here, wanted, port.Setting)
	}
	line := fmt.Sprintf("this is the %s port; for %s, use port %s", here, wanted, port.Number)
	if s.TLS {
		line += " with TLS"
	}
	if port.MayBeMapped {
		line += ", or the port that is mapped to it"
	}
	return line
}
