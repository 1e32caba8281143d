package collection

import (
	"bytes"
	"iter"
)

// Patch is a change to a collection, or a part of its content, in terms of elements. It does not depend on
// how records are stored.
type Patch struct {
	Type Type
	// Replace discards whatever the key held before, and its TTL. Otherwise the key must be absent or have
	// the same type.
	Replace bool
	// Incomplete says that more pages follow. It becomes Head.Incomplete.
	Incomplete bool
	LastID     StreamID  // a stream's last ID is raised to this
	Elements   []Element // applied in order
}

// A page ends with the element that reaches one of these sizes. It is always within the budget.
const (
	pageElements = 1024
	pageBytes    = 256 << 10
)

var (
	patchSpec = &Spec{"patch", 3, Adds, None, applyPatch}
	pageSpec  = &Spec{"page", 3, 0, None, readPage}
)

// The first byte of a patch is its type, plus these flags. That of a head may have the second.
const (
	patchReplaces    = 0x80
	flagIncomplete   = 0x40
	patchHasRanges   = 0x20 // older readers take it for an unknown type
	patchHasMetadata = 0x10 // likewise
)

// The first byte of an element in a patch.
const (
	elementSet = iota
	elementDeleted
	rangeDeleted
)

// Encode returns the type, the last ID of a stream, and the elements. Each is a byte with its
// kind, and the name and value with their lengths.
func (p *Patch) Encode() []byte {
	size := 1 + streamIDBytes
	for _, e := range p.Elements {
		size += 8 + len(e.Name) + len(e.Value)
	}
	b := append(make([]byte, 0, size), byte(p.Type))
	if p.Replace {
		b[0] |= patchReplaces
	}
	if p.Incomplete {
		b[0] |= flagIncomplete
	}
	if p.Type == Stream {
		b = append(b, p.LastID.Name()...)
	}
	for _, e := range p.Elements {
		if p.Type.IsMetadata(e) {
			b[0] |= patchHasMetadata
		}
		kind := byte(elementSet)
		if e.Range {
			kind, b[0] = rangeDeleted, b[0]|patchHasRanges
		} else if e.Deleted {
			kind = elementDeleted
		}
		b = appendField(appendField(append(b, kind), e.Name), e.Value)
	}
	return b
}

// TypeOfPatch returns the type in an encoded patch.
func TypeOfPatch(b []byte) Type {
	return Type((&decoder{rest: b}).byte() &^ (patchReplaces | flagIncomplete | patchHasRanges | patchHasMetadata))
}

// PatchReplaces returns Replace of an encoded patch.
func PatchReplaces(b []byte) bool { return len(b) > 0 && b[0]&patchReplaces != 0 }

// DecodePatch is the inverse of Encode, and checks every element. The patch aliases b.
func DecodePatch(b []byte) (Patch, error) { return decodePatch(b, Rules5.Budget().Changed) }

// decodePatch accepts as many elements as can be changed with a budget of so many bytes.
func decodePatch(b []byte, budget int) (Patch, error) {
	d := decoder{rest: b}
	p := Patch{Type: TypeOfPatch(b), Replace: PatchReplaces(b), Incomplete: d.byte()&flagIncomplete != 0}
	if p.Type == Stream {
		p.LastID = StreamIDOf(d.take(streamIDBytes))
	}
	for d.more() {
		kind := d.uvarint(rangeDeleted)
		e := Element{Deleted: kind != elementSet, Range: kind == rangeDeleted, Name: d.field(), Value: d.field()}
		if e.Range && b[0]&patchHasRanges == 0 || p.Type.IsMetadata(e) && b[0]&patchHasMetadata == 0 {
			d.fail()
		}
		if p.Elements = append(p.Elements, e); !p.Type.valid(e) || len(p.Elements) > budget/elementOverhead {
			d.fail()
		}
	}
	if !d.done() || p.Type == None || p.Type > lastType {
		return Patch{}, ErrMalformed
	}
	return p, nil
}

func (t Type) valid(e Element) bool {
	switch {
	case t == Namespace:
		return validInNamespace(e)
	case e.Range:
		return t.ordered() && max(len(e.Name), len(e.Value)) <= maxRangeLimitBytes
	case t.IsMetadata(e):
		_, valid := MetadataOf(e)
		return valid
	case !t.validName(len(e.Name)):
		return false
	case e.Deleted || t == Set:
		return len(e.Value) == 0
	case t == SortedSet:
		return validScore(e.Value)
	case t == Stream:
		return FieldsOf(e.Value) != nil && StreamIDOf(e.Name) != StreamID{}
	}
	return true
}

// Largest returns the size of the largest field, member or value.
func (p *Patch) Largest() (size int) {
	for _, e := range p.Elements {
		if e.Range {
			continue
		}
		parts := [][]byte{e.Name, e.Value}
		if p.Type == Stream {
			parts = FieldsOf(e.Value)
		}
		for _, part := range parts {
			size = max(size, len(part))
		}
	}
	return size
}

// Command returns the command that applies the patch.
func (p *Patch) Command() *Command { return &Command{Spec: patchSpec, Args: [][]byte{p.Encode()}} }

// IsPatch reports whether an encoded command applies a patch.
func IsPatch(command []byte) bool { return SpecOf(command) == patchSpec }

// Replaces reports whether the command applies a patch with Replace.
func (c *Command) Replaces() bool {
	return c.Spec == patchSpec && PatchReplaces(c.Args[0])
}

// Pages divides the patch into at least one, each of which a single command can apply.
func (p *Patch) Pages() iter.Seq[Patch] {
	return func(yield func(Patch) bool) {
		for page, rest := *p, p.Elements; ; page.Replace = false {
			n, size := 0, 0
			for ; n < len(rest) && n < pageElements && size < pageBytes; n++ {
				size += rest[n].Size()
			}
			if page.Elements, rest = rest[:n], rest[n:]; !yield(page) || len(rest) == 0 {
				return
			}
		}
	}
}

func applyPatch(r *run, args [][]byte) Reply {
	switch p, err := DecodePatch(args[0]); {
	case err != nil:
		r.fail(err)
	case p.Replace || r.head.Type == None:
		r.changed = r.head.Type != None
		r.create(p.Type)
		r.apply(&p)
	case p.Type != r.head.Type:
		r.fail(ErrWrongType)
	default:
		r.apply(&p)
	}
	return statusOK
}

func (r *run) apply(p *Patch) {
	if p.Incomplete || r.head.Incomplete { // each page gets a new version, which the next one requires
		r.head.Incomplete, r.changed = p.Incomplete, true
	}
	if p.Type == Namespace {
		r.copyIntoNamespace(p.Elements)
		return
	}
	if p.Type == List && r.head.Count == 0 { // an incomplete list is stored even without elements
		r.head.low, r.head.high = string(ListName(0)), string(ListName(0))
	}
	if last := string(p.LastID.Name()); p.Type == Stream && last > r.head.high {
		r.head.high, r.changed = last, true
	}
	for _, e := range p.Elements {
		switch {
		case e.Range:
			r.applyRange(e)
		case p.Type.IsMetadata(e):
			r.applyMetadata(e)
		case e.Deleted:
			r.delete(e.Name)
		default:
			r.put(e.Name, e.Value)
		}
	}
}

// Page returns some elements of an existing collection, in their order if they have one. The first cursor
// is empty, and so is the one after the last page. Only the first page has Replace.
func (c *Collection) Page(cursor []byte) (page Patch, next []byte, err error) {
	r := run{Collection: c, rules: Rules5} // for the budget, which must cover any element
	r.confine(func() { page, next = r.page(cursor) })
	return page, next, r.err
}

func (r *run) page(cursor []byte) (p Patch, next []byte) {
	p = Patch{Type: r.head.Type, Replace: len(cursor) == 0, Incomplete: r.head.Incomplete, LastID: r.head.LastID()}
	if p.Type == Namespace {
		next = r.pageOfNamespace(&p, cursor)
		return p, next
	}
	rest, size := r.whole(), 0
	if bytes.Compare(cursor, rest.from) > 0 {
		rest.from = cursor
	}
	r.walk(rest, false, func(e Element) bool {
		switch {
		case len(p.Elements) < pageElements && size < pageBytes:
			p.Elements, size = append(p.Elements, r.keep(e)), size+e.Size()
		case p.Type == SortedSet:
			next = scoreRecord(e).Key
		default:
			next = p.Type.elementKey(e.Name)
		}
		return next == nil
	})
	if p.Type == Stream && next == nil {
		next = r.pageMetadata(&p, size, cursor)
	}
	return p, next
}

// PageCommand returns the command for Page. [PageOf] takes its reply apart.
func PageCommand(cursor []byte) *Command { return &Command{Spec: pageSpec, Args: [][]byte{cursor}} }

func readPage(r *run, args [][]byte) Reply {
	switch {
	case r.head.Type == None:
		return null
	case r.head.Type > lastType:
		return r.fail(ErrWrongType)
	}
	page, next := r.page(args[0])
	return array(bulk(page.Encode()), bulk(next))
}

// PageOf returns the results of Page from a reply. The page has the type None if the key is absent.
func PageOf(v Reply) (page Patch, next []byte, err error) {
	switch {
	case v.Kind == KindNull:
		return Patch{}, nil, nil
	case len(v.Items) != 2:
		return Patch{}, nil, ErrMalformed
	}
	page, err = DecodePatch(v.Items[0].Text)
	return page, v.Items[1].Text, err
}
