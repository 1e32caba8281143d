package httpapi

import (
	"bytes"
	"cmp"
	"math"
	"net/http"
	"strconv"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/executor"
)

// This file has the routes that work on one key.

const (
	expiresHeader = "Ringfort-Expires"
	// sessionHeader carries a shard version. One number can stand for all shards, because a replica
	// that has not reached it catches up with its leader instead.
	sessionHeader = "Ringfort-Session"

	idempotencyHeader      = "Idempotency-Key"
	maxIdempotencyKeyBytes = 255
)

var errNoKey = notFound.errorf("the key does not exist")

// listingAdvice is for users who expect a path to list the keys below it, as in Consul.
const listingAdvice = "; to list the keys with a prefix, use GET /v1/kv?prefix=PREFIX"

var errNoFolder = notFound.errorf("the key does not exist%s", listingAdvice)

func (x *exchange) get() error {
	c, err := x.query.consistency()
	if err != nil {
		return err
	}
	match, noneMatch, err := x.conditions()
	if err != nil {
		return err
	}
	if len(x.key) == 0 {
		return invalid.errorf("the key is empty%s", listingAdvice)
	}
	op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: x.key, Level: c.level, MinVersion: c.session, MaxAgeUs: micros(c.maxAge)}
	if len(noneMatch.versions) > 0 {
		op.IfNotVersion = noneMatch.versions[0]
	}
	a, err := x.read(op)
	if err != nil {
		return err
	}
	if !a.Found && bytes.HasSuffix(x.key, []byte("/")) {
		return errNoFolder
	}
	if !a.Found {
		return errNoKey
	}
	if err := x.memory.Reserve(len(a.Value)); err != nil {
		return err
	}
	x.setETag(a.Version)
	if a.ExpiresUs != 0 {
		x.w.Header().Set(expiresHeader, instant(a.ExpiresUs).Format(time.RFC3339Nano))
	}
	if a.Ephemeral {
		x.w.Header().Set(ephemeralHeader, "true")
	}
	switch {
	case match.given && !match.match(a.Version):
		return conditionFailed.errorf("the key's version is %d", a.Version)
	case noneMatch.match(a.Version):
		x.respond(http.StatusNotModified, "", nil)
	default:
		x.w.Header().Set("Content-Disposition", "attachment")
		x.respond(http.StatusOK, "application/octet-stream", a.Value)
	}
	return nil
}

func (x *exchange) put() (err error) {
	op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: x.key}
	if op.Expiry, op.TtlUs, err = x.query.expiry(); err != nil {
		return err
	}
	if err := x.query.setOwner(op); err != nil {
		return err
	}
	if op.Condition, op.IfVersion, err = x.writeCondition(); err != nil {
		return err
	}
	if op.Value, err = x.readBody(x.executor.Limits().MaxValueBytes); err != nil {
		return err
	}
	a, err := x.write(op)
	if err != nil {
		return err
	}
	x.setETag(a.Version)
	x.respond(http.StatusNoContent, "", nil)
	return nil
}

func (x *exchange) delete() (err error) {
	op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_DELETE, Key: x.key}
	if op.Condition, op.IfVersion, err = x.writeCondition(); err != nil {
		return err
	}
	if _, err := x.write(op); err != nil {
		return err
	}
	x.respond(http.StatusNoContent, "", nil)
	return nil
}

func (x *exchange) changeTTL() error {
	expiry, ttl, err := x.query.expiry()
	if err != nil {
		return err
	}
	if !x.query.has("ttl") || expiry == kvv1.Expiry_EXPIRY_KEEP {
		return invalid.errorf("PATCH changes the TTL, so it needs ttl=DURATION or ttl=none")
	}
	condition, version, err := x.writeCondition()
	if err != nil {
		return err
	}
	op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_EXPIRE, Key: x.key, Expiry: expiry, TtlUs: ttl}
	if condition != kvv1.Condition_CONDITION_NONE { // an expire has no condition of its own
		compare := &kvv1.Compare{Kind: kvv1.CompareKind_COMPARE_KIND_PRESENT, Key: x.key}
		if condition == kvv1.Condition_CONDITION_VERSION {
			compare.Kind, compare.Version = kvv1.CompareKind_COMPARE_KIND_VERSION_EQUAL, version
		}
		op = txnOperation(&kvv1.Txn{
			Compares: []*kvv1.Compare{compare},
			Then:     []*kvv1.Leaf{{Kind: op.Kind, Key: x.key, Expiry: expiry, TtlUs: ttl}},
		})
	}
	switch a, err := x.write(op); {
	case err != nil:
		return err
	case a.Otherwise:
		return conditionFailed.errorf("the key does not exist or has a different version")
	case op.Txn == nil && !a.Found:
		return errNoKey
	default:
		x.setETag(a.Version)
		x.respond(http.StatusNoContent, "", nil)
		return nil
	}
}

func (x *exchange) add() error {
	by, err := x.query.integer("by", 1, math.MinInt64, math.MaxInt64)
	if err != nil {
		return err
	}
	op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_ADD, Key: x.key, Delta: by}
	if x.query.has("ttl") { // only a new counter gets the TTL, which makes it a fixed window
		ttl, err := x.query.duration("ttl")
		if err != nil {
			return err
		}
		op = txnOperation(&kvv1.Txn{
			Compares: []*kvv1.Compare{{Kind: kvv1.CompareKind_COMPARE_KIND_ABSENT, Key: x.key}},
			Then: []*kvv1.Leaf{{
				Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: x.key, Value: strconv.AppendInt(nil, by, 10),
				Expiry: kvv1.Expiry_EXPIRY_AFTER, TtlUs: micros(ttl),
			}},
			Otherwise: []*kvv1.Leaf{{Kind: op.Kind, Key: x.key, Delta: by}},
		})
	}
	a, err := x.write(op)
	if err != nil {
		return err
	}
	value := a.Counter
	switch {
	case a.Otherwise:
		value = a.Leaves[0].Counter // too small ever to be dropped from a repeated answer
	case op.Txn != nil:
		value = by
	}
	x.setETag(a.Version)
	x.respond(http.StatusOK, jsonType, encode(struct {
		Value   int64  `json:"value"`
		Version uint64 `json:"version"`
	}{value, a.Version}))
	return nil
}

// write runs a write under the request's idempotency key, if it has one.
func (x *exchange) write(op *kvv1.Operation) (*kvv1.Answer, error) {
	key, given, err := x.header(idempotencyHeader)
	if err != nil {
		return nil, err
	}
	if given && (key == "" || len(key) > maxIdempotencyKeyBytes) {
		return nil, invalid.errorf("%s must have 1 to %d bytes", idempotencyHeader, maxIdempotencyKeyBytes)
	}
	a, err := x.do(op, executor.Mode{IdempotencyKey: key, RefuseReuse: given, Memory: x.memory})
	x.memory.Release() // the body is no longer needed
	if kverr.KindOf(err) == kverr.CondFailed && a.Found {
		x.setETag(a.Version)
	}
	return a, err
}

// do runs an operation and tells the client which version of the shard it has seen.
func (x *exchange) do(op *kvv1.Operation, mode executor.Mode) (*kvv1.Answer, error) {
	a := x.executor.DoOne(x.ctx, op, mode)
	seen := cmp.Or(a.ShardVersion, a.Version)
	for _, v := range a.Versions {
		seen = max(seen, v.Version)
	}
	if seen != 0 || a.Error == nil {
		x.setSession(max(seen, op.MinVersion))
	}
	return a, wire.ErrorFromProto(a.Error)
}

// setETag keeps the usual spelling of the name, which Header.Set would change, for shell scripts.
func (x *exchange) setETag(version uint64) { x.w.Header()["ETag"] = []string{etag(version)} }

func (x *exchange) setSession(version uint64) {
	x.w.Header().Set(sessionHeader, strconv.FormatUint(version, 10))
}

// instant converts an expiration time. Zero, which means none, becomes the zero time.
func instant(micros uint64) time.Time {
	if micros == 0 {
		return time.Time{}
	}
	return time.UnixMicro(int64(micros)).UTC()
}
