// Package stalls measures in virtual time how long a failed or slow node delays every kind of call. It
// is below cmd/kvctl because one of those kinds is kvctl itself. Run it with -v to print the table.
package stalls
