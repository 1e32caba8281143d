package watchhub

import (
	"testing"
	"time"
)

func TestWH2_AWatchDoesNotInheritTheProgressOfACanceledOne(t *testing.T) {
	for name, after := range map[string]uint64{"live": 100, "in the files": 50} {
		withBacklog(t, func(t *testing.T, n *testNode, files *testFiles, s *Stream) {
			other := n.hub.NewStream(Heartbeat, nil) // keeps the feed running
			defer other.Close()
			first := prefixRequest(1, "old")
			first.Arcs[0].After = after
			n.create(t, other, first)
			n.create(t, s, first)
			if after < n.version {
				if _, err := readSets(t, s, 1); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(3 * ProgressEvery / 2)
			s.Cancel(1)
			if c := s.nextTurn(); c != nil { // the stream notices, and then waits for a slow client
				s.catchUp(c)
				s.nextTurn()
			}
			time.Sleep(2 * ProgressEvery)

			files.readTime = time.Minute
			n.create(t, s, prefixRequest(2, "old"))
			for range 2 { // the first batch may come before the heartbeat
				batch, _ := s.Next(t.Context())
				for _, p := range batch.Progress {
					if p.Version > 0 {
						t.Errorf("%s: a watch that has received nothing is told to skip to version %d", name, p.Version)
					}
				}
			}
		})
	}
}
