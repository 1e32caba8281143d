// Package output formats and writes what kvctl prints: tables, JSON, progress bars and files.
//
// A [Printer] keeps results and messages on separate streams, and a [Coding] makes arbitrary keys
// and values safe to print. An [Export] that ends early never looks complete. These are the rules
// K1 and K3 in package cli.
package output
