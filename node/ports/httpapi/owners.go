package httpapi

import (
	"context"
	"crypto/sha256"
	"math"
	"net/http"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/keepalive"
)

// This file has the routes for the owners of ephemeral keys.

const (
	ephemeralHeader = "Ringfort-Ephemeral"

	maxOwnerNameBytes = 255
	ownerIDBytes      = 16
)

// Owners acts on the ephemeral keys of the caller that a context names, as *keepalive.Cluster does.
type Owners interface {
	Renew(ctx context.Context, owner []byte) (keepalive.Renewal, error)
	Release(ctx context.Context, owner []byte) (deleted int, err error)
}

// ownerID derives the ID of an owner from a name that a script can make up. It need not be secret,
// because an owner belongs to its user.
func ownerID(name string) ([]byte, error) {
	if name == "" || len(name) > maxOwnerNameBytes {
		return nil, invalid.errorf("the name of an owner must have 1 to %d bytes", maxOwnerNameBytes)
	}
	sum := sha256.Sum256([]byte(name))
	return sum[:ownerIDBytes], nil
}

// setOwner makes a put ephemeral if the query names an owner.
func (q query) setOwner(put *kvv1.Operation) (err error) {
	if !q.has("owner") {
		return nil
	}
	if put.Expiry != kvv1.Expiry_EXPIRY_AFTER {
		return invalid.errorf("owner needs ttl=DURATION, which is how long the key outlives the owner's last renewal")
	}
	put.Expiry = kvv1.Expiry_EXPIRY_WITH_OWNER
	put.Owner, err = ownerID(q["owner"])
	return err
}

func (x *exchange) renewOwner() error {
	owner, err := ownerID(string(x.key))
	if err != nil {
		return err
	}
	expected, err := x.query.integer("expect", 1, 0, math.MaxInt32)
	if err != nil {
		return err
	}
	renewal, err := x.server.owners.Renew(x.ctx, owner)
	if err != nil {
		return err
	}
	// A shard without a leader keeps its keys, so only a complete count can show a loss.
	lost := renewal.Complete && int64(renewal.Keys) < expected
	x.respond(http.StatusOK, jsonType, encode(struct {
		Keys     int  `json:"keys"`
		Complete bool `json:"complete"`
		Lost     bool `json:"lost"`
	}{renewal.Keys, renewal.Complete, lost}))
	return nil
}

func (x *exchange) closeOwner() error {
	owner, err := ownerID(string(x.key))
	if err != nil {
		return err
	}
	return x.deleteMany(func(ctx context.Context) (uint64, error) {
		deleted, err := x.server.owners.Release(ctx, owner)
		// Release reports only one of its failures, so any but a refusal of the request leaves doubt (H5).
		kind := kverr.KindOf(err)
		if refused := kind == kverr.Invalid || kverr.IsDenial(kind); err != nil && (deleted > 0 || !refused) {
			// Unlike other writes in doubt, this one may be repeated, so it has a status that clients retry.
			p := unavailable.errorf("the request stopped after deleting at least %d keys, and the others expire after their TTL unless you repeat it: %v", deleted, err)
			p.Outcome = "unknown"
			p.Deleted = new(uint64(deleted))
			err = p
		}
		return uint64(deleted), err
	})
}
