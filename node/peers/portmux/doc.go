// Package portmux lets gRPC servers share one port: one for clients and
// administrators, one for the cluster's own nodes.
//
// gRPC bounds the size of messages per server, and the two need different
// bounds: a client's frame is refused above a few MiB before it is buffered,
// while nodes exchange entries several times as large. They also stop at
// different times: clients are turned away first, peers are needed until
// leaderships are handed over.
//
// A node's connection begins with a preface of four bytes, before anything else
// (TLS included). Everything else is a client: HTTP/2 and TLS begin differently.
// The preface proves nothing and grants nothing: it only chooses the server. Where there is
// TLS, its handshake is made here, before anybody is served, and whoever made Secure says
// from the certificate whose the connection is. Those who are refused get a third server,
// which says why: TLS itself only breaks off.
//
// # At the bounds
//
// A connection that sends nothing for prefaceTimeout is closed, and so is a new one
// while MaxUnidentified of them, or a quarter of that from the same host, have sent nothing
// yet, or while MaxClients or MaxPeers are open. The log says so once a minute.
//
// # Goroutines and locks
//
// One goroutine accepts, one per unidentified connection reads its first bytes.
// Close ends and waits for them. Mux.mu is held while a refusal is
// counted; the locks of that and of the listeners are leaves.
package portmux
