package writing

import (
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
)

func TestBK1_AShardWithAMissingRangeIsRefused(t *testing.T) {
	shard := &adminv1.CutShard{From: 4, To: 16}
	for _, parts := range [][]backup.Range{{{}, {From: 8, To: 16}}, {{From: 4, To: 8}}, {{From: 4, To: 8}, {From: 12, To: 16}}} {
		if _, err := join(shard, parts); err == nil {
			t.Errorf("%v was accepted", parts)
		}
	}
}
