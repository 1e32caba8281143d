package node

import (
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/transport"
)

// This file has what the process needs to manage its node's memory and signals.

// OffHeapBytes is how much memory a node may hold that Go's memory limit does not count.
func OffHeapBytes(cfg *config.Config) int64 {
	return raftstore.Options{CacheBytes: cfg.CacheSize}.OffHeapBytes()
}

// ReloadCertificates makes the node check its certificate files now. It does not wait.
func (n *Node) ReloadCertificates() { n.security.RequestReload() }

// UserTimeout is the TCP_USER_TIMEOUT that Deps.Dial should set on its connections.
const UserTimeout = transport.UserTimeout
