// Package compare runs each plan of the differential test with every client, on a new cluster each time,
// and compares the outcomes. Package clientdiff runs it in a tree to which it has added the released clients.
package compare
