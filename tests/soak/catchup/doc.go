// Package catchup measures how fast watches read the history files of three real nodes, and what that
// costs the writers. It needs Linux, and disk space for about four times the given size.
//
//	go test ./tests/soak/catchup -v -catchup.mib 2048
package catchup
