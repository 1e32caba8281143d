package backupjob

import (
	"fmt"
	"strings"
	"testing"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

func TestARefusalNamesTheNodesWhoseKeysConflict(t *testing.T) {
	nodes := []shardmap.Node{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}}
	for _, tc := range []struct {
		keys [3]string
		want string
	}{
		{[3]string{"", "", ""}, "<nil>"},
		{[3]string{"a", "", "a"}, "<nil>"},
		{[3]string{"a", "", "b"}, "differs between n1 and n3"},
		{[3]string{"", "a", "b"}, "differs between n2 and n3"},
		{[3]string{"", "a", "a"}, "is set on n2, but not on n1"},
	} {
		var answers []*peerv1.CheckBackupJobResponse
		for _, key := range tc.keys {
			answers = append(answers, &peerv1.CheckBackupJobResponse{ToKey: key})
		}
		if err := compareKeys("n1", tc.keys[0], nodes, answers); !strings.Contains(fmt.Sprint(err), tc.want) {
			t.Errorf("%+v: got %v", tc, err)
		}
	}
}
