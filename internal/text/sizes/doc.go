// Package sizes parses the sizes and rates that people give to kvnode and kvctl.
//
// The grammar is that of go-humanize: 4096, 100MB, 1.5GiB or 64 mib. KB to EB are powers of 1000, and
// KiB to EiB are powers of 1024. Commas, and sizes between zero and one byte, are refused.
package sizes
