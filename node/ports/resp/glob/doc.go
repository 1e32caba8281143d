// Package glob matches the patterns of Redis: * matches any bytes, ? one byte, [a-z] and [^a-z] one of a
// class, and a backslash escapes the next byte.
package glob
