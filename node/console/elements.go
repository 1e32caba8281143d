package console

import (
	"bytes"
	"context"
	"strconv"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/executor"
)

// elementPage is a part of a collection.
type elementPage struct {
	Columns []string
	Rows    [][]elementCell
	Pages   []link
	// Incomplete says that a restore or an import has not written all elements.
	Incomplete bool
}

type elementCell struct {
	Preview string
	Binary  bool
}

var elementColumns = map[collection.Type][]string{
	collection.Hash:      {"Field", "Value"},
	collection.List:      {"Value"},
	collection.Set:       {"Member"},
	collection.SortedSet: {"Member", "Score"},
	collection.Stream:    {"ID", "Fields and values"},
}

// partsOf returns the content of each of an element's columns.
func partsOf(t collection.Type, e collection.Element) [][]byte {
	switch t {
	case collection.List:
		return [][]byte{e.Value}
	case collection.Set:
		return [][]byte{e.Name}
	case collection.SortedSet:
		return [][]byte{e.Name, strconv.AppendFloat(nil, collection.ScoreOf(e.Value), 'f', -1, 64)}
	case collection.Stream:
		return [][]byte{[]byte(collection.StreamIDOf(e.Name).String()), bytes.Join(collection.FieldsOf(e.Value), []byte(" "))}
	}
	return [][]byte{e.Name, e.Value}
}

// readElements returns the page of a collection that the request asks for.
func (r *request) readElements(key string) (*elementPage, error) {
	part, next, err := r.fetchElements(key, r.param("cursor"))
	if err != nil {
		return nil, err
	}
	p, size := &elementPage{Columns: elementColumns[part.Type], Incomplete: part.Incomplete}, 0
	elements, metadata := part.CutMetadata()
	for _, e := range elements {
		var row []elementCell
		for _, content := range partsOf(part.Type, e) {
			text, binary := preview(content)
			row, size = append(row, elementCell{text, binary}), size+len(text)
		}
		p.Rows = append(p.Rows, row)
	}
	if r.param("cursor") != "" {
		p.Pages = append(p.Pages, link{Label: "First", URL: r.with("cursor", "")})
	}
	if len(next) > 0 && len(metadata) == 0 {
		p.Pages = append(p.Pages, link{Label: "Next", URL: r.with("cursor", string(next))})
	}
	return p, r.chargeText(size)
}

func (r *request) fetchElements(key, cursor string) (part collection.Patch, next []byte, _ error) {
	ctx, cancel := context.WithTimeout(r.ctx, readTimeout)
	defer cancel()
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
