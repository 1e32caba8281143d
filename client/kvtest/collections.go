package kvtest

import (
	"context"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/collection"
)

// SetHashField does what the Redis command HSET does on a cluster. Use it to test how your code
// handles a [client.Collection] among its keys. It fails the test if the key holds a string.
// Injected faults do not apply to it.
func (s *Server) SetHashField(key, field, value string) {
	s.t.Helper()
	answer := s.node.ServeOperation(context.Background(), &kvv1.Operation{
		Kind:  kvv1.OperationKind_OPERATION_KIND_COLLECTION,
		Key:   []byte(key),
		Value: collection.NewCommand("hset", []byte(field), []byte(value)).Encode(),
	})
	if err := wire.ErrorFromProto(answer.GetError()); err != nil {
		s.t.Fatalf("kvtest: SetHashField(%q): %v", key, err)
	}
}
