// Package plan draws what the program of the differential test does, and describes its data. It imports
// no client, so the copies of the program share its types.
//
// Goroutines run in a different order each time, so a plan must not let a race decide whether its call
// finishes. The comments in [Draw] give the rules that prevent this.
package plan
