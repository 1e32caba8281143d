// Package keyrange defines the key ranges that checks, holds and transactions name (docs/design/snapshots.md).
package keyrange
