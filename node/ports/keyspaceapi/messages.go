package keyspaceapi

import (
	"time"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
)

const (
	// maxContentBytes leaves room below gRPC's default limit for a cursor and a position (KS1).
	maxContentBytes = 4<<20 - 128<<10
	// itemOverhead is what an item or change takes in memory beside its encoding. It exceeds its framing.
	itemOverhead = 128
)

// eventTypes translates the kinds that a watch can select.
var eventTypes = map[kvv1.ChangeKind]client.EventType{
	kvv1.ChangeKind_CHANGE_KIND_PUT:        client.EventPut,
	kvv1.ChangeKind_CHANGE_KIND_DELETE:     client.EventDelete,
	kvv1.ChangeKind_CHANGE_KIND_EXPIRE:     client.EventExpire,
	kvv1.ChangeKind_CHANGE_KIND_DEADLINE:   client.EventDeadline,
	kvv1.ChangeKind_CHANGE_KIND_COLLECTION: client.EventCollection,
}

var changeKinds = func() map[client.EventType]kvv1.ChangeKind {
	kinds := make(map[client.EventType]kvv1.ChangeKind)
	for kind, eventType := range eventTypes {
		kinds[eventType] = kind
	}
	return kinds
}()

var collectionTypes = func() map[string]kvv1.CollectionType {
	types := make(map[string]kvv1.CollectionType)
	for number := range kvv1.CollectionType_name {
		types[wire.CollectionName(kvv1.CollectionType(number))] = kvv1.CollectionType(number)
	}
	return types
}()

func sizeOf(item proto.Message) int { return itemOverhead + proto.Size(item) }

func encodeEntry(entry client.Entry) (*kvv1.ScanItem, int) {
	item := &kvv1.ScanItem{
		Key: []byte(entry.Key), Value: entry.Value, Version: entry.Version,
		ExpiresUs: micros(entry.Expires), Ephemeral: entry.Ephemeral, IsPrefix: entry.IsPrefix,
	}
	if c := entry.Collection; c != nil {
		item.Collection = &kvv1.Collection{Type: collectionTypes[c.Type], Elements: c.Elements}
	}
	return item, sizeOf(item)
}

func encodeChange(e client.Event) *kvv1.Change {
	change := &kvv1.Change{
		Kind: changeKinds[e.Type], Key: []byte(e.Key), Value: e.Value,
		ExpiresUs: micros(e.Expires), Ephemeral: e.Ephemeral, CollectionType: collectionTypes[e.CollectionType],
	}
	if p := e.Previous; p != nil {
		change.Previous = &kvv1.Previous{Found: true, Value: p.Value, Version: p.Version, ExpiresUs: micros(p.Expires), Ephemeral: p.Ephemeral}
	} else if e.PreviousKnown {
		change.Previous = &kvv1.Previous{}
	}
	return change
}

// encodeChanges returns one event, or the fragments of one that is too large, and their total size (KS1, KS2).
func encodeChanges(before client.Token, changes client.Changes) (events []*kvv1.KeyspaceEvent, total int) {
	var event *kvv1.KeyspaceEvent
	room := 0
	for _, e := range changes.Events {
		change := encodeChange(e)
		size := sizeOf(change)
		if size > room {
			event = newEvent(changes)
			events = append(events, event)
			room = maxContentBytes
		}
		event.Changes = append(event.Changes, change)
		room -= size
		total += size
	}
	for i, event := range events {
		position := changes.Token
		if event.Fragment = i < len(events)-1; event.Fragment {
			position = before
		}
		event.Position = position.String()
		total += len(event.Position)
	}
	return events, total
}

func newEvent(changes client.Changes) *kvv1.KeyspaceEvent {
	event := &kvv1.KeyspaceEvent{Version: changes.Version}
	if changes.TxnSlots > 0 {
		event.TxnId = changes.TxnID[:]
		event.TxnSlots = uint32(changes.TxnSlots)
	}
	return event
}

func micros(t time.Time) uint64 {
	if t.IsZero() {
		return 0
	}
	return uint64(t.UnixMicro())
}
