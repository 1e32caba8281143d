package group

import (
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/raftstore/group/readindex"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// campaignBackoff is how soon the others are asked again: a split's new shard has callers that wait.
var campaignBackoff = backoff.Policy{First: time.Millisecond, Longest: 16 * time.Millisecond}

const campaignTries = 64

// Campaign makes a replica of a new shard, which was created in the given term, stand for election
// without waiting for the election timeout. It does not block.
func (g *Group) Campaign(term uint64) { g.workers.Go(func() { g.campaignOnceCreated(term) }) }

// campaignOnceCreated campaigns as soon as a majority of the new shard's replicas run,
// or leaves it to the election timeout after about a second.
func (g *Group) campaignOnceCreated(term uint64) {
	rec := g.Record()
	for try := range campaignTries {
		if g.role.Raft().CurrentTerm() != term {
			return // somebody campaigned already
		}
		if g.majorityCreated(rec, term) {
			g.role.Transport().Campaign()
			return
		}
		select {
		case <-g.closing:
			return
		case <-time.After(campaignBackoff.Pause(try + 1)):
		}
	}
}

// majorityCreated asks the other voters whether they are at the term of their creation.
func (g *Group) majorityCreated(rec shardmap.Record, term uint64) bool {
	voters, others := 0, 0
	answers := make(chan bool, len(rec.Replicas))
	for _, m := range rec.Replicas {
		if m.Role != shardmap.Voter {
			continue
		}
		voters++
		if m.ID == g.replica {
			continue
		}
		others++
		q := []*peerv1.TermQuestion{{Group: uint64(g.shard), Replica: uint64(m.ID), Term: term}}
		g.env.Network.Confirm(m.Node, q, readindex.Timeout, func(c transport.Confirmation, err error) {
			answers <- err == nil && len(c.Same) == 1 && c.Same[0]
		})
	}
	created := 1
	for range others {
		select {
		case ok := <-answers:
			if ok {
				created++
			}
		case <-g.closing:
			return false
		}
		if created > voters/2 {
			return true
		}
	}
	return created > voters/2
}
