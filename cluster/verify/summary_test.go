package verify

import (
	"strconv"
	"strings"
	"testing"
)

func TestSuspectsNeedAMajorityOfAllReplicas(t *testing.T) {
	// One letter per replica is its hash; "-" did not answer.
	for hashes, want := range map[string]string{"aab": "2", "baa": "0", "abc": "", "ab": "", "ab-": "", "aab--": "", "aab-a": "2", "abaca": "13"} {
		r := Result{Result: Different}
		for i, hash := range strings.Split(hashes, "") {
			r.Replicas = append(r.Replicas, ReplicaResult{NodeID: strconv.Itoa(i), Hash: strings.Trim(hash, "-")})
		}
		if v := r.Verification(); !v.GetDifferent() || strings.Join(v.GetSuspectNodes(), "") != want {
			t.Errorf("%s: got %v, want the suspects %q", hashes, v, want)
		}
	}
	if v := (Result{Result: Incomplete}).Verification(); v != nil {
		t.Errorf("an incomplete result would be recorded as %v", v)
	}
}
