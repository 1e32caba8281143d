package watchhub

import (
	"maps"
	"testing"
	"time"
)

func TestWH2_APollReportsThePositionOfEachWatch(t *testing.T) {
	withBacklog(t, func(t *testing.T, n *testNode, files *testFiles, s *Stream) {
		files.readTime = time.Minute
		want := map[uint64]uint64{1: 50, 2: n.version} // one in the files, and one live
		for id, after := range want {
			r := prefixRequest(int(id), "old")
			r.Arcs[0].After = after
			n.create(t, s, r)
			s.Poll(id)
		}
		s.Poll(3)
		got := make(map[uint64]uint64)
		batch, _ := s.Next(t.Context())
		for _, e := range batch.Events {
			if e.Polled {
				got[e.IDs[0]] = e.Version
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("got the positions %v, want %v", got, want)
		}
	})
}
