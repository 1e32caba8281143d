package codec

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"net"
	"net/netip"
	"reflect"
	"testing"
	"time"
	"uuid"
)

type labels []string

type tree struct {
	Children []tree
	ByName   map[string]*tree
}

// everything has each kind of type that a copier supports.
type everything struct {
	base
	Text     string
	Number   *int64
	Bytes    []byte
	Labels   labels
	Matrix   [2][]float64
	Headers  map[string]string
	Groups   map[int][]string
	Object   map[string]any
	Any      any
	List     []any
	Nodes    []*node
	Tree     tree
	Optional sql.Null[[]int]
	Pointer  *[1]bool
	At       *time.Time
	ID       uuid.UUID
	Addr     netip.Addr
	IP       net.IP
	Raw      json.RawMessage
}

// generator fills variables with values that JSON preserves. If it spoils one of their strings, JSON does not.
type generator struct {
	*rand.Rand
	strings int
	spoil   int // the number of the string that is not UTF-8, from 1
}

func generate(seed uint64, spoil int) (value everything, strings int) {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 0)), spoil: spoil}
	g.fill(reflect.ValueOf(&value).Elem(), 6)
	return value, g.strings
}

func (g *generator) fill(v reflect.Value, depth int) {
	switch p := v.Addr().Interface().(type) {
	case *time.Time:
		*p = time.Unix(g.Int64N(1<<32), g.Int64N(1e9)).In(time.FixedZone("", g.IntN(48)*900))
	case *netip.Addr:
		*p = netip.AddrFrom4([4]byte{10, 0, 0, byte(g.Int())})
	case *net.IP:
		*p = net.IP{10, 0, 0, byte(g.Int())}
	case *json.RawMessage:
		*p = fmt.Appendf(nil, "[ %d ]", g.Int())
	case *bool:
		*p = g.IntN(2) == 0
	case *byte:
		*p = byte(g.Int())
	case *int, *int64:
		v.SetInt(int64(g.Int()))
	case *float64:
		*p = g.NormFloat64()
	case *string:
		*p = fmt.Sprint("<é>", g.Int())
		g.strings++
		if g.strings == g.spoil {
			*p += "\xff"
		}
	default:
		g.fillParts(v, depth)
	}
}

func (g *generator) fillParts(v reflect.Value, depth int) {
	t := v.Type()
	part := func(t reflect.Type) reflect.Value {
		variable := reflect.New(t).Elem()
		g.fill(variable, depth-1)
		return variable
	}
	switch {
	case t.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			g.fill(readable(field), depth-1)
		}
	case t.Kind() == reflect.Array:
		for i := range v.Len() {
			g.fill(v.Index(i), depth-1)
		}
	case depth <= 0 || g.IntN(5) == 0:
		// The reference stays nil.
	case t.Kind() == reflect.Pointer:
		v.Set(part(t.Elem()).Addr())
	case t.Kind() == reflect.Interface:
		choices := []any{"", 0.0, false, []any{}, map[string]any{}}
		v.Set(part(reflect.TypeOf(choices[g.IntN(len(choices))])))
	case t.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(t, 0, 0))
		for range g.IntN(4) {
			v.Set(reflect.Append(v, part(t.Elem())))
		}
	case t.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(t))
		for range g.IntN(4) {
			v.SetMapIndex(part(t.Key()), part(t.Elem()))
		}
	}
}

// wipe clears all memory that a caller could modify through v.
func wipe(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		wipe(v.Elem())
	case reflect.Struct:
		for f, field := range v.Fields() {
			if !skippedByJSON(f) {
				wipe(field)
			}
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			wipe(v.Index(i))
		}
	case reflect.Map:
		for _, value := range v.Seq2() {
			wipe(value)
		}
		v.Clear()
	}
	if v.CanSet() {
		v.SetZero()
	}
}

func TestACopyEqualsDecodingAgainAndSharesNothing(t *testing.T) {
	c := New[everything](nil, nil, "")
	for seed := range uint64(300) {
		value, _ := generate(seed, 0)
		data, err := c.Encode(value)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		kept, _ := c.Decode(data)
		again, _ := c.Decode(data)
		clone := c.Copier()(kept)
		if !reflect.DeepEqual(clone, again) {
			t.Fatalf("seed %d: the copy differs from %s", seed, data)
		}
		wipe(reflect.ValueOf(&clone))
		if !reflect.DeepEqual(kept, again) {
			t.Fatalf("seed %d: the copy shares memory with %s", seed, data)
		}
	}
}

func TestOneChangedStringIsFoundAnywhere(t *testing.T) {
	c := New[everything](nil, nil, "")
	for seed := range uint64(20) {
		_, strings := generate(seed, 0)
		for i := range strings {
			value, _ := generate(seed, i+1)
			if _, err := c.Encode(value); !errors.Is(err, ErrLossy) {
				t.Fatalf("seed %d, string %d: %v", seed, i+1, err)
			}
		}
	}
}

type callback func()

func (*callback) UnmarshalText([]byte) error { return nil }

type interned []*node

func (*interned) UnmarshalJSON([]byte) error { return nil }

func copies[V any]() bool { return New[V](nil, nil, "").Copier() != nil }

func TestThereIsNoCopierWhereOnlyDecodingIsSafe(t *testing.T) {
	for name, exists := range map[string]bool{
		"custom codec":         New(encodeJSON[int], decodeJSON[int], "").Copier() != nil,
		"private reference":    copies[[]hidden[[]int]](),
		"big.Int":              copies[box[*big.Int]](),
		"unmarshaled pointer":  copies[decimal](),
		"unmarshaled elements": copies[interned](),
		"function":             copies[box[callback]](),
		"interface":            copies[box[error]](),
		"pointers as keys":     copies[map[*big.Int]int](),
		"embedded pointer":     copies[struct{ *base }](),
	} {
		if exists {
			t.Errorf("%s has a copier", name)
		}
	}
}

type flatRow struct {
	ID      uuid.UUID
	Name    string
	Price   int64
	Updated time.Time
	Note    sql.NullString
}

func TestAValueWithoutReferencesIsCopiedWithoutAllocating(t *testing.T) {
	copier := New[flatRow](nil, nil, "").Copier()
	row := flatRow{Name: "lamp", Updated: time.Now()}
	if n := testing.AllocsPerRun(100, func() { row = copier(row) }); n != 0 || row.Name != "lamp" {
		t.Fatalf("%v allocations for %v", n, row)
	}
}

func BenchmarkCodec(b *testing.B) {
	type product struct {
		flatRow
		Tags       []string
		Attributes map[string]string
		Variants   []flatRow
	}
	row := flatRow{ID: uuid.New(), Name: "A desk lamp", Price: 2499, Updated: time.Now()}
	mixed, _ := generate(1, 0)
	benchmark(b, "flat", row)
	benchmark(b, "nested", product{row, []string{"home", "light"}, map[string]string{"color": "red", "plug": "C"}, []flatRow{row, row}})
	benchmark(b, "everything", mixed)
}

func benchmark[V any](b *testing.B, name string, value V) {
	c := New[V](nil, nil, "")
	data, err := c.Encode(value)
	if err != nil {
		b.Fatal(err)
	}
	decoded, _ := c.Decode(data)
	run := func(step string, f func()) {
		b.Run(name+"/"+step, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				f()
			}
		})
	}
	run("marshal", func() { _, _ = encodeJSON(value) })
	run("encode", func() { _, _ = c.Encode(value) })
	run("decode", func() { _, _ = c.Decode(data) })
	run("copy", func() { c.Copier()(decoded) })
}
