package client

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/kverr"
)

// Collection describes a key that holds elements instead of a value. Applications create and read
// collections through the Redis port. This client can list, watch, expire, overwrite and delete them.
type Collection struct {
	Type     string // "hash", "list", "set", "zset" or "stream"
	Elements uint64
}

// AnyType makes a read or scan return a collection as an item with [Item.Collection] and no value, and
// makes a watch report its changes as [EventCollection].
//
// Without it, a call that needs values fails with [ErrWrongType] when it finds a collection. With
// [KeysOnly] it succeeds, and a watch reports the changes as [EventPut].
func AnyType() PlaceOption {
	return paramOption(func(p *params) { p.used |= optAnyType })
}

func (p *params) anyType() bool { return p.used&optAnyType != 0 }

// describe marks the item as a collection, unless c is nil.
func (i *Item) describe(c *kvv1.Collection) {
	if c != nil {
		i.Value, i.Collection = nil, &Collection{Type: wire.CollectionName(c.Type), Elements: c.Elements}
	}
}

// needsValues reports whether the call has no way to return a collection.
func (p *params) needsValues() bool { return !p.anyType() && !p.keysOnly }

// checkTypes returns an error if the watch would have to report a collection as a put with a value.
func (w *watch) checkTypes(set *kvv1.ChangeSet) error {
	if !w.needsValues() || !w.wants(EventPut) {
		return nil
	}
	for _, c := range set.Changes {
		if c.Kind == changeKinds[EventCollection] && w.contains(string(c.Key)) {
			return omittedCollection(string(c.Key), wire.CollectionName(c.CollectionType))
		}
	}
	return nil
}

// omittedCollection ends a watch whose last notification had to leave out a collection.
func omittedCollection(key, typeName string) error {
	cause := kverr.New(kverr.WrongType, "the key holds a Redis %s, not a string; resume from the position of this error to skip it, "+
		"or watch with the option any_type (AnyType in Go)", typeName)
	return &Error{Op: verbWatch.String(), Key: key, Kind: ErrWrongType, Err: cause}
}

func init() {
	clienthooks.CommandOp = func(key string, command []byte) any { return Op{verb: verbCommand, key: key, value: command} }
	clienthooks.WithCommand = func(command []byte) any {
		return paramOption(func(p *params) { p.used |= optAnyType; p.command = command })
	}
	clienthooks.WithElements = func() any {
		return scanOption(func(c *scanConfig) { c.setOrder(true); c.used |= optAnyType; c.elements = true })
	}
	clienthooks.WithPatches = func() any {
		return watchOption(func(c *watchConfig) { c.used |= optAnyType; c.patches = true })
	}
	clienthooks.WithFlushes = func() any { return watchOption(func(c *watchConfig) { c.flushes = true }) }
}
