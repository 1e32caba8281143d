package codec

import (
	"errors"
	"log/slog"
	"math"
	"math/big"
	"net/netip"
	"strings"
	"testing"
	"time"
	"uuid"
)

func checkText[K comparable](t *testing.T, key K, want string, allocations float64) {
	t.Helper()
	text, err := KeyText[K]()
	if err != nil {
		t.Fatal(err)
	}
	if got := text(key); got != want {
		t.Errorf("%T: got %q, want %q", key, got, want)
	}
	if got := testing.AllocsPerRun(100, func() { text(key) }); got > allocations {
		t.Errorf("%T: %v allocations, want at most %v", key, got, allocations)
	}
}

func TestKeysHaveOneText(t *testing.T) {
	type userID struct{ uuid.UUID }
	const lower = "f81d4fae-7dec-11d0-a765-00a0c91e6bf6"
	id := uuid.MustParse(strings.ToUpper(lower))
	checkText(t, "A\xff", "A\xff", 0)
	checkText(t, masked("ann"), "ann", 0)
	checkText(t, slog.LevelError, "8", 0)
	checkText(t, time.Second, "1000000000", 1)
	checkText(t, -7, "-7", 1)
	checkText(t, int8(math.MinInt8), "-128", 1)
	checkText(t, int16(math.MinInt16), "-32768", 1)
	checkText(t, int32(math.MinInt32), "-2147483648", 1)
	checkText(t, int64(math.MinInt64), "-9223372036854775808", 1)
	checkText(t, uint(math.MaxUint32), "4294967295", 1)
	checkText(t, uint8(math.MaxUint8), "255", 1)
	checkText(t, uint16(math.MaxUint16), "65535", 1)
	checkText(t, uint32(math.MaxUint32), "4294967295", 1)
	checkText(t, uint64(math.MaxUint64), "18446744073709551615", 1)
	checkText(t, uintptr(700), "700", 1)
	checkText(t, id, lower, 2)
	checkText(t, userID{id}, lower, 5)
	checkText(t, netip.MustParseAddr("2001:DB8:0::1"), "2001:db8::1", 5)
	checkText(t, netip.MustParseAddrPort("10.0.0.1:80"), "10.0.0.1:80", 5)
}

func refusal[K comparable]() error {
	_, err := KeyText[K]()
	return err
}

func TestKeysWithoutOneTextAreRefused(t *testing.T) {
	type day struct{ time.Time }
	type tenantID struct {
		uuid.UUID
		Tenant string
	}
	for name, err := range map[string]error{
		"pointer": refusal[*big.Int](), "interface": refusal[any](), "float": refusal[float64](),
		"time": refusal[time.Time](), "embedded time": refusal[day](), "bool": refusal[bool](),
		"struct": refusal[box[int]](), "array": refusal[[16]byte](),
		"promoted method": refusal[tenantID](), "wrapped promotion": refusal[struct{ tenantID }](),
	} {
		if err == nil || !strings.Contains(err.Error(), "set KeyText") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

type invalidKey struct{ N int }

func (invalidKey) MarshalText() ([]byte, error) { return nil, errors.New("invalid") }

func TestKeysThatFailToMarshalStayApart(t *testing.T) {
	text, err := KeyText[invalidKey]()
	if err != nil {
		t.Fatal(err)
	}
	if got := text(invalidKey{1}); got == text(invalidKey{2}) {
		t.Fatalf("two keys have the text %q", got)
	}
}
