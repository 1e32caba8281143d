package wire

import (
	"errors"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
)

// ErrIncompleteCollection is the cause of an error that has incomplete_collection set.
var ErrIncompleteCollection = errors.New("the key holds an incomplete collection: wait for the import or restore that is writing it, " +
	"repeat that if it was interrupted, or delete the key")

// CollectionName returns the name that the Redis command TYPE has for a type.
func CollectionName(t kvv1.CollectionType) string {
	names := [...]string{"collection", "hash", "list", "set", "zset", "stream", "namespace"}
	if t < 0 || int(t) >= len(names) {
		return names[0]
	}
	return names[t]
}

// CollectionInRange is the error of a scan or watch that needs values and finds a collection.
func CollectionInRange(key []byte, t kvv1.CollectionType) error {
	if t == kvv1.CollectionType_COLLECTION_TYPE_NAMESPACE {
		return kverr.New(kverr.WrongType, "the key %.64q holds an etcd namespace, not a string; select one database", key)
	}
	return kverr.New(kverr.WrongType, "the key %.64q holds a Redis %s, not a string; select other keys, ask for keys only, "+
		"or use a current kvctl or the option any_type (AnyType in Go)", key, CollectionName(t))
}
