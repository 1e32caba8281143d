package clockcheck

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/shardmap"
)

// peer has a clock that is behind this node's, and a delay in each direction.
type peer struct {
	behind, there, back time.Duration
	down                bool
}

// check runs a checker for a minute, and returns how many questions it has asked.
func check(t *testing.T, c *Checker, peers []peer) (asked int) {
	synctest.Test(t, func(t *testing.T) {
		members := []shardmap.Node{{ID: "self"}}
		for i := range peers {
			members = append(members, shardmap.Node{ID: shardmap.NodeID(strconv.Itoa(i))})
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute+time.Millisecond)
		defer cancel()
		c.Run(ctx, Options{
			Self: "self", Members: func() []shardmap.Node { return members }, Clock: clock.NewVirtual(), Logger: slog.New(slog.DiscardHandler),
			Ask: func(id shardmap.NodeID, _ time.Duration, done func(uint64)) {
				asked++
				i, _ := strconv.Atoi(string(id))
				p, wall := peers[i], uint64(0)
				if !p.down {
					wall = uint64(time.Now().Add(p.there - p.behind).UnixMicro())
				}
				time.AfterFunc(p.there+p.back, func() { done(wall) })
			},
		})
	})
	return asked
}

func TestAClockIsComparedWithTheMajority(t *testing.T) {
	const s = time.Second
	same, behind, ahead, down := peer{}, peer{behind: 30 * s}, peer{behind: -30 * s}, peer{down: true}
	for name, test := range map[string]struct {
		peers     []peer
		was, want time.Duration
	}{
		"alone":                 {},
		"ahead":                 {peers: []peer{behind, behind}, want: 30 * s},
		"behind":                {peers: []peer{ahead, ahead}, want: -30 * s},
		"within the tolerance":  {peers: []peer{{behind: s}, {behind: s}}},
		"a peer is wrong":       {peers: []peer{same, ahead}},
		"both peers are wrong":  {peers: []peer{behind, ahead}},
		"one against one":       {peers: []peer{behind, down}},
		"two against two":       {peers: []peer{same, behind, behind}},
		"two against three":     {peers: []peer{same, behind, behind, behind}, want: 30 * s},
		"slow questions":        {peers: []peer{{there: 3 * s}, {there: 3 * s}}},
		"slow answers":          {peers: []peer{{back: 3 * s}, {back: 3 * s}}},
		"paused while asking":   {peers: []peer{{back: 20 * s}, {back: 20 * s}}},
		"ahead on slow links":   {peers: []peer{{behind: 30 * s, there: s, back: s}, behind}, want: 29 * s},
		"a peer fails later":    {peers: []peer{behind, down}, was: 30 * s, want: 30 * s},
		"corrected":             {peers: []peer{same, same}, was: 30 * s},
		"corrected, a peer off": {peers: []peer{same, down}, was: 30 * s},
	} {
		var c Checker
		c.offset.Store(int64(test.was))
		if check(t, &c, test.peers); c.Offset() != test.want {
			t.Errorf("%s: the offset is %v, want %v", name, c.Offset(), test.want)
		}
	}
}

func TestQuestionsDoNotGrowWithTheCluster(t *testing.T) {
	if few, many := check(t, new(Checker), make([]peer, 2)), check(t, new(Checker), make([]peer, 100)); few != many {
		t.Errorf("it asked %d questions of 2 peers, and %d of 100", few, many)
	}
	if asked := check(t, new(Checker), slices.Repeat([]peer{{behind: time.Hour}}, 100)); asked > 6*60 {
		t.Errorf("with a wrong clock, it asked %d questions in a minute", asked)
	}
}
