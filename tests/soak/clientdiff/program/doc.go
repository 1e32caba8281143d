// Package program is the application of the differential test. It is compiled against each client, so it
// may use only what the last release has.
package program
