// Package manual compares the output that the manual shows with the output of real commands.
//
// A page names a block of output in a comment on the line before the block:
//
//	<!-- output: quota-list -->
//	```text
//	PREFIX  DATABASE  USED     LIMIT
//	app/    0         2.0 KiB  1.0 KiB
//	```
//
// A test runs the command and passes its output to [Check]. The scripts of tests/cli do that with
// the command "manual quota-list stdout".
//
// # What is compared
//
// Each line of the block must occur in the output, and each line of the output must occur in the
// block. The order of the lines, how often a line occurs, and the spaces between words do not
// matter. Numbers, sizes, durations, times, hexadecimal IDs and absolute paths vary between runs, so
// they match any other value of their kind. A test must therefore assert the numbers that matter to
// it separately, and also the number of rows.
//
// Three dots in a line match any text. A line that consists of three dots says that the block is an
// excerpt, and the output may then have more lines.
//
// # Updating a block
//
// A mismatch is reported with the real output. If the variable RECORD_OUTPUT names a directory,
// Check also saves every output there, in a file that has the name of its block.
package manual
