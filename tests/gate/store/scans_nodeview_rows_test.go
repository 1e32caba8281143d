package store

import (
	"testing"
	"testing/synctest"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/views/scans"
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
		c, key := twoIndexedShards(t), storetest.KeyIn(storetest.UpperHalf)
		open := func(s *raftstore.Store) *scans.NodeView {
			spec := replica.NodeReadSpec{Slots: []shardmap.Arc{{To: shardmap.Slots}}}
			spec.Range = &replica.KeyRange{}
			v, err := s.Scans().NodeView(t.Context(), &spec, func(*shardmap.Record) bool { return true })
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
		want := func(v *scans.NodeView, value string, finds int) {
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
		for _, n := range c.Nodes {
			storetest.MustPut(t, c.Leader(3), key, "old")
			old := open(n.Store)
			storetest.MustPut(t, c.Leader(3), key, "new")
			want(open(n.Store), "new", 0)
			want(old, "old", 1)

			g, _ := n.Store.Group(3)
			g.Applied().Rows().Reset(g.Applied().Current().Index)
			want(open(n.Store), "new", 1)
			want(open(n.Store), "new", 0)
		}
	})
}
