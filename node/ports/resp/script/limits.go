package script

import (
	"fmt"
	"time"

	"github.com/ringfort/ringfort/node/ports/resp/timelimit"
)

// Limits on the source and the cache.
const (
	maxSourceBytes = 64 << 10
	maxSyntaxDepth = 500
	maxFunctions   = 500 // the compiler allocates about 20 KiB for each
	maxCompilers   = 2
	maxCacheBytes  = 32 << 20
)

// Limits on one run.
const (
	maxSteps      = 20_000_000
	maxMemory     = 64 << 20
	maxCallDepth  = 256
	maxStackSlots = 16 << 10
	maxPcallDepth = 16
	maxReplyDepth = 128
	maxResults    = 8000 // of one library call, as in Redis
	maxErrorBytes = 4 << 10
)

// The long strings of a result may exceed maxMemory by this much. A script that has decoded and stored the
// largest job can then still return both forms of it (docs/design/collections.md).
const (
	maxResultExcess = 32 << 20
	longResult      = 4 << 20
)

// A run is light until it exceeds one of these allowances, and heavy from then on.
const (
	lightSteps    = 100_000
	lightMemory   = 1 << 20
	lightDuration = 50 * time.Millisecond
)

// Limits on concurrent runs. Their memory is charged to the node's pool for clients.
const (
	maxLightRuns  = 16
	maxQueuedRuns = 64
	maxHeavyRuns  = 2
	waitingShare  = 2        // runs that wait for reads share half of the pool
	chargeAhead   = 32 << 10 // so that small allocations seldom touch the pool
	runsPerShare  = 4        // one run takes at most a quarter of its user's share
)

const (
	// timeSlice is how long a heavy run keeps its place while another user waits.
	timeSlice = 5 * time.Millisecond
	// maxQueueTime is how long a run waits for its first turn in a lane.
	maxQueueTime = 5 * time.Second
)

// Reason says why a script was stopped.
type Reason uint8

// The reasons for stopping a script.
const (
	StepLimit   Reason = iota + 1
	MemoryLimit        // counts all the memory that the run has allocated
	TimeLimit
	StackLimit   // calls, patterns or the reply are nested too deeply
	QueueLimit   // too many heavy runs are waiting already
	QueueTimeout // other runs have kept it waiting
	NoMemory     // the pool has refused memory
	Canceled     // the caller's context ended
	Panicked     // the interpreter or Call.Command panicked
)

// StoppedError reports that a script did not run to its end, so that its writes must be discarded.
// Its text is a Redis error reply.
type StoppedError struct {
	Reason Reason
	Cause  error // set for NoMemory, Canceled and Panicked
}

func (e *StoppedError) Error() string {
	var what string
	switch e.Reason {
	case StepLimit:
		what = fmt.Sprintf("exceeded the limit of %d instructions", maxSteps)
	case MemoryLimit:
		what = fmt.Sprintf("exceeded the memory limit of %d MiB (discarded values count too, so join strings with table.concat)", maxMemory>>20)
	case TimeLimit:
		what = timelimit.ErrExceeded.Error()
	case StackLimit:
		what = "exceeded the stack limit (calls, a pattern or the reply are nested too deeply)"
	case QueueLimit:
		what = fmt.Sprintf("exceeded the limit of %d large scripts waiting to run", maxQueuedRuns)
	case QueueTimeout:
		what = timelimit.ErrQueued.Error()
	case NoMemory, Canceled:
		what = fmt.Sprintf("was stopped (%v)", e.Cause)
	default:
		what = fmt.Sprintf("hit an internal error (%v)", e.Cause)
	}
	code := "ERR"
	switch e.Reason {
	case QueueLimit, QueueTimeout:
		code = "TRYAGAIN"
	case StepLimit, MemoryLimit, TimeLimit:
		code = "TOOLARGE" // a backlog can cause these, and some clients hide ERR
	}
	return code + " script " + what + "; nothing was written"
}

func (e *StoppedError) Unwrap() error { return e.Cause }

// CompileError reports that a source is not a valid script. Its text is a Redis error reply.
type CompileError struct{ message string }

func (e *CompileError) Error() string { return "ERR " + e.message }

func compileErrorf(format string, args ...any) error {
	return &CompileError{string(replyLine(fmt.Sprintf(format, args...), maxErrorBytes))}
}
