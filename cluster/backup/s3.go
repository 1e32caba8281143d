package backup

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/ringfort/ringfort/internal/kverr"
)

// objectTimeout bounds one request, repetitions included: a pack over a slow line.
const objectTimeout = 10 * time.Minute

// S3 is a Storage in a bucket of Amazon S3 or of something that speaks like it.
type S3 struct {
	client         *s3.Client
	bucket, prefix string
}

// Put implements Storage: a single PUT makes the whole object or none.
func (s *S3) Put(ctx context.Context, name string, data []byte) error {
	return s.explain(s.put(ctx, name, data, nil))
}

func (s *S3) put(ctx context.Context, name string, data []byte, ifNoneMatch *string) error {
	ctx, cancel := context.WithTimeout(ctx, objectTimeout)
	defer cancel()
	put := &s3.PutObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + name), Body: bytes.NewReader(data), IfNoneMatch: ifNoneMatch}
	// Object Lock requires a checksum, and only Amazon's directory buckets do not support this one.
	if !s.isDirectoryBucket() {
		digest := md5.Sum(data)
		put.ContentMD5 = aws.String(base64.StdEncoding.EncodeToString(digest[:]))
	}
	_, err := s.client.PutObject(ctx, put)
	return err
}

func (s *S3) isDirectoryBucket() bool {
	return strings.HasSuffix(s.bucket, "--x-s3") || strings.HasSuffix(s.bucket, "--xa-s3")
}

// getTries is how often an object is asked for whose bytes do not all come. The client repeats requests that
// fail before that.
const getTries = 3

// Get implements Storage.
func (s *S3) Get(ctx context.Context, name string) (data []byte, err error) {
	for try := 1; ; try++ {
		data, err = s.get(ctx, name)
		_, damaged := errors.AsType[*DamagedError](err)
		if err == nil || damaged || errors.Is(err, fs.ErrNotExist) || try == getTries || ctx.Err() != nil {
			return data, err
		}
	}
}

func (s *S3) get(ctx context.Context, name string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, objectTimeout)
	defer cancel()
	object, err := s.client.GetObject(ctx, &s3.GetObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + name)})
	if none := (*types.NoSuchKey)(nil); errors.As(err, &none) {
		return nil, fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	}
	if _, archived := errors.AsType[*types.InvalidObjectState](err); archived {
		return nil, &DamagedError{name, "is archived: retrieve it from cold storage first"}
	}
	if err != nil {
		return nil, s.explain(err)
	}
	data, err := readObject(name, object.Body, aws.ToInt64(object.ContentLength))
	return data, s.explain(errors.Join(err, object.Body.Close()))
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
		once, cancel := context.WithTimeout(ctx, objectTimeout)
		page, err := pages.NextPage(once)
		cancel()
		if err != nil {
			return nil, s.explain(err)
		}
		page.Contents = slices.DeleteFunc(page.Contents, func(o types.Object) bool {
			return !part.has(strings.TrimPrefix(aws.ToString(o.Key), s.prefix))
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

// Delete implements Storage.
func (s *S3) Delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, objectTimeout)
	defer cancel()
	_, err := s.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &s.bucket, Key: aws.String(s.prefix + name)})
	return s.explain(err)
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
	if !is {
		return err
	}
	kind := kverr.Internal
	switch answer.ErrorCode() {
	case "AccessDenied", "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken":
		kind = kverr.Denied
	case "NoSuchBucket":
		kind = kverr.Invalid
	case "PermanentRedirect", "AuthorizationHeaderMalformed":
		return kverr.New(kverr.Invalid, "bucket %s: %s: %s (the request was for region %s; set AWS_REGION to the bucket's region)",
			s.bucket, answer.ErrorCode(), answer.ErrorMessage(), s.client.Options().Region)
	}
	if r, is := errors.AsType[*smithyhttp.ResponseError](err); is && r.HTTPStatusCode()/100 == 3 {
		return kverr.New(kverr.Invalid, "bucket %s: the endpoint answered with a redirect (status %d), as a proxy or a sign-in page might; "+
			"set AWS_ENDPOINT_URL_S3 to the address of the store itself", s.bucket, r.HTTPStatusCode())
	}
	return kverr.New(kind, "bucket %s: %s: %s", s.bucket, answer.ErrorCode(), answer.ErrorMessage())
}
