package database

import "testing"

func TestPrefixEnd(t *testing.T) {
	for prefix, want := range map[string]string{"a/": "a0", "a\xff\xff": "b", "\xff": "", "": ""} {
		if got := PrefixEnd(prefix); got != want {
			t.Errorf("%q ends at %q, want %q", prefix, got, want)
		}
		key := []byte(prefix)
		got := PrefixEnd(key)
		if string(got) != want || (got == nil) != (want == "") || string(key) != prefix {
			t.Errorf("the bytes %q end at %#v, and have become %q", prefix, got, key)
		}
	}
}
