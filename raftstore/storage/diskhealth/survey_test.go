package diskhealth

import (
	"errors"
	"testing"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

// shardOf has a replica for each letter: the node itself (m), and peers that work (w), are stalled
// (s) or do not answer (u). Capitals are learners.
func shardOf(letters string) (rec shardmap.Record, nodes func() []shardmap.NodeID) {
	var ids []shardmap.NodeID
	for i, letter := range letters {
		r := shardmap.Replica{Node: shardmap.NodeID([]rune{letter | ' ', '0' + rune(i)}), Role: shardmap.Voter}
		if letter < 'a' {
			r.Role = shardmap.Learner
		}
		rec.Replicas, ids = append(rec.Replicas, r), append(ids, r.Node)
	}
	return rec, func() []shardmap.NodeID { return ids }
}

func answerByName(node shardmap.NodeID, _ time.Duration, done func(time.Duration, error)) {
	switch node[0] {
	case 'w':
		done(time.Millisecond, nil)
	case 's':
		done(time.Minute, nil)
	default:
		done(0, errors.New("no answer"))
	}
}

func TestD3_WhoIsIrreplaceable(t *testing.T) {
	for letters, want := range map[string]bool{
		"m": true, "mW": true, "ms": true, "mw": false,
		"mww": false, "mws": true, "mss": true, "msu": true, "mwu": false, "muu": false, "mwwS": false,
		"mwwws": false, "mwwss": true, "mwwus": false,
		"Mw": false, "Mwws": false, "Mwss": true, "": false,
	} {
		s := newSurvey("m0", answerByName)
		shard, nodes := shardOf(letters)
		s.refresh(time.Unix(1, 0), nodes)
		if got := s.irreplaceable(shard, time.Second); got != want {
			t.Errorf("%q: irreplaceable is %t", letters, got)
		}
	}
}

func TestReportsOutliveLostAnswersAndThenExpire(t *testing.T) {
	s, start := newSurvey("m0", answerByName), time.Unix(1, 0)
	shard, nodes := shardOf("mws")
	s.refresh(start, nodes)
	nobody := func() []shardmap.NodeID { return nil }
	for _, after := range []time.Duration{validFor, validFor + askEvery} {
		s.refresh(start.Add(after), nobody)
		if want := after <= validFor; s.irreplaceable(shard, time.Second) != want || s.anyWorks(time.Second) != want {
			t.Errorf("after %v the reports count: want %t", after, want)
		}
	}
}
