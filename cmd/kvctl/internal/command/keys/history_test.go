package keys

import (
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/advice"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func TestHistorySuggestsATimeEvenIfTheNodesNameNone(t *testing.T) {
	for _, retained := range []time.Time{{}, time.Unix(1, 0)} {
		err := explainHistory(&client.Error{Kind: client.ErrCompacted, RetainedSince: retained})
		code, hint := exit.Code(t.Context(), err), advice.Advisor{Cluster: &admin.Cluster{}}.Hint(err)
		if code != exit.Compacted || !strings.Contains(hint, "--since") {
			t.Errorf("retained since %s: exit code %d and the hint %q", retained, code, hint)
		}
	}
}
