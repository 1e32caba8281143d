// Package codec converts the typed keys and values of the libraries that build on the client.
//
// A [Codec] refuses to encode a value that would not come back, has a shape that changes with the type
// of its values, and copies decoded values faster than it decodes them. [KeyText] gives each key one text.
package codec
