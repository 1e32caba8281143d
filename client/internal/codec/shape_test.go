package codec

import (
	"database/sql"
	"encoding/json"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"google.golang.org/protobuf/types/known/timestamppb"
)

func shape[V any]() uint64 { return New[V](nil, nil, "").Shape() }

func customShape[V any]() uint64 { return New(encodeJSON[V], decodeJSON[V], "").Shape() }

// A failure means that programs built before and after a change no longer share their entries.
func TestShapesArePinned(t *testing.T) {
	type library struct {
		At   time.Time
		ID   uuid.UUID
		Addr netip.Addr
		Sum  *big.Int
		Raw  json.RawMessage
		Note sql.Null[string]
	}
	for name, c := range map[string]struct{ got, want uint64 }{
		"string":    {shape[string](), 0xb6532c70c8073caf},
		"recursive": {shape[node](), 0xa7ea1cf89b04de7b},
		"library":   {shape[library](), 0x2d3a774d95dc0c95},
		"custom":    {customShape[library](), 0x25929bba1f69b1e2},
		"message":   {customShape[*timestamppb.Timestamp](), 0xaba3661f05592e94},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %#x, want %#x", name, c.got, c.want)
		}
	}
}

func TestShapesLeaveOutThePrivateFieldsOfLibraries(t *testing.T) {
	d := description{custom: true, offsets: map[described]int{}}
	d.add(reflect.TypeFor[struct {
		At    time.Time
		Stamp *timestamppb.Timestamp
	}](), true)
	text := d.text.String()
	if !strings.Contains(text, "time.Time=struct()") || strings.Contains(text, "sizeCache") {
		t.Fatal(text)
	}
}

type wrapper[T any] struct{ value T }

func (w wrapper[T]) MarshalJSON() ([]byte, error) { return json.Marshal(w.value) }

func TestTypesThatCouldBeMisreadHaveDifferentShapes(t *testing.T) {
	type renamed struct{ G int }
	type added struct{ F, G int }
	type optional struct {
		F int
		G int `json:",omitempty"`
	}
	type tagged struct {
		F int `json:"f"`
	}
	type otherTag struct {
		F int `cbor:"1"`
	}
	type outer struct{ Next *struct{ Next *outer } }
	type list []list
	seen := map[uint64]string{}
	for name, s := range map[string]uint64{
		"int": shape[box[int]](), "int32": shape[box[int32]](), "string": shape[box[string]](),
		"pointer": shape[box[*int]](), "slice": shape[box[[]int]](), "any": shape[box[any]](),
		"two": shape[box[[2]int]](), "three": shape[box[[3]int]](), "nested": shape[box[box[int]]](),
		"string keys": shape[map[string]int](), "int keys": shape[map[int]int](), "values": shape[map[int]string](),
		"renamed": shape[renamed](), "added": shape[added](), "optional": shape[optional](),
		"removed": shape[struct{}](), "tagged": shape[tagged](),
		"embedded": shape[struct{ base }](), "named": shape[struct{ Base base }](),
		"marshaler": shape[box[masked]](), "number": shape[box[json.Number]](),
		"bytes": shape[[]byte](), "raw": shape[json.RawMessage](),
		"time": shape[time.Time](), "big": shape[big.Int](),
		"int64": shape[int64](), "duration": shape[time.Duration](),
		"null int": shape[sql.Null[box[int]]](), "null added": shape[sql.Null[added]](),
		"wrapped int": shape[wrapper[box[int]]](), "wrapped added": shape[wrapper[added]](),
		"node": shape[node](), "outer": shape[outer](), "list": shape[list](),
		"version": New[box[int]](nil, nil, "2").Shape(),
		"custom":  customShape[box[int]](), "custom tag": customShape[otherTag](),
		"private int": customShape[hidden[int]](), "private string": customShape[hidden[string]](),
	} {
		if other, ok := seen[s]; ok {
			t.Errorf("%s and %s have the same shape", name, other)
		}
		seen[s] = name
	}
}

func TestHarmlessChangesKeepTheShape(t *testing.T) {
	type link struct {
		Name string
		Next *link
	}
	type common struct{ Tags []string }
	type tags []string
	type id int
	type extended struct {
		F     int `db:"f"`
		Local int `json:"-"`
		sync.Mutex
	}
	for name, pair := range map[string][2]uint64{
		"renamed type":     {shape[node](), shape[link]()},
		"with a codec":     {customShape[node](), customShape[link]()},
		"renamed embedded": {shape[struct{ base }](), shape[struct{ common }]()},
		"type argument":    {shape[sql.Null[node]](), shape[sql.Null[link]]()},
		"named integer":    {shape[box[int]](), shape[box[id]]()},
		"named slice":      {shape[struct{ A, B []string }](), shape[struct{ A, B tags }]()},
		"skipped fields":   {shape[box[int]](), shape[extended]()},
		"private field":    {shape[hidden[int]](), shape[struct{ Name string }]()},
	} {
		if pair[0] != pair[1] {
			t.Errorf("%s changes the shape", name)
		}
	}
}
