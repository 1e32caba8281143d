// Package userlimits tests the limits per user and the storage quotas on every port.
//
// The tests run real nodes in one process and in virtual time; see package nodetest.
package userlimits
