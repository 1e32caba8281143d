package advice

import (
	"context"
	"errors"
	"fmt"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// OlderVersion explains the error of a node that does not know a method.
func OlderVersion(node string, err error) error {
	return &exit.Error{Code: exit.Conflict, Hint: "kvctl cluster upgrade shows which nodes need to be upgraded",
		Err: &exit.Reworded{Text: node + " runs an older version that does not support this command", Err: err}}
}

// NotIncluded ends a command whose report lacks the share of some nodes.
func NotIncluded(what string, nodes []*adminv1.MissingNode) error {
	var missing []error
	for _, n := range nodes {
		missing = append(missing, fmt.Errorf("the %s of %s are not included: %s", what, output.NodeLabel(n.GetName(), n.GetNodeId()), n.GetReason()))
	}
	return &exit.Error{Code: exit.Unavailable, Err: errors.Join(missing...), Hint: "kvctl cluster status shows which nodes are reachable"}
}

// ConditionError says which version a key has whose condition did not hold, and what
// to do after a write with a condition whose outcome is unknown.
func ConditionError(err error, conditional bool) error {
	var told *client.Error
	if conditional && errors.Is(err, client.ErrInDoubt) {
		return &exit.Error{Code: exit.OutcomeUnknown, Err: err,
			Hint: mayApplyLater + "; a retry may evaluate the condition against that write"}
	}
	if !errors.As(err, &told) || told.Kind != client.ErrConditionFailed {
		return err
	}
	is := "the key does not exist"
	if told.Exists {
		is = fmt.Sprintf("the key exists with version %d", told.Version)
	}
	return &exit.Error{Code: exit.Condition, Err: &exit.Reworded{Text: fmt.Sprintf("%s %q: condition failed: %s", told.Op, told.Key, is), Err: err}}
}

// LossError says what to do about a shard that cannot elect a leader. It is nil for other shards.
func LossError(s health.Shard) error {
	unavailable := func(problem string) error {
		return &exit.Error{Code: exit.Unavailable, Err: fmt.Errorf("shard %d %s %[1]d", s.ID, problem), Hint: "docs/operate/repair.md describes the procedure"}
	}
	switch admin.LossOf(s) {
	case admin.LostQuorum:
		return unavailable("has lost its quorum: restart its nodes, or run kvctl shard recover")
	case admin.LostReplicas:
		return unavailable("has no running replica: restart one of its nodes, or run kvctl shard recreate")
	}
	return nil
}

// ExplainSystemLoss says why a wait for the leader of the system shard has timed out, if more time
// cannot help. system may be nil. The exit code remains that of a timeout.
func ExplainSystemLoss(err error, system *health.Shard) error {
	if system == nil || admin.LossOf(*system) == "" || exit.Code(context.Background(), err) != exit.Timeout {
		return err
	}
	return &exit.Error{Code: exit.Timeout, Hint: "docs/operate/repair.md describes the procedure",
		Err: &exit.Reworded{Text: fmt.Sprintf("this command needs the system shard, and %v", LossError(*system)), Err: err}}
}
