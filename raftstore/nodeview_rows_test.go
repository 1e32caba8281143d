package raftstore

import (
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

type countedFinds struct {
	scan.DataCursor
	finds int
}

func (c *countedFinds) Find(key []byte) bool {
	c.finds++
	return c.DataCursor.Find(key)
}

func TestP2_ANodeViewUsesOnlyTheRowsOfItsOwnIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, key := twoIndexedShards(t), keyIn(upperHalf)
		open := func(s *Store) *NodeView {
			spec := replica.NodeReadSpec{Slots: []shardmap.Arc{{To: shardmap.Slots}}}
			spec.Range = &replica.KeyRange{}
			v, err := s.NodeView(t.Context(), &spec, func(*shardmap.Record) bool { return true })
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
		want := func(v *NodeView, value string, finds int) {
			t.Helper()
			defer v.Close()
			data, found := new(countedFinds), map[string]string{}
			err := v.Use(func(at scan.NodeCursors) error {
				data.DataCursor, at.Data = at.Data, data
				page, err := scan.NewNode(scan.Spec{}, v.Info().Parts, at).Page(scan.Bounds{Items: 10, Bytes: 1 << 20, Steps: 100})
				for _, item := range page.Items {
					found[string(item.Key)] = string(item.Value)
				}
				return err
			})
			if err != nil || len(found) != 2 || found[key] != value || data.finds != finds {
				t.Errorf("found %v with %d lookups and %v, want %q with %d", found, data.finds, err, value, finds)
			}
		}
		for _, n := range c.nodes {
			mustPut(t, c.leader(3), key, "old")
			old := open(n.store)
			mustPut(t, c.leader(3), key, "new")
			want(open(n.store), "new", 0)
			want(old, "old", 1)

			g, _ := n.store.Group(3)
			g.rows.Reset(g.applied.Load().index)
			want(open(n.store), "new", 1)
			want(open(n.store), "new", 0)
		}
	})
}
