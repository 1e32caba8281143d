package client

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clienthooks"
)

// summing asks nodes for the sizes of keys instead of their contents, for kvctl. A nil one asks for nothing.
type summing struct {
	by  *kvv1.ScanSumming // nil once a node has ignored it
	add func(name string, keys, bytes uint64)
}

func init() {
	clienthooks.WithSums = func(separator string, prefixLength int, add func(name string, keys, bytes uint64)) any {
		return scanOption(func(c *scanConfig) {
			c.sums = &summing{by: &kvv1.ScanSumming{Separator: []byte(separator), PrefixLength: uint32(prefixLength)}, add: add}
		})
	}
}

func (s *summing) request() *kvv1.ScanSumming {
	if s == nil {
		return nil
	}
	return s.by
}

func (s *summing) accept(p *kvv1.ScanPage) {
	if s == nil {
		return
	}
	// An older node sends items. If it fails within a collection, the next node must repeat that as items
	// too, or the caller would count it twice.
	if len(p.GetItems()) > 0 {
		s.by = nil
	}
	for _, sum := range p.GetSums() {
		s.add(string(sum.GetName()), sum.GetKeys(), sum.GetBytes())
	}
}
