// Package clienterr classifies the client's errors for the libraries that build on it.
package clienterr
