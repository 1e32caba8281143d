package backupjob

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/platform"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// requestYield is how long a requested backup may take because it yields to clients.
	requestYield = 12 * time.Hour
	// maxQueuedNotes bounds the notes for a caller that does not read them. The log has all.
	maxQueuedNotes = 64
	progressEvery  = time.Second / 4
)

// RequestService returns the service with which operators have the nodes write one backup.
func (j *Job) RequestService() adminv1.NodeBackupsServer {
	return &requestService{j: j}
}

type requestService struct {
	adminv1.UnimplementedNodeBackupsServer
	j       *Job
	running atomic.Pointer[request] // only one at a time, because its listings take much memory
}

// CreateBackup implements adminv1.NodeBackupsServer.
func (s *requestService) CreateBackup(req *adminv1.CreateBackupRequest, stream adminv1.NodeBackups_CreateBackupServer) error {
	if err := s.admit(stream.Context(), req); err != nil {
		return err
	}
	r := &request{Job: s.j, req: req, stream: stream, notes: make(chan string, maxQueuedNotes)}
	for !s.running.CompareAndSwap(nil, r) {
		if other := s.running.Load(); other != nil {
			return kverr.New(kverr.Conflict, "node %s is already coordinating a backup to %s for kvctl backup create --on-nodes: wait until that has ended",
				s.j.name(), other.req.GetLocation())
		}
	}
	made, err := r.run(stream.Context())
	s.running.Store(nil) // before the response, after which the caller may ask again at once
	switch {
	case errors.Is(err, writing.ErrKeyNeeded):
		return kverr.New(kverr.Invalid, "%w; set %s on all nodes, or choose another location", err, EnvToKey)
	case platform.IsNoSpace(err):
		return kverr.New(kverr.NoSpace, "%w; free up space in %s and retry, which reuses the data already written", err, req.GetLocation())
	case err != nil:
		return kverr.New(kverr.KindOf(err), "%s", summary(err))
	}
	s.j.o.Logger.Info("created a requested backup", "id", made.ID, "location", req.GetLocation(), "written_bytes", made.Written)
	created := &adminv1.CreatedBackup{
		Id: made.ID, UnixUs: made.Time.UnixMicro(), ClusterId: made.ClusterID, EphemeralKeys: made.EphemeralKeys(),
		WrittenBytes: made.Written, ToKey: made.ToKey, Access: made.Access != nil,
	}
	created.Records, created.Bytes, _ = made.Totals()
	return stream.Send(&adminv1.CreateBackupResponse{ReadBytes: r.read.Swap(0), Backup: created})
}

// admit validates a request, and only then audits it, because a refused location may hold a secret.
func (s *requestService) admit(ctx context.Context, req *adminv1.CreateBackupRequest) error {
	m := s.j.o.Map()
	if m == nil {
		return kverr.New(kverr.NotInitialized, "node %s has not joined a cluster yet", s.j.o.Self.Short())
	}
	if req.GetRate() < 0 {
		return kverr.New(kverr.Invalid, "the rate (--rate) must not be negative")
	}
	if err := backup.CheckScheduleLocation(req.GetLocation()); err != nil {
		return err
	}
	return s.j.o.Audit(ctx, adminv1.NodeBackups_CreateBackup_FullMethodName, req)
}

// request is a backup that this node coordinates for a caller. It needs no lease: it deletes nothing
// that a backup uses, and it ends with the call.
type request struct {
	*Job
	req    *adminv1.CreateBackupRequest
	stream adminv1.NodeBackups_CreateBackupServer
	notes  chan string
	read   atomic.Int64 // bytes that the caller has not heard of
}

func (r *request) run(ctx context.Context) (*writing.Created, error) {
	opening, cancel := beforeBackup(ctx, r.req.GetLocation())
	defer cancel()
	to, marker, err := r.open(opening)
	if err != nil {
		return nil, kverr.New(kverr.Conflict, "node %s cannot back up to %s: %w", r.name(), r.req.GetLocation(), err)
	}
	defer unmarkForWriters(ctx, to, marker)
	err = r.checkNodes(ctx, marker)
	if err != nil && isBucket(r.req.GetLocation()) && checkMarker(opening, to, marker) == nil {
		err = r.checkNodes(ctx, marker) // an outage may have failed the first check, and has now ended
	}
	if err != nil {
		return nil, err
	}
	var reporting sync.WaitGroup
	defer reporting.Wait()
	finished := make(chan struct{})
	defer close(finished)
	reporting.Go(func() { r.keepReporting(finished) })
	writers := &writing.Writers{
		Location: r.req.GetLocation(), Marker: marker, Connect: r.connectToWriter, YieldFor: requestYield,
		Lease: func() (time.Duration, error) { return leaseTime, nil },
	}
	return writing.Create(ctx, requestedCluster{r.cluster(), r}, to, writing.Options{
		Writers: writers, Rate: r.req.GetRate(), RatePerNode: r.req.GetRatePerNode(), ToKey: r.o.ToKey, Note: r.note,
		ClusterKeys: r.storedKeys, Progress: func(bytes int) { r.read.Add(int64(bytes)) },
	})
}

// open leaves a marker in the location, and returns a storage that needs it. What the schedule knows
// about the encryption and about its own location also applies to a request.
func (r *request) open(ctx context.Context) (_ locations.Storage, marker string, _ error) {
	entry := r.Held()
	if err := r.checkKey(entry); err != nil {
		return nil, "", err
	}
	to, err := r.o.Location(r.req.GetLocation())
	if err != nil {
		return nil, "", err
	}
	if entry.GetSchedule().GetLocation() == r.req.GetLocation() {
		if err := checkMarker(ctx, to, entry.GetMarker()); err != nil {
			return nil, "", err
		}
	}
	marker, err = writing.MarkForWriters(ctx, to, r.o.Random)
	if errors.Is(err, fs.ErrNotExist) {
		if err = testWriting(ctx, to, "new-location"); err == nil { // only an object at the top creates a directory
			marker, err = writing.MarkForWriters(ctx, to, r.o.Random)
		}
	}
	return requireMarker(guarded{to, withOperationTimeout}, r.req.GetLocation(), marker), marker, err
}

// checkNodes refuses a location that most nodes do not share, since it is probably on this node's own disk.
// It also refuses to decide between keys, because this node may be the one that is configured wrongly.
func (r *request) checkNodes(ctx context.Context, marker string) error {
	nodes := r.o.Map().Nodes()
	entry := &peerv1.BackupJob{Schedule: &adminv1.BackupSchedule{Location: r.req.GetLocation()}, Marker: marker}
	var able int
	var unable []string
	var reason string
	// The timeouts of hung nodes must not add up, because the caller hears nothing until the check has ended.
	answers := callLimited(ctx, r.Job, fanout.AtOnce, nodes, checkTimeout+callTimeout, peerv1.BackupJobsClient.CheckBackupJob, entry)
	if err := compareKeys(r.name(), r.o.ToKey, nodes, answers); err != nil {
		return err
	}
	for i, answer := range answers {
		switch {
		case answer == nil:
		case answer.GetProblem() != "":
			unable = append(unable, nodes[i].Name)
			reason = answer.GetProblem()
		default:
			able++
		}
	}
	if len(unable) > 0 && able <= len(unable) {
		return kverr.New(kverr.Conflict, "%s cannot back up to %s: %s", strings.Join(unable, ", "), r.req.GetLocation(), reason)
	}
	return ctx.Err()
}

// compareKeys fails if two nodes have different keys, or if another node has the key that this one lacks.
func compareKeys(self, own string, nodes []shardmap.Node, answers []*peerv1.CheckBackupJobResponse) error {
	holder, key := self, own
	for i, answer := range answers {
		switch other := answer.GetToKey(); {
		case other == "":
		case key == "":
			holder, key = nodes[i].Name, other
		case other != key:
			return kverr.New(kverr.Conflict, "%s differs between %s and %s: restart the nodes with the same value", EnvToKey, holder, nodes[i].Name)
		}
	}
	if key != own {
		return kverr.New(kverr.Conflict, "%s is set on %s, but not on %s, which therefore cannot coordinate the backup: restart the nodes with the same value",
			EnvToKey, holder, self)
	}
	return nil
}

func (r *request) note(format string, args ...any) {
	text := summary(fmt.Errorf(format, args...))
	r.o.Logger.Info("requested backup", "note", text)
	select {
	case r.notes <- text:
	default:
	}
}

// keepReporting sends the progress and the notes until the backup has finished.
func (r *request) keepReporting(finished <-chan struct{}) {
	for note := ""; r.stream.Send(&adminv1.CreateBackupResponse{ReadBytes: r.read.Swap(0), Note: note}) == nil; {
		note = ""
		select {
		case note = <-r.notes:
		case <-time.After(progressEvery):
		case <-finished:
			if len(r.notes) == 0 {
				return
			}
		}
	}
}
