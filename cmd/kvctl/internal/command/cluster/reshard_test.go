package cluster

import (
	"strings"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func TestAWaitSucceedsOnlyIfItsReshardIsDone(t *testing.T) {
	const done = adminv1.ReshardState_RESHARD_STATE_DONE
	for name, tc := range map[string]struct {
		latest *adminv1.ReshardTarget
		ended  bool
		error  string
	}{
		"running":       {&adminv1.ReshardTarget{Shards: 6, State: adminv1.ReshardState_RESHARD_STATE_RUNNING}, false, ""},
		"done":          {&adminv1.ReshardTarget{Shards: 6, State: done}, true, ""},
		"failed":        {&adminv1.ReshardTarget{Shards: 6, State: adminv1.ReshardState_RESHARD_STATE_FAILED, Failure: "too large"}, true, "too large"},
		"canceled":      {&adminv1.ReshardTarget{Shards: 6, State: adminv1.ReshardState_RESHARD_STATE_CANCELED}, true, "canceled"},
		"replaced":      {&adminv1.ReshardTarget{Shards: 2, State: done}, true, "with one to 2 shards"},
		"now automatic": {&adminv1.ReshardTarget{Shards: 6, Automatic: true, State: done}, true, "replaced"},
		"forgotten":     {nil, true, "run the command again"},
	} {
		ended, err := reshardOutcome(&adminv1.ReshardTarget{Shards: 6}, &adminv1.ReshardProgress{Target: tc.latest})
		if ended != tc.ended || (err == nil) != (tc.error == "") ||
			err != nil && (!strings.Contains(err.Error(), tc.error) || exit.Code(t.Context(), err) != exit.Conflict) {
			t.Errorf("%s: ended is %t, with the error %v", name, ended, err)
		}
	}
}
