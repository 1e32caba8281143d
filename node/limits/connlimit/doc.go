// Package connlimit bounds the connections that several listeners have open together.
//
// A connection over the limit is refused at once. Leaving it in the kernel's backlog would make the
// client wait for its timeout without learning why.
//
// The gRPC port has a [Reserve] instead, which tells a client of the limit in answer to its first call.
//
// # Invariants
//
//   - UL5 Applications cannot take the connections that are reserved for operators.
package connlimit
