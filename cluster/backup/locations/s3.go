package locations

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/ringfort/ringfort/internal/kverr"
)

// ErrStoreFails is the cause of an Unavailable error if the store has kept answering with errors of its own.
// Some stores do so when they are full.
var ErrStoreFails = errors.New("the store is overloaded or failing")

// S3 is a Storage in a bucket of Amazon S3 or of something that speaks like it.
type S3 struct {
	client         *s3.Client
	bucket, prefix string
	worked         atomic.Bool // a request has succeeded
}

// Put implements Storage: a single PUT makes the whole object or none.
func (s *S3) Put(ctx context.Context, name string, data []byte) error {
	return s.explain(s.put(ctx, name, data, nil))
}

func (s *S3) put(ctx context.Context, name string, data []byte, ifNoneMatch *string) error {
	put := &s3.PutObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + name), Body: bytes.NewReader(data), IfNoneMatch: ifNoneMatch}
	// Object Lock requires a checksum, and only Amazon's directory buckets do not support this one.
	if !s.isDirectoryBucket() {
		digest := md5.Sum(data)
		put.ContentMD5 = aws.String(base64.StdEncoding.EncodeToString(digest[:]))
	}
	return s.request(ctx, func(ctx context.Context, retrying func(*s3.Options)) error {
		_, err := s.client.PutObject(ctx, put, retrying)
		return err
	})
}

func (s *S3) isDirectoryBucket() bool {
	return strings.HasSuffix(s.bucket, "--x-s3") || strings.HasSuffix(s.bucket, "--xa-s3")
}

// Get implements Storage.
func (s *S3) Get(ctx context.Context, name string) (data []byte, _ error) {
	// The body is read as a part of each attempt, so that the SDK also repeats a download that breaks off.
	read := middleware.DeserializeMiddlewareFunc("ReadObject", func(ctx context.Context, in middleware.DeserializeInput,
		next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleDeserialize(ctx, in)
		if object, is := out.Result.(*s3.GetObjectOutput); is && err == nil {
			defer object.Body.Close() // it was only read
			data, err = ReadObject(name, object.Body, aws.ToInt64(object.ContentLength))
		}
		return out, metadata, err
	})
	reading := s3.WithAPIOptions(func(stack *middleware.Stack) error { return stack.Deserialize.Add(read, middleware.Before) })
	err := s.request(ctx, func(ctx context.Context, retrying func(*s3.Options)) error {
		_, err := s.client.GetObject(ctx, &s3.GetObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + name)}, retrying, reading)
		return err
	})
	switch damage, damaged := errors.AsType[*DamagedError](err); {
	case damaged:
		return nil, damage
	case codeOf(err) == "NoSuchKey":
		return nil, fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	case codeOf(err) == "InvalidObjectState":
		return nil, &DamagedError{name, "is archived: retrieve it from cold storage first"}
	case err != nil:
		return nil, s.explain(err)
	}
	return data, nil
}

// List implements Storage.
func (s *S3) List(ctx context.Context, prefix string) ([]Object, error) {
	return s.ListAtMost(ctx, prefix, math.MaxInt)
}

// ListAtMost is like List, but fails with ErrTooManyObjects instead of exceeding a limit.
func (s *S3) ListAtMost(ctx context.Context, prefix string, limit int) ([]Object, error) {
	return s.listSorted(ctx, prefix, Part{}, limit)
}

func (s *S3) listSorted(ctx context.Context, prefix string, part Part, limit int) ([]Object, error) {
	found, err := s.list(ctx, prefix, part, limit)
	// A retrieved object keeps its storage class. Not every store can be asked about retrievals, so
	// ask only when it matters.
	if err == nil && slices.ContainsFunc(found, func(o Object) bool { return o.Archived }) {
		found, err = s.list(ctx, prefix, part, limit, types.OptionalObjectAttributesRestoreStatus)
	}
	slices.SortFunc(found, func(a, b Object) int { return strings.Compare(a.Name, b.Name) }) // directory buckets do not
	return found, err
}

func (s *S3) list(ctx context.Context, prefix string, part Part, limit int, with ...types.OptionalObjectAttributes) (found []Object, err error) {
	request := &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: aws.String(s.prefix + prefix), OptionalObjectAttributes: with}
	if part.After != "" && !s.isDirectoryBucket() { // those have no order
		request.StartAfter = aws.String(s.prefix + part.After)
	}
	for pages := s3.NewListObjectsV2Paginator(s.client, request); pages.HasMorePages(); {
		page, err := s.nextPage(ctx, pages)
		if err != nil {
			return nil, err
		}
		page.Contents = slices.DeleteFunc(page.Contents, func(o types.Object) bool {
			return !part.Has(strings.TrimPrefix(aws.ToString(o.Key), s.prefix))
		})
		if len(found)+len(page.Contents) > limit {
			return nil, ErrTooManyObjects
		}
		for _, o := range page.Contents {
			cold := o.StorageClass == types.ObjectStorageClassGlacier || o.StorageClass == types.ObjectStorageClassDeepArchive
			retrieved := o.RestoreStatus != nil && o.RestoreStatus.RestoreExpiryDate != nil
			found = append(found, Object{
				Name: strings.TrimPrefix(aws.ToString(o.Key), s.prefix), Bytes: aws.ToInt64(o.Size), Modified: aws.ToTime(o.LastModified),
				Archived: cold && !retrieved, Retrieved: cold && retrieved,
			})
		}
	}
	return found, nil
}

func (s *S3) nextPage(ctx context.Context, pages *s3.ListObjectsV2Paginator) (page *s3.ListObjectsV2Output, _ error) {
	err := s.request(ctx, func(ctx context.Context, retrying func(*s3.Options)) (err error) {
		page, err = pages.NextPage(ctx, retrying)
		return err
	})
	return page, s.explain(err)
}

// Delete implements Storage.
func (s *S3) Delete(ctx context.Context, name string) error {
	err := s.request(ctx, func(ctx context.Context, retrying func(*s3.Options)) error {
		_, err := s.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + name)}, retrying)
		return err
	})
	if codeOf(err) == "NoSuchKey" { // Google Cloud Storage says so, also if an earlier attempt has deleted the object
		return nil
	}
	return s.explain(err)
}

// statusOf returns the HTTP status with which a request has failed, or 0.
func statusOf(err error) int {
	if response, is := errors.AsType[*smithyhttp.ResponseError](err); is {
		return response.HTTPStatusCode()
	}
	return 0
}

// codeOf returns the store's name for an error, or an empty string.
func codeOf(err error) string {
	if answer, is := errors.AsType[smithy.APIError](err); is {
		return answer.ErrorCode()
	}
	return ""
}

// isPassing reports whether the store's answer means that it may soon work again.
func isPassing(err error) bool {
	_, failing := retry.DefaultRetryableHTTPStatusCodes[statusOf(err)]
	_, throttling := retry.DefaultThrottleErrorCodes[codeOf(err)]
	return failing || throttling || statusOf(err) == http.StatusTooManyRequests || codeOf(err) == "RequestTimeout"
}

// explain says in a line what the store has answered, or that it has not.
func (s *S3) explain(err error) error {
	if none, is := errors.AsType[*credentialsError](err); is {
		return kverr.New(kverr.Unauthenticated, "bucket %s: %w", s.bucket, none)
	}
	if unsent, is := errors.AsType[*smithyhttp.RequestSendError](err); is {
		return kverr.New(kverr.Unavailable, "the S3 endpoint of bucket %s is unreachable: %w", s.bucket, unsent.Err)
	}
	if stalled, is := errors.AsType[stalledError](err); is {
		return kverr.New(kverr.Unavailable, "bucket %s: %w", s.bucket, stalled)
	}
	answer, is := errors.AsType[smithy.APIError](err)
	switch {
	case isPassing(err) && is:
		return kverr.New(kverr.Unavailable, "bucket %s: %w: %s: %s", s.bucket, ErrStoreFails, answer.ErrorCode(), answer.ErrorMessage())
	case isPassing(err): // a gateway's page that the SDK cannot parse
		return kverr.New(kverr.Unavailable, "bucket %s: %w: status %d", s.bucket, ErrStoreFails, statusOf(err))
	case !is:
		return err
	}
	kind := kverr.Internal
	switch answer.ErrorCode() {
	case "AccessDenied", "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken":
		kind = kverr.Denied
	case "ExpiredToken":
		return kverr.New(kverr.Denied, "bucket %s: ExpiredToken: the credentials have expired; replace them, or check that their issuer answers", s.bucket)
	case "NoSuchBucket":
		kind = kverr.Invalid
	case "PermanentRedirect", "AuthorizationHeaderMalformed":
		return kverr.New(kverr.Invalid, "bucket %s: %s: %s (the request was for region %s; set AWS_REGION to the bucket's region)",
			s.bucket, answer.ErrorCode(), answer.ErrorMessage(), s.client.Options().Region)
	}
	if statusOf(err)/100 == 3 {
		return kverr.New(kverr.Invalid, "bucket %s: the endpoint answered with a redirect (status %d), as a proxy or a sign-in page might; "+
			"set AWS_ENDPOINT_URL_S3 to the address of the store itself", s.bucket, statusOf(err))
	}
	return kverr.New(kind, "bucket %s: %s: %s", s.bucket, answer.ErrorCode(), answer.ErrorMessage())
}
