// Package protocol reads requests and writes replies in RESP2 and RESP3, the Redis wire protocol.
// It knows no commands.
//
// A [Reader] trusts no length that a client announces: it checks each one against its limits and
// allocates memory only as the data arrives. Requests are flat, so nothing here recurses on input.
package protocol
