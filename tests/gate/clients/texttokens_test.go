package clients

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

// unchangedAsText counts busyDir, and returns a function that commits with the text of that token. HTTP, kvctl
// and gRPC send the same comparison.
func unchangedAsText(app application) (commits func() bool) {
	var report client.ScanReport
	if _, err := app.Count(app.t.Context(), busyDir, client.WithReport(&report)); err != nil {
		app.t.Fatal(err)
	}
	token, err := client.ParseToken(report.Token().String())
	if err != nil {
		app.t.Fatal(err)
	}
	return func() bool {
		result, err := app.Txn().If(client.Unchanged(busyDir, token)).Then(client.OpPut("data", nil)).Commit(app.t.Context(), client.CrossSlot())
		if err != nil {
			app.t.Fatal(err)
		}
		return result.Succeeded
	}
}

func TestEV1_ATokenInTextFormNoticesAnExpiration(t *testing.T) {
	for name, test := range map[string]struct {
		options nodetest.Options
		keys    int
	}{
		"a range that is read":           {nodetest.Options{Nodes: 1}, 0},
		"a range that needs the index":   {nodetest.Options{Nodes: 1, Shards: 1}, 6000},
		"shards that other nodes answer": {nodetest.Options{Shards: 3, ReplicationFactor: 1}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				app := openApplication(t, nodetest.Start(t, test.options))
				var pairs []client.KV
				for i := range test.keys {
					pairs = append(pairs, client.KV{Key: fmt.Sprint("d/a", i)})
				}
				if _, err := app.PutMany(t.Context(), pairs); err != nil {
					t.Fatal(err)
				}
				for i := range 6 { // the removal may come first by chance, and the keys are in different shards
					session := fmt.Sprint("d/session", i)
					putExpiring(app, session, 70*time.Millisecond)
					commits := unchangedAsText(app)
					if !commits() {
						t.Error("a key that has not expired has counted as a change")
					}
					time.Sleep(71 * time.Millisecond)
					if n, err := app.Count(t.Context(), busyDir); n != uint64(test.keys) || err != nil {
						t.Fatalf("counted %d: %v", n, err)
					}
					if commits() {
						t.Errorf("a transaction has committed after a reader has missed %s", session)
					}
					time.Sleep(time.Second)

					putExpiring(app, "elsewhere", 70*time.Millisecond)
					putExpiring(app, session, 70*time.Millisecond)
					if _, err := app.Delete(t.Context(), session); err != nil { // it leaves its entry in the index
						t.Fatal(err)
					}
					commits = unchangedAsText(app)
					time.Sleep(71 * time.Millisecond)
					if !commits() {
						t.Error("a deleted key, or one outside the range, has counted as a change")
					}
				}
			})
		})
	}
}
