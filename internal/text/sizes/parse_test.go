package sizes

import "testing"

func TestSizesAndRates(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "4096": 4096, "010": 10, "10B": 10, "100MB": 100e6, "1.5GiB": 3 << 29, "64 mib": 64 << 20, " +9 TiB": 9 << 40,
		"0.0GiB": 0, "9223372036854775807": 1<<63 - 1,
	} {
		if got, err := Parse[int64](text); got != want || err != nil {
			t.Errorf("Parse(%q) = %d, %v; want %d", text, got, err, want)
		}
		for _, rate := range []string{text, text + "/s"} {
			if got, err := ParseRate[int64](rate); got != want || err != nil {
				t.Errorf("ParseRate(%q) = %d, %v; want %d", rate, got, err, want)
			}
		}
	}
}

func TestWhatIsNoSize(t *testing.T) {
	for _, text := range []string{"", "-1", "MiB", "1e3", "64MiB/s", "1 byte", "8EiB", "9999999999999TiB", "1,5GB", "1,000KB", "0.5"} {
		if got, err := Parse[int64](text); err == nil {
			t.Errorf("Parse(%q) = %d", text, got)
		}
	}
}
