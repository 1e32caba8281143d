// Package keyrange defines the key ranges that checks, holds and transactions name (ADR 0093).
package keyrange
