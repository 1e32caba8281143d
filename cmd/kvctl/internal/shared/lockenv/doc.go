// Package lockenv defines the environment variables in which kvctl lock describes its lock to a
// child process. There, kvctl txn --fenced uses them to guard its writes, and a nested kvctl lock
// to detect that it would wait for itself.
package lockenv
