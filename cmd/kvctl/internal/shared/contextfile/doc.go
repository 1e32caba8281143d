// Package contextfile updates the context file after a command has changed a cluster, and finds the
// local cluster that the file names. Package config defines the format.
package contextfile
