// Package sentinel makes the errors of the libraries that build on the client.
package sentinel
