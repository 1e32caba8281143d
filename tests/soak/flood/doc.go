// Package flood measures what one user's flood costs three real nodes with TLS, and another user.
//
//	go test ./tests/soak/flood -v -flood.rounds 5
//
// The user "greedy" has limits for requests and connections. On each node it opens ten times as many
// connections as it may, spread over gRPC calls, gRPC streams, HTTP and both Redis ports, half of them
// with a certificate and half with a token. Those within the limit offer ten times the allowed rate,
// divided among these five protocols, for keys that the node leads and without waiting for answers. It
// ignores retry times, and at once replaces a connection that is refused or silent for -flood.timeout.
// The log shows what was offered and what was answered. The difference waits in socket buffers.
//
// The user "steady" has no limits, and runs kvctl bench with its 64 clients. Both send nine reads for
// each write. None of its requests may fail. The log shows the ratio of its throughput in a flooded
// round to that in the quiet round before. The test sets no bound for it, because the nodes share
// their processors with the clients and with whatever else runs on the machine.
//
// The flood then continues alone until each protocol has offered a fixed number of requests. The
// test bounds the objects and bytes that the nodes allocate for each refused request, and the
// handshakes that they spend on refused connections. During the last flood, root checks the status
// and disables greedy.
//
// The test runs only if -flood.rounds is given.
package flood
