package plan

import (
	"context"
	"net"
	"time"
)

// Call is what the program does.
type Call string

// The calls.
const (
	Points Call = "points" // a series of gets, writes, Txn, GetMany and GetAtomic
	Scan   Call = "scan"
	List   Call = "list"
	Count  Call = "count"
	Pages  Call = "pages"
	Update Call = "update"
	View   Call = "view"
)

// Writes says which keys change during the call.
type Writes string

// The places of writes. Except for Behind, another client sets all busy keys in one transaction.
const (
	Nowhere   Writes = ""
	Elsewhere Writes = "elsewhere" // outside the range
	Behind    Writes = "behind"    // the program rewrites a key of each page after reading the page
	Ahead     Writes = "ahead"     // where the loop ends
	BothEnds  Writes = "both ends"
	Hundreds  Writes = "hundreds" // the first Plan.Busy keys
)

// TokenSource is the call whose token a listing in pages passes to At.
type TokenSource string

// The sources.
const (
	ConsistentPage  TokenSource = "consistent page"
	OrdinaryPage    TokenSource = "ordinary page"
	ConsistentCount TokenSource = "consistent count"
)

// Read is a read in a transaction.
type Read string

// The reads.
const (
	GetBusy     Read = "get a busy key"
	GetManyBusy Read = "get all busy keys"
	GetEachBusy Read = "get the busy keys one by one" // the step's work is spread between the gets
	GetQuiet    Read = "get a quiet key"
	GetSession  Read = "get the session"
	ScanRange   Read = "scan"
)

// Step is a read of a transaction, and the work that follows it.
type Step struct {
	Read Read
	Work time.Duration
}

// Fault is what happens to the node that served the program last.
type Fault string

// The faults. Only a stall ends.
const (
	NoFault Fault = ""
	Stall   Fault = "stall"
	Hang    Fault = "hang"
	Kill    Fault = "kill"
)

// Plan is one draw.
type Plan struct {
	Seed          uint64
	Call          Call
	Nodes, Shards int
	Latency       time.Duration

	Keys, ValueBytes int
	Writes           Writes
	WritePeriod      time.Duration
	Busy             int // of Hundreds

	// Of scans, lists, counts and pages. Without Consistent, the call has the client's default.
	Consistent, Reverse, KeysOnly, Report bool
	Limit                                 int
	PerItem                               time.Duration
	Pause                                 time.Duration // once, after PauseAt items
	PauseAt                               int
	Restarts                              int // how often the program starts again after ErrChanged

	PageSize    int
	Token       TokenSource
	TokenAsText bool

	Operations int // of Points

	// Of transactions.
	WorkFirst     time.Duration
	Steps         []Step
	SessionExpiry time.Duration // after the start of the call; 0 if there is no session
	Backlog       int           // keys of the session's shard that expire just before it

	Fault   Fault
	FaultAt int // the number of items, operations or reads before it
	Stall   time.Duration

	// Slack is a part of Allowance. With 0, the call has no deadline.
	Slack time.Duration
}

// Items returns how many items a loop gets.
func (p *Plan) Items() int {
	if p.Limit > 0 {
		return p.Limit
	}
	return p.Keys
}

// Rest is how long the program waits before a fault. By then a busy range has changed, and each client
// has read ahead as far as it will.
func (p *Plan) Rest() time.Duration {
	if p.Fault == NoFault {
		return 0
	}
	return max(500*time.Millisecond, 2*p.WritePeriod)
}

// RunTime is the work in one run of a transaction.
func (p *Plan) RunTime() time.Duration {
	total := p.WorkFirst
	for _, step := range p.Steps {
		total += step.Work
	}
	return total
}

// OwnTime is the time that a loop needs for itself, including one restart.
func (p *Plan) OwnTime() time.Duration {
	return p.PerItem*time.Duration(p.Items()*(1+min(p.Restarts, 1))) + p.Pause + p.Rest()
}

// Allowance is the time that a deadline leaves beyond OwnTime. It grows with the work of a transaction,
// whose number of runs is random.
func (p *Plan) Allowance() time.Duration {
	const runs = 8
	return p.Slack + runs*p.RunTime()
}

// World is the cluster and its writer, as the program sees them.
type World struct {
	Endpoints string
	Dial      func(ctx context.Context, address string) (net.Conn, error)
	// Strike begins the plan's fault on the node with this ID.
	Strike func(node string)
	// Generation returns the last value of the busy keys that was acknowledged.
	Generation func() int
	// Start is when the call begins, and SessionExpired a time at which the session has expired.
	Start, SessionExpired time.Time
	// Strict halves the allowance and the client's timeout. The released client runs like this, so that a call
	// which they only just finish is not demanded of the candidate.
	Strict bool
	// OneMoment says that the client's default is to show one moment, also to a run that is repeated.
	OneMoment bool
}

// Outcome is what the program reports.
type Outcome struct {
	Err    error  // why it did not finish
	Wrong  error  // the first result that contradicts the data or the consistency level
	Result string // everything that it has seen, apart from what depends on timing
	Took   time.Duration
}
