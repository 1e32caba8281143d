package kvserver

import (
	"net"

	"google.golang.org/grpc/credentials"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/data/kvserver/grpcmem"
)

// This file connects the server to the memory of all clients, which the other ports share with it.

// receiveWindow is what a client may send on a stream that is not being read. The node's gRPC servers
// have this flow control window.
const receiveWindow = 1 << 20

// Memory returns the pool that Limits.MaxClientMemory bounds. Its refusals are of kind Overloaded.
func (s *Server) Memory() *clientmem.Pool { return s.memory }

// MemoryInUse is what requests and answers of all clients use, in bytes.
func (s *Server) MemoryInUse() int { return s.memory.InUse() }

// ClientCredentials extends the credentials of a gRPC server for clients, so that the server charges what
// gRPC has yet to send and disconnects a client that keeps it for too long.
func (s *Server) ClientCredentials(inner credentials.TransportCredentials) credentials.TransportCredentials {
	return grpcmem.Credentials(inner, s.memory, func(client net.Addr) {
		s.opts.Logger.Warn("disconnected a slow client to free its memory", "client", client)
	})
}

// PeerCredentials is ClientCredentials for a server for nodes, which are never disconnected.
func (s *Server) PeerCredentials(inner credentials.TransportCredentials) credentials.TransportCredentials {
	return grpcmem.Credentials(inner, s.memory, nil)
}

func (s *Server) refuseForMemory() error {
	s.countMemoryRefusal()
	return s.memoryError()
}

func (s *Server) countMemoryRefusal() {
	s.refusedForMemory.Add(1)
	s.counters.overloaded.Add(1)
}

// backlogOf is what a stream holds while it waits with a frame, beside what has been admitted.
func backlogOf(frame *kvv1.ClientFrame) int {
	bytes := receiveWindow
	for _, op := range frame.Operations {
		bytes += requestBytes(op, 0)
	}
	return bytes
}
