package clients

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

// The lost writes are in the history files of two nodes, which return and get the shard again.
func TestV1_HF3_DiscardedFilesAreNeverServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := withLostWrites(t)
		_, lost := l.app.scan()
		l.app.put("ghost", "2")
		time.Sleep(time.Second)
		for _, s := range l.others {
			s.Node().Store().Engine().History().Sync()
			if s.Node().Store().Engine().History().Stats().Bytes == 0 {
				t.Fatalf("%s has no history files", s.Name)
			}
		}
		l.recover(t)
		_, recovered := l.app.scan()
		l.app.put("order", "open")

		nodetest.StartNodes(t, l.others...)
		time.Sleep(time.Minute)
		for _, s := range l.others {
			if with, _ := l.Cluster.Holders(2); !slices.Contains(with, s) {
				strangers := slices.DeleteFunc(with, func(s *nodetest.Server) bool { return slices.Contains(l.others, s) })
				if _, err := l.Cluster.Move(t, 2, strangers[0], s); err != nil {
					t.Fatal(err)
				}
			}
			l.Cluster.LeadBy(t, 2, s)
			l.app.wantCompacted("on "+s.Name, lost)
			for ch, err := range l.app.Watch(t.Context(), client.All(), client.From(recovered)) {
				if err != nil || len(ch.Events) != 1 || ch.Events[0].Key != "order" {
					t.Errorf("on %s, a watch from after the recovery got %v and the error %v", s.Name, ch.Events, err)
				}
				break
			}
		}
	})
}
