package lifecycle

import (
	"reflect"
	"strings"
	"unsafe"

	"github.com/ringfort/ringfort/shardmap"
)

const modulePath = "github.com/ringfort/ringfort/"

// limitedTables may keep departed nodes and shards, because they have a limit of their own.
var limitedTables = map[string]bool{
	"controller.Controller.outages": true, // It is read from the event log.
	"peers.AddressTable.bySource":   true, // The plan names the first nodes.
	"client.shardTime.offsets":      true,
	"client.connQueue.byShard":      true,
}

// departed are the nodes and shards that have left the shard map.
type departed struct {
	nodes  map[shardmap.NodeID]bool
	shards map[shardmap.ShardID]bool
}

// entriesIn follows all pointers from root, and counts the map keys that name a departed node or shard.
// The result is by the type and field of the map. So the test also covers tables that are added later.
// All other goroutines must be blocked.
func (d departed) entriesIn(root any) map[string]int {
	w := tableWalk{departed: d, seen: make(map[reference]bool), found: make(map[string]int)}
	w.visit(reflect.ValueOf(root), "the root")
	return w.found
}

type tableWalk struct {
	departed
	seen  map[reference]bool
	found map[string]int
}

type reference struct {
	to unsafe.Pointer
	as reflect.Type
}

func (w *tableWalk) visit(v reflect.Value, field string) {
	switch v.Kind() {
	case reflect.Interface:
		w.visit(v.Elem(), field)
	case reflect.Pointer:
		if w.isNew(v) {
			w.visit(v.Elem(), field)
		}
	case reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return
		}
		for i := range v.Len() {
			w.visit(v.Index(i), field)
		}
	case reflect.Map:
		if !w.isNew(v) {
			return
		}
		for key, value := range v.Seq2() {
			if w.names(key) && !limitedTables[field] {
				w.found[field]++
			}
			w.visit(key, field)
			w.visit(value, field)
		}
	case reflect.Struct:
		w.visitStruct(v, field)
	}
}

func (w *tableWalk) visitStruct(v reflect.Value, field string) {
	typ := v.Type()
	if typ.PkgPath() == "sync/atomic" && strings.HasPrefix(typ.Name(), "Pointer[") {
		target := typ.Field(0).Type.Elem().Elem() // The first field has the type [0]*T.
		w.visit(reflect.NewAt(target, v.FieldByName("v").UnsafePointer()), field)
		return
	}
	owner := field
	if typ.Name() != "" {
		if !strings.HasPrefix(typ.PkgPath(), modulePath) || strings.HasSuffix(typ.PkgPath(), "/nodetest") {
			return
		}
		owner = typ.String()
	}
	for i := range v.NumField() {
		w.visit(v.Field(i), owner+"."+typ.Field(i).Name)
	}
}

func (w *tableWalk) isNew(v reflect.Value) bool {
	r := reference{v.UnsafePointer(), v.Type()}
	if v.IsNil() || w.seen[r] {
		return false
	}
	w.seen[r] = true
	return true
}

// names reports whether a map key, or one of its fields, is the ID of a departed node or shard.
func (d departed) names(key reflect.Value) bool {
	switch {
	case key.Kind() == reflect.String:
		return d.nodes[shardmap.NodeID(key.String())]
	case key.Type() == reflect.TypeFor[shardmap.ShardID]():
		return d.shards[shardmap.ShardID(key.Uint())]
	case key.Kind() == reflect.Struct:
		for _, field := range key.Fields() {
			if d.names(field) {
				return true
			}
		}
	}
	return false
}
