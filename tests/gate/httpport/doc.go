// Package httpport tests the HTTP API.
//
// The tests run real nodes in one process and in virtual time; see package nodetest.
package httpport
