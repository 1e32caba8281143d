// Package compare runs each plan of the differential test with both clients, on a new cluster each time,
// and compares the outcomes. Package clientdiff runs it in a tree to which it has added the released client.
package compare
