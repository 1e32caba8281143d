package client

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clienthooks"
)

// This file lets kvctl ask nodes for the sizes of keys instead of their contents.

func init() {
	clienthooks.WithSums = func(separator string, prefixLength int, add func(name string, keys, bytes uint64)) any {
		return scanOption(func(c *scanConfig) {
			c.sums = &kvv1.ScanSumming{Separator: []byte(separator), PrefixLength: uint32(prefixLength)}
			c.addSum = add
		})
	}
}
