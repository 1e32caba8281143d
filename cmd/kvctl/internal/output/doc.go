// Package output formats and writes what kvctl prints: tables, JSON, progress bars and files.
//
// A [Printer] keeps results and messages on separate streams, and a [Coding] makes arbitrary keys
// and values safe to print. An [Export] that ends early never looks complete, and a terminal
// gets control characters only as escapes. These are the rules KC1, KC3 and KC4 in package cli.
package output
