// Package textinput opens the files or standard input that import and txn read, and turns faults in
// their text into usage errors. An interrupt ends a read that blocks.
package textinput
