package mvcc

import (
	"bytes"
	"encoding/hex"
	"testing"
)

// The encodings are in logs and on disks, so a change here needs a new cluster version (NS1).
var recordedRequests = map[string]Request{
	"040108026b0276": &Put{Key: []byte("k"), Value: []byte("v"), Lease: -1, IgnoreLease: true},
	"08020261026206040e0263020602000200020208000202026b0004060000000008000400": &Txn{
		Compares: []Compare{{Span: Span{[]byte("a"), []byte("b")}, Target: CompareValue, Result: Less, Number: 7, Value: []byte("c")}},
		Success:  []Request{&Delete{Span: Everything, PrevKV: true}},
		Failure:  []Request{&Txn{Success: []Request{&Range{Span: Span{Key: []byte("k")}, Revision: 2, Limit: 3, SortTarget: ByValue, CountOnly: true}}}},
	},
	"20100a0c":               &DuringImport{&Grant{ID: 5, TTL: 6}},
	"22000202040608026b0276": &Import{0, []KeyValue{{[]byte("k"), []byte("v"), 1, 2, 3, 4}}},
	"1c02040602":             &Create{Limits: Limits{1, 2, 3}, ForImport: true},
}

func TestNS1_RequestsKeepTheirEncoding(t *testing.T) {
	for want, r := range recordedRequests {
		if got := hex.EncodeToString(EncodeRequest(r)); got != want {
			t.Errorf("%T is encoded as %s, and was %s", r, got, want)
		}
	}
}

func TestATransactionHoldsOnlyItsOwnOperations(t *testing.T) {
	if r, err := DecodeRequest(EncodeRequest(&Txn{Success: []Request{&Compact{}}})); err == nil {
		t.Errorf("it is decoded as %+v", r)
	}
}

func TestDeepNestingIsRefused(t *testing.T) {
	r := &Txn{}
	for range maxDepth {
		r = &Txn{Success: []Request{r}}
	}
	if _, err := DecodeRequest(EncodeRequest(r)); err == nil {
		t.Error("it is decoded")
	}
}

func FuzzDecodeRequest(f *testing.F) {
	for _, r := range recordedRequests {
		f.Add(EncodeRequest(r))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := DecodeRequest(b)
		if err != nil {
			return
		}
		encoded := EncodeRequest(r)
		again, err := DecodeRequest(encoded)
		if err != nil || !bytes.Equal(EncodeRequest(again), encoded) {
			t.Errorf("%x is decoded as %+v, whose encoding gives %+v and %v", b, r, again, err)
		}
	})
}
