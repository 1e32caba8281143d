package keys

import (
	"bytes"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

// With --resync, a shard may return after a repair has discarded some of its writes.
func TestWatchDoesNotPromiseThatAReturningShardLostNothing(t *testing.T) {
	var stderr bytes.Buffer
	w := &watching{printer: &output.Printer{Stderr: &stderr}}
	if err := w.show(client.Changes{Kind: client.Resumed, Shard: 4}); err != nil || stderr.String() != "shard 4 is available again\n" {
		t.Errorf("%q, %v", &stderr, err)
	}
}
