package etcdimport

import (
	"context"
	"crypto/tls"
	"errors"
	"iter"
	"net"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/mvcc"
)

// Source says how to reach an etcd.
type Source struct {
	Endpoints      []string
	TLS            *tls.Config // nil unless the endpoints need more than their scheme says
	User, Password string
	Dial           func(ctx context.Context, address string) (net.Conn, error) // nil for TCP
}

// source is a connection to an etcd. Its errors are a SourceError, and may wrap mvcc.ErrCompacted.
type source struct {
	client  *clientv3.Client
	timeout time.Duration
}

// connect fails at once if the source cannot be reached, because that is usually a mistake in the flags.
func (s Source) connect(ctx context.Context, timeout time.Duration) (*source, error) {
	options := []grpc.DialOption{grpc.WithNoProxy(), grpc.WithChainUnaryInterceptor(failFast)}
	if s.Dial != nil {
		options = append(options, grpc.WithContextDialer(s.Dial))
	}
	client, err := clientv3.New(clientv3.Config{
		Context: ctx, Endpoints: s.Endpoints, TLS: s.TLS, Username: s.User, Password: s.Password, Logger: zap.NewNop(),
		DialTimeout: timeout, DialOptions: options, MaxUnaryRetries: uint(2 * len(s.Endpoints)),
	})
	if err != nil {
		return nil, sourceError(err)
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if _, err := client.Get(limited, firstKey, clientv3.WithCountOnly()); err != nil {
		_ = client.Close() // it reports only that it is closed
		return nil, sourceError(err)
	}
	return &source{client: client, timeout: timeout}, nil
}

// failFast makes a call report why it has no connection. etcd's client would only report a timeout.
func failFast(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	return invoke(ctx, method, req, reply, conn, append(slices.Clip(opts), grpc.WaitForReady(false))...)
}

func codeOf(err error) codes.Code {
	if known, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		return known.Code()
	}
	return status.Code(err)
}

// SourceError is an error of the source, and not of the cluster.
type SourceError struct{ Err error }

func (e SourceError) Error() string { return "the source: " + e.Err.Error() }

// Unwrap returns the cause.
func (e SourceError) Unwrap() error { return e.Err }

func sourceError(err error) error {
	if err == nil {
		return nil
	}
	err = rpctypes.Error(err)
	text := status.Convert(err).Message()
	switch code := codeOf(err); {
	case errors.Is(err, rpctypes.ErrCompacted), errors.Is(err, mvcc.ErrCompacted):
		err = kverr.New(kverr.Compacted, "%w", mvcc.ErrCompacted)
	case code == codes.PermissionDenied, code == codes.Unauthenticated, errors.Is(err, rpctypes.ErrAuthFailed), errors.Is(err, rpctypes.ErrUserEmpty):
		err = kverr.New(kverr.Denied, "%s", text)
	case code == codes.Unavailable, code == codes.DeadlineExceeded, errors.Is(err, context.DeadlineExceeded):
		err = kverr.New(kverr.Unavailable, "%s", text)
	}
	return SourceError{err}
}

func (s *source) call(ctx context.Context, request func(context.Context) error) error {
	transient := func(err error) bool {
		err = rpctypes.Error(err)
		return codeOf(err) == codes.Unavailable || errors.Is(err, rpctypes.ErrTooManyRequests)
	}
	return sourceError(retry(ctx, s.timeout, transient, request))
}

const firstKey = "\x00"

// revision returns the current revision.
func (s *source) revision(ctx context.Context) (revision int64, err error) {
	err = s.call(ctx, func(ctx context.Context) error {
		res, err := s.client.Get(ctx, firstKey, clientv3.WithCountOnly())
		if err == nil {
			revision = res.Header.Revision
		}
		return err
	})
	return revision, err
}

// neededQuota returns the quota that the source has, or more if that leaves little room. Older versions of etcd
// report only their size.
func (s *source) neededQuota(ctx context.Context) (quota int64, err error) {
	err = s.call(ctx, func(ctx context.Context) error {
		res, err := pb.NewMaintenanceClient(s.client.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
		quota = max(res.GetDbSizeQuota(), 2*res.GetDbSize())
		return err
	})
	return quota, err
}

// etcd limits a page only by its keys, and counts all remaining keys for each. Pages therefore grow while
// they are small.
const (
	firstPageKeys = 32
	maxPageKeys   = 8192
	pageBytes     = 4 << 20
)

// keys yields all keys at a revision, in order.
func (s *source) keys(ctx context.Context, revision int64) iter.Seq2[mvcc.KeyValue, error] {
	return func(yield func(mvcc.KeyValue, error) bool) {
		from, limit := firstKey, firstPageKeys
		for {
			page, err := s.page(ctx, revision, from, limit)
			if err != nil {
				yield(mvcc.KeyValue{}, err)
				return
			}
			size := 1
			for _, stored := range page.Kvs {
				kv := keyValue(stored)
				size += kv.Size()
				if !yield(kv, nil) {
					return
				}
			}
			if !page.More || len(page.Kvs) == 0 {
				return
			}
			from = string(page.Kvs[len(page.Kvs)-1].Key) + "\x00"
			limit = max(1, min(len(page.Kvs)*pageBytes/size, 2*len(page.Kvs), maxPageKeys))
		}
	}
}

// page asks for fewer keys if the values turn out to be too large.
func (s *source) page(ctx context.Context, revision int64, from string, limit int) (page *clientv3.GetResponse, err error) {
	err = s.call(ctx, func(ctx context.Context) (err error) {
		for {
			page, err = s.client.Get(ctx, from, clientv3.WithFromKey(), clientv3.WithRev(revision), clientv3.WithLimit(int64(limit)))
			if err == nil || limit == 1 {
				return err
			}
			limit = max(limit/8, 1)
			if codeOf(err) != codes.ResourceExhausted {
				return err
			}
		}
	})
	return page, err
}

func keyValue(kv *mvccpb.KeyValue) mvcc.KeyValue {
	return mvcc.KeyValue{
		Key: kv.GetKey(), Value: kv.GetValue(), CreateRevision: kv.GetCreateRevision(), ModRevision: kv.GetModRevision(),
		Version: kv.GetVersion(), Lease: kv.GetLease(),
	}
}

func (s *source) leaseIDs(ctx context.Context) (ids []int64, err error) {
	err = s.call(ctx, func(ctx context.Context) error {
		res, err := s.client.Leases(ctx)
		if err != nil {
			return err
		}
		for _, lease := range res.Leases {
			ids = append(ids, int64(lease.ID))
		}
		return nil
	})
	return ids, err
}

// parallelCalls bounds the requests for single leases that are in flight.
const parallelCalls = 32

// grantedTTLs returns the TTL with which each lease was granted, or 0 if it does not exist.
func (s *source) grantedTTLs(ctx context.Context, ids []int64) ([]int64, error) {
	ttls := make([]int64, len(ids))
	err := inParallel(ctx, len(ids), func(ctx context.Context, i int) error {
		return s.call(ctx, func(ctx context.Context) error {
			res, err := s.client.TimeToLive(ctx, clientv3.LeaseID(ids[i]))
			if err == nil {
				ttls[i] = res.GrantedTTL
			}
			return err
		})
	})
	return ttls, err
}

func inParallel(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	running, ctx := errgroup.WithContext(ctx)
	running.SetLimit(parallelCalls)
	for i := range n {
		running.Go(func() error { return do(ctx, i) })
	}
	return running.Wait()
}
