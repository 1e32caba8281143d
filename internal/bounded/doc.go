// Package bounded reads files and streams into memory up to a size limit.
//
// A mistyped path may name a disk image or /dev/zero. Reading it whole would exhaust memory
// instead of producing an error that names the file.
package bounded
