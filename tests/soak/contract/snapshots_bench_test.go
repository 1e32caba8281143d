package contract

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/harness"
)

const (
	snapshotsPerSecond = 50
	abandonedSnapshots = 2000
	pageKeys           = 100
)

// snapshots measures what writers keep of their rate beside snapshots of their range. The snapshots are
// evenly spaced, because simultaneous ones would share their holds.
func (b rangeBench) snapshots(readers []*client.Client, write func(prefix string, n int) error) {
	var abandoned []*client.Snapshot
	prepare := func(prefix string, abandon int) {
		for _, snap := range abandoned {
			harness.Check(b, snap.Close())
		}
		abandoned = nil
		b.fill(prefix, busyKeys)
		for range abandon {
			snap, err := b.rival.Snapshot(b.Context(), client.Prefix(prefix))
			harness.Check(b, err)
			abandoned = append(abandoned, snap)
		}
	}
	writers := func(prefix string) callers {
		return callers{count: busyWriters, call: func(n int) error { return write(prefix, n) }}
	}
	alone := variant{"writers alone", func(prefix string) (_, _ callers) {
		prepare(prefix, 0)
		return writers(prefix), callers{}
	}}
	beside := func(name string, readers []*client.Client) variant {
		return variant{name, func(prefix string) (_, _ callers) {
			prepare(prefix, abandonedSnapshots)
			return writers(prefix), callers{count: snapshotsPerSecond, every: time.Second, call: func(n int) error {
				harness.Pause(b.Context(), time.Duration(n%snapshotsPerSecond)*time.Second/snapshotsPerSecond)
				reader := readers[n%len(readers)]
				if n%(2*snapshotsPerSecond) == 1 {
					return errors.Join(b.readSnapshot(reader, prefix, n), b.listInPages(reader, prefix))
				}
				return b.readSnapshot(reader, prefix, n)
			}}
		}}
	}
	compare(b.T, b.tag, 6**benchDuration, alone, beside("snapshots of one client", readers[:1]), beside(fmt.Sprintf("of %d clients", len(readers)), readers))
}

func (b rangeBench) readSnapshot(reader *client.Client, prefix string, n int) error {
	snap, err := reader.Snapshot(b.Context(), client.Prefix(prefix))
	if err != nil {
		return err
	}
	_, err = snap.GetMany(b.Context(), []string{numberedKey(prefix, n), numberedKey(prefix, n+1)})
	return errors.Join(err, snap.Close())
}

func (b rangeBench) listInPages(reader *client.Client, prefix string) error {
	var report client.ScanReport
	seen, last := 0, ""
	for range busyKeys / pageKeys {
		page := reader.Scan(b.Context(), client.Prefix(prefix), client.At(report.Token()), client.StartAfter(last), client.Limit(pageKeys), client.WithReport(&report))
		for item, err := range page {
			if err != nil {
				return err
			}
			seen, last = seen+1, item.Key
		}
		harness.Pause(b.Context(), 20*time.Millisecond)
	}
	if seen != busyKeys {
		return fmt.Errorf("listed %d keys, want %d", seen, busyKeys)
	}
	return nil
}
