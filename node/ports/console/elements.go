package console

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/executor"
)

const (
	// openBytes is the size up to which a name or a value is shown without a click.
	openBytes = 512
	// cellBytes is what the markup around a name or a value costs, in terms of chargeText.
	cellBytes = 32
	// A filter reads so many parts of a collection for one page, unless it has enough matches sooner.
	filteredParts = 16
	enoughMatches = 200
)

// elementPage is a part of a collection.
type elementPage struct {
	Columns []string
	Rows    []elementRow
	Pages   []link
	// Incomplete says that a restore or an import has not written all elements.
	Incomplete bool
	// Shifted says that a list has changed since the earlier pages were counted.
	Shifted bool
	// Sorted says that the elements have no order of their own, so the page has sorted them.
	Sorted     bool
	Filterable bool
	Filter     string // is in the name of every element
}

// elementRow is an element, or one field of a stream's entry.
type elementRow struct {
	Label string // the index in a list, or the ID in the first row of an entry
	Span  int    // the rows that the label covers
	Cells []elementCell
	Score string
}

// elementCell is a name or a value.
type elementCell struct {
	Text        string
	Binary      bool
	Summary     string // set if the text is folded
	Open        bool   // the user has asked for all of it
	Shown, Size uint64
	WholeURL    string // set if Shown is less than Size
	Anchor      string // lets WholeURL lead back to this cell
}

var elementColumns = map[collection.Type][]string{
	collection.Hash:      {"Field", "Value"},
	collection.List:      {"Index", "Value"},
	collection.Set:       {"Member"},
	collection.SortedSet: {"Member", "Score"},
	collection.Stream:    {"ID", "Field", "Value"},
}

// readElements returns the page of a collection that the request asks for.
func (r *request) readElements(k *storedKey) (*elementPage, error) {
	filter := parseKey(r.param("filter"))
	part, next, err := r.fetchMatches(k.Key, r.param("cursor"), filter)
	if err != nil {
		return nil, err
	}
	// A cursor does not tell its index, so the link to a page does, with the version that was counted.
	index, _ := strconv.Atoi(r.param("index")) // the first page has none
	version := strconv.FormatUint(k.Version, 10)
	counted := cmp.Or(r.param("counted"), version)
	p := &elementPage{Columns: elementColumns[part.Type], Incomplete: part.Incomplete, Shifted: part.Type == collection.List && counted != version}
	elements, _ := part.CutMetadata()
	p.Sorted, p.Filterable = part.Type == collection.Hash || part.Type == collection.Set, hasNames(part.Type)
	if p.Filterable {
		p.Filter = filter
	}
	if p.Sorted {
		slices.SortFunc(elements, func(a, b collection.Element) int { return bytes.Compare(a.Name, b.Name) })
	}
	for _, e := range elements {
		if err := p.add(r, part.Type, e, index); err != nil {
			return nil, err
		}
		index++
	}
	if r.param("cursor") != "" {
		p.Pages = append(p.Pages, link{Label: "First", URL: r.with("cursor", "", "index", "", "counted", "", "whole", "")})
	}
	more := len(next) > 0
	if more && part.Type == collection.Stream { // only its groups may remain
		following, _, err := r.fetchMatches(k.Key, string(next), "")
		if err != nil {
			return nil, err
		}
		entries, _ := following.CutMetadata()
		more = len(entries) > 0
	}
	if more {
		url := r.with("cursor", string(next), "index", strconv.Itoa(index), "counted", counted, "whole", "", "done", "", "version", "")
		p.Pages = append(p.Pages, link{Label: "Next", URL: url})
	}
	return p, nil
}

func (p *elementPage) add(r *request, t collection.Type, e collection.Element, index int) error {
	switch t {
	case collection.List:
		return p.addRow(r, elementRow{Label: strconv.Itoa(index), Span: 1}, e.Value)
	case collection.Set:
		return p.addRow(r, elementRow{}, e.Name)
	case collection.SortedSet:
		return p.addRow(r, elementRow{Score: strconv.FormatFloat(collection.ScoreOf(e.Value), 'f', -1, 64)}, e.Name)
	case collection.Stream:
		fields := collection.FieldsOf(e.Value)
		row := elementRow{Label: collection.StreamIDOf(e.Name).String(), Span: len(fields) / 2}
		for pair := range slices.Chunk(fields, 2) {
			if err := p.addRow(r, row, pair...); err != nil {
				return err
			}
			row = elementRow{}
		}
		return nil
	}
	return p.addRow(r, elementRow{}, e.Name, e.Value)
}

func (p *elementPage) addRow(r *request, row elementRow, contents ...[]byte) error {
	for _, content := range contents {
		cell := r.newCell(content, fmt.Sprintf("cell-%d-%d", len(p.Rows), len(row.Cells)))
		if err := r.chargeText(cellBytes + len(cell.Text) + len(cell.Summary) + len(cell.WholeURL)); err != nil {
			return err
		}
		row.Cells = append(row.Cells, cell)
	}
	p.Rows = append(p.Rows, row)
	return nil
}

// newCell shortens a very large element unless the user asks for all of it, since a page that the node
// has no memory for would also hide the others.
func (r *request) newCell(content []byte, anchor string) elementCell {
	cell := elementCell{Size: uint64(len(content)), Binary: !isText(content, "\t\r\n")}
	if len(content) > openBytes {
		cell.Summary, _ = preview(content)
	}
	large := len(content) > maxTextBytes
	cell.Open = large && r.param("whole") != ""
	if large {
		cell.Anchor = anchor
	}
	if large && !cell.Open {
		content, cell.WholeURL = head(content, maxTextBytes), r.with("whole", "1")+"#"+anchor
	}
	cell.Text, cell.Shown = string(content), uint64(len(content))
	if cell.Binary {
		cell.Text = fmt.Sprintf("% x", content)
	}
	return cell
}

func hasNames(t collection.Type) bool {
	return t == collection.Hash || t == collection.Set || t == collection.SortedSet
}

// fetchMatches returns the next elements whose names contain a text, and the cursor after them.
func (r *request) fetchMatches(key, cursor, text string) (collection.Patch, []byte, error) {
	ctx, cancel := context.WithTimeout(r.ctx, readTimeout)
	defer cancel()
	var matches []collection.Element
	for parts := 1; ; parts++ {
		part, next, err := r.fetchElements(ctx, key, cursor)
		if err != nil || text == "" || !hasNames(part.Type) {
			return part, next, err
		}
		for _, e := range part.Elements {
			if bytes.Contains(e.Name, []byte(text)) {
				matches = append(matches, e)
			}
		}
		if len(next) == 0 || parts == filteredParts || len(matches) >= enoughMatches {
			part.Elements = matches
			return part, next, nil
		}
		cursor = string(next)
	}
}

func (r *request) fetchElements(ctx context.Context, key, cursor string) (part collection.Patch, next []byte, _ error) {
	op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: []byte(key), Value: collection.PageCommand([]byte(cursor)).Encode()}
	a := r.opts.Executor.DoOne(ctx, op, executor.Mode{Memory: r.memory})
	if a.Error != nil {
		return part, nil, wire.ErrorFromProto(a.Error)
	}
	reply, err := collection.DecodeReply(a.Value)
	if err != nil {
		return part, nil, err
	}
	return collection.PageOf(reply)
}

func (k *storedKey) notAString() error {
	return kverr.New(kverr.Invalid, "the key holds a Redis %s, and the console edits only strings; change it through the Redis port", k.Collection.Type)
}
