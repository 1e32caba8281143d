package ndjson

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func TestI1_AnExportIsReadAtOnePositionPerShard(t *testing.T) {
	var keys []string
	for i := range 500 {
		keys = append(keys, fmt.Sprint("k", i))
	}
	slices.SortFunc(keys, func(a, b string) int {
		return cmp.Or(cmp.Compare(shardmap.SlotOf([]byte(a)), shardmap.SlotOf([]byte(b))), cmp.Compare(a, b))
	})
	export := func(keys []string) string {
		text := []byte(`{"export":{"format":1}}` + "\n")
		for _, key := range keys {
			text = appendLine(text, &Record{Key: key})
		}
		return fmt.Sprintf(`%s{"end":{"records":%d}}`+"\n", text, len(keys))
	}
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
	whole := export(keys)
	lines, err := read(keys, whole, whole, len(whole))
	if err != nil || len(lines) != len(keys) || slices.Max(lines[:2]) < 100 || len(slices.Compact(slices.Sorted(slices.Values(lines)))) != len(keys) {
		t.Errorf("lines %v, %v", lines, err)
	}
	if _, err := read(keys, whole, whole[:strings.LastIndex(whole, `{"key"`)], len(whole)); !errors.As(err, new(*IncompleteError)) {
		t.Errorf("truncated after the check: %v", err)
	}
	for name, stored := range map[string]string{
		"a repeated key":       export(append(slices.Clone(keys), keys[0])),
		"two exports":          export(keys[:300]) + export(keys[300:]),
		"a line after the end": string(appendLine([]byte(export(keys[:499])), &Record{Key: keys[499]})),
		"a byte-order mark":    mark + whole,
	} {
		if lines, err := read(nil, strings.TrimPrefix(stored, mark), stored, len(stored)); err != nil || len(lines) < len(keys) || !slices.IsSorted(lines) {
			t.Errorf("%s: lines %v, %v", name, lines, err)
		}
	}
}

func TestI3_TheShortcutAgreesWithTheParser(t *testing.T) {
	for _, line := range []string{`{"key":"é","value":"a\"\ud83d\ude00"}`, `{"key_base64":"/wA=","value_base64":"","ttl_ms":15}`, `{"key":"k","value":""}`} {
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
