package health

import (
	"fmt"
	"strings"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// Reshard is the progress of kvctl cluster reshard.
type Reshard struct {
	State      string `json:"state"`  // none, running, done, failed or canceled
	Target     uint32 `json:"target"` // 0 in the state none
	Automatic  bool   `json:"automatic"`
	Previous   uint32 `json:"previous"`
	Shards     uint32 `json:"shards"` // that the cluster has now
	SplitsLeft uint32 `json:"splits_left"`
	MergesLeft uint32 `json:"merges_left"`
	Reason     string `json:"reason"` // why it waits, or has failed
}

// ReshardOf converts the progress that a node reports.
func ReshardOf(p *adminv1.ReshardProgress) *Reshard {
	t := p.GetTarget()
	r := &Reshard{
		State: "none", Target: t.GetShards(), Automatic: t.GetAutomatic(), Previous: t.GetPreviousShards(), Shards: p.GetShards(),
		SplitsLeft: p.GetSplitsLeft(), MergesLeft: p.GetMergesLeft(), Reason: p.GetWaits() + t.GetFailure(),
	}
	if t != nil {
		r.State = strings.ToLower(strings.TrimPrefix(t.GetState().String(), "RESHARD_STATE_"))
	}
	return r
}

// Steps describes the splits and merges that remain.
func (r *Reshard) Steps() string {
	count := func(n uint32, what string) string {
		if n != 1 {
			what += "s"
		}
		return fmt.Sprintf("%d %s", n, what)
	}
	switch {
	case r.SplitsLeft > 0 && r.MergesLeft > 0:
		return count(r.SplitsLeft, "split") + " and " + count(r.MergesLeft, "merge")
	case r.SplitsLeft > 0:
		return count(r.SplitsLeft, "split")
	case r.MergesLeft > 0:
		return count(r.MergesLeft, "merge")
	}
	return "no split or merge"
}

// String describes a running reshard in one line.
func (r *Reshard) String() string {
	text := fmt.Sprintf("from %d to %d, now at %d, %s left", r.Previous, r.Target, r.Shards, r.Steps())
	if r.Reason != "" {
		text += "; waiting: " + oneLine(r.Reason)
	}
	return text
}
