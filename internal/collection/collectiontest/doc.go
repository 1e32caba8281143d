// Package collectiontest has a simple store for the tests of collections and of the state machine.
package collectiontest
