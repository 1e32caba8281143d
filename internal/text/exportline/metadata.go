package exportline

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/ringfort/ringfort/internal/collection"
)

// This file has the member "metadata" of a stream's line, with its counters and consumer groups.

func appendMetadata(line []byte, _ collection.Type, e collection.Element) []byte {
	m, _ := collection.MetadataOf(e) // pages have only valid ones
	if m.Kind == collection.MetaRemovals {
		return fmt.Appendf(line, `{"entries_removed":%d,"max_deleted_id":"%s"}`, m.Count, m.ID)
	}
	line = appendPart(append(line, `{"group":`...), m.Group)
	if m.Kind == collection.MetaGroup {
		return fmt.Appendf(line, `,"last_delivered_id":"%s","entries_read":%d}`, m.ID, m.Count)
	}
	line = appendPart(append(line, `,"consumer":`...), m.Consumer)
	if m.Kind == collection.MetaConsumer {
		return fmt.Appendf(line, `,"seen_ms":%d}`, m.Time)
	}
	return fmt.Appendf(line, `,"pending_id":"%s","delivered_ms":%d,"deliveries":%d}`, m.ID, m.Time, m.Count)
}

// ParseMetadata parses the JSON array of a stream's metadata.
func ParseMetadata(text string) (elements []collection.Element, err error) {
	in := json.NewDecoder(strings.NewReader(text))
	in.UseNumber()
	var objects []map[string]any
	if in.Decode(&objects) != nil {
		return nil, errors.New("the metadata of a stream must be an array of objects")
	}
	for i, object := range objects {
		var p parser
		e := p.metadata(object).Element()
		if _, valid := collection.MetadataOf(e); !valid || p.failed {
			return nil, fmt.Errorf("object %d of the metadata does not describe the removed entries, a group, a consumer or a pending entry", i+1)
		}
		elements = append(elements, e)
	}
	return elements, nil
}

func (p *parser) metadata(o map[string]any) (m collection.Metadata) {
	switch {
	case len(o) == 2:
		return collection.Metadata{Kind: collection.MetaRemovals, Count: p.integer(o["entries_removed"]), ID: p.streamID(o["max_deleted_id"])}
	case len(o) == 3 && o["consumer"] == nil:
		m.Kind, m.ID, m.Count = collection.MetaGroup, p.streamID(o["last_delivered_id"]), p.integer(o["entries_read"])
	case len(o) == 3:
		m.Kind, m.Consumer, m.Time = collection.MetaConsumer, p.bytes(o["consumer"]), p.integer(o["seen_ms"])
	case p.require(len(o) == 5):
		m.Kind, m.Consumer, m.Time = collection.MetaPending, p.bytes(o["consumer"]), p.integer(o["delivered_ms"])
		m.ID, m.Count = p.streamID(o["pending_id"]), p.integer(o["deliveries"])
	}
	m.Group = p.bytes(o["group"])
	return m
}

func (p *parser) integer(part any) int64 {
	number, _ := part.(json.Number)
	n, err := number.Int64()
	p.require(err == nil)
	return n
}

func (p *parser) streamID(part any) collection.StreamID {
	id, valid := collection.ParseStreamID(p.bytes(part), 0)
	p.require(valid)
	return id
}
