package clusterops

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/shardmap"
)

// PlanStep is one step of what kvctl cluster plan prints.
type PlanStep struct {
	Shard  uint64 `json:"shard"`
	From   string `json:"from"`
	To     string `json:"to"`
	Reason string `json:"reason"`
	State  string `json:"state"` // running, next or stuck
	// Of a running one, as far as it is known.
	Sent      uint64  `json:"sent_bytes,omitempty"`
	Total     uint64  `json:"total_bytes,omitempty"`
	PerSecond float64 `json:"bytes_per_second,omitempty"`
	Left      float64 `json:"seconds_left,omitempty"`
	// Behind is the shard that the same node sends first. The time left is then unknown.
	Behind uint64 `json:"behind_shard,omitempty"`
}

// measure notes how far a running step is.
func (s *PlanStep) measure(told *adminv1.PlacementStep) {
	sent, total, elapsed := told.GetSentBytes(), told.GetTotalBytes(), time.Duration(told.GetElapsedUs())*time.Microsecond
	if total == 0 || elapsed <= 0 {
		return
	}
	s.Sent, s.Total = sent, total
	s.PerSecond = cmp.Or(float64(told.GetBytesPerSecond()), float64(sent)/elapsed.Seconds())
	s.Behind = told.GetBehindShard()
	if sent > 0 && s.Behind == 0 {
		s.Left = float64(total-sent) / s.PerSecond
	}
}

// Progress is how far a step is, in words; empty where that is not known.
func (s *PlanStep) Progress() string {
	if s.Total == 0 {
		return ""
	}
	text := fmt.Sprintf("%s of %s", humanize.IBytes(s.Sent), humanize.IBytes(s.Total))
	if s.Behind != 0 {
		return fmt.Sprintf("%s, after shard %d", text, s.Behind)
	}
	if s.Sent > 0 && s.Sent < s.Total { // beyond the estimate, the time left is unknown
		text += fmt.Sprintf(", %s/s, %s left", humanize.IBytes(uint64(s.PerSecond)), time.Duration(s.Left*float64(time.Second)).Round(time.Second))
	}
	return text
}

// AskPlan returns the steps, the one under way first, and the response that they came from.
func AskPlan(ctx context.Context, env *cmdenv.Env) (steps []PlanStep, plan *adminv1.PlacementPlanResponse, err error) {
	plan, err = admin.Call(ctx, env.SystemLeader(env.Timeout), admin.Conn.PlacementPlan, &adminv1.PlacementPlanRequest{})
	if err != nil {
		return nil, nil, err
	}
	called, err := nodeNames(ctx, env.Cluster)
	if err != nil {
		return nil, nil, err
	}
	steps = []PlanStep{}
	add := func(state string, told ...*adminv1.PlacementStep) {
		for _, s := range told {
			step := PlanStep{Shard: s.GetShard(), From: called(s.GetFromNode()), To: called(s.GetToNode()), Reason: s.GetReason(), State: state}
			step.measure(s)
			steps = append(steps, step)
		}
	}
	add("running", plan.GetMoving()...)
	add("next", plan.GetNext()...)
	add("stuck", plan.GetStuck()...)
	return steps, plan, nil
}

// nodeNames returns what nodes are called by their ids; one that has left is its short id.
func nodeNames(ctx context.Context, cluster *admin.Cluster) (func(id string) string, error) {
	status, err := cluster.Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("look up node names: %w", err)
	}
	names := map[string]string{}
	for _, n := range status.Nodes {
		names[n.ID] = n.Label()
	}
	return func(id string) string { return cmp.Or(names[id], shardmap.NodeID(id).Short()) }, nil
}
