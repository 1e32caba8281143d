package nodetest

import (
	"bytes"
	"testing"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
)

// RunCommand runs a command such as "hset field value" on the collection under a key.
func (c *Cluster) RunCommand(t *testing.T, key, command string) {
	t.Helper()
	conn := c.Conn(0)
	defer conn.Close()
	words := bytes.Fields([]byte(command))
	cmd := collection.NewCommand(string(words[0]), words[1:]...)
	txn := &kvv1.Txn{Then: []*kvv1.Leaf{{Kind: kvv1.OperationKind_OPERATION_KIND_COLLECTION, Key: []byte(key), Value: cmd.Encode()}}}
	if _, err := kvv1.NewKVClient(conn).Txn(t.Context(), &kvv1.TxnRequest{Txn: txn}); err != nil {
		t.Fatal(err)
	}
}
