package locations

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/ringfort/ringfort/internal/atomicfile"
)

// This file has the conditional writes of each kind of location (docs/design/standby.md).

// ExclusivePutter is a Storage with conditional writes.
type ExclusivePutter interface {
	// PutNew is Put, but fails with fs.ErrExist if the object exists. That may be the caller's own, because
	// S3 and NFS clients repeat a request whose response is lost.
	PutNew(ctx context.Context, name string, data []byte) error
}

// PutNew makes a conditional write, or fails with errors.ErrUnsupported.
func PutNew(ctx context.Context, to Storage, name string, data []byte) error {
	if putter, capable := to.(ExclusivePutter); capable {
		return putter.PutNew(ctx, name, data)
	}
	return errors.ErrUnsupported
}

// PutNew implements ExclusivePutter. It creates no directory.
func (d Dir) PutNew(_ context.Context, name string, data []byte) error {
	return atomicfile.WriteNew(filepath.Join(string(d), filepath.FromSlash(name)), data, 0o600)
}

var refusalsOfAHeader = []string{"NotImplemented", "InvalidArgument", "InvalidRequest"}

// PutNew implements ExclusivePutter.
func (s *S3) PutNew(ctx context.Context, name string, data []byte) error {
	err := s.put(ctx, name, data, aws.String("*"))
	switch status := statusOf(err); {
	case status == http.StatusPreconditionFailed:
		return fmt.Errorf("%s: %w", name, fs.ErrExist)
	case status == http.StatusNotImplemented,
		status == http.StatusBadRequest && slices.Contains(refusalsOfAHeader, codeOf(err)): // it is also for timeouts
		return fmt.Errorf("%w: %w", errors.ErrUnsupported, s.explain(err))
	}
	return s.explain(err)
}
