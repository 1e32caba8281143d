package backupjob

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/wake"
)

const (
	checkEvery   = time.Minute
	recheckEvery = 10 * time.Second // after a failure
	checkTimeout = 10 * time.Second
	// checkSpacing keeps a large cluster from making more checks than one of three nodes.
	checkSpacing = checkEvery / 3
)

var errNoResponse = fmt.Errorf("the location did not respond within %s", checkTimeout)

// bucketTimeout replaces checkTimeout where a backup in a bucket depends on the result, because the store may be
// overloaded for a while. kvctl waits for a minute for this and for the check by all nodes together.
const bucketTimeout = 40 * time.Second

// beforeBackup returns the context in which a backup or a task makes its first use of a location.
func beforeBackup(ctx context.Context, location string) (context.Context, context.CancelFunc) {
	if isBucket(location) {
		return context.WithTimeout(ctx, bucketTimeout)
	}
	return context.WithTimeoutCause(ctx, checkTimeout, errNoResponse)
}

// verdict says whether this node could run the schedule of an entry.
type verdict struct {
	entry   *peerv1.BackupJob
	problem error
}

// verdictOn returns nil until the entry's location has been checked.
func (j *Job) verdictOn(entry *peerv1.BackupJob) *verdict {
	if v := j.checked.Load(); v != nil && sameSchedule(v.entry, entry) {
		return v
	}
	return nil
}

func (j *Job) canRun(entry *peerv1.BackupJob) bool {
	v := j.verdictOn(entry)
	return v != nil && v.problem == nil
}

func (j *Job) missesMarker(entry *peerv1.BackupJob) bool {
	v := j.verdictOn(entry)
	return v != nil && errors.Is(v.problem, errNoMarker)
}

// checkLocations keeps the verdict current on every node, so that a missing mount shows before the
// node has to take over.
func (j *Job) checkLocations(ctx context.Context) {
	for ctx.Err() == nil {
		wait := checkEvery
		if entry := j.Held(); entry.GetSchedule() != nil {
			could := j.canRun(entry)
			err := j.checkLocation(ctx, entry, !could || entry.GetProgress().GetFailures()[taskBackup] != "")
			if j.checked.Store(&verdict{entry, err}); could != (err == nil) {
				wake.Up(j.poll)
			}
			wait = max(wait, checkSpacing*time.Duration(len(j.o.Map().Nodes())))
			if err != nil {
				wait = recheckEvery
			}
		}
		pause(ctx, wait, j.check)
	}
}

// checkLocation returns why this node could not run a schedule. With write, it also tries listing
// and writing.
func (j *Job) checkLocation(ctx context.Context, entry *peerv1.BackupJob, write bool) error {
	ctx, cancel := context.WithTimeoutCause(ctx, checkTimeout, errNoResponse)
	defer cancel()
	to, err := j.openMarked(ctx, entry)
	if err != nil || !write {
		return err
	}
	if _, err := backup.IDs(ctx, to); err != nil {
		return err
	}
	return testWriting(ctx, to, entry.GetMarker()+"."+string(j.o.Self))
}

func testWriting(ctx context.Context, to locations.Storage, name string) error {
	if err := to.Put(ctx, name, []byte("This file tests write access, and can be deleted.\n")); err != nil {
		return err
	}
	_ = to.Delete(ctx, name) // backups need no permission to delete
	return nil
}

// openMarked opens the location of a schedule, provided that it is the one that the other nodes see
// (BS5) and that this node would encrypt as they do.
func (j *Job) openMarked(ctx context.Context, entry *peerv1.BackupJob) (locations.Storage, error) {
	if err := j.checkKey(entry); err != nil {
		return nil, err
	}
	to, err := j.o.Location(entry.GetSchedule().GetLocation())
	if err != nil {
		return nil, err
	}
	return to, checkMarker(ctx, to, entry.GetMarker())
}

// checkKey fails if this node must not choose the key of a backup. The entry may be nil.
func (j *Job) checkKey(entry *peerv1.BackupJob) error {
	if err := backup.CheckPublicKey(j.o.ToKey); err != nil {
		return fmt.Errorf("%s: %w", EnvToKey, err)
	}
	if entry.GetEncrypted() && j.o.ToKey == "" {
		return fmt.Errorf("the schedule is encrypted, but %s is not set", EnvToKey)
	}
	return nil
}

var errNoMarker = errors.New("the location is not shared by all nodes, or was emptied")

func checkMarker(ctx context.Context, in locations.Storage, marker string) error {
	_, err := in.Get(ctx, marker)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: its marker %s is missing; "+
			"mount the same file system on every node, or use one S3 bucket", errNoMarker, marker)
	}
	return err
}
