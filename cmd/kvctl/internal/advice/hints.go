package advice

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kverr"
)

// mayApplyLater begins the hints for a write whose outcome is unknown.
const mayApplyLater = "the write may still be applied later, even if a read does not show it yet"

// Advisor chooses the hint for an error, and prints both.
type Advisor struct {
	Cluster  *admin.Cluster
	LocalDir string // the --dir of kvctl local, which suggested commands repeat
}

// Hint says what a person could do next; empty if there is nothing to say.
func (a Advisor) Hint(err error) string {
	var chosen *exit.Error
	var died *local.StartError
	var notReady *local.NotReadyError
	var refused *local.FlagsError
	switch {
	case errors.As(err, &refused):
		return "kvnode --help lists the flags; the previous flags remain in effect"
	case errors.As(err, &chosen) && chosen.Hint != "":
		return chosen.Hint
	case errors.Is(err, exit.ErrInterrupted):
		return ""
	case errors.Is(err, feature.ErrClusterTooOld):
		return "kvctl cluster upgrade shows the release of each node and whether a migration has begun, and docs/operate/upgrade.md describes both ways"
	case errors.Is(err, client.ErrInDoubt), errors.Is(err, kverr.OutcomeUnknown):
		if told := (*client.Error)(nil); errors.As(err, &told) && (told.Op == "add" || told.Op == "txn") {
			return mayApplyLater + "; a retry may apply the command twice"
		}
		return mayApplyLater + "; you can retry the command, because writing the same value again is safe"
	case !RetainedSince(err).IsZero():
		return "use a later --since; the settings history-keep and history-bytes limit the history"
	case errors.Is(err, client.ErrCompacted):
		return "use kvctl watch --resync to read the keys again and continue, or resume from the token that kvctl scan --report prints"
	case errors.Is(err, client.ErrSnapshotGone):
		return "discard what you have read from this snapshot, and open a new one with kvctl snapshot open"
	case errors.Is(err, client.ErrNotANumber):
		return "kvctl get KEY -o json shows the exact value; a trailing newline counts as part of it"
	case errors.Is(err, client.ErrCrossSlot):
		return "keys are in the same slot if they share a hash tag, such as {user17}/name and {user17}/mail; " +
			"kvctl txn --cross-slot allows keys in any slots"
	case errors.Is(err, client.ErrNotInitialized), errors.Is(err, kverr.NotInitialized):
		return "form the cluster with: kvctl cluster init"
	case (errors.Is(err, client.ErrWrongCluster) || errors.Is(err, kverr.WrongCluster)) && a.refusesClients():
		return "see kvctl standby status, and use the endpoints of the primary"
	case errors.Is(err, client.ErrWrongCluster) && a.Cluster.Target.ClusterID == "":
		return "remove the other cluster's endpoints, then pin the intended cluster's id with: kvctl cluster context NAME"
	case errors.Is(err, client.ErrWrongCluster), errors.Is(err, kverr.WrongCluster) && a.Cluster.Target.ClusterID != "":
		return "another cluster now uses this address: for a local cluster, kvctl local up updates the context; " +
			"--endpoints bypasses the context"
	case errors.Is(err, local.ErrNoCluster):
		return "start one with: " + LocalCommand(a.LocalDir, "up")
	case errors.Is(err, local.ErrNoBinary):
		return "put kvnode next to kvctl or on the PATH, or pass --node-binary; in the repository, make build builds both"
	case errors.As(err, &died):
		return a.startHint(died)
	case errors.As(err, &notReady):
		return "check " + LocalCommand(a.LocalDir, "status") + " and " + LocalCommand(a.LocalDir, "logs")
	case errors.Is(err, kverr.ErrQuotaExceeded):
		return "kvctl quota list shows the usage, and kvctl ls --bytes PREFIX what takes the space"
	case errors.Is(err, client.ErrNoSpace), errors.Is(err, kverr.NoSpace):
		return "kvctl cluster status shows which nodes need disk space; kvctl cluster nodes shows the free space of each"
	case len(a.Cluster.Target.Endpoints) > 0 && errors.Is(err, kverr.Overloaded):
		return "retry later; kvctl clients shows the usage and limits of each user, and kvctl cluster status the state of the nodes"
	case len(a.Cluster.Target.Endpoints) > 0 && exit.Code(context.Background(), err) == exit.Unavailable:
		return a.unavailableHint(err)
	case a.nobodyAnswered(err):
		return fmt.Sprintf("no node responded at %s (from %s): check the address and whether the node is paused or overloaded, "+
			"or allow more time with --timeout", strings.Join(a.Cluster.Target.Endpoints, ", "), a.Cluster.Target.From)
	case errors.Is(err, client.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return "allow more time with --timeout"
	}
	return ""
}

// nobodyAnswered: the time ran out before the client had met any node.
func (a Advisor) nobodyAnswered(err error) bool {
	var told *client.Error
	return errors.As(err, &told) && told.Kind == client.ErrTimeout && told.Attempts == 0 && told.Node == "" && len(a.Cluster.Target.Endpoints) > 0
}

func (a Advisor) unavailableHint(err error) string {
	if told := (*client.Error)(nil); errors.As(err, &told) && told.Attempts > 0 {
		return "kvctl cluster status shows which nodes and leaders are missing"
	}
	if admin.Reached(err) {
		return "kvctl cluster status shows which nodes and leaders are available"
	}
	if hint := a.tlsHint(); hint != "" {
		return hint
	}
	return a.RunningHint()
}

// RunningHint is the hint for endpoints at which no node listens.
func (a Advisor) RunningHint() string {
	if len(a.Cluster.Target.Others) > 0 {
		return "start a local cluster with kvctl local up, or select an existing one with --context: " + strings.Join(a.Cluster.Target.Others, ", ")
	}
	if a.Cluster.Target.Default {
		return "start a local cluster with kvctl local up, or connect to an existing one with --endpoints"
	}
	return fmt.Sprintf("is the cluster running? The endpoints %s come from %s",
		strings.Join(a.Cluster.Target.Endpoints, ", "), a.Cluster.Target.From)
}

func (a Advisor) startHint(died *local.StartError) string {
	if died.ExitCode == 2 {
		return "the node rejected its flags; flags after -- are saved until you replace them, and " + LocalCommand(a.LocalDir, "up") +
			" -- with nothing after it clears them"
	}
	return startHints[died.ExitCode]
}

// RetainedSince returns how far back the history reaches, if err refuses an earlier time, or else zero.
func RetainedSince(err error) time.Time {
	if e, ok := errors.AsType[*client.Error](err); ok {
		return e.RetainedSince
	}
	return time.Time{}
}

// startHints go by kvnode's exit code.
var startHints = map[int]string{
	3: "another process uses the data directory or its node id: look for a kvnode that is still running, or see docs/operate/divergence.md",
	5: "the data directory is stale (docs/operate/divergence.md), belongs to another cluster, or was written by a newer version; its log says which",
	6: "the disk failed: check the node's log and the file system",
}

// LocalCommand returns a kvctl local command line for the cluster in dir, which may be empty.
func LocalCommand(dir, verb string) string {
	if dir == "" {
		return "kvctl local " + verb
	}
	return "kvctl local " + verb + " --dir " + output.ShellQuote(dir)
}

// refusesClients reports whether the cluster has a role other than that of a primary.
func (a Advisor) refusesClients() bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	status, err := admin.Call(ctx, a.Cluster.Member(), admin.Conn.NodeStatus, &adminv1.NodeStatusRequest{})
	return err == nil && status.GetStandby().GetSite().GetRole() != ""
}
