package collection

import "testing"

func TestAHeadHasOneEncoding(t *testing.T) {
	plain := Head{Type: SortedSet, Count: 1}.Encode()
	for suffix, valid := range map[string]bool{
		"": true, "\x01\x01a": true, "\x01\x01a\x02\x02bc": true,
		"\x02\x01a\x01\x01b": false, "\x01\x01a\x01\x01b": false, "\x01\x00": false, "\x01\x02a": false, "\x7f\x01a": false,
	} {
		encoded := string(plain) + suffix
		head, err := DecodeHead([]byte(encoded))
		if (err == nil) != valid || valid && string(head.Encode()) != encoded {
			t.Errorf("the sections %q give %+v, %v", suffix, head, err)
		}
	}
}
