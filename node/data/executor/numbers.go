package executor

import (
	"container/list"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// maxSpan is how far the oldest open number of a client id may lag behind its newest. A shard remembers
// every result from the oldest open number on, so beyond it another client id is used.
const maxSpan = 1 << 14

// numbers gives out request ids for all writes of the node (X3). Each shard has its own client ids, so
// one that does not answer cannot make the others remember more.
type numbers struct {
	mu      sync.Mutex
	random  *rand.ChaCha8
	clients map[shardmap.ShardID][]*clientID
}

type clientID struct {
	id    []byte
	next  uint64
	open  list.List // the first number of each open block, in ascending order
	aside bool      // see setAside
}

// block is the consecutive numbers of one batch.
type block struct {
	client     *clientID
	element    *list.Element
	first      uint64
	lowestOpen uint64
}

func newNumbers(seed [32]byte) *numbers {
	return &numbers{random: rand.NewChaCha8(seed), clients: make(map[shardmap.ShardID][]*clientID)}
}

// open prefers the oldest client id, because only its next write lets the shard forget its results.
func (n *numbers) open(shard shardmap.ShardID, count int) block {
	n.mu.Lock()
	defer n.mu.Unlock()
	clients := n.clients[shard]
	i := slices.IndexFunc(clients, func(c *clientID) bool { return !c.aside && c.next-c.lowestOpen() < maxSpan })
	if i < 0 {
		id := make([]byte, len(state.ClientID{}))
		_, _ = n.random.Read(id) // it cannot fail
		i, clients = len(clients), append(clients, &clientID{id: id, next: 1})
		n.clients[shard] = clients
	}
	c := clients[i]
	b := block{client: c, element: c.open.PushBack(c.next), first: c.next, lowestOpen: c.lowestOpen()}
	c.next += uint64(count)
	return b
}

func (n *numbers) close(b block) {
	n.mu.Lock()
	defer n.mu.Unlock()
	b.client.open.Remove(b.element)
	b.client.aside = b.client.aside && b.client.open.Len() > 0
}

// setAside gives out no numbers after a block that may stay open for minutes. Their results could fill the
// shard's request table long before maxSpan is reached.
func (n *numbers) setAside(b block) {
	n.mu.Lock()
	defer n.mu.Unlock()
	b.client.aside = true
}

// forget drops the client ids of the shards that are gone. Open blocks keep theirs, and none is used again.
func (n *numbers) forget(gone func(shardmap.ShardID) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.clients, func(shard shardmap.ShardID, _ []*clientID) bool { return gone(shard) })
}

func (c *clientID) lowestOpen() uint64 {
	if oldest := c.open.Front(); oldest != nil {
		return oldest.Value.(uint64)
	}
	return c.next
}

// idempotentID derives a request id that every node computes alike. It covers the user and the
// operation, so a reused idempotency key can neither reveal nor suppress a different write.
func idempotentID(user, key string, op *kvv1.Operation) (client []byte, number uint64, err error) {
	input, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(scopedKey(user, key), op)
	sum := sha256.Sum256(input)
	id := state.IdempotencyClient(sum[8])
	return id[:], max(binary.BigEndian.Uint64(sum[:])>>1, 1), err
}

// hashOfKey is the state.Fingerprint of an idempotency key.
func hashOfKey(user, key string) uint64 {
	sum := sha256.Sum256(scopedKey(user, key))
	return max(binary.BigEndian.Uint64(sum[:]), 1)
}

func scopedKey(user, key string) (b []byte) {
	for _, s := range []string{user, key} {
		b = append(binary.AppendUvarint(b, uint64(len(s))), s...)
	}
	return b
}
