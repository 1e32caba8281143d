package command

import (
	"testing"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

func TestAViewKeepsTheOwnerOfAKeyThatItDoesNotReplace(t *testing.T) {
	key, value := []byte("k"), []byte("2")
	keep, after := expiry{mode: kvv1.Expiry_EXPIRY_KEEP}, expiry{mode: kvv1.Expiry_EXPIRY_AFTER, micros: 5}
	for name, tc := range map[string]struct {
		run  func(*View)
		want []expiry // of the writes
	}{
		"APPEND":         {func(v *View) { v.update(key, value) }, []expiry{keep}},
		"SET KEEPTTL":    {func(v *View) { v.do(keep.put(key, value)) }, []expiry{keep}},
		"EXPIRE":         {func(v *View) { v.do(after.change(key)) }, []expiry{after}},
		"APPEND, EXPIRE": {func(v *View) { v.update(key, value); v.do(after.change(key)) }, []expiry{keep, after}},
		"SET, APPEND":    {func(v *View) { v.do(expiry{}.put(key, value)); v.update(key, value) }, []expiry{{}}},
	} {
		v := NewView(&Env{}, [][]byte{key}, []*kvv1.Answer{{Found: true, Version: 1, ShardVersion: 1, ShardTimeUs: 1, Ephemeral: true}}, Source{})
		tc.run(v)
		writes := v.Commit().Txn.Then
		if len(writes) != len(tc.want) {
			t.Fatalf("%s commits %v", name, writes)
		}
		for i, want := range tc.want {
			if writes[i].Expiry != want.mode || writes[i].TtlUs != want.micros {
				t.Errorf("%s commits %v", name, writes)
			}
		}
	}
}
