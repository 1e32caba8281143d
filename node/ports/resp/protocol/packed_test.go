package protocol

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/internal/collection"
)

func drawReply(rng *rand.Rand, depth int) collection.Reply {
	reply := collection.Reply{Kind: collection.Kind(rng.IntN(len(collectionKinds)))}
	switch {
	case reply.Kind >= collection.KindArray:
		for range 2 * rng.IntN(depth) {
			reply.Items = append(reply.Items, drawReply(rng, depth-1))
		}
	case reply.Kind >= collection.KindStatus:
		reply.Text = []byte(strings.Repeat("7", rng.IntN(200)))
	case reply.Kind == collection.KindInt:
		reply.Int = int64(rng.Uint64())
	}
	return reply
}

func TestAPackedReplyIsWrittenLikeADecodedOne(t *testing.T) {
	inBothVersions := func(v Value) string {
		var text strings.Builder
		w := NewWriter(&text)
		for _, w.RESP3 = range []bool{false, true} {
			w.Write(v)
		}
		_ = w.Flush() // a Builder cannot fail
		return text.String()
	}
	rng := rand.New(rand.NewPCG(1, 1))
	for range 500 {
		reply := drawReply(rng, 4)
		encoded := reply.Encode()
		packed, err := Packed(encoded)
		if got, want := inBothVersions(packed), inBothVersions(FromCollection(reply)); err != nil || got != want {
			t.Fatalf("got %q, %v; want %q", got, err, want)
		}
		if _, err := Packed(encoded[:rng.IntN(len(encoded))]); err == nil {
			t.Fatalf("a part of %x was accepted", encoded)
		}
	}
}
