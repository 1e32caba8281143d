// Package pebblefix works around traps of Pebble that the state database (package statedb) and its
// copies meet. Look at it with each upgrade of Pebble; what is here was found in version 2.1.7.
package pebblefix
