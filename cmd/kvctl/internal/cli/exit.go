package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/internal/kverr"
)

// The exit codes. Scripts rely on them: append only.
const (
	exitOK              = 0
	exitOther           = 1
	exitUsage           = 2
	exitNotFound        = 3
	exitConflict        = 4
	exitUnavailable     = 5
	exitTimeout         = 6
	exitOutcomeUnknown  = 7
	exitUnauthenticated = 8
	exitUnhealthy       = 9
	exitDiffer          = 10
	exitUnverified      = 11
	exitNoSpace         = 12
	exitCondition       = 13
	exitCompacted       = 14
	exitPartial         = 15
	exitLost            = 16
	exitCannotExecute   = 126
	exitNoCommand       = 127
	exitInterrupted     = 130
)

const exitCodesHelp = `Exit codes of kvctl:

    0  success
    1  any other error
    2  usage: an unknown command or flag, an invalid argument or invalid input; a key, value or
       transaction is too large, or a transaction reads too much data
    3  not found: the key, cluster or node does not exist
    4  conflict: the object already exists or is in the wrong state; for add, the value is not
       a 64-bit integer or the sum would overflow
    5  unavailable: no node or leader could serve the request, or the cluster is overloaded
    6  timeout: no response arrived in time and no node reported a cause; a write that times
       out after it was sent exits with 7 instead
    7  outcome unknown: the write may or may not have been applied
    8  unauthenticated or denied: the nodes did not accept the certificate or token, or the user
       lacks the required permission
    9  unhealthy: the cluster is unhealthy or does not serve all keys, --verify-only found
       differences, or a backup is damaged
   10  replicas differ: cluster verify found a shard whose replicas are not equal
   11  not verified: cluster verify found no difference but could not compare all replicas
   12  no space: the disk is full on the key's leader or on a majority of its replicas; reads
       still work, and the message says whether deletes do
   13  condition failed: --if-absent, --if-present or --if-version was not met and nothing was
       changed; for txn, a comparison failed and the "else" branch was applied; for lock, the
       lock was still held after --wait
   14  compacted: the changes that a watch needs in order to resume are no longer retained
   15  partial: export or scan with --partial wrote everything except the listed slots, or
       debug bundle everything except the listed files
   16  lost: the key of register was replaced by another writer, or has vanished under --no-restore;
       for lock, the lock was lost
  126  the command of lock cannot be executed
  127  the command of lock was not found
  130  interrupted; an interrupted watch, register or logs -f exits with 0 instead

Exit codes 2, 3, 4, 5, 6, 8 and 12 guarantee that a write was not applied, and so does 13 for put
and del. After exit code 7, the write may still be applied later, even if a read does not show it
yet. Writing the same value again is safe, but an add or txn may be applied twice, and a condition
may be evaluated against the command's own first write. An interrupted command reports whether the
outcome of a write is unknown.

kvctl lock also passes on the exit code of its command, to which these meanings do not apply.`

// mayApplyLater begins the hints for a write whose outcome is unknown.
const mayApplyLater = "the write may still be applied later, even if a read does not show it yet"

// errInterrupted is the cause of the context's end after an interrupt.
var errInterrupted = errors.New("interrupted")

// commandError is an error whose exit code a verb has chosen.
type commandError struct {
	code int
	err  error
	hint string
}

func (e *commandError) Error() string { return e.err.Error() }

// Unwrap returns the cause.
func (e *commandError) Unwrap() error { return e.err }

// retold is an error in other words.
type retold struct {
	text string
	err  error
}

func (e *retold) Error() string { return e.text }

// Unwrap returns the error.
func (e *retold) Unwrap() error { return e.err }

func usageErrorf(hint, format string, args ...any) error {
	return &commandError{code: exitUsage, err: fmt.Errorf(format, args...), hint: hint}
}

// exitCode chooses by the kind of the error (K2).
func exitCode(ctx context.Context, err error) int {
	var chosen *commandError
	switch {
	case err == nil:
		return exitOK
	case errors.Is(err, lock.ErrLost): // matters more than an interrupt
		return exitLost
	case errors.Is(context.Cause(ctx), errInterrupted) || errors.Is(err, errInterrupted):
		return exitInterrupted
	case errors.As(err, &chosen):
		return chosen.code
	case errors.Is(err, client.ErrInDoubt):
		return exitOutcomeUnknown
	}
	if code, found := codeByKind(err); found {
		return code
	}
	if _, refused := errors.AsType[*local.FlagsError](err); refused {
		return exitUsage
	}
	if _, notReady := errors.AsType[*local.NotReadyError](err); notReady {
		return exitUnhealthy
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return exitTimeout
	}
	return exitOther
}

// exitTable is tried from top to bottom: an error may be of several kinds, such
// as a timeout whose last cause was a missing leader.
var exitTable = []struct {
	code    int
	targets []error
}{
	{exitOutcomeUnknown, []error{kverr.OutcomeUnknown}},
	{exitUsage, []error{client.ErrInvalid, kverr.Invalid, kverr.CrossSlot, kverr.TooLarge, kverr.TxnTooLarge}},
	{exitNotFound, []error{client.ErrNotFound, local.ErrNoCluster, local.ErrUnknownNode}},
	{exitConflict, []error{kverr.Conflict, local.ErrNotRunning}},
	{exitConflict, []error{client.ErrNotANumber, client.ErrOverflow, client.ErrWrongType, kverr.NotANumber, kverr.Overflow, kverr.WrongType}},
	{exitCondition, []error{client.ErrConditionFailed, kverr.CondFailed}},
	{exitCompacted, []error{client.ErrCompacted, kverr.Compacted}},
	{exitUnauthenticated, []error{client.ErrUnauthenticated, kverr.Unauthenticated, client.ErrDenied, kverr.Denied}},
	{exitUnavailable, []error{client.ErrUnavailable, client.ErrOverloaded, client.ErrNotInitialized}},
	{exitNoSpace, []error{client.ErrNoSpace, kverr.NoSpace}},
	{exitUnavailable, []error{kverr.Unavailable, kverr.Overloaded, kverr.NotLeader, kverr.WrongShard}},
	{exitUnavailable, []error{kverr.NotInitialized, kverr.Closed}},
	{exitTimeout, []error{client.ErrTimeout, kverr.Deadline}},
}

func codeByKind(err error) (code int, found bool) {
	// The client has weighed what happened; its causes would tell a part of it.
	if told := (*client.Error)(nil); errors.As(err, &told) {
		if told.Kind == client.ErrTimeout && noService(told.Err) {
			return exitUnavailable, true
		}
		err = told.Kind
	}
	for _, row := range exitTable {
		for _, target := range row.targets {
			if errors.Is(err, target) {
				return row.code, true
			}
		}
	}
	return 0, false
}

// noService reports whether a call that ran out of time did so because nobody
// could serve it, rather than because its answer was slow.
func noService(lastCause error) bool {
	switch kverr.KindOf(wire.ErrorFromStatus(lastCause, wire.Unsent)) {
	case kverr.Unavailable, kverr.NotLeader, kverr.WrongShard, kverr.Overloaded, kverr.NotInitialized, kverr.Closed:
		return true
	}
	return false
}

// textOf is what is printed of an error. A call that ran out of time because nobody
// could serve it is called what its exit code says: "timed out" is for a slow answer.
func textOf(err error) string {
	text := err.Error()
	var told *client.Error
	if !errors.As(err, &told) || told.Kind != client.ErrTimeout || told.InDoubt || !noService(told.Err) {
		return text
	}
	renamed := *told
	renamed.Kind = client.ErrUnavailable
	return strings.Replace(text, told.Error(), renamed.Error(), 1)
}

// advisor chooses the hint for an error, and prints both.
type advisor struct {
	cluster  *admin.Cluster
	localDir string // the --dir of kvctl local, which suggested commands repeat
}

// hintFor says what a person could do next; empty if there is nothing to say.
func (a advisor) hintFor(err error) string {
	var chosen *commandError
	var died *local.StartError
	var notReady *local.NotReadyError
	var refused *local.FlagsError
	switch {
	case errors.As(err, &refused):
		return "kvnode --help lists the flags; the previous flags remain in effect"
	case errors.As(err, &chosen) && chosen.hint != "":
		return chosen.hint
	case errors.Is(err, errInterrupted):
		return ""
	case errors.Is(err, client.ErrInDoubt), errors.Is(err, kverr.OutcomeUnknown):
		if told := (*client.Error)(nil); errors.As(err, &told) && (told.Op == "add" || told.Op == "txn") {
			return mayApplyLater + "; a retry may apply the command twice"
		}
		return mayApplyLater + "; you can retry the command, because writing the same value again is safe"
	case !retainedSince(err).IsZero():
		return "use a later --since; the settings history-keep and history-bytes limit the history"
	case errors.Is(err, client.ErrCompacted):
		return "use kvctl watch --resync to read the keys again and continue, or resume from the token that kvctl scan --report prints"
	case errors.Is(err, client.ErrNotANumber):
		return "kvctl get KEY -o json shows the exact value; a trailing newline counts as part of it"
	case errors.Is(err, client.ErrCrossSlot):
		return "keys are in the same slot if they share a hash tag, such as {user17}/name and {user17}/mail; " +
			"kvctl txn --cross-slot allows keys in any slots"
	case errors.Is(err, client.ErrNotInitialized), errors.Is(err, kverr.NotInitialized):
		return "form the cluster with: kvctl cluster init"
	case errors.Is(err, client.ErrWrongCluster) && a.cluster.Target.ClusterID == "":
		return "remove the other cluster's endpoints, then pin the intended cluster's id with: kvctl cluster context NAME"
	case errors.Is(err, client.ErrWrongCluster), errors.Is(err, kverr.WrongCluster) && a.cluster.Target.ClusterID != "":
		return "another cluster now uses this address: for a local cluster, kvctl local up updates the context; " +
			"--endpoints bypasses the context"
	case errors.Is(err, local.ErrNoCluster):
		return "start one with: " + localHint(a.localDir, "up")
	case errors.Is(err, local.ErrNoBinary):
		return "put kvnode next to kvctl or on the PATH, or pass --node-binary; in the repository, make build builds both"
	case errors.As(err, &died):
		return a.startHint(died)
	case errors.As(err, &notReady):
		return "check " + localHint(a.localDir, "status") + " and " + localHint(a.localDir, "logs")
	case errors.Is(err, client.ErrNoSpace), errors.Is(err, kverr.NoSpace):
		return "kvctl cluster status shows which nodes need disk space; kvctl cluster nodes shows the free space of each"
	case len(a.cluster.Target.Endpoints) > 0 && errors.Is(err, kverr.Overloaded):
		return "retry later; kvctl clients shows the usage and limits of each user, and kvctl cluster status the state of the nodes"
	case len(a.cluster.Target.Endpoints) > 0 && exitCode(context.Background(), err) == exitUnavailable:
		return a.unavailableHint(err)
	case a.nobodyAnswered(err):
		return fmt.Sprintf("no node responded at %s (from %s): check the address and whether the node is paused or overloaded, "+
			"or allow more time with --timeout", strings.Join(a.cluster.Target.Endpoints, ", "), a.cluster.Target.From)
	case errors.Is(err, client.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return "allow more time with --timeout"
	}
	return ""
}

// nobodyAnswered: the time ran out before the client had met any node.
func (a advisor) nobodyAnswered(err error) bool {
	var told *client.Error
	return errors.As(err, &told) && told.Kind == client.ErrTimeout && told.Attempts == 0 && told.Node == "" && len(a.cluster.Target.Endpoints) > 0
}

func (a advisor) unavailableHint(err error) string {
	if told := (*client.Error)(nil); errors.As(err, &told) && told.Attempts > 0 {
		return "kvctl cluster status shows which nodes and leaders are missing"
	}
	if admin.Reached(err) {
		return "kvctl cluster status shows which nodes and leaders are available"
	}
	if hint := a.tlsHint(); hint != "" {
		return hint
	}
	return a.runningHint()
}

func (a advisor) runningHint() string {
	if len(a.cluster.Target.Others) > 0 {
		return "start a local cluster with kvctl local up, or select an existing one with --context: " + strings.Join(a.cluster.Target.Others, ", ")
	}
	if a.cluster.Target.Default {
		return "start a local cluster with kvctl local up, or connect to an existing one with --endpoints"
	}
	return fmt.Sprintf("is the cluster running? The endpoints %s come from %s",
		strings.Join(a.cluster.Target.Endpoints, ", "), a.cluster.Target.From)
}

func (a advisor) startHint(died *local.StartError) string {
	if died.ExitCode == 2 {
		return "the node rejected its flags; flags after -- are saved until you replace them, and " + localHint(a.localDir, "up") +
			" -- with nothing after it clears them"
	}
	return startHints[died.ExitCode]
}

// startHints go by kvnode's exit code.
var startHints = map[int]string{
	3: "another process uses the data directory or its node id: look for a kvnode that is still running, or see docs/operate/divergence.md",
	5: "the data directory is stale (docs/operate/divergence.md), belongs to another cluster, or was written by a newer version; its log says which",
	6: "the disk failed: check the node's log and the file system",
}

// complainText prints an error for people. Further lines of it, for instance of
// several faults, stand below the first.
func (a advisor) complainText(stderr io.Writer, err error) {
	fmt.Fprintf(stderr, "error: %s\n", strings.ReplaceAll(textOf(err), "\n", "\n       "))
	if hint := a.hintFor(err); hint != "" {
		fmt.Fprintf(stderr, "hint: %s\n", hint)
	}
}

// note tells a person about the progress of a command.
func (p *Printer) note(format string, args ...any) {
	fmt.Fprintf(p.stderr, format+"\n", args...)
}
