// Package tours runs the first commands that a user meets: those of the README, of the tutorial and of
// the output of make cluster. It takes them from the text, and runs them in order with the real clients.
// A text block shows the output of the last command before it, and is compared with package manual.
//
// Three things differ from a user's run. The programs are built already, make test is left out, and the
// cluster has other ports, which replace the default ones in each command.
//
// It also runs the commands with which the Redis guide deletes many keys, and checks that every redis-cli
// of the manual names a port.
package tours
