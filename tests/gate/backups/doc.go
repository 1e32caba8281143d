// Package backups tests scheduled backups and the recording of changes.
//
// The tests run real nodes in one process and in virtual time; see package nodetest.
package backups
