// Package scanpool reuses the Ranges.Scan streams of one connection, because opening a stream costs
// more than a short scan does (docs/design/reads.md). A stream carries one scan at a time.
package scanpool
