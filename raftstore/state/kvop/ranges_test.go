package kvop

import (
	"slices"
	"testing"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

func TestRG1_MalformedRangesAreRefused(t *testing.T) {
	compare := func(kind kvv1.CompareKind, from, to string, bounds ...uint32) []*kvv1.Compare {
		r := &kvv1.KeyRange{From: []byte(from), To: []byte(to)}
		for arc := range slices.Chunk(bounds, 2) {
			r.Versions = append(r.Versions, &kvv1.ArcVersion{Arc: &kvv1.Arc{From: arc[0], To: arc[1]}})
		}
		return []*kvv1.Compare{{Kind: kind, Range: r}}
	}
	for name, tc := range map[string]struct {
		compares []*kvv1.Compare
		want     kverr.Kind
	}{
		"the prefix of a tag": {compare(kindEmpty, "{a}", "{a~"), kverr.None},
		"beyond the tag":      {compare(kindEmpty, "{a}", "{a~0"), kverr.CrossSlot},
		"no upper bound":      {compare(kindEmpty, "{a}", ""), kverr.CrossSlot},
		"reversed bounds":     {compare(kindEmpty, "b", "a"), kverr.Invalid},
		"empty with versions": {compare(kindEmpty, "{a}", "{a~", 0, shardmap.Slots), kverr.Invalid},
		"all versions":        {compare(kindUnchanged, "{a}", "{a~", 0, 5, 5, shardmap.Slots), kverr.None},
		"no versions":         {compare(kindUnchanged, "a", "b"), kverr.Invalid},
		"a gap in versions":   {compare(kindUnchanged, "a", "b", 0, 5, 6, shardmap.Slots), kverr.Invalid},
		"too few versions":    {compare(kindUnchanged, "a", "b", 0, 5), kverr.Invalid},
		"the type of a key":   {compare(kvv1.CompareKind_COMPARE_KIND_ABSENT, "a", "b"), kverr.Invalid},
		"no range":            {[]*kvv1.Compare{{Kind: kindEmpty}}, kverr.Invalid},
		"too many":            {slices.Repeat(compare(kindEmpty, "{a}", "{a~"), 65), kverr.TooLarge},
	} {
		if err := CheckRanges(&kvv1.Txn{Compares: tc.compares, Then: []*kvv1.Leaf{{Key: []byte("{a}")}}}); kverr.KindOf(err) != tc.want {
			t.Errorf("%s: got %v, want %v", name, err, tc.want)
		}
	}
}

func TestRG1_SharedVersionsMustCoverAllSlots(t *testing.T) {
	txn := &kvv1.Txn{Compares: []*kvv1.Compare{{Kind: kindUnchanged, Range: new(kvv1.KeyRange)}}, Then: []*kvv1.Leaf{{Key: []byte("k")}}, CrossSlot: true}
	for _, tc := range []struct {
		ends     []uint32
		versions int
		want     kverr.Kind
	}{
		{[]uint32{5, shardmap.Slots}, 2, kverr.None},
		{nil, 0, kverr.Invalid},
		{[]uint32{5}, 1, kverr.Invalid},
		{[]uint32{5, shardmap.Slots}, 1, kverr.Invalid},
		{[]uint32{5, 5, shardmap.Slots}, 3, kverr.Invalid},
		{[]uint32{shardmap.Slots + 1}, 1, kverr.Invalid},
	} {
		txn.SharedVersions = &kvv1.SlotVersions{Ends: tc.ends, Versions: make([]uint64, tc.versions)}
		if err := CheckRanges(txn); kverr.KindOf(err) != tc.want {
			t.Errorf("with the ends %v and %d versions, got %v", tc.ends, tc.versions, err)
		}
		if parts, _ := MeasureTxn(txn); parts != 3 {
			t.Errorf("with the ends %v, the transaction has %d parts", tc.ends, parts)
		}
	}
}
