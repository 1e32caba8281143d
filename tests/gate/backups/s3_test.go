package backups

import (
	"errors"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/s3test"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/backup/backupjob"
	"github.com/ringfort/ringfort/node/nodetest"
)

const (
	bucket       = "s3://bucket"
	outageLength = 30 * time.Second
)

// withEachOutage gives a test a cluster whose nodes have real S3 clients. It runs once for each kind of outage.
func withEachOutage(t *testing.T, test func(s *site, store *s3test.Store, outage http.HandlerFunc)) {
	for name, outage := range s3test.Outages {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &site{T: t}
				store := new(s3test.Store)
				dial := s3test.Serve(t, store)
				s.Cluster = nodetest.Start(t, nodetest.Options{Shards: 1, Backups: func(int) backupjob.Environment {
					to, err := locations.OpenS3(bucket, s3test.Getenv, dial)
					return backupjob.Environment{Open: func(string) (locations.Storage, error) { return to, err }}
				}})
				kv, err := client.Open(t.Context(), s.Servers[0].Address(), client.WithDialer(s.Dial), client.WithClock(clock.NewVirtual()))
				s.must(err)
				_, err = kv.Put(t.Context(), "key", []byte("value"))
				s.must(errors.Join(err, kv.Close()))
				test(s, store, outage)
			})
		})
	}
}

func TestABackupOnTheNodesOutlastsAnOutageOfS3(t *testing.T) {
	withEachOutage(t, func(s *site, store *s3test.Store, outage http.HandlerFunc) {
		conn := s.Conn(0)
		defer conn.Close()
		// It begins while a range is written, with the first request, and while the nodes check the location.
		for _, trigger := range []string{"PUT /bucket/packs/", "", "GET /bucket/writers/"} {
			store.Fail(outage, trigger, outageLength)
			_, notes, err := nodetest.RequestBackup(s.Context(), conn, &adminv1.CreateBackupRequest{Location: bucket})
			if err != nil || len(notes) > 0 || store.Failures() == 0 {
				s.Errorf("with %d failures from %q on: got %v and the notes %q", store.Failures(), trigger, err, notes)
			}
		}
	})
}

func TestAScheduledBackupOutlastsAnOutageOfS3(t *testing.T) {
	withEachOutage(t, func(s *site, store *s3test.Store, outage http.HandlerFunc) {
		store.Fail(outage, "PUT /bucket/backups/", outageLength)
		schedule := every(time.Hour)
		schedule.Location = bucket
		schedule.Continuous = true
		schedule.ChangesEveryUs = (2 * time.Second).Microseconds()
		s.set(schedule)
		time.Sleep(outageLength + 10*time.Second)
		from, err := locations.OpenS3(bucket, s3test.Getenv, s3test.Serve(s, store))
		s.must(err)
		ids, err := backup.IDs(s.Context(), from)
		s.must(err)
		if store.Failures() == 0 || len(ids) == 0 {
			s.Fatalf("got the backups %v after %d failures", ids, store.Failures())
		}
		first, err := backup.Load(s.Context(), from, slices.Min(ids))
		s.must(err)
		if time.Since(first.Time) < outageLength {
			s.Errorf("the backup from before the outage is missing: got %v", ids)
		}
		status, _ := s.Backups()
		progress := status.GetProgress()
		if len(progress.GetFailures()) > 0 || len(progress.GetGaps()) > 0 || time.Since(time.UnixMicro(progress.GetChangesUntilUs())) > 10*time.Second {
			s.Errorf("the recording has not resumed: %v", progress)
		}
	})
}
