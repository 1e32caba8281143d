// Package cli assembles and runs kvctl.
//
// [Run] creates the environment, builds the command tree, executes one command, and turns its error
// into a message and an exit code. Only help, completion and version are implemented here.
//
// # Layers
//
// The packages beside this one form layers. None imports a layer above its own, and no command
// group imports another. The tests in internal/lint check both rules.
//
//	cli        the command tree
//	command/*  one package per command group: kvctl backup list is in command/backup/list.go
//	shared/*   operations that several groups need, such as a restore or the drain of a node
//	cmdenv     what a command gets: its streams, the global flags and the way to the cluster
//	the rest   libraries that need no environment, such as output, exit, advice, cmdline and admin
//
// # Rules
//
// KC1: Data goes to standard output and everything else to standard error, so that a pipe gets only
// what was asked for.
//
// KC2: The exit code depends on the kind of an error, never on its text. kvctl help exit-codes prints
// the table. A write that may have been applied exits with 7, whatever else went wrong.
//
// KC3: Standard output has the same format on a terminal and in a pipe, and is unambiguous: where fields
// share a line, bytes that could be misread are quoted. Incomplete output never looks complete: an error
// leaves a JSON array open, and only the last change of a group has a token.
//
// KC4: Data never controls a terminal. The streams of the environment escape control characters there,
// so a command needs no code for that. Pipes and files get the exact bytes.
//
// # Goroutines
//
// [Main] starts one goroutine, which cancels the context at the first interrupt, and waits for it.
// Commands own the goroutines that they start.
//
// # Tests
//
// The tests here check the whole command tree, or run commands against servers in the same process.
// They share this package because each test binary that links a node is slow to build. Other tests
// are in the package of their subject, and use package cmdtest.
package cli
