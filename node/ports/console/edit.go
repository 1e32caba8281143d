package console

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/executor"
)

// This file has the forms that write keys. Each write is conditional on the version that its form showed.
// The key is in the form's URL, where any bytes survive.

// draft is the state of a form that writes a key.
type draft struct {
	FormID  string
	Key     string
	Version uint64     // the one to replace; 0 if the key must not exist
	Current *storedKey // nil unless the page shows it
	// Expires and Ephemeral describe the key that the editor has last seen, which may be gone by now.
	Expires   time.Time
	Ephemeral bool

	// These are set by pageFor.
	Remaining time.Duration // until Expires
	ReadOnly  bool
	Etcd      etcdKeys // set if the form creates a key

	NewKey    bool // the key and its database are fields of the form
	Format    format
	Text, TTL string

	// After a submit that has failed, one of these is set. Unknown stays set until the shard has decided.
	Conflict, Unknown bool
	Refusal           error
	// AfterUnknown says that the conflict may be with an earlier submit of this form.
	AfterUnknown bool
}

// pageFor completes a page with the form.
func (d *draft) pageFor(r *request, p page) (page, error) {
	p.Data, d.Remaining = d, r.remaining(d.Expires)
	d.ReadOnly = d.NewKey && !r.mayCreate() || !d.NewKey && !r.mayWrite(d.Key)
	if d.Version == 0 && p.template == "edit" {
		d.Etcd = r.etcdKeys()
	}
	return p, r.chargeText(len(d.Key) + len(d.Text) + len(d.TTL))
}

// LostLifetime reports whether saving would recreate a key that was not meant to be permanent.
func (d *draft) LostLifetime() bool { return d.Version == 0 && (d.Ephemeral || !d.Expires.IsZero()) }

// Formats returns the choices of the editor.
func (*draft) Formats() []format { return []format{asText, asHex, asBase64} }

// MaxBytes lets the script refuse a form that the node would stop reading.
func (*draft) MaxBytes() int { return maxFormBytes }

func newKeyPage(r *request) (page, error) {
	d := &draft{FormID: r.newFormID(), Key: parseKey(r.param("prefix")), NewKey: true, Format: asText}
	return d.pageFor(r, page{template: "edit", Title: "New key"})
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
	d := &draft{FormID: r.newFormID(), Key: k.Key, Version: k.Version, Expires: k.Expires, Ephemeral: k.Ephemeral}
	d.Format, _ = chooseFormat(r, editFormats(k.value))
	d.Text = d.Format.encode(k.value)
	return d.pageFor(r, page{template: "edit", Title: "Edit " + formatKey(k.Key)})
}

func deletePage(r *request) (page, error) { return r.formAboutKey("delete", "Delete ") }

// formAboutKey returns a page that shows a key above a form.
func (r *request) formAboutKey(template, title string) (page, error) {
	k, err := r.readKey(r.param("key"))
	switch {
	case err != nil:
		return page{}, err
	case k.Err != nil:
		return unreadableKeyPage(k), nil
	case !k.Found:
		return page{redirect: r.db.KeyURL(k.Key)}, nil
	}
	if err := k.render(r); err != nil {
		return page{}, err
	}
	d := &draft{FormID: r.newFormID(), Key: k.Key, Version: k.Version, Current: k}
	return d.pageFor(r, page{template: template, Title: title + formatKey(k.Key)})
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
	d.Expires, _ = time.Parse(time.RFC3339, r.field("expires")) // a permanent key has none
	d.Unknown, d.Ephemeral = r.field("unknown") != "", r.field("ephemeral") != ""
	d.FormID, err = r.formID()
	return d, err
}

func createKey(r *request) (page, error) {
	d, err := r.readDraft()
	if err != nil {
		return page{}, err
	}
	d.Key, d.NewKey = parseKey(r.field("key")), true
	if err := r.selectDatabase(cmp.Or(r.field("database"), r.param("database"))); err != nil {
		return page{}, err
	}
	return d.save(r, "New key")
}

func saveKey(r *request) (page, error) {
	d, err := r.readDraft()
	if err != nil {
		return page{}, err
	}
	title := "Edit " + formatKey(d.Key)
	if r.field("as") == "" {
		return d.save(r, title)
	}
	p := page{template: "edit", Title: title}
	if err := d.convert(format(r.field("as"))); err != nil {
		return d.showAgain(r, p, err)
	}
	d.keepConflict(r, p)
	return d.pageFor(r, p)
}

// convert rewrites the text in another format, or leaves it as it is (UI7).
func (d *draft) convert(to format) error {
	value, err := d.Format.decode(d.Text)
	switch {
	case err != nil:
		return err
	case len(value) > maxEditBytes: // the result might not fit into a form
		return kverr.New(kverr.TooLarge, "the console converts values of up to %s; continue in the current format", humanize.IBytes(maxEditBytes))
	case !slices.Contains(editFormats(value), to):
		return kverr.New(kverr.Invalid, "the value has bytes that a browser would change in %.20s; edit it as hex or base64", to)
	}
	d.Format, d.Text = to, to.encode(value)
	return nil
}

func (d *draft) save(r *request, title string) (page, error) {
	p := page{template: "edit", Title: title}
	op, err := d.put()
	if err != nil {
		return d.showAgain(r, p, err)
	}
	return d.write(r, p, d.conditional(op), "saved")
}

// put keeps the TTL of an existing key, unless the form names one.
func (d *draft) put() (op *kvv1.Operation, err error) {
	op = &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_PUT}
	switch {
	case d.TTL != "":
		if op.Expiry, op.TtlUs, err = parseExpiry(d.TTL); err != nil {
			return nil, err
		}
	case d.Version != 0:
		op.Expiry = kvv1.Expiry_EXPIRY_KEEP
	case d.LostLifetime():
		return nil, kverr.New(kverr.Invalid, "the key was not permanent before; enter a new TTL, or none to make it permanent")
	}
	op.Value, err = d.Format.decode(d.Text)
	return op, err
}

func deleteKey(r *request) (page, error) {
	d, err := r.readDraft()
	if err != nil {
		return page{}, err
	}
	op := d.conditional(&kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_DELETE})
	return d.write(r, page{template: "delete", Title: "Delete " + formatKey(d.Key)}, op, "deleted")
}

// conditional gives a put or a delete the draft's key and version.
func (d *draft) conditional(op *kvv1.Operation) *kvv1.Operation {
	op.Key, op.Condition, op.IfVersion = []byte(d.Key), kvv1.Condition_CONDITION_VERSION, d.Version
	if d.Version == 0 {
		op.Condition = kvv1.Condition_CONDITION_ABSENT
	}
	return op
}

// write applies an operation and leads to the key's page, which says what was done, or else back to the
// form. A repeated submit gets the first result, instead of a conflict with itself.
func (d *draft) write(r *request, form page, op *kvv1.Operation, done string) (page, error) {
	a := r.opts.Executor.DoOne(r.ctx, op, executor.Mode{IdempotencyKey: "console " + d.FormID})
	switch {
	case a.Error != nil:
		return d.showAgain(r, form, wire.ErrorFromProto(a.Error))
	case a.Otherwise:
		return d.showAgain(r, form, kverr.CondFailed)
	}
	return page{redirect: r.db.URL("/ui/data/key", "key", d.Key, "done", done, "version", strconv.FormatUint(a.Version, 10))}, nil
}

// showAgain returns the form with the user's text and the reason why it was not applied.
func (d *draft) showAgain(r *request, p page, cause error) (page, error) {
	p.status = errorPage(cause, true).status
	switch kverr.KindOf(cause) {
	case kverr.OutcomeUnknown: // it keeps its id, so it can be submitted again
		d.Unknown, p.status = true, http.StatusFailedDependency // as in the HTTP API, since proxies retry a 503
	case kverr.CondFailed:
		d.FormID, p.status = r.newFormID(), http.StatusConflict
		d.AfterUnknown, d.Unknown = d.Unknown, false
		d.showConflict(r, p)
	default:
		if d.Refusal = cause; !d.Unknown {
			d.FormID = r.newFormID()
		}
		d.keepConflict(r, p)
	}
	return d.pageFor(r, p)
}

// keepConflict shows a conflict again that the submitted form showed. A form whose outcome is unknown must
// keep its version, or a repeated submit would be another write.
func (d *draft) keepConflict(r *request, p page) {
	if r.field("conflict") != "" && !d.Unknown {
		d.showConflict(r, p)
	}
}

// showConflict moves the form on to a newer version only if the page can show that version. The form for a
// new key never moves on, since its user has not asked to replace anything.
func (d *draft) showConflict(r *request, p page) {
	d.Conflict = true
	switch k, err := r.readKey(d.Key); {
	case err != nil || k.Err != nil || k.render(r) != nil:
	case d.NewKey:
		d.Current = k
	case k.Collection != nil && p.template == "edit": // the form keeps its version, so it cannot replace it
		d.Conflict, d.Refusal = false, k.notAString()
	default:
		if k.Found && d.Version == 0 && !d.LostLifetime() { // an empty TTL meant none, and would now keep that of the other writer
			d.TTL = cmp.Or(d.TTL, noTTL)
		}
		if k.Found {
			d.Expires, d.Ephemeral = k.Expires, k.Ephemeral
		}
		d.Current, d.Version = k, k.Version
	}
}
