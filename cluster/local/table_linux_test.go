package local

import (
	"os"
	"testing"
)

func TestParseStat(t *testing.T) {
	tail := " 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 777 20"
	for text, want := range map[string]procStat{
		"12 (kvnode) S" + tail:        {state: 'S', parent: 1, threads: 17, startTicks: 777},
		"12 (a) Z 9 9 (b c) T" + tail: {state: 'T', parent: 1, threads: 17, startTicks: 777},
	} {
		if got, err := parseStat([]byte(text)); err != nil || got != want {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "12 kvnode S", "12 (kvnode)", "12 (kvnode) S 1 2", "12 (x) S a" + tail} {
		if got, err := parseStat([]byte(text)); err == nil {
			t.Errorf("%q: %+v", text, got)
		}
	}
}

func FuzzParseStat(f *testing.F) {
	raw, err := os.ReadFile("/proc/self/stat")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(raw)
	f.Add([]byte("1 (()) S"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		if stat, err := parseStat(raw); err != nil && stat != (procStat{}) {
			t.Fatalf("%+v with %v", stat, err)
		}
	})
}
