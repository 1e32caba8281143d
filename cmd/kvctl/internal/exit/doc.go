// Package exit maps errors to the exit codes of kvctl.
//
// A command returns an error and never exits by itself. [Code] chooses the exit code by the kind of
// the error, never by its text (KC2 in package cli). A command that knows better returns an [Error].
package exit
