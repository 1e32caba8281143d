// Package durations is the grammar of durations in flags, settings and TTLs. It is only for input:
// store and send Go's syntax, which every release can read.
package durations
