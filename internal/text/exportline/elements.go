package exportline

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/ringfort/ringfort/internal/collection"
)

func appendElement(line []byte, t collection.Type, e collection.Element) []byte {
	switch t {
	case collection.List:
		return appendPart(line, e.Value)
	case collection.Set:
		return appendPart(line, e.Name)
	case collection.Hash, collection.Namespace:
		line = appendPart(append(appendPart(append(line, '['), e.Name), ','), e.Value)
	case collection.SortedSet:
		line = appendScore(append(appendPart(append(line, '['), e.Name), ','), collection.ScoreOf(e.Value))
	default:
		line = fmt.Appendf(line, `["%s"`, collection.StreamIDOf(e.Name))
		for _, field := range collection.FieldsOf(e.Value) {
			line = appendPart(append(line, ','), field)
		}
	}
	return append(line, ']')
}

func appendPart(line, raw []byte) []byte {
	if utf8.Valid(raw) {
		return appendText(line, raw)
	}
	return append(base64.StdEncoding.AppendEncode(append(line, `{"base64":"`...), raw), `"}`...)
}

func appendScore(line []byte, score float64) []byte {
	if number, err := json.Marshal(score); err == nil {
		return append(line, number...)
	}
	if score < 0 {
		return append(line, `"-inf"`...)
	}
	return append(line, `"inf"`...)
}

// forms describes an element of each type.
var forms = map[collection.Type]string{
	collection.Hash: "[field, value]", collection.List: "a string", collection.Set: "a string",
	collection.SortedSet: "[member, score]", collection.Stream: "[ID, field, value, …]",
	collection.Namespace: "[name, value]",
}

// ParseElements parses the JSON array of a page, which follows offset earlier elements. A hash may also be
// an object, as redis-dump writes it.
func ParseElements(t collection.Type, text string, offset int) (elements []collection.Element, err error) {
	in := json.NewDecoder(strings.NewReader(text))
	open, err := in.Token()
	isObject := t == collection.Hash && open == json.Delim('{')
	if err != nil || open != json.Delim('[') && !isObject {
		return nil, fmt.Errorf("the elements of a %s must be an array", t)
	}
	for seen := make(map[string]bool); in.More(); {
		var field, item any
		if isObject {
			field, err = in.Token()
		}
		if err = errors.Join(err, in.Decode(&item)); err != nil {
			return nil, err
		}
		if isObject {
			item = []any{field, item}
		}
		var p parser
		e := p.element(t, item, offset+len(elements))
		switch elements = append(elements, e); {
		case p.failed:
			return nil, fmt.Errorf("element %d of the %s is not %s", len(elements), t, forms[t])
		case seen[string(e.Name)]:
			return nil, fmt.Errorf("element %d of the %s repeats an earlier one", len(elements), t)
		}
		seen[string(e.Name)] = true
	}
	return elements, nil
}

// parser converts decoded JSON, and remembers whether any of it had the wrong form.
type parser struct{ failed bool }

func (p *parser) require(ok bool) bool {
	p.failed = p.failed || !ok
	return ok
}

func (p *parser) element(t collection.Type, item any, index int) (e collection.Element) {
	switch parts, _ := item.([]any); {
	case t == collection.List:
		e.Name, e.Value = collection.ListName(int64(index)), p.bytes(item)
	case t == collection.Set:
		e.Name = p.bytes(item)
	case (t == collection.Hash || t == collection.Namespace) && p.require(len(parts) == 2):
		e.Name, e.Value = p.bytes(parts[0]), p.bytes(parts[1])
	case t == collection.SortedSet && p.require(len(parts) == 2):
		e.Name, e.Value = p.bytes(parts[0]), collection.ScoreValue(p.score(parts[1]))
	case t == collection.Stream && p.require(len(parts) >= 3 && len(parts)%2 == 1):
		id, valid := collection.ParseStreamID(p.bytes(parts[0]), 0)
		p.require(valid && id != collection.StreamID{})
		var fields [][]byte
		for _, part := range parts[1:] {
			fields = append(fields, p.bytes(part))
		}
		e.Name, e.Value = id.Name(), collection.FieldsValue(fields)
	}
	return e
}

func (p *parser) bytes(part any) []byte {
	if text, is := part.(string); is {
		return []byte(text)
	}
	object, _ := part.(map[string]any)
	text, is := object["base64"].(string)
	raw, err := base64.StdEncoding.Strict().DecodeString(text)
	p.require(is && len(object) == 1 && err == nil)
	return raw
}

func (p *parser) score(part any) float64 {
	if number, is := part.(float64); is {
		return number
	}
	score, err := strconv.ParseFloat(string(p.bytes(part)), 64)
	p.require(err == nil && !math.IsNaN(score))
	return score
}
