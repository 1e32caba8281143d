package httpapi

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/text/kvjson"
	"github.com/ringfort/ringfort/internal/txnsize"
)

// compareRange converts a range comparison. Package kvserver finds its slots and authorizes it.
func (x *exchange) compareRange(r *kvjson.Range) (_ *kvv1.Compare, err error) {
	from, to := client.Prefix(r.Prefix).Within(r.From, r.To).Bounds()
	c := &kvv1.Compare{Kind: kvv1.CompareKind_COMPARE_KIND_RANGE_EMPTY, Range: &kvv1.KeyRange{From: []byte(from), To: []byte(to)}}
	if r.Unchanged != nil {
		c.Kind = kvv1.CompareKind_COMPARE_KIND_RANGE_UNCHANGED
		c.Range.Versions, err = x.versionsAt(*r.Unchanged)
	}
	return c, err
}

// versionsAt returns the versions of a position. Those of any other token could hide a change (RG1).
func (x *exchange) versionsAt(position string) (versions []*kvv1.ArcVersion, _ error) {
	token, err := client.ParseToken(position)
	switch m := x.executor.Map(); {
	case err != nil:
		return nil, invalid.errorf("unchanged: %v", err)
	case !clienthooks.IsPosition(token):
		return nil, invalid.errorf("unchanged: %.64q is a session token; use the position of a scan", position)
	case m == nil:
		return nil, unavailable.errorf("this node does not belong to a cluster yet")
	case clienthooks.ClusterOf(token) != m.ClusterID():
		return nil, invalid.errorf("unchanged: the position %.64q belongs to another cluster", position)
	}
	for arc, version := range token.Versions() {
		versions = append(versions, &kvv1.ArcVersion{Arc: &kvv1.Arc{From: uint32(arc.From), To: uint32(arc.To)}, Version: version})
	}
	return versions, x.memory.Reserve(txnsize.Of(len(versions), 0)) // they take far more than their text
}
