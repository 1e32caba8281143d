package state

import (
	"bufio"
	"encoding/base64"
	"flag"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

// record writes the logs of a new format level. Those of a level that was released
// are never written again: they are what users have on their disks.
var record = flag.String("state.record", "", "record logs of this build under testdata, as `NAME`.log")

// TestReleasedLogsComeToTheSameState applies logs that released builds wrote: after
// each entry the state must hold the same bytes as it did then (RS2). Otherwise
// replicas of two builds part, and a replay after an upgrade changes what was
// acknowledged.
//
// A line is "log SHARD" where a shard begins, then one line an entry: index, term,
// what it is ("entry" or "configuration"), its bytes, and the hash of the state after it.
// Since release 0.4.0, the hash of the entry's results follows.
func TestReleasedLogsComeToTheSameState(t *testing.T) {
	if *record != "" {
		writeLogs(t, *record+".log", randomLogs(t))
		writeLogs(t, *record+"-scripted.log", scriptedLogs(t))
	}
	files, err := filepath.Glob("testdata/*.log")
	if err != nil || len(files) == 0 {
		t.Fatalf("no recorded logs: %v", err)
	}
	for _, name := range files {
		t.Run(filepath.Base(name), func(t *testing.T) {
			file, err := os.Open(name)
			if err != nil {
				t.Fatal(err)
			}
			defer file.Close()
			replay(t, bufio.NewScanner(file))
		})
	}
}

func replay(t *testing.T, lines *bufio.Scanner) {
	var (
		rec     shardmap.Record
		m       *Machine
		s       store
		entries int
	)
	lines.Buffer(nil, 1<<20)
	for n := 1; lines.Scan(); n++ {
		var shard shardmap.ShardID
		if _, err := fmt.Sscanf(lines.Text(), "log %d", &shard); err == nil {
			rec = recordedShard(shard)
			m, s = createRecorded(t, rec)
			continue
		}
		var l logEntry
		var what, data string
		var want uint64
		if _, err := fmt.Sscanf(lines.Text(), "%d %d %s %s %x", &l.index, &l.term, &what, &data, &want); err != nil {
			t.Fatalf("line %d: %v", n, err)
		}
		raw, err := base64.StdEncoding.DecodeString(data)
		if err != nil {
			t.Fatalf("line %d: %v", n, err)
		}
		if what == "configuration" {
			l.configuration = raw
		} else {
			l.data = raw
		}
		results := applyRecorded(t, m, s, &l)
		if fields := strings.Fields(lines.Text()); len(fields) > 5 && fields[5] != hashResults(m, results) {
			t.Fatalf("line %d: the results or the cost of this entry differ from those in the build that wrote it", n)
		}
		if got, err := Hash(s, rec.Arc); err != nil || got != want {
			t.Fatalf("line %d: the state is %x after this entry (%v), and was %x in the build that wrote it", n, got, err, want)
		}
		entries++
	}
	if err := lines.Err(); err != nil || entries < 100 {
		t.Fatalf("%d entries, %v", entries, err)
	}
}

func applyRecorded(t *testing.T, m *Machine, s store, l *logEntry) []Result {
	t.Helper()
	b := newBatch(s)
	var results []Result
	var err error
	switch {
	case l.configuration != nil:
		err = m.ApplyConfiguration(b, l.index, l.term, l.configuration, m.Record().Replicas)
	case IsSiteSwitch(l.data):
		_, err = m.ApplySiteSwitch(b, l.index, l.term, l.data)
	case IsRestoreSwitch(l.data):
		err = m.ApplyRestoreSwitch(b, l.index, l.term, l.data)
	case IsDiscard(l.data):
		_, err = m.ApplyDiscard(b, l.index, l.term, l.data)
	default:
		_, results, err = m.ApplyEntry(b, l.index, l.term, l.data)
	}
	if err == nil {
		err = m.Finish(b)
	}
	if err != nil {
		t.Fatalf("entry %d: %v", l.index, err)
	}
	b.commit(s)
	return results
}

// hashResults covers what clients are told, and the cost, which decides what is refused (CO1).
func hashResults(m *Machine, results []Result) string {
	sum := crc32.NewIEEE()
	fmt.Fprintln(sum, m.spent.Steps, m.spent.Returned, m.spent.Changed)
	for _, res := range results {
		fmt.Fprintln(sum, uint8(res.Verdict), res.Version, res.Repeated)
		if res.Detail != nil {
			sum.Write(res.Detail.appendTo(nil))
		}
	}
	return fmt.Sprintf("%x", sum.Sum32())
}

// The data shards of the recorded logs each own half of the slots.
const (
	lowerShard shardmap.ShardID = 2
	upperShard shardmap.ShardID = 3
)

func recordedShard(id shardmap.ShardID) shardmap.Record {
	rec := testRecord()
	switch id {
	case shardmap.SystemShard:
		rec.Shard, rec.Arc = id, shardmap.SystemArc
	case upperShard:
		rec.Shard, rec.Arc = id, shardmap.Arc{From: rec.Arc.To, To: shardmap.Slots}
	}
	return rec
}

func createRecorded(t *testing.T, rec shardmap.Record) (*Machine, store) {
	t.Helper()
	s, b := make(store), newBatch()
	if err := Create(b, rec, initialIndex, initialTerm, []byte("first")); err != nil {
		t.Fatal(err)
	}
	b.commit(s)
	m, found, err := Load(s, rec.Arc.From)
	if err != nil || !found {
		t.Fatalf("load: %t, %v", found, err)
	}
	return m, s
}
