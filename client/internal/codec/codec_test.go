package codec

import (
	"bytes"
	"database/sql"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// secret is in every value whose error is checked for leaks.
const secret = "hunter2"

type box[T any] struct{ F T }

func boxed[T any](value T) box[T] { return box[T]{value} }

func viaJSON[V any](value V) error {
	_, err := New[V](nil, nil, "").Encode(value)
	return err
}

func via[V any](value V, encode func(V) ([]byte, error), decode func([]byte) (V, error)) error {
	_, err := New(encode, decode, "").Encode(value)
	return err
}

func viaGob[V any](value V) error {
	encode := func(value V) ([]byte, error) {
		var data bytes.Buffer
		err := gob.NewEncoder(&data).Encode(&value)
		return data.Bytes(), err
	}
	return via(value, encode, func(data []byte) (value V, err error) {
		err = gob.NewDecoder(bytes.NewReader(data)).Decode(&value)
		return value, err
	})
}

func viaProto[M proto.Message](m M, marshal func(proto.Message) ([]byte, error), unmarshal func([]byte, proto.Message) error) error {
	return via(m, func(m M) ([]byte, error) { return marshal(m) }, func(data []byte) (M, error) {
		decoded := m.ProtoReflect().Type().New().Interface().(M)
		return decoded, unmarshal(data, decoded)
	})
}

// comingBackAs encodes a value with a custom codec that returns decoded.
func comingBackAs[V any](value, decoded V) error {
	return via(value, func(V) ([]byte, error) { return nil, nil }, func([]byte) (V, error) { return decoded, nil })
}

// decimal is normalized by decoding, as the numbers of database drivers are.
type decimal struct {
	Digits *big.Int
	Zeros  int
}

func (d decimal) MarshalJSON() ([]byte, error) {
	if d.Digits == nil {
		return []byte("null"), nil
	}
	return []byte(d.Digits.String() + strings.Repeat("0", d.Zeros)), nil
}

func (d *decimal) UnmarshalJSON(data []byte) error {
	if string(data) == "null" {
		return nil
	}
	digits := bytes.TrimRight(data, "0")
	d.Zeros = len(data) - len(digits)
	d.Digits = new(big.Int)
	return d.Digits.UnmarshalText(digits)
}

// set writes its members in random order.
type set struct{ members map[int]bool }

func (s set) MarshalJSON() ([]byte, error) { return json.Marshal(slices.Collect(maps.Keys(s.members))) }

func (s *set) UnmarshalJSON(data []byte) error {
	var members []int
	err := json.Unmarshal(data, &members)
	s.members = map[int]bool{}
	for _, member := range members {
		s.members[member] = true
	}
	return err
}

// account has the usual marshalers of a record, which pass it on to encoding/json.
type account struct {
	Name     string `json:"name"`
	Password string `json:"-"`
	raw      string
}

func (a account) MarshalJSON() ([]byte, error) {
	type plain account
	return json.Marshal(plain(a))
}

func (a *account) UnmarshalJSON(data []byte) error {
	type plain account
	a.raw = string(data)
	return json.Unmarshal(data, (*plain)(a))
}

// text is a nullable string, as database drivers have them.
type text struct{ String string }

func (t text) MarshalJSON() ([]byte, error)     { return json.Marshal(t.String) }
func (t *text) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &t.String) }

type masked string

func (masked) MarshalText() ([]byte, error) { return []byte("***"), nil }

type unreadable struct{ Text string }

func (*unreadable) UnmarshalJSON(data []byte) error { return fmt.Errorf("cannot read %s", data) }

type explosive struct{ N int }

func (explosive) MarshalJSON() ([]byte, error) { panic("marshal") }
func (*explosive) UnmarshalJSON([]byte) error  { panic("unmarshal") }

type event struct {
	time.Time
	Name string
}

type hidden[T any] struct {
	Name  string
	value T
}

type base struct{ Tags []string }

type node struct {
	Name string
	Next *node
}

func TestValuesThatKeepTheirMeaningAreAccepted(t *testing.T) {
	now := time.Now()
	abroad := now.In(time.FixedZone("NPT", 5*3600+45*60))
	link, _ := url.Parse("https://example.com/a%2Fb?q=1#top")
	login, _ := url.Parse("https://ann:pw@example.com/")
	huge := new(big.Int).Lsh(big.NewInt(1), 200)
	many := set{map[int]bool{}}
	for i := range 100 {
		many.members[i] = true
	}
	message := &descriptorpb.DescriptorProto{Name: new("a"), Field: []*descriptorpb.FieldDescriptorProto{{Number: new(int32(0))}}}
	message.ProtoReflect().SetUnknown([]byte{0xf8, 0x07, 1})
	proto.Size(message) // This fills its private state.
	object, _ := structpb.NewStruct(map[string]any{"a": 1, "b": []any{"x", nil}, "c": true})
	type omitted struct {
		List []int          `json:",omitempty"`
		Map  map[string]int `json:",omitempty"`
	}
	type guarded struct {
		mu sync.Mutex
		N  int
	}
	locked := &guarded{N: 1}
	locked.mu.Lock()
	defer locked.mu.Unlock()

	for name, err := range map[string]error{
		"monotonic time":        viaJSON(now),
		"time with a location":  viaJSON(boxed(&abroad)),
		"times as keys":         viaJSON(map[time.Time]int{abroad: 1, now.Add(time.Hour): 2}),
		"empty and nil":         viaJSON(omitted{[]int{}, map[string]int{}}),
		"pointer to nil":        viaJSON(boxed(new([]int))),
		"nil pointer":           viaJSON[*node](nil),
		"sql.NullTime":          viaJSON(sql.NullTime{Time: abroad, Valid: true}),
		"sql.Null":              viaJSON(sql.Null[string]{V: "x"}),
		"raw message":           viaJSON(boxed(json.RawMessage(`{ "a": "<b>" }`))),
		"replacement character": viaJSON(text{"\ufffd"}),
		"the same, raw":         viaJSON(json.RawMessage(`[ "\ufffd" ]`)),
		"nil raw message":       viaJSON(boxed(json.RawMessage(nil))),
		"empty number":          viaJSON(boxed(json.Number(""))),
		"big.Int":               viaJSON(boxed(*huge)),
		"big numbers":           viaJSON(map[string]*big.Int{"a": huge, "b": new(big.Int).Sub(huge, huge)}),
		"big.Float":             viaJSON(big.NewFloat(0.1)),
		"big.Rat":               viaJSON(new(big.Rat)),
		"short net.IP":          viaJSON(net.IP{10, 0, 0, 1}),
		"netip":                 viaJSON(map[netip.Addr]netip.Prefix{netip.MustParseAddr("fe80::1%eth0"): netip.MustParsePrefix("10.0.0.0/8")}),
		"URL":                   viaJSON(link),
		"UUID":                  viaJSON(boxed(uuid.New())),
		"decimal":               viaJSON([]decimal{{Digits: big.NewInt(1500)}, {}}),
		"pointer to a null":     viaJSON(boxed(&decimal{})),
		"random order":          viaJSON(many),
		"derived state":         viaJSON(account{Name: "ann"}),
		"mutex":                 viaJSON(locked),
		"unset private field":   viaJSON(hidden[func()]{Name: "x"}),
		"embedded struct":       viaJSON(struct{ base }{base{[]string{"x"}}}),
		"any":                   viaJSON(map[string]any{"a": 1.5, "b": []any{"x", nil}, "c": []any(nil)}),
		"bytes":                 viaJSON([]byte{0xff, 0}),
		"message in JSON":       viaJSON(message),
		"timestamp in JSON":     viaJSON(timestamppb.New(now)),
		"structpb in JSON":      viaJSON(object),
		"protobuf":              viaProto(message, proto.Marshal, proto.Unmarshal),
		"nil message":           viaProto((*structpb.Struct)(nil), proto.Marshal, proto.Unmarshal),
		"protojson":             viaProto(object, protojson.Marshal, protojson.Unmarshal),
		"gob with maps":         viaGob(boxed(many.members)),
		"gob with a time":       viaGob(boxed(abroad)),
		"gob with a URL":        viaGob(boxed(login)),
		"gob with NaN":          viaGob([]float64{math.NaN()}),
		"gob with an int":       viaGob(map[string]any{"a": math.MaxInt}),
		"private time":          comingBackAs(hidden[time.Time]{value: abroad}, hidden[time.Time]{value: now.UTC()}),
		"custom decimal":        comingBackAs(decimal{big.NewInt(10), 0}, decimal{big.NewInt(1), 1}),
		"custom URL":            comingBackAs(url.URL{Host: "a", Path: "b"}, url.URL{Host: "a", Path: "/b"}),
	} {
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestValuesThatChangeAreRefusedWithTheirPath(t *testing.T) {
	type tagged struct {
		Token string `json:"-"`
	}
	type shadowing struct {
		base
		Tags int
	}
	now := time.Unix(1e9, 1)
	for name, c := range map[string]struct {
		err  error
		want string
	}{
		"skipped field":       {viaJSON([]tagged{{}, {secret}}), "value[1].Token is set"},
		"unexported field":    {viaJSON(hidden[string]{value: secret}), "value.value is set"},
		"unexported time":     {viaJSON(hidden[time.Time]{value: now}), "value.value is set"},
		"unexported function": {viaJSON(hidden[func()]{value: func() {}}), "value.value is set"},
		"large integer":       {viaJSON(map[string]any{secret: int64(1<<53 + 1)}), "value[key] is an interface whose int64 comes back as float64"},
		"small integer":       {viaJSON(boxed[any](1)), "value.F is an interface whose int comes back as float64"},
		"struct in any":       {viaJSON[any](node{Name: secret}), "comes back as map[string]interface {}"},
		"interface field":     {viaJSON(boxed[fmt.Stringer](time.Second)), "value.F is an interface"},
		"not UTF-8":           {viaJSON(&node{Next: &node{Name: secret + "\xff"}}), "value.Next.Name is not valid UTF-8"},
		"wrapped, not UTF-8":  {viaJSON(text{secret + "\xff"}), "value.String is not valid UTF-8"},
		"key not UTF-8":       {viaJSON(map[string]int{secret + "\xff": 1}), "value[key] "},
		"record's marshaler":  {viaJSON(account{Password: secret}), "value.Password is set"},
		"promoted marshaler":  {viaJSON(event{now, secret}), "value.Name comes back changed"},
		"wrapped promotion":   {viaJSON(struct{ event }{event{now, secret}}), "value.event.Name comes back changed"},
		"masking marshaler":   {viaJSON(boxed(masked(secret))), "value.F comes back changed"},
		"shadowed field":      {viaJSON(shadowing{base: base{[]string{secret}}}), "value.base.Tags comes back changed"},
		"URL with a user":     {viaJSON(url.URL{User: url.User(secret)}), "value.User.username is set"},
		"offset in seconds":   {viaJSON(now.In(time.FixedZone("LMT", 1172))), "value comes back as another instant"},
		"oneof in JSON":       {viaJSON(boxed(structpb.NewStringValue(secret).Kind)), "value.F is an interface"},
		"failing unmarshaler": {viaJSON(boxed(unreadable{secret})), "value.F.Text comes back changed"},
		"only a failure":      {viaJSON(unreadable{}), "decoding fails"},
		"gob, private field":  {viaGob(hidden[string]{value: secret}), "value.value comes back changed"},
		"gob, pointer to 0":   {viaGob(boxed(new(0))), "value.F comes back changed"},
		"rounded time":        {comingBackAs(now, now.Truncate(time.Second)), "value comes back as another instant"},
		"another decimal":     {comingBackAs(decimal{big.NewInt(1), 1}, decimal{big.NewInt(1), 2}), "value.Zeros comes back changed"},
		"lost message":        {comingBackAs(boxed(timestamppb.New(now)), box[*timestamppb.Timestamp]{}), "value.F comes back changed"},
		"invented pointer":    {comingBackAs(nil, new(0)), "value comes back changed"},
		"invented element":    {comingBackAs(nil, map[int]int{1: 1}), "value comes back changed"},
	} {
		if !errors.Is(c.err, ErrLossy) || !strings.Contains(c.err.Error(), c.want) || strings.Contains(c.err.Error(), secret) {
			t.Errorf("%s: got %v, want ErrLossy with %q and without the value", name, c.err, c.want)
		}
	}
}

func TestTheErrorsOfACustomCodecCanBeMatched(t *testing.T) {
	failure := errors.New(secret)
	encode := func(int) ([]byte, error) { return nil, nil }
	decode := func([]byte) (int, error) { return 0, failure }
	err := via(0, encode, decode)
	if !errors.Is(err, ErrLossy) || !errors.Is(err, failure) || strings.Contains(err.Error(), secret) {
		t.Errorf("a failure of Decode gives %v", err)
	}
	err = via(0, func(int) ([]byte, error) { return nil, failure }, decode)
	if errors.Is(err, ErrLossy) || !errors.Is(err, failure) {
		t.Errorf("a failure of Encode gives %v", err)
	}
}

func TestADecoderMayOverwriteItsArgument(t *testing.T) {
	c := New(func(s string) ([]byte, error) { return []byte(s), nil }, func(data []byte) (string, error) {
		defer clear(data)
		return string(data), nil
	}, "")
	if data, err := c.Encode("abc"); string(data) != "abc" || err != nil {
		t.Fatalf("got %q, %v", data, err)
	}
}

func TestCyclesEnd(t *testing.T) {
	ring := func(name string) *node {
		first := &node{}
		first.Next = &node{Name: name, Next: first}
		return first
	}
	loop := func() map[string]any {
		list := []any{nil, nil}
		object := map[string]any{"list": list}
		list[0] = list
		list[1] = object
		return object
	}
	if err := errors.Join(comingBackAs(ring("a"), ring("a")), comingBackAs(loop(), loop())); err != nil {
		t.Errorf("equal cycles: %v", err)
	}
	if err := comingBackAs(ring("a"), ring("b")); !errors.Is(err, ErrLossy) {
		t.Errorf("different cycles: %v", err)
	}
	if viaJSON(ring("a")) == nil || viaJSON(loop()) == nil || viaJSON(hidden[*node]{value: ring("a")}) == nil {
		t.Error("JSON has accepted a cycle")
	}
}

func TestSharedPartsAreComparedOnce(t *testing.T) {
	type fork struct{ Left, Right *fork }
	ladder := func() (top *fork) {
		for range 200 {
			top = &fork{top, top}
		}
		return top
	}
	if err := comingBackAs(ladder(), ladder()); err != nil {
		t.Fatal(err)
	}
}

func TestALongPathIsShortened(t *testing.T) {
	list := &node{Name: "\xff"}
	for range 1000 {
		list = &node{Next: list}
	}
	if err := viaJSON(list); !errors.Is(err, ErrLossy) || len(err.Error()) > 400 {
		t.Fatal(err)
	}
}

func TestOnlyTheCodecsOwnPanicsReachTheCaller(t *testing.T) {
	if err := comingBackAs(explosive{1}, explosive{2}); !errors.Is(err, ErrLossy) {
		t.Errorf("with a marshaler that the codec does not call: %v", err)
	}
	defer func() {
		if got := recover(); got != "marshal" {
			t.Errorf("recovered %v", got)
		}
	}()
	_ = viaJSON(explosive{})
}
