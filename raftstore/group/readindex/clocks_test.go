package readindex

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// ledGroup is a group of three voters that this node leads. It has no readers.
type ledGroup struct{}

func (g ledGroup) BeginRound(bool) (Member, bool) {
	return Member{Shard: 1, Term: 1, Voters: 3, Self: true, Others: []Voter{{Node: "a"}, {Node: "b"}}, Readers: g}, true
}
func (ledGroup) HasReaders() bool { return false }
func (ledGroup) Confirmed() bool  { return true }
func (ledGroup) Lost()            {}

func TestT1_ClocksDoNotLagByTheRound(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		there, back time.Duration // the transit times of the question and the answer
		offset      time.Duration // of the voter's clock from the leader's
		want        time.Duration // the offset that the round reports
	}{
		"equal clocks":                       {there: 20 * ms, back: 30 * ms},
		"equal clocks, slow question":        {there: 400 * ms, back: ms},
		"equal clocks, very slow answer":     {there: ms, back: 400 * ms, want: -400 * ms},
		"voter ahead":                        {there: 20 * ms, back: 30 * ms, offset: time.Hour, want: time.Hour - 30*ms},
		"voter behind":                       {there: 20 * ms, back: 30 * ms, offset: -time.Hour, want: -time.Hour - 30*ms},
		"voter behind by more than the trip": {there: ms, back: ms, offset: -5 * ms, want: -6 * ms},
		"voter behind, slow question":        {there: 400 * ms, back: ms, offset: -300 * ms, want: -301 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				clk := clock.NewVirtual()
				rounds := New(func(node shardmap.NodeID, _ []*peerv1.TermQuestion, _ time.Duration, done func(transport.Confirmation, error)) {
					if node != "a" {
						return // b is unreachable
					}
					wall := time.Now().Add(c.there + c.offset).UnixMicro()
					time.AfterFunc(c.there+c.back, func() {
						done(transport.Confirmation{Same: []bool{true}, WallMicros: uint64(wall)}, nil)
					})
				}, clk)
				defer rounds.Close()

				found := <-rounds.AskClocks(ledGroup{})
				later := time.Now().Add(time.Second) // the leader may be paused before it uses the result
				want := []uint64{uint64(later.UnixMicro()), uint64(later.Add(c.want).UnixMicro())}
				if got := found.Wall(clk.Mono() + time.Second); !slices.Equal(got, want) {
					t.Errorf("the clocks of leader and voter are %v, want %v", got, want)
				}
			})
		})
	}
}
