package cli

import (
	"context"
	"encoding/json"
	"errors"
	"io"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/internal/kverr"
)

// errorKinds name errors in JSON, the more particular ones first. Programs may rely on
// them: append only. What is none of them goes by its exit code.
var errorKinds = []struct {
	name    string
	targets []error
}{
	{"outcome_unknown", []error{client.ErrInDoubt, kverr.OutcomeUnknown}},
	{"too_large", []error{client.ErrTooLarge}},
	{"cross_slot", []error{client.ErrCrossSlot, kverr.CrossSlot}},
	{"bad_token", []error{client.ErrBadToken}},
	{"condition_failed", []error{client.ErrConditionFailed, kverr.CondFailed}},
	{"not_a_number", []error{client.ErrNotANumber, kverr.NotANumber}},
	{"wrong_type", []error{client.ErrWrongType, kverr.WrongType}},
	{"overflow", []error{client.ErrOverflow, kverr.Overflow}},
	{"compacted", []error{client.ErrCompacted, kverr.Compacted}},
	{"no_space", []error{client.ErrNoSpace, kverr.NoSpace}},
	{"overloaded", []error{client.ErrOverloaded, kverr.Overloaded}},
	{"not_initialized", []error{client.ErrNotInitialized, kverr.NotInitialized}},
	{"wrong_cluster", []error{client.ErrWrongCluster, kverr.WrongCluster}},
	{"unauthenticated", []error{client.ErrUnauthenticated, kverr.Unauthenticated}},
	{"denied", []error{client.ErrDenied, kverr.Denied}},
	{"expired", []error{client.ErrExpired, kverr.Expired}},
	{"format", []error{client.ErrFormat, kverr.Format}},
	{"internal", []error{client.ErrInternal, kverr.Internal}},
}

var exitKinds = map[int]string{
	exitUsage: "usage", exitNotFound: "not_found", exitConflict: "conflict", exitUnavailable: "unavailable",
	exitTimeout: "timeout", exitOutcomeUnknown: "outcome_unknown", exitUnhealthy: "unhealthy", exitDiffer: "differ",
	exitUnverified: "unverified", exitUnauthenticated: "unauthenticated", exitNoSpace: "no_space", exitCondition: "condition_failed", exitCompacted: "compacted",
	exitPartial: "partial", exitLost: "lost", exitInterrupted: "interrupted",
}

func kindOf(err error, code int) string {
	if code == exitInterrupted {
		return exitKinds[code]
	}
	last := err
	if told := (*client.Error)(nil); errors.As(err, &told) && !told.InDoubt {
		last = told.Kind // its causes would tell a part of it
	}
	for _, row := range errorKinds {
		for _, target := range row.targets {
			if errors.Is(last, target) {
				return row.name
			}
		}
	}
	if name, known := exitKinds[code]; known {
		return name
	}
	return "error"
}

// wantsErrorJSON goes by what was asked for, also where settings could not be resolved.
func (e *Env) wantsErrorJSON() bool {
	output := e.out.format
	if output == "" {
		if output = e.flags.output; output == config.DefaultOutput {
			output = e.getenv(config.EnvOutput)
		}
	}
	return output == "json" || output == "ndjson"
}

// complainJSON prints an error as one line.
func (a advisor) complainJSON(stderr io.Writer, err error, code int) {
	o := object{{"kind", kindOf(err, code)}, {"message", textOf(err)}}
	inDoubt := errors.Is(err, client.ErrInDoubt) || errors.Is(err, kverr.OutcomeUnknown)
	shard, node := uint64(0), ""
	if remote := (*kverr.Error)(nil); errors.As(err, &remote) {
		shard, node = remote.Shard, remote.Node
	}
	if told := (*client.Error)(nil); errors.As(err, &told) {
		if told.Key != "" {
			o = append(o, coding{}.field("key", told.Key))
		}
		if told.Kind == client.ErrConditionFailed {
			o = append(o, member{"exists", told.Exists}, member{"version", told.Version})
		}
		shard, node = told.Shard, told.Node
	}
	if partial, is := errors.AsType[*partialError](err); is {
		o = append(o, partial.member())
	}
	if shard != 0 {
		o = append(o, member{"shard", shard})
	}
	if node != "" {
		o = append(o, member{"node", node})
	}
	o = append(o, member{"in_doubt", inDoubt})
	if hint := a.hintFor(err); hint != "" {
		o = append(o, member{"hint", hint})
	}
	encoder := json.NewEncoder(stderr)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(append(o, member{"exit_code", code})) // there is nobody else to tell
}

// complain prints an error and what to do about it.
func (a advisor) complain(ctx context.Context, stderr io.Writer, asJSON bool, err error) {
	if asJSON {
		a.complainJSON(stderr, err, exitCode(ctx, err))
		return
	}
	a.complainText(stderr, err)
}
