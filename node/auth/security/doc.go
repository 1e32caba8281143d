// Package security makes the connections of a node secure, and knows who is at their other
// ends.
//
// With --tls-cert a node shows a certificate and asks for none: TLS keeps secrets. With
// --certs everybody has one that names its holder: nodes serve as such only those whose
// certificate is a node's, clients need a user's. Who has none is refused in words.
//
// # Nodes among each other
//
// One that dials offers the protocol ringfort-peer/1 by ALPN, and so needs no preface, which
// proxies could not pass on. A connection without TLS begins with the preface.
//
// # Files that change
//
// Run looks at the files every reloadInterval. A new set counts from the next handshake on if
// it can be read, is the same holder's, and is not refused where the old one is accepted.
// Then, and once a minute, open connections are checked again, and those closed that would be
// refused now, or were: an authority that is taken away counts within a minute.
//
// # Goroutines and locks
//
// None of its own: Run belongs to the node. Guard.mu is a leaf.
package security
