// Package flood measures what one user's flood costs another, on three real nodes with TLS.
//
//	go test ./tests/flood -v -flood.rounds 5
//
// The user "greedy" has limits for requests and connections. On each node it opens ten times as many
// connections as it may, spread over gRPC calls, gRPC streams, HTTP and both Redis ports, half of them
// with a certificate and half with a token. Those within the limit together try to send ten times the
// allowed rate. It ignores retry times, and replaces a refused connection at once. Like any client, it
// waits for answers, so the log shows how much of its flood the nodes' backpressure let through.
//
// The user "steady" has no limits, and runs kvctl bench with its 64 clients. Both send nine reads for
// each write. The result is the median ratio of its throughput in a flooded round to that in the quiet
// round before. During the last flood, root checks the status and disables the first user.
//
// The test runs only if -flood.rounds is given. It needs a quiet machine, whose processors the clients
// share with the nodes. With -flood.factor 1 it shows what the admitted requests alone cost.
package flood
