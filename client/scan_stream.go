package client

import (
	"context"
	"time"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// scanIdleTimeout is how long a scan's stream may bring nothing before another node is
// asked; each further time it is twice as long.
const scanIdleTimeout = 5 * time.Second

// scanStream has the timeouts and the position of a reader that uses one stream at a time, and after an
// interruption continues after the last key. The readers are scanSource and shardReader.
type scanStream struct {
	scan   *scan
	retry  streamRetry
	stream grpc.ClientStream // nil between attempts
	idle   idleTimeout

	lastKey []byte // the last key received
	started bool   // a stream has brought a page before
	done    bool   // nothing more will be received
	served  Served

	seeks, examined uint64 // what the current stream has reported
}

func (s *scan) newStream(first shardmap.Slot) scanStream {
	st := scanStream{scan: s, retry: newStreamRetry(s.client, s.verb, first, s.replicas)}
	if s.lastProgress == nil {
		s.lastProgress = st.retry.lastProgress
	}
	st.retry.lastProgress = s.lastProgress
	if _, ok := s.ctx.Deadline(); !ok || s.missing != nil {
		st.retry.timeout = s.client.cfg.timeout
	}
	return st
}

// begin opens a stream with send.
func (st *scanStream) begin(send func(context.Context) (grpc.ClientStream, error)) error {
	st.idle = newIdleTimeout(st.scan.ctx)
	disarm := st.idle.arm(st.openTimeout())
	stream, err := send(st.idle.ctx)
	disarm()
	if err != nil {
		err = streamError(err)
		if st.idle.ctx.Err() != nil {
			err = errNoStream
			st.retry.probe.lastErr = err // also if it was the caller's deadline that ended the wait
		}
		st.idle.cancel(nil)
		return err
	}
	st.stream = stream
	st.seeks, st.examined = 0, 0
	st.scan.report.Streams++
	if st.started {
		st.scan.report.Resumed++
	}
	return nil
}

// openTimeout bounds opening a stream. gRPC itself would wait for as long as the connection has
// all the streams that the node allows.
func (st *scanStream) openTimeout() time.Duration {
	if st.retry.timeout == 0 {
		return scanIdleTimeout
	}
	left := st.retry.timeout - (st.scan.client.now() - *st.retry.lastProgress)
	return min(scanIdleTimeout, max(left, connectTimeout))
}

var errNoStream = kverr.New(kverr.Unavailable,
	"no stream became free in time: the connection has reached the node's limit of concurrent streams; "+
		"end some scans or watches of this client, or use another client")

// await calls receive, and ends the stream if that takes too long or the reader should leave its node.
// A pinned stream may be silent for longer, because it may be all that keeps a snapshot open.
func (st *scanStream) await(pinned *pin, receive func() error) error {
	c, node := st.scan.client, st.retry.probe.try.conn
	began := c.now()
	idleFor := scanIdleTimeout << min(st.retry.probe.timeouts, 4)
	var stay func(error) error
	if pinned == nil {
		stay = st.retry.leaveIfTroubled(st.idle.cancel)
	} else {
		stay = pinned.watch(st.scan.ctx, st.retry.timeout, st.idle.cancel)
		idleFor *= 2
	}
	disarm := st.idle.arm(idleFor)
	err := stay(receive())
	disarm()
	if err == nil {
		now := c.now()
		node.health.Responded(now, now-began)
	} else if st.idle.fired() {
		st.retry.probe.timeouts++
		err = idleError(idleFor)
	}
	return err
}

// advance moves past a page, which covers the keys up to last and reports the stream's cost so far.
func (st *scanStream) advance(last []byte, seeks, examined uint64) {
	st.retry.progressed()
	st.started = true
	st.scan.report.Seeks += seeks - st.seeks
	st.scan.report.Examined += examined - st.examined
	st.seeks, st.examined = seeks, examined
	if len(last) > 0 {
		st.lastKey = last
	}
}

// keepsPosition reports whether the next stream must be at least as new as the scan's token. The
// token has the first page's versions, so a later stream must not read an older snapshot, except
// to rescue data. Those versions also meet a staleness bound, which counts from the call.
func (st *scanStream) keepsPosition() bool {
	return st.started && st.scan.level != kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE && !st.scan.rescues()
}

// floor returns the versions that the caller requires at the session level.
func (s *scan) floor() Token {
	switch {
	case s.inSession:
		return s.session.Token()
	case s.token != nil:
		return *s.token
	}
	return Token{}
}

func itemOf(i *kvv1.ScanItem, served Served) Item {
	item := Item{
		Key: string(i.GetKey()), Value: i.GetValue(), Version: i.GetVersion(), Expires: shardInstant(i.GetExpiresUs()),
		Ephemeral: i.GetEphemeral(), Served: served,
	}
	item.describe(i.GetCollection())
	return item
}
