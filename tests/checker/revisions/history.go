package revisions

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// History is all that happened to one namespace. Its times are from one clock, and no two are equal.
type History struct {
	Ops     []*Op
	Watches []*Watch
	// Log has the events of all keys, from the first revision to the last that anybody has seen.
	Log []*mvccpb.Event
	// RateError is the share by which the nodes' clocks may be fast.
	RateError float64
}

// Op is a call, or one renewal of a lease. It has either a response or an error.
type Op struct {
	Node              int
	Call, Return      time.Duration
	Request, Response proto.Message
	Err               error
}

// Watch is one watch on one stream.
type Watch struct {
	Node     int
	Call     time.Duration
	Request  *pb.WatchCreateRequest
	Messages []Message
}

// Message is a response that concerns a watch.
type Message struct {
	At time.Duration
	*pb.WatchResponse
}

// refusals are the errors that promise that a request has had no effect.
var refusals = []error{
	rpctypes.ErrGRPCCompacted, rpctypes.ErrGRPCFutureRev, rpctypes.ErrGRPCKeyNotFound, rpctypes.ErrGRPCLeaseNotFound,
	rpctypes.ErrGRPCNoSpace, rpctypes.ErrGRPCRequestTooManyRequests, rpctypes.ErrGRPCNoLeader,
}

// Refused reports whether the request has certainly had no effect.
func (op *Op) Refused() bool {
	return slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(op.Err, refusal) }) ||
		status.Code(op.Err) == codes.FailedPrecondition
}

// Unknown reports whether the request may take effect at any time after its call.
func (op *Op) Unknown() bool { return op.Err != nil && !op.Refused() }

// Transient reports whether a fault can explain an error.
func Transient(err error) bool {
	return slices.Contains([]codes.Code{codes.Unavailable, codes.DeadlineExceeded, codes.Canceled}, status.Code(err)) ||
		errors.Is(err, rpctypes.ErrGRPCNoSpace) || errors.Is(err, rpctypes.ErrGRPCRequestTooManyRequests)
}

// Revision returns that of the response's header, or 0.
func (op *Op) Revision() int64 {
	if res, ok := op.Response.(interface{ GetHeader() *pb.ResponseHeader }); ok {
		return res.GetHeader().GetRevision()
	}
	return 0
}

func (op *Op) String() string {
	call := fmt.Sprintf("%v to %v on n%d: %s %s", op.Call, op.Return, op.Node+1, proto.MessageName(op.Request).Name(), brief(op.Request))
	if op.Err != nil {
		return fmt.Sprintf("%s failed: %v", call, op.Err)
	}
	return fmt.Sprintf("%s returned %s", call, brief(op.Response))
}

func (w *Watch) String() string {
	return fmt.Sprintf("the watch %s on n%d", brief(w.Request), w.Node+1)
}

// brief abridges what has a thousand keys.
func brief(v any) string {
	const most = 600
	text := strings.ReplaceAll(fmt.Sprint(v), `"`, "'") // a log would escape them
	if len(text) > most {
		text = fmt.Sprintf("%s ... %s", text[:most/2], text[len(text)-most/2:])
	}
	return "{" + text + "}"
}

// Lines returns the history for a person to read.
func (h *History) Lines() (lines []string) {
	for _, op := range h.Ops {
		lines = append(lines, op.String())
	}
	for _, w := range h.Watches {
		lines = append(lines, w.String())
		for _, m := range w.Messages {
			lines = append(lines, fmt.Sprintf("got at %v: %s", m.At, brief(m.WatchResponse)))
		}
	}
	return lines
}
