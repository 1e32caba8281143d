package state

import (
	"strings"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

// scriptedLogs7 returns the logs under Rules7.
func scriptedLogs7(t *testing.T) string {
	var out strings.Builder
	for _, play := range []func(*scriptedShard){playCommands, playDataVersions, playStandby, playClearing} {
		s := newScriptedShard(t, lowerShard)
		s.rules = Rules7
		play(s)
		out.WriteString(s.lines.String())
	}
	return out.String()
}

// playDataVersions deletes keys whose data was written by some version. A new TTL does not count as a
// write, but a put, a command on a collection and a rename do.
func playDataVersions(s *scriptedShard) {
	renew := func(key string) Op {
		return Op{Kind: OpExpire, Key: []byte(key), Expiry: ExpireAt, TTL: s.now + 1e6}
	}
	deleteIfWrittenBy := func(key string, version uint64) Op {
		return Op{Kind: OpDelete, Key: []byte(key), Condition: IfWrittenBy, IfVersion: version}
	}
	for _, write := range []Op{put("bar", "v", RequestID{}), commandOn("bar", "rpush a")} {
		first := s.want(Applied, write).Version
		s.want(Applied, renew("bar"))
		second := s.want(Applied, write).Version
		s.want(Applied, renew("bar"), Op{Kind: OpExpire, Key: []byte("bar")})
		s.want(CondFailed, deleteIfWrittenBy("bar", first))
		s.wantChanges(1, deleteIfWrittenBy("bar", second))
		s.want(CondFailed, deleteIfWrittenBy("bar", second))
	}

	written := s.want(Applied, put("bar", "v", RequestID{})).Version
	s.want(Applied, txnOn(renew("bar")))
	// The stored answer has the value without its data version.
	s.want(Applied, s.numbered(txnOn(Op{Kind: OpGet, Key: []byte("bar")}, put("{bar}other", "v", RequestID{}))))
	s.want(Applied, txnOn(renameOf("bar", "{bar}renamed")...))
	s.want(CondFailed, deleteIfWrittenBy("{bar}renamed", written))
}

// playClearing clears a standby in the middle of a round, and loads it again. Neither a delayed part of
// the old round nor a delayed delete changes anything afterward.
func playClearing(s *scriptedShard) {
	whole := func(round Round, ops ...Op) Op {
		r := Replay{Round: round, To: ReplayPoint{Slot: shardmap.Slots}, Ops: ops}
		return ReplayOp(r.Encode())
	}
	write := putExpiringAt("bar", s.now+1e6)
	unfinished := Replay{Round: Round{Number: 1}, To: ReplayPoint{homeSlot, 1}, Ops: []Op{write}}
	clearing := whole(Round{Number: 5, Previous: AnyRound}, Op{Kind: OpDelete, Key: write.Key})

	s.wantMode(Standby, SiteSwitch{Mode: Standby, Epoch: 1})
	s.wantChanges(1, ReplayOp(unfinished.Encode()))
	s.wantChanges(1, clearing)
	s.want(Applied, clearing)
	s.wantChanges(0, whole(unfinished.Round, write))
	s.wantChanges(1, whole(Round{Number: 6, Previous: 5}, write))
	s.want(CondFailed, clearing)
}
