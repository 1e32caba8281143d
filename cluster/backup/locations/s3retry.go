package locations

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// objectTimeout bounds one request, repetitions included: a pack over a slow line.
	objectTimeout = 10 * time.Minute
	// outlastedOutage is for how long after its first failure a request to an unavailable store is repeated.
	outlastedOutage = time.Minute
	// outlastedRenewal replaces that for expired credentials of a role. After a renewal has failed, the SDK
	// waits up to 90 seconds before the next.
	outlastedRenewal = 2 * time.Minute
	// briefAttempts applies to the other failures that the SDK repeats.
	briefAttempts = 5
	// maxBackoff is short, so that a primary renews its lease soon after the store has returned.
	maxBackoff = 2 * time.Second
)

// standardRetryer has no budget, because the first second of an outage would use it up.
var standardRetryer = retry.NewStandard(func(o *retry.StandardOptions) {
	o.RateLimiter = ratelimit.None
	o.MaxBackoff = maxBackoff
	// A conditional write gets this status while a concurrent one is undecided.
	o.Retryables = append(o.Retryables, retry.RetryableHTTPStatusCode{Codes: map[int]struct{}{http.StatusConflict: {}}})
})

// requestRetryer tells the SDK when to give one request up. It counts time, because the pauses are random, and
// an attempt that stalls takes far longer than one that is refused.
type requestRetryer struct {
	aws.RetryerV2
	store *S3
	ctx   context.Context // of the request

	failures     int
	failingSince time.Time
	last         error
	connected    bool // something has answered an attempt, or has closed its connection
}

// MaxAttempts implements aws.Retryer. Zero leaves the decision to IsErrorRetryable.
func (*requestRetryer) MaxAttempts() int { return 0 }

// IsErrorRetryable implements aws.Retryer. The SDK calls it once for each attempt that has failed.
func (r *requestRetryer) IsErrorRetryable(err error) bool {
	if r.ctx.Err() != nil {
		return false
	}
	if r.failures == 0 {
		r.failingSince = time.Now()
	}
	r.failures++
	r.last = err
	r.connected = r.connected || statusOf(err) != 0 || isClosedConnection(err)
	switch {
	case codeOf(err) == "ExpiredToken" && r.store.renewsCredentials(r.ctx):
		return time.Since(r.failingSince) < outlastedRenewal
	case time.Since(r.failingSince) >= outlastedOutage:
		return false
	case errors.Is(r.store.explain(err), kverr.Unavailable) && (r.connected || r.store.worked.Load()):
		return true
	}
	// An endpoint that has never accepted a connection is more likely wrong than down.
	return r.failures < briefAttempts && r.RetryerV2.IsErrorRetryable(err)
}

// renewsCredentials is false for a token from the environment or a file, for which waiting does not help.
func (s *S3) renewsCredentials(ctx context.Context) bool {
	keys, err := s.client.Options().Credentials.Retrieve(ctx)
	return err == nil && keys.CanExpire
}

func isClosedConnection(err error) bool {
	if failed, is := errors.AsType[*net.OpError](err); is {
		return failed.Op == "read" || failed.Op == "write" || failed.Op == "readfrom"
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// request makes one call of the SDK, which must use the option. Its error is not yet explained.
func (s *S3) request(ctx context.Context, call func(ctx context.Context, retrying func(*s3.Options)) error) error {
	ctx, cancel := context.WithTimeout(ctx, objectTimeout)
	defer cancel()
	retryer := &requestRetryer{RetryerV2: standardRetryer, store: s, ctx: ctx}
	err := call(ctx, func(o *s3.Options) { o.Retryer = retryer })
	switch {
	case err == nil:
		s.worked.Store(true)
	case errors.Is(ctx.Err(), context.DeadlineExceeded) && retryer.last != nil:
		return retryer.last // the SDK reports only the deadline
	}
	return err
}
