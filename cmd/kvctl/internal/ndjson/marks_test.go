package ndjson

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	first = `{"export":{"format":1,"time":"2026-01-02T03:04:05Z","prefix":"a"}}` + "\n"
	last  = `{"end":{"records":2}}` + "\n"
	a     = `{"key":"a","value":"1"}` + "\n"
)

// I4: a whole export reads as its records do, and one that is not whole says what is missing:
// at its end, and before anything is written where it can be read twice.
func TestI4_ExportsAreWholeOrRefused(t *testing.T) {
	const one = "a=1"
	for name, tc := range map[string]struct {
		text  string
		want  []string
		whole int
	}{
		"whole":               {first + a + a + last, []string{one, one}, 1},
		"of no keys":          {first + `{"end":{"records":0}}`, nil, 1},
		"two":                 {first + a + a + last + first + a + a + last, []string{one, one, one, one}, 2},
		"one, then lines":     {first + a + a + last + a, []string{one, one, one}, 1},
		"without marks":       {a + a, []string{one, one}, 0},
		"indented":            {"{\n  \"export\": {\n    \"format\": 1\n  }\n}\n" + a + a + "{\n  \"end\": {\n    \"records\": 2\n  }\n}\n", []string{one, one}, 1},
		"cut at a line's end": {first + a, []string{one, "error: line 3: the export that starts on line 1 is truncated: it has 1 record,"}, 0},
		"cut in a line":       {first + a + a[:9], []string{one, "error: line 3: the file ends in the middle of a record", "error: line 3: the export that starts on line 1 is truncated"}, 0},
		"a line is missing":   {first + a + last, []string{one, "error: line 3: the export has 1 record but should have 2"}, 0},
		"a line is twice":     {first + a + a + a + last, []string{one, one, one, "error: line 5: the export has 3 records but should have 2"}, 0},
		"without its begin":   {a + a + last, []string{one, one, "error: line 3: an export of 2 records ends here, but its first line is missing"}, 0},
		"the first is cut":    {first + a + first + a + a + last, []string{one, "error: line 3: the export that starts on line 1 is truncated", one, one}, 1},
		"a newer format":      {`{"export":{"format":2}}` + "\n" + a, []string{"error: line 1: the export has format 2, but this kvctl supports only format 1", one}, 0},
		"ended early":         {a + `{"export ended early":"interrupted"` + "\n", []string{one, "error: line 2: the export ended early and is incomplete: interrupted"}, 0},
		"at once":             {`{"export ended early":"no node"`, []string{"error: line 1: the export ended early and is incomplete: no node"}, 0},
		"its reason is cut":   {a + `{"export ended early":"inter`, []string{one, "error: line 2: the export ended early and is incomplete: the reason is truncated"}, 0},
		"early, then another": {a + `{"export ended early":"x"` + "\n" + a, []string{one, "error: line 2: the export ended early", one}, 0},
	} {
		got := readRecords(tc.text)
		bad, same := false, len(got) == len(tc.want)
		for i := range got {
			same = same && strings.HasPrefix(got[i], tc.want[i])
			bad = bad || strings.HasPrefix(got[i], "error: ")
		}
		if !same {
			t.Errorf("%s: %q", name, got)
		}
		// Lines without a first one are taken as they come, as ever.
		_, told := CheckWhole(t.Context(), strings.NewReader(tc.text), Options{})
		if (told != nil) != (bad && name != "without its begin") {
			t.Errorf("%s: before the import: %v", name, told)
		}
		result, err := Load(t.Context(), strings.NewReader(tc.text), newStore(), options())
		if bad != (err != nil) || !bad && result.Exports != tc.whole {
			t.Errorf("%s: %+v, %v", name, result, err)
		}
	}
}

// TestDistinctKeysNeedNotBeRemembered: Verify finds the same either way.
func TestDistinctKeysNeedNotBeRemembered(t *testing.T) {
	var keys []string
	for i := range 100 {
		keys = append(keys, fmt.Sprint("k", i))
	}
	slices.SortFunc(keys, func(a, b string) int {
		return cmp.Or(cmp.Compare(shardmap.SlotOf([]byte(a)), shardmap.SlotOf([]byte(b))), cmp.Compare(a, b))
	})
	export := func(keys []string) string {
		var text []byte
		for _, key := range keys {
			text = appendLine(text, &Record{Key: key, Value: []byte("1")})
		}
		return fmt.Sprintf("%s%s{\"end\":{\"records\":%d}}\n", first, text, len(keys))
	}
	text := export(keys)
	for name, tc := range map[string]struct {
		text string
		want bool
	}{
		"as exported":   {text, true},
		"a key twice":   {export(slices.Insert(slices.Clone(keys), 50, keys[50])), false},
		"other order":   {export(slices.Concat(keys[50:], keys[:50])), false},
		"two exports":   {text + text, false},
		"without marks": {lines("a=1"), false},
	} {
		if got, err := CheckWhole(t.Context(), strings.NewReader(tc.text), Options{}); got != tc.want || err != nil {
			t.Errorf("%s: distinct %v, %v", name, got, err)
		}
	}
	s := newStore()
	for _, key := range keys[2:] {
		s.values[key] = "1"
	}
	s.values[keys[5]] = "2"
	for _, opts := range []Options{options(), {Concurrency: 4, MaxBytes: 1 << 20, Timeout: time.Minute, Distinct: true}} {
		found, err := Verify(t.Context(), strings.NewReader(text), s, nil, opts)
		if err != nil || found.Keys != 100 || found.Equal != 97 || found.Missing != 2 || found.Different != 1 {
			t.Errorf("distinct %v: %+v, %v", opts.Distinct, found, err)
		}
	}
}

// --skip-bad imports what there is of an export, and that is no success.
func TestWhatIsLeftOfAnExport(t *testing.T) {
	opts := options()
	opts.SkipBad = true
	for _, text := range []string{first + a + a, a + a + `{"export ended early":"x"` + "\n", first + a + "x\n" + a + "{\"end\":{\"records\":3}}"} {
		result, err := Load(t.Context(), strings.NewReader(text), newStore(), opts)
		if cut := (*IncompleteError)(nil); !errors.As(err, &cut) || result.Acknowledged != 2 {
			t.Errorf("%q: %+v, %v", text, result, err)
		}
		if found, err := Verify(t.Context(), strings.NewReader(text), newStore(), nil, opts); found.Records != 2 || err == nil {
			t.Errorf("%q: %+v, %v", text, found, err)
		}
	}
}

// I4: wherever an export is cut off, it is noticed before anything is written.
func TestI4_AnExportCutAnywhereIsRefused(t *testing.T) {
	const records, cuts = 20_000, 20
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	var plain, packed bytes.Buffer
	plain.WriteString(first)
	for i := range records {
		plain.Write(appendLine(nil, &Record{Key: fmt.Sprintf("user/%05d", i), Value: fmt.Appendf(nil, "%d", random.Uint32())}))
	}
	fmt.Fprintf(&plain, `{"end":{"records":%d}}`+"\n", records)
	w := gzip.NewWriter(&packed)
	if _, err := w.Write(plain.Bytes()); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	check := func(file []byte) error {
		text, err := textfile.NewReader(bytes.NewReader(file), "")
		if err != nil {
			return err
		}
		_, err = CheckWhole(t.Context(), text, Options{})
		return err
	}
	for name, file := range map[string][]byte{"plain": plain.Bytes(), "gzip": packed.Bytes()} {
		if err := check(file); err != nil {
			t.Errorf("%s: the whole export: %v", name, err)
		}
		for range cuts {
			at := 1 + random.IntN(len(file)-2) // the last line's end may be missing
			if err := check(file[:at]); err == nil {
				t.Errorf("%s: cut at byte %d of %d, and taken for whole", name, at, len(file))
			}
		}
	}
}

func TestAllowPartialAcceptsOnlyIntactPartialExports(t *testing.T) {
	const (
		first  = `{"export":{"format":1}}` + "\n"
		last   = `{"export ended early":"slots 0-9","missing_slots":[{"from":0,"to":10}],"records":1` + "\n"
		failed = `{"export ended early":"interrupted"` + "\n"
	)
	record := lines("a=1")
	for text, intact := range map[string]bool{
		first + record + last:                true,
		record + last:                        true,
		strings.Repeat(first+record+last, 2): true,
		first + last:                         false,
		first + record:                       false,
		first + record + last[:len(last)-2]:  false,
		record + last + record + failed:      false,
	} {
		for _, allow := range []bool{false, true} {
			opts := options()
			opts.AllowPartial = allow
			_, checked := CheckWhole(t.Context(), strings.NewReader(text), opts)
			_, loaded := Load(t.Context(), strings.NewReader(text), newStore(), opts)
			if want := allow && intact; (checked == nil) != want || (loaded == nil) != want {
				t.Errorf("%q, allowed %v: check: %v, load: %v", text, allow, checked, loaded)
			}
		}
	}
}
