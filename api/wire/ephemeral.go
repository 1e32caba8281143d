package wire

import "github.com/cespare/xxhash/v2"

// KeyDigest is what a key adds to the digest in the response to a keep-alive.
func KeyDigest(key string) uint64 { return xxhash.Sum64String(key) }
