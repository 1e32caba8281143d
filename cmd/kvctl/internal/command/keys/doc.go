// Package keys implements the commands that read, write, scan and watch keys, such as kvctl get,
// put, txn, scan, watch and history.
package keys
