// Package audit describes administrative changes for the audit log. The descriptions never
// contain tokens, token hashes, or stored keys and values.
//
// Its functions are pure. Package auth decides which calls are logged and writes the lines.
package audit
