package ndjson

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/mvcc"
	"github.com/ringfort/ringfort/internal/text/exportline"
)

// Page is the part of a collection that one line has.
type Page struct {
	collection.Patch
	offset int
	whole  *progress
}

// progress is shared by the lines of a collection. It needs no lock, because they take turns (I1).
type progress struct {
	version uint64
	err     error
	sum     checksum
}

// endsKey reports whether the key is complete with this record.
func (r *Record) endsKey() bool { return r.Page == nil || !r.Page.Incomplete }

// typeNamed returns None for an unknown name.
func typeNamed(name string) collection.Type {
	return collection.Type(slices.Index(typeNames, name) + 1)
}

func newPage(t collection.Type, text string, offset int, more bool) (*Page, error) {
	elements, err := exportline.ParseElements(t, text, offset)
	if err == nil && offset+len(elements) == 0 && !more && t != collection.Stream {
		err = fmt.Errorf("the %s has no elements", t)
	}
	return &Page{Patch: collection.Patch{Type: t, Replace: offset == 0, Incomplete: more, Elements: elements}, offset: offset}, err
}

// page converts a line of a collection in an export.
func (m members) page() (*Record, error) {
	contents := slices.DeleteFunc(slices.Clone(m.names), func(name string) bool {
		return typeNamed(name) == collection.None && name != "value" && name != "value_base64"
	})
	if len(contents) != 1 || typeNamed(contents[0]) == collection.None {
		return nil, errors.New("a collection needs exactly one of the fields hash, list, set, zset and stream, and no value")
	}
	t := typeNamed(contents[0])
	key, err := m.bytes("key")
	offset, badOffset := strconv.Atoi(cmp.Or(m.text["offset"], "0"))
	more, badMore := strconv.ParseBool(cmp.Or(m.text["more"], "false"))
	lastID, validID := collection.ParseStreamID([]byte(cmp.Or(m.text["last_id"], "0")), 0)
	switch {
	case err != nil:
		return nil, err
	case badOffset != nil || offset < 0:
		return nil, errors.New(`"offset" is not a number of elements`)
	case badMore != nil:
		return nil, errors.New(`"more" is not true or false`)
	case !validID || t != collection.Stream && lastID != collection.StreamID{}:
		return nil, errors.New(`"last_id" must be an ID such as "5-0", and belong to a stream`)
	}
	record, err := newRecord(key, nil)
	if err == nil {
		record.Page, err = newPage(t, m.text[contents[0]], offset, more)
		record.Page.LastID = lastID
	}
	if text, given := m.text["metadata"]; given && err == nil {
		err = record.Page.addMetadata(text)
	}
	return record, err
}

func (p *Page) addMetadata(text string) error {
	if p.Type != collection.Stream {
		return errors.New(`only a stream has "metadata"`)
	}
	metadata, err := exportline.ParseMetadata(text)
	p.Elements = append(p.Elements, metadata...)
	return err
}

// pageOrder checks that the lines of each collection are consecutive and complete (BK3).
type pageOrder struct {
	open *Record // the previous record, if it announced more
	torn error   // about the first collection that had no end
}

func (o *pageOrder) add(r *Record) error {
	switch p, open := r.Page, o.open; {
	case p == nil || p.Replace:
		if open != nil && open.Key != r.Key { // an export that changes nodes starts its current key again
			o.abandon()
		}
		if p != nil {
			p.whole = new(progress)
		}
	case open == nil || open.Key != r.Key || open.Page.Type != p.Type || open.Page.offset+len(open.Page.Elements) != p.offset:
		return &LineError{Line: r.Line, Err: fmt.Errorf("key %q: the line with the elements before offset %d must come directly before this one", database.Key(r.Key), p.offset)}
	default:
		p.whole = open.Page.whole
	}
	if o.open = r; r.endsKey() {
		o.open = nil
	}
	return nil
}

func (o *pageOrder) abandon() {
	if r := o.open; r != nil && o.torn == nil {
		o.torn = &IncompleteError{Line: r.Line, Partial: true, Err: textfile.Errorf(partialFix,
			"the rest of the %s %q is missing; if its beginning is or was imported, the key refuses commands until it is replaced or deleted", r.Page.Type, database.Key(r.Key))}
	}
	o.open = nil
}

// end returns io.EOF, but first an error if a collection had no end.
func (o *pageOrder) end() (err error) {
	o.abandon()
	err, o.torn = cmp.Or(o.torn, io.EOF), nil
	return err
}

// checksum identifies the content of a collection, however it is divided into pages.
type checksum struct {
	content content
	present mvcc.Present // the copies of a namespace have their own state, and purge their history at their own pace
}

type content struct {
	of         collection.Type
	incomplete bool
	count      int64
	lastID     string
	elements   [sha256.Size]byte
}

func (s *checksum) add(page *collection.Patch) {
	c := &s.content
	c.of, c.incomplete, c.lastID = page.Type, page.Incomplete, max(c.lastID, string(page.LastID.Name()))
	for _, e := range page.Elements {
		if page.Type == collection.Namespace && !s.present.Includes(e.Name, e.Value) {
			continue
		}
		if page.Type == collection.List { // only the order of its positions matters
			e.Name = collection.ListName(c.count)
		} else if page.Type == collection.Stream && !page.Type.IsMetadata(e) {
			c.lastID = max(c.lastID, string(e.Name))
		}
		sum := sha256.Sum256(collection.FieldsValue([][]byte{e.Name, e.Value}))
		subtle.XORBytes(c.elements[:], c.elements[:], sum[:])
		c.count++
	}
}

func sumStored(ctx context.Context, store Store, key string) (sum checksum, _ error) {
	for cursor := []byte(nil); ; {
		page, next, err := store.Page(ctx, key, cursor)
		if err != nil || page.Type == collection.None {
			return sum, cmp.Or(err, error(client.ErrNotFound))
		}
		if sum.add(&page); len(next) == 0 {
			return sum, nil
		}
		cursor = next
	}
}
