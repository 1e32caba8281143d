package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"time"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/ports/rangeread"
)

// class is a kind of error as clients see it. Codes are stable.
type class struct {
	status int
	code   string
}

var (
	invalid             = class{http.StatusBadRequest, "invalid"}
	unauthenticated     = class{http.StatusUnauthorized, "unauthenticated"}
	hostNotAllowed      = class{http.StatusForbidden, "host-not-allowed"}
	crossOrigin         = class{http.StatusForbidden, "cross-origin"}
	notFound            = class{http.StatusNotFound, "not-found"}
	noRoute             = class{http.StatusNotFound, "no-route"}
	methodNotAllowed    = class{http.StatusMethodNotAllowed, "method-not-allowed"}
	tooSlow             = class{http.StatusRequestTimeout, "too-slow"}
	changed             = class{http.StatusConflict, "changed"}
	snapshotGone        = class{http.StatusGone, "snapshot-gone"}
	conditionFailed     = class{http.StatusPreconditionFailed, "condition-failed"}
	tooLarge            = class{http.StatusRequestEntityTooLarge, "too-large"}
	unsupportedEncoding = class{http.StatusUnsupportedMediaType, "unsupported-encoding"}
	reusedKey           = class{http.StatusUnprocessableEntity, "idempotency-key-reused"}
	quotaExceeded       = class{http.StatusInsufficientStorage, "quota-exceeded"}
	overloaded          = class{http.StatusTooManyRequests, "overloaded"}
	unavailable         = class{http.StatusServiceUnavailable, "unavailable"}
	internal            = class{http.StatusInternalServerError, "internal"}

	// Proxies and client libraries retry 408, 409, 429 and the 5xx statuses on their own, which could
	// apply a write twice. They leave 424 alone.
	outcomeUnknown = class{http.StatusFailedDependency, "outcome-unknown"}
)

// classOf maps the executor's errors. The kinds that it lacks are internal errors.
var classOf = map[kverr.Kind]class{
	kverr.Invalid:         invalid,
	kverr.CrossSlot:       {http.StatusBadRequest, "cross-slot"},
	kverr.Unauthenticated: unauthenticated,
	kverr.Denied:          {http.StatusForbidden, "denied"},
	kverr.NotANumber:      {http.StatusConflict, "not-a-number"},
	kverr.WrongType:       {http.StatusConflict, "wrong-type"},
	kverr.Overflow:        {http.StatusConflict, "overflow"},
	kverr.Compacted:       {http.StatusGone, "compacted"},
	kverr.CondFailed:      conditionFailed,
	kverr.TooLarge:        tooLarge,
	kverr.TxnTooLarge:     tooLarge,
	kverr.OutcomeUnknown:  outcomeUnknown,
	kverr.Overloaded:      overloaded,
	kverr.NoSpace:         {http.StatusInsufficientStorage, "no-space"},
	kverr.Unavailable:     unavailable,
	kverr.NotInitialized:  unavailable,
	kverr.WrongCluster:    {http.StatusServiceUnavailable, "not-primary"},
	kverr.NotLeader:       unavailable,
	kverr.WrongShard:      unavailable,
	kverr.Deadline:        unavailable,
	kverr.Expired:         unavailable,
	kverr.Closed:          unavailable,
}

// problem is an error in the format of RFC 9457.
type problem struct {
	Title   string  `json:"title"`
	Status  int     `json:"status"`
	Code    string  `json:"code"`
	Outcome string  `json:"outcome"`
	Detail  string  `json:"detail"`
	Deleted *uint64 `json:"deleted,omitempty"` // of a delete of many keys that stopped
	// ResumeAfter is the position after a collection that has ended a watch.
	ResumeAfter string `json:"resume_after,omitempty"`
	// RetainedSince is how far back the history reaches, if a watch has asked for an earlier time.
	RetainedSince time.Time `json:"retained_since,omitzero"`
}

func (p *problem) Error() string { return p.Detail }

func (c class) errorf(format string, args ...any) *problem {
	p := &problem{Title: http.StatusText(c.status), Status: c.status, Code: c.code, Outcome: "not-applied"}
	if c == outcomeUnknown {
		p.Outcome = "unknown"
	}
	// Messages quote the input, and responses of this kind are not charged.
	p.Detail = fmt.Sprintf("%.1024s", fmt.Sprintf(format, args...))
	return p
}

// problemOf describes an error of this package or of the executor (H5).
func problemOf(err error) *problem {
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	c := cmp.Or(classOf[kverr.KindOf(err)], internal)
	if errors.Is(err, wire.ErrReusedID) {
		c = reusedKey
	} else if errors.Is(err, kverr.ErrQuotaExceeded) {
		c = quotaExceeded
	} else if errors.Is(err, client.ErrChanged) {
		c = changed
	} else if errors.Is(err, client.ErrSnapshotGone) {
		c = snapshotGone
	}
	p := c.errorf("%v%s", err, advice[c])
	if e, ok := errors.AsType[*rangeread.CollectionError](err); ok {
		// As an event's id, the position would make an EventSource skip the collection by itself.
		p.ResumeAfter = e.ResumeAfter.String()
		p.Detail += "; over HTTP, that position is in resume_after"
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		p.RetainedSince = e.RetainedSince.UTC()
	}
	return p
}

// precedesLookup reports whether a node can give this refusal to the retry of a write that was applied.
func (p *problem) precedesLookup() bool {
	switch p.Status {
	case unauthenticated.status, http.StatusForbidden, tooSlow.status, overloaded.status, internal.status, unavailable.status:
		return true
	}
	return false
}

// advice completes the executor's messages, which know nothing of HTTP.
var advice = map[class]string{
	unauthenticated: "; over HTTP, send a token in the header Authorization: Bearer, or present a client certificate",
	outcomeUnknown:  "; the write may still be applied later, even if a read does not show it yet, so repeat the request only with the same " + idempotencyHeader,
}

func (x *exchange) fail(err error) {
	p := problemOf(err)
	if x.r.Header.Get(idempotencyHeader) != "" && p.precedesLookup() { // H5
		unsure := *p
		unsure.Outcome = "unknown"
		p = &unsure
	}
	switch p.Status {
	case unauthenticated.status:
		x.w.Header().Set("WWW-Authenticate", `Bearer realm="ringfort"`)
	case overloaded.status, unavailable.status:
		wait := time.Second
		if e, ok := errors.AsType[*kverr.Error](err); ok {
			wait = max(wait, e.RetryAfter)
		}
		x.w.Header().Set("Retry-After", strconv.Itoa(int(math.Ceil(wait.Seconds()))))
	}
	x.memory.Release()
	x.respond(p.Status, "application/problem+json", encode(p))
	if x.bodyUnread && p.Status != tooSlow.status {
		x.discardBody()
	}
}
