// Package program is the application of the differential test. It is compiled against each client, so it
// may use only what the older of the last two releases has.
package program
