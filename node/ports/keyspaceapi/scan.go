package keyspaceapi

import (
	"cmp"
	"math"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/ports/rangeread"
)

var pageFormat = rangeread.Format[*kvv1.ScanItem]{Encode: encodeEntry, MaxBytes: maxContentBytes}

// Scan implements kvv1.KeyspaceServer.
func (s *Server) Scan(r *kvv1.KeyspaceScanRequest, rpc kvv1.Keyspace_ScanServer) error {
	return s.serve(rpc.Context(), r, func(c call) error {
		scan, err := parseScan(r)
		if err != nil {
			return err
		}
		left := uint64(r.Limit)
		if left == 0 {
			left = math.MaxUint64
		}
		for {
			scan.Limit = int(min(left, rangeread.MaxPageItems))
			sent, next, err := s.sendPage(c, scan, rpc.Send)
			left -= uint64(sent)
			if err != nil || next.IsZero() || left == 0 {
				return err
			}
			scan.Cursor = next
		}
	})
}

func (s *Server) sendPage(c call, scan rangeread.Scan, send func(*kvv1.KeyspacePage) error) (items int, next rangeread.Cursor, _ error) {
	defer c.memory.Release()
	page, err := rangeread.ReadPage(c.ctx, s.executor, scan, pageFormat, c.memory)
	if err != nil {
		return 0, next, err
	}
	if err := access.From(c.ctx).Usage.PaceScan(c.ctx, page.Bytes); err != nil {
		return 0, next, err
	}
	if err := s.executor.AuthorizeScan(c.ctx, scan.Keys); err != nil { // the permission may be gone by now
		return 0, next, err
	}
	message := &kvv1.KeyspacePage{Items: page.Items, Cursor: page.Next.String(), Position: page.Start}
	return len(page.Items), page.Next, c.guard(func() error { return send(message) })
}

func parseScan(r *kvv1.KeyspaceScanRequest) (scan rangeread.Scan, err error) {
	scan = rangeread.Scan{
		Keys:   rangeread.Select(string(r.Prefix), string(r.From), string(r.To)),
		Prefix: string(r.Prefix), Separator: string(r.Separator),
		Reverse: r.Reverse, KeysOnly: r.KeysOnly, AnyType: r.AnyType,
	}
	if len(r.Separator) > 0 && len(r.From)+len(r.To) > 0 {
		return scan, invalid("separator cannot be combined with from or to; select keys with prefix")
	}
	if scan.Cursor, err = rangeread.ParseCursor(r.Cursor); err != nil {
		return scan, err
	}
	scan.Consistency, err = parseConsistency(r.Level, r.MaxAgeUs)
	scan.Piecewise, scan.Consistent = r.Piecewise, r.Consistent
	return scan, cmp.Or(err, scan.Check())
}

func parseConsistency(level kvv1.ReadLevel, maxAgeMicros uint64) (c rangeread.Consistency, _ error) {
	_, known := kvv1.ReadLevel_name[int32(level)]
	switch {
	case !known:
		return c, invalid("level is %d, which this node does not know", level)
	case (level == kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE) != (maxAgeMicros > 0):
		return c, invalid("max_age_us and the level READ_LEVEL_BOUNDED_STALE require each other; set both or neither")
	case maxAgeMicros > uint64(math.MaxInt64/time.Microsecond):
		return c, invalid("max_age_us is %d, which is out of range", maxAgeMicros)
	}
	return rangeread.Consistency{Level: level, MaxAge: time.Duration(maxAgeMicros) * time.Microsecond}, nil
}
