package console

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the page that shows one key.

// readTimeout lets a page say that a shard is unavailable before the script gives up on the node.
const readTimeout = 3 * time.Second

// entry describes a key that exists.
type entry struct {
	Size, Version uint64
	Expires       time.Time // zero without a TTL
	TTL           time.Duration
	Ephemeral     bool
	Collection    *client.Collection // nil for a string
}

// readStatus returns the status of a page whose read has failed. An outage is not the page's failure (UI4).
func readStatus(err error) int {
	if status := errorPage(err, true).status; status != http.StatusServiceUnavailable {
		return status
	}
	return http.StatusOK
}

// storedKey is the result of reading a key.
type storedKey struct {
	freshness
	entry
	Key      string
	Found    bool
	Slot     shardmap.Slot
	Shard    shardmap.ShardID // 0 while the node has no shard map
	WatchURL string
	value    []byte

	// These are set by render.
	Format  format
	Formats []link
	Text    string
	Shown   uint64 // the bytes of the value that Text covers
	// WholeURL shows all of the value. Only the page of the key has one.
	WholeURL string
}

// readKey returns an error if the request is at fault, and otherwise records it in the result (UI4).
func (r *request) readKey(key string) (*storedKey, error) {
	ctx, cancel := context.WithTimeout(r.ctx, readTimeout)
	defer cancel()
	op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: []byte(key), Level: kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE, AnyType: true}
	k := &storedKey{Key: key, Slot: shardmap.SlotOf(op.Key), Shard: executor.ShardOf(r.opts.Executor.Map(), op), WatchURL: r.db.watchURL("key", key)}
	a := r.opts.Executor.DoOne(ctx, op, executor.Mode{Memory: r.memory})
	if k.Err = wire.ErrorFromProto(a.Error); k.Err != nil && readStatus(k.Err) != http.StatusOK {
		return nil, k.Err
	}
	k.Found, k.value, k.Size, k.Version = a.Found, a.Value, uint64(len(a.Value)), a.Version
	k.Ephemeral = a.Ephemeral
	if c := a.Collection; c != nil {
		k.value, k.Size, k.Collection = nil, 0, &client.Collection{Type: wire.CollectionName(c.Type), Elements: c.Elements}
	}
	if a.ExpiresUs != 0 {
		k.Expires = instant(a.ExpiresUs)
		k.TTL = r.remaining(k.Expires)
	}
	return k, nil
}

// remaining returns the TTL of a key, or 0 if it has no expiration time.
func (r *request) remaining(expires time.Time) time.Duration {
	if expires.IsZero() {
		return 0
	}
	return expires.Sub(r.opts.ShardTime())
}

// render prepares the value for the page.
func (k *storedKey) render(r *request) error {
	whole := r.param("whole") != ""
	k.Format, k.Formats = chooseFormat(r, viewFormats(k.value, whole))
	text, shown := k.Format.show(k.value, whole)
	k.Text, k.Shown = text, uint64(shown)
	return r.chargeText(len(text))
}

// Editable reports whether the value is a string that is small enough for the editor.
func (k *storedKey) Editable() bool { return k.Collection == nil && k.Size <= maxEditBytes }

// mayWrite says whether to offer the forms that change a key.
func (r *request) mayWrite(key string) bool {
	return r.opts.Gate.MayWrite(access.From(r.ctx), database.Number(r.db).Bound([]byte(key)))
}

// mayCreate says whether to offer the form for a new key, whose name and database are still open.
func (r *request) mayCreate() bool {
	return r.mayWrite("") || r.opts.Gate.MayWriteAny(access.From(r.ctx))
}

type keyDetails struct {
	*storedKey
	MayWrite bool
	Etcd     etcdKeys     // set if the key does not exist
	Done     string       // what the form that led here did
	Folder   *link        // nil if the key has none that the user may list
	Elements *elementPage // nil for a string
}

// EditLimit is the size of the largest value that is Editable.
func (keyDetails) EditLimit() uint64 { return maxEditBytes }

// outcome returns what the URL says was done to the key, unless the key has changed since.
func (k *storedKey) outcome(r *request) string {
	switch done := r.param("done"); {
	case k.Err != nil:
	case done == "deleted" && !k.Found:
		return done
	case done != "deleted" && k.Found && r.param("version") == strconv.FormatUint(k.Version, 10):
		return done
	}
	return ""
}

func keyPage(r *request) (page, error) {
	k, err := r.readKey(cmp.Or(r.param("key"), parseKey(r.param("typed"))))
	if err != nil {
		return page{}, err
	}
	details := &keyDetails{storedKey: k, Done: k.outcome(r), Folder: r.folderLink(k.Key), MayWrite: r.mayWrite(k.Key)}
	k.WholeURL = r.with("whole", "1", "done", "", "version", "")
	if k.Collection != nil {
		if details.Elements, k.Err = r.readElements(k); k.Err != nil && readStatus(k.Err) != http.StatusOK {
			return page{}, k.Err
		}
	}
	p := page{template: "key", Title: "Key " + formatKey(k.Key), Data: details}
	// A key that a form has led to may have expired at once, which is not the form's failure.
	if k.Err == nil && !k.Found && r.param("done") == "" {
		p.status = http.StatusNotFound
		details.Etcd = r.etcdKeys()
	}
	return p, k.render(r)
}
