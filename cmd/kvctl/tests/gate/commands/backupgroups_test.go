package commands

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

const streamWithGroup = `{"key":"x","stream":[["2-0","f","v"],["3-0","f","v"]],"last_id":"9-0","metadata":[` +
	`{"entries_removed":1,"max_deleted_id":"1-0"},{"group":"g","last_delivered_id":"20-0","entries_read":-1},` +
	`{"group":"g","consumer":{"base64":"/w=="},"seen_ms":6},` +
	`{"group":"g","consumer":{"base64":"/w=="},"pending_id":"1-0","delivered_ms":5,"deliveries":2}]}` + "\n"

// longPendingList takes several pages.
func longPendingList() string {
	var pending []string
	for i := range 2500 {
		pending = append(pending, fmt.Sprintf(`{"group":"g","consumer":"c%d","pending_id":"%d","delivered_ms":5,"deliveries":1}`, i%2, i+1))
	}
	return `{"key":"long","stream":[],"metadata":[` + strings.Join(pending, ",") + "]}\n"
}

func TestGroupsAreExportedAndImported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to, file := newSite(t, 1), newSite(t, 1), filepath.Join(t.TempDir(), "export")
		from.load(exit.OK, streamWithGroup)
		for _, mistake := range [][2]string{{"seen_ms", "seen"}, {`"deliveries":2`, `"deliveries":-2`}, {"20-0", "x"}, {`"seen_ms":6`, `"seen_ms":6,"x":1`}} {
			from.load(exit.Usage, strings.Replace(streamWithGroup, mistake[0], mistake[1], 1))
		}
		from.load(exit.Usage, `{"key":"s","set":["a"],"metadata":[]}`)
		from.wantLines(streamWithGroup)

		from.load(exit.OK, longPendingList())
		exported := from.kvctl("export")
		to.must(nil, os.WriteFile(file, []byte(exported), 0o600))
		to.kvctl("import", file)
		to.wantLines(exported)
		to.kvctl("import", "--verify-only", file)
		to.must(to.redis("xack long g 2500"))
		to.run(t.Context(), exit.Unhealthy, "", "import", "--verify-only", file)
	})
}

func TestBK4_GroupsAreRestoredAndHaveANewFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, dir := newSite(t, 2), t.TempDir()
		from.load(exit.OK, streamWithGroup+longPendingList())
		from.kvctl("backup", "create", "--to", dir)
		following, interrupt := context.WithCancelCause(t.Context())
		var follower sync.WaitGroup
		follower.Go(func() { from.run(following, exit.OK, "", "backup", "follow", "--to", dir, "--every", "1s") })
		var times, states []string
		for _, commands := range [][]string{
			{"xlen x"},
			{"xclaim x g a 0 2 3 force", "xack x g 1", "xgroup|delconsumer long g c0"},
			{"xadd x 10 f v", "xdel x 10", "xsetid x 4", "xgroup|destroy long g", "xgroup|create long g 7"},
		} {
			from.must(from.redis(commands...))
			time.Sleep(2 * time.Second)
			times, states = append(times, time.Now().Format(time.RFC3339Nano)), append(states, from.kvctl("export"))
			time.Sleep(2 * time.Second)
		}
		interrupt(exit.ErrInterrupted)
		follower.Wait()
		for kind, format := range map[string]string{"backups": "5", "changes": "6"} {
			files, _ := filepath.Glob(filepath.Join(dir, kind, "*"))
			if !slices.ContainsFunc(files, func(name string) bool {
				text, _ := os.ReadFile(name)
				return regexp.MustCompile(`"format": ?` + format).Match(text)
			}) {
				t.Errorf("none of the %s has the format %s", kind, format)
			}
		}

		to := newSite(t, 1)
		for i, at := range times {
			to.kvctl("backup", "restore", "--from", dir, "--at", at)
			to.wantLines(states[i])
			to.must(to.kv.DeleteRange(t.Context(), client.All(), nil))
		}
	})
}
