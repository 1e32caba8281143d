package kverr

import "fmt"

// Outdated is the cause of a Conflict that refuses a transaction, because a key no longer has the
// version that it compares. It says nothing about other attempts of the same request.
type Outdated struct {
	Compare int    // which comparison, counted from 1
	Version uint64 // a version of the key's shard that shows the change
}

// Error names the comparison.
func (o *Outdated) Error() string {
	return fmt.Sprintf("the key of comparison %d has changed", o.Compare)
}

// Refusal returns the error that has o as its cause.
func (o *Outdated) Refusal() *Error {
	return New(Conflict, "not applied: %w; read it again", o)
}
