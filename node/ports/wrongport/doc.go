// Package wrongport tells a client that has connected to the wrong port which one it needs, in the
// client's own protocol (docs/design/ports.md).
//
// A [Signpost] wraps a listener, and looks at the first read of each connection. If that clearly
// begins a protocol that the port does not serve, the client gets an error with one line of text, and
// the port's server sees only the end of the input. All other connections pass unchanged. Nothing
// waits for more bytes to decide, so a valid client is never delayed.
//
// The line has a port number or the name of a setting, but no host: the client is not authenticated.
//
// # Goroutines and bounds
//
// The answer is given in the server's own call of Read, so the port's limits on connections and its
// deadlines apply, except during handshakeDelay. It also ends after answerTimeout, and covers at most
// maxPieces of input.
package wrongport
