// Package cmdtest runs a command group in a test, without the rest of kvctl and against a fake
// admin service. Tests that need real nodes are in package cli.
package cmdtest
