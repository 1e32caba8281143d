package console

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/kvjson"
	"github.com/ringfort/ringfort/node/executor"
)

// This file has the forms that write keys. Each write is conditional on the version that its form showed.
// The key is in the form's URL, where any bytes survive.

// draft is the state of a form that writes a key.
type draft struct {
	FormID  string
	Key     string
	Version uint64     // the one to replace; 0 if the key must not exist
	Current *storedKey // nil unless the page shows it

	NewKey    bool // the key is a field of the form
	Format    format
	Formats   []link
	Text, TTL string

	// After a submit that has failed, one of these is set. Unknown stays set until the shard has decided.
	Conflict, Unknown bool
	Refusal           error
}

func newKeyPage(r *request) (page, error) {
	d := &draft{FormID: r.newFormID(), Key: parseKey(r.param("prefix")), NewKey: true, Format: asText}
	return page{template: "edit", Title: "New key", Data: d}, nil
}

func editPage(r *request) (page, error) {
	k, err := r.readKey(r.param("key"))
	if err != nil {
		return page{}, err
	}
	if k.Err != nil {
		return unreadableKeyPage(k), nil
	}
	if k.Collection != nil {
		return page{}, k.notAString()
	}
	if !k.Editable() {
		return page{}, kverr.New(kverr.TooLarge, "the console edits values of up to %s; use kvctl put for this one", humanize.IBytes(maxEditBytes))
	}
	d := &draft{FormID: r.newFormID(), Key: k.Key, Version: k.Version}
	d.Format, d.Formats = chooseFormat(r, editFormats(k.value))
	d.Text = d.Format.encode(k.value)
	return page{template: "edit", Title: "Edit " + formatKey(k.Key), Data: d}, r.chargeText(len(d.Text))
}

func deletePage(r *request) (page, error) {
	k, err := r.readKey(r.param("key"))
	switch {
	case err != nil:
		return page{}, err
	case k.Err != nil:
		return unreadableKeyPage(k), nil
	case !k.Found:
		return page{redirect: r.db.KeyURL(k.Key)}, nil
	}
	d := &draft{FormID: r.newFormID(), Key: k.Key, Version: k.Version, Current: k}
	return page{template: "delete", Title: "Delete " + formatKey(k.Key), Data: d}, k.render(r)
}

// unreadableKeyPage replaces a form that cannot be filled in.
func unreadableKeyPage(k *storedKey) page {
	return page{template: "key", Title: "Key " + formatKey(k.Key), Data: keyDetails{storedKey: k}}
}

// readDraft reads a submitted form.
func (r *request) readDraft() (d *draft, err error) {
	if err := r.readForm(); err != nil {
		return nil, err
	}
	d = &draft{Key: r.param("key"), Format: format(r.field("format")), Text: r.field("value"), TTL: strings.TrimSpace(r.field("ttl"))}
	if d.Version, err = strconv.ParseUint(r.field("version"), 10, 64); err != nil {
		return nil, kverr.New(kverr.Invalid, "the form has no valid version; reload the page")
	}
	d.Unknown = r.field("unknown") != ""
	d.FormID, err = r.formID()
	return d, err
}

func createKey(r *request) (page, error) {
	d, err := r.readDraft()
	if err != nil {
		return page{}, err
	}
	d.Key, d.NewKey = parseKey(r.field("key")), true
	return d.save(r, "New key")
}

func saveKey(r *request) (page, error) {
	d, err := r.readDraft()
	if err != nil {
		return page{}, err
	}
	return d.save(r, "Edit "+formatKey(d.Key))
}

func (d *draft) save(r *request, title string) (page, error) {
	op, err := d.put()
	if err == nil {
		err = d.write(r, op)
	}
	if err != nil {
		return d.showAgain(r, page{template: "edit", Title: title}, err)
	}
	return page{redirect: r.db.KeyURL(d.Key) + "&saved=1"}, nil
}

// put keeps the TTL of an existing key.
func (d *draft) put() (op *kvv1.Operation, err error) {
	op = &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_PUT}
	switch {
	case d.Version != 0:
		op.Expiry = kvv1.Expiry_EXPIRY_KEEP
	case d.TTL != "":
		ttl, err := kvjson.ParseTTL("TTL", d.TTL)
		if err != nil {
			return nil, kverr.New(kverr.Invalid, "%w", err)
		}
		op.Expiry, op.TtlUs = kvv1.Expiry_EXPIRY_AFTER, uint64(max(ttl, time.Microsecond).Microseconds())
	}
	op.Value, err = d.Format.decode(d.Text)
	return op, err
}

func deleteKey(r *request) (page, error) {
	d, err := r.readDraft()
	if err != nil {
		return page{}, err
	}
	if err := d.write(r, &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_DELETE}); err != nil {
		return d.showAgain(r, page{template: "delete", Title: "Delete " + formatKey(d.Key)}, err)
	}
	return page{redirect: r.db.KeyURL(d.Key) + "&deleted=1"}, nil
}

// write applies an operation under the draft's condition. A repeated submit gets the first result, instead
// of a conflict with itself.
func (d *draft) write(r *request, op *kvv1.Operation) error {
	op.Key, op.Condition, op.IfVersion = []byte(d.Key), kvv1.Condition_CONDITION_VERSION, d.Version
	if d.Version == 0 {
		op.Condition = kvv1.Condition_CONDITION_ABSENT
	}
	return wire.ErrorFromProto(r.opts.Executor.DoOne(r.ctx, op, executor.Mode{IdempotencyKey: "console " + d.FormID}).Error)
}

// showAgain returns the form with the user's text and the reason why it was not applied. The form moves on
// to a newer version only if the page shows that version.
func (d *draft) showAgain(r *request, p page, cause error) (page, error) {
	p.Data, p.status = d, errorPage(cause, true).status
	switch kverr.KindOf(cause) {
	case kverr.OutcomeUnknown: // it keeps its id, so it can be submitted again
		d.Unknown, p.status = true, http.StatusFailedDependency // as in the HTTP API, since proxies retry a 503
	case kverr.CondFailed:
		d.FormID, d.Conflict, d.Unknown, p.status = r.newFormID(), true, false, http.StatusConflict
		switch k, err := r.readKey(d.Key); {
		case err != nil || k.Err != nil:
		case k.Collection != nil && p.template == "edit": // the form keeps its version, so it cannot replace it
			d.Conflict, d.Refusal = false, k.notAString()
		case k.render(r) == nil:
			k.Formats = nil // following a link would discard the text
			d.Current, d.Version, d.NewKey = k, k.Version, false
		}
	default:
		if d.Refusal = cause; !d.Unknown {
			d.FormID = r.newFormID()
		}
	}
	return p, r.chargeText(len(d.Key) + len(d.Text) + len(d.TTL))
}
