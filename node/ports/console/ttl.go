package console

import (
	"strings"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/text/kvjson"
	"github.com/ringfort/ringfort/raftstore/state"
)

// This file has the form that changes only the TTL of a key, whatever its type and size.

// noTTL is what a user types to remove a TTL, as in the HTTP API.
const noTTL = "none"

func ttlPage(r *request) (page, error) { return r.formAboutKey("ttl", "TTL of ") }

func changeTTL(r *request) (page, error) {
	d, err := r.readDraft()
	if err != nil {
		return page{}, err
	}
	if r.field("remove") != "" {
		d.TTL = noTTL
	}
	p := page{template: "ttl", Title: "TTL of " + formatKey(d.Key)}
	expiry, micros, err := parseExpiry(d.TTL)
	if err != nil {
		return d.showAgain(r, p, err)
	}
	txn := &kvv1.Txn{ // an expire has no condition of its own
		Compares: []*kvv1.Compare{{Kind: kvv1.CompareKind_COMPARE_KIND_VERSION_EQUAL, Key: []byte(d.Key), Version: d.Version}},
		Then:     []*kvv1.Leaf{{Kind: kvv1.OperationKind_OPERATION_KIND_EXPIRE, Key: []byte(d.Key), Expiry: expiry, TtlUs: micros}},
	}
	return d.write(r, p, &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_TXN, Txn: txn}, "ttl")
}

func parseExpiry(text string) (_ kvv1.Expiry, micros uint64, _ error) {
	if strings.EqualFold(text, noTTL) {
		return kvv1.Expiry_EXPIRY_NONE, 0, nil
	}
	ttl, err := kvjson.ParseTTL("TTL", compactDuration(text))
	if err != nil {
		return 0, 0, kverr.New(kverr.Invalid, "%w", err)
	}
	if ttl > state.MaxTTL {
		return 0, 0, kverr.New(kverr.Invalid, "a TTL can be at most %s; enter a shorter one, or none for a permanent key", formatTTL(state.MaxTTL))
	}
	return kvv1.Expiry_EXPIRY_AFTER, uint64(max(ttl, time.Microsecond).Microseconds()), nil
}
