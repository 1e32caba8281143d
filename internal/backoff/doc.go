// Package backoff computes the pauses between attempts that keep failing.
package backoff
