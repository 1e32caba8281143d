package locations

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// stallTimeout is how long a request to S3 may transfer nothing before it is retried.
const stallTimeout = 30 * time.Second

// stalledError ends one attempt of a request.
type stalledError struct{}

func (stalledError) Error() string {
	return fmt.Sprintf("the request made no progress for %s", stallTimeout)
}

// RetryableError tells the SDK to try again.
func (stalledError) RetryableError() bool { return true }

// stallGuard ends the requests that make no progress. The SDK's read timeout would also end a slow
// upload, and Transport.ResponseHeaderTimeout misses a stall within either body.
type stallGuard struct{ client aws.HTTPClient }

// Do implements aws.HTTPClient.
func (g stallGuard) Do(request *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(request.Context())
	timer := time.AfterFunc(stallTimeout, func() { cancel(stalledError{}) })
	release := func() {
		timer.Stop()
		cancel(nil)
	}
	request = request.WithContext(ctx)
	if request.Body != nil && request.Body != http.NoBody {
		request.Body = timedBody{request.Body, timer}
	}
	response, err := g.client.Do(request)
	if err != nil {
		defer release()
		return nil, causeOf(ctx, err)
	}
	response.Body = responseBody{timedBody{response.Body, timer}, ctx, release}
	return response, nil
}

// causeOf says why a request was canceled, which the HTTP/2 transport does not.
func causeOf(ctx context.Context, err error) error {
	if err != nil && err != io.EOF && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// timedBody restarts a timer with each read.
type timedBody struct {
	io.ReadCloser
	timer *time.Timer
}

func (b timedBody) Read(p []byte) (int, error) {
	b.timer.Reset(stallTimeout)
	return b.ReadCloser.Read(p)
}

// responseBody ends its request when it is closed.
type responseBody struct {
	timedBody
	ctx     context.Context
	release func()
}

func (b responseBody) Read(p []byte) (int, error) {
	n, err := b.timedBody.Read(p)
	if err != nil && err != io.EOF && b.ctx.Err() == nil {
		return n, &smithyhttp.RequestSendError{Err: err} // the SDK would take it for a malformed response, which is final
	}
	return n, causeOf(b.ctx, err)
}

func (b responseBody) Close() error {
	defer b.release()
	return b.timedBody.Close()
}
