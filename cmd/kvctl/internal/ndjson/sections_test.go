package ndjson

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/text/exportline"
	"github.com/ringfort/ringfort/shardmap"
)

func keysBySlot() (keys []string) {
	for i := range 500 {
		keys = append(keys, fmt.Sprint("k", i))
	}
	slices.SortFunc(keys, func(a, b string) int {
		return cmp.Or(cmp.Compare(shardmap.SlotOf([]byte(a)), shardmap.SlotOf([]byte(b))), cmp.Compare(a, b))
	})
	return keys
}

func exportOfKeys(keys []string) string {
	text := []byte(`{"export":{"format":1}}` + "\n")
	for _, key := range keys {
		text = appendLine(text, &Record{Key: key})
	}
	return fmt.Sprintf(`%s{"end":{"records":%d}}`+"\n", text, len(keys))
}

// pickyStore refuses some keys, and lists the others.
type pickyStore struct {
	Store
	refused, written []string
}

func (s *pickyStore) Put(_ context.Context, key string, _ []byte, _ exportline.Expiry) error {
	if slices.Contains(s.refused, key) {
		return errors.New("refused")
	}
	s.written = append(s.written, key)
	return nil
}

func TestI1_AFailedImportHasWrittenAllEarlierLines(t *testing.T) {
	keys := keysBySlot()
	text := exportOfKeys(keys)
	opts := Options{
		Concurrency: 1, MaxBytes: 1, Timeout: time.Hour, Sections: &Sections{File: strings.NewReader(text), Size: int64(len(text))},
		Shards: []shardmap.Arc{{To: 9000}, {From: 9000, To: 13000}, {From: 13000, To: shardmap.Slots}},
	}
	if _, err := CheckWhole(t.Context(), strings.NewReader(text), opts); err != nil || !opts.Sections.Usable() {
		t.Fatalf("the export has no usable sections: %v", err)
	}
	store := &pickyStore{refused: []string{keys[420], keys[370]}} // in the order in which they are met
	_, err := Load(t.Context(), strings.NewReader(text), store, opts)
	if failure, is := errors.AsType[*RecordError](err); !is || failure.Key != keys[370] || slices.Contains(store.written, keys[499]) {
		t.Fatalf("got %v after %d writes", err, len(store.written))
	}
	for _, key := range keys[:370] {
		if !slices.Contains(store.written, key) {
			t.Fatalf("%s precedes the failed line, but was not written", key)
		}
	}
}

func TestI1_AnExportIsReadAtOnePositionPerShard(t *testing.T) {
	keys := keysBySlot()
	read := func(keys []string, text, stored string, size int) (lines []int, err error) {
		opts := Options{
			Concurrency: 1, MaxBytes: 1, Sections: &Sections{File: strings.NewReader(stored), Size: int64(size)},
			Shards: []shardmap.Arc{{To: 5000}, {From: 5000, To: shardmap.Slots}},
		}
		if _, err := CheckWhole(t.Context(), strings.NewReader(text), opts); err != nil {
			t.Fatal(err)
		}
		err = newPump(opts).run(t.Context(), strings.NewReader(text), func(r *Record) {
			if lines = append(lines, r.Line); keys != nil && keys[r.Line-2] != r.Key {
				t.Errorf("line %d has %s", r.Line, r.Key)
			}
		})
		return lines, err
	}
	whole := exportOfKeys(keys)
	lines, err := read(keys, whole, whole, len(whole))
	if err != nil || len(lines) != len(keys) || slices.Max(lines[:2]) < 100 || len(slices.Compact(slices.Sorted(slices.Values(lines)))) != len(keys) {
		t.Errorf("lines %v, %v", lines, err)
	}
	if _, err := read(keys, whole, whole[:strings.LastIndex(whole, `{"key"`)], len(whole)); !errors.As(err, new(*IncompleteError)) {
		t.Errorf("truncated after the check: %v", err)
	}
	for name, stored := range map[string]string{
		"a repeated key":       exportOfKeys(append(slices.Clone(keys), keys[0])),
		"two exports":          exportOfKeys(keys[:300]) + exportOfKeys(keys[300:]),
		"a line after the end": string(appendLine([]byte(exportOfKeys(keys[:499])), &Record{Key: keys[499]})),
		"a byte-order mark":    mark + whole,
	} {
		if lines, err := read(nil, strings.TrimPrefix(stored, mark), stored, len(stored)); err != nil || len(lines) < len(keys) || !slices.IsSorted(lines) {
			t.Errorf("%s: lines %v, %v", name, lines, err)
		}
	}
}

func TestI5_EverySectionKnowsTheTimeOfItsExport(t *testing.T) {
	keys := keysBySlot()
	text := strings.NewReplacer(`"format":1`, `"format":1,"time":"2001-01-01T00:00:00Z"`, `"value":""`, `"value":"","ttl_ms":5000`).Replace(exportOfKeys(keys))
	opts := options()
	opts.Sections = &Sections{File: strings.NewReader(text), Size: int64(len(text))}
	opts.Shards = []shardmap.Arc{{To: 5000}, {From: 5000, To: shardmap.Slots}}
	if _, err := CheckWhole(t.Context(), strings.NewReader(text), opts); err != nil || !opts.Sections.Usable() {
		t.Fatalf("the export has no usable sections: %v", err)
	}
	if got, err := Load(t.Context(), strings.NewReader(text), newStore(), opts); err != nil || got.Expired != len(keys) {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestI3_TheShortcutAgreesWithTheParser(t *testing.T) {
	for _, line := range []string{`{"key":"é","value":"a\"\ud83d\ude00"}`, `{"key_base64":"/wA=","value_base64":"","ttl_ms":15}`, `{"key":"k","value":""}`,
		`{"key":"k","value":"","ttl_ms":1,"expires":"2030-01-31T12:00:00.5Z"}`} {
		if parsePlain([]byte(line)) == nil {
			t.Errorf("%s takes no shortcut", line)
		}
		for at := range len(line) {
			for c := range 256 {
				head := line[:at] + string([]byte{byte(c)})
				for _, text := range []string{head, head + line[at:], head + line[at+1:], line[:at] + line[at+1:]} {
					if got := parsePlain([]byte(text)); got != nil {
						if want, err := parseObject([]byte(text)); err != nil || !reflect.DeepEqual(got, want) {
							t.Fatalf("%q: %+v, want %+v, %v", text, got, want, err)
						}
					}
				}
			}
		}
	}
}
