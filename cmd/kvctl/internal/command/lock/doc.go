// Package lock implements kvctl lock, which runs a program while it holds a distributed lock.
// Package supervise stops the program if the lock is lost.
package lock
