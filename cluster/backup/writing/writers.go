package writing

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/protobuf/proto"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	// writerTries is how many nodes are offered a task before the coordinator carries it out itself.
	writerTries = 3
	// WriterSilence is how long a node may send nothing, although it reports every second.
	WriterSilence = 30 * time.Second
	// A node whose task has failed gets none for avoidFactor times as long as the attempt took, and
	// at least for minAvoided.
	avoidFactor = 10
	MinAvoided  = time.Minute
)

var errWriterSilent = kverr.New(kverr.Unavailable, "no response within %s", WriterSilence)

// Writers lets the nodes that hold a cut write its ranges to the location themselves (docs/design/backups.md).
type Writers struct {
	// Location is the name under which the nodes open the storage, and Marker is from MarkForWriters.
	Location, Marker string
	// Connect returns the service of the node with an ID.
	Connect func(ctx context.Context, node string) (peerv1.BackupTasksClient, error)
	// Lease returns for how long operations on the location may still start, or why they may not (BS1).
	Lease func() (time.Duration, error)
	// YieldFor is how long the backup may take because it yields to clients.
	YieldFor time.Duration
}

// errNoWriter means that no node has carried out a task, and that the coordinator still may.
var errNoWriter = errors.New("no node has carried out the task")

// perform has a task carried out: by its own node, by another one, or else in this process.
func (c *creation) perform(ctx context.Context, own *source, task *peerv1.BackupTask) (outcome, error) {
	if c.options.Writers == nil {
		return c.performHere(ctx, own, task)
	}
	for created := time.Now(); ; {
		result, err := c.offer(ctx, own, task, created)
		if !errors.Is(err, errNoWriter) {
			return result, err
		}
		select {
		case c.fallbacks <- struct{}{}:
			defer func() { <-c.fallbacks }()
			return c.performHere(ctx, own, task)
		case <-time.After(MinAvoided): // a short outage must not leave the tasks of all nodes to this process
		case <-ctx.Done():
			return outcome{}, context.Cause(ctx)
		}
	}
}

// offer has one of a few nodes carry out a task.
func (c *creation) offer(ctx context.Context, own *source, task *peerv1.BackupTask, created time.Time) (outcome, error) {
	for try := range writerTries {
		writer := c.chooseWriter(own)
		if writer == nil {
			break
		}
		began := time.Now()
		result, err := c.delegate(ctx, writer, own, c.taskForWriter(task, began.Sub(created)))
		if err == nil {
			return result, nil
		}
		if _, expired := c.options.Writers.Lease(); expired != nil {
			return outcome{}, expired
		}
		if ctx.Err() != nil || try == 0 && errors.Is(err, kverr.NoSpace) { // a later try would only find the cut gone
			return outcome{}, err
		}
		if writer != own && task.GetRange() != nil && c.probe(ctx, own) != nil {
			continue // the substitute had nothing to read, so it is not at fault
		}
		if writer.avoid(max(MinAvoided, avoidFactor*time.Since(began))) && task.GetStep() == peerv1.BackupStep_BACKUP_STEP_WRITE {
			c.options.Notef("warning: the node at %s could not write a range, so other nodes take its part for a while: %v", writer.self.GetAddress(), err)
		}
	}
	return outcome{}, errNoWriter
}

// chooseWriter returns nil if all nodes have failed recently. Substitutes take turns. They read from the
// node that has the snapshot, so it does not matter which replicas they have.
func (c *creation) chooseWriter(own *source) *source {
	if !own.avoided() {
		return own
	}
	var able []*source
	for _, node := range c.nodes {
		if !node.avoided() {
			able = append(able, node)
		}
	}
	if len(able) == 0 {
		return nil
	}
	return able[c.substitutions.Add(1)%uint64(len(able))]
}

// taskForWriter gives each attempt a salt of its own. A node that was given up may still write, and none of
// its late packs and receipts must have a name that the manifest uses (BS2).
func (c *creation) taskForWriter(task *peerv1.BackupTask, age time.Duration) *peerv1.BackupTask {
	task = proto.CloneOf(task)
	task.YieldUs -= age.Microseconds()
	task.Location = c.options.Writers.Location
	task.Marker = c.options.Writers.Marker
	if task.Salt != "" {
		task.Salt = fmt.Sprintf("%s-%d", task.Salt, c.attempts.Add(1))
	}
	return task
}

// delegate has a writer carry out a task for the node that has the range.
func (c *creation) delegate(ctx context.Context, writer, own *source, task *peerv1.BackupTask) (result outcome, _ error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(WriterSilence, func() { cancel(errWriterSilent) })
	defer silence.Stop()
	encoded, err := c.converse(ctx, writer, own, task, silence)
	if err != nil {
		return result, cmp.Or(context.Cause(ctx), wire.ErrorFromStatus(err, wire.Unsent))
	}
	if err := json.Unmarshal(encoded, &result); err != nil {
		return result, fmt.Errorf("decode the result of a backup task: %w", err)
	}
	return result, nil
}

// converse sends a task and answers the writer's questions until it has the result. The timer runs while it
// waits for the writer.
func (c *creation) converse(ctx context.Context, writer, own *source, task *peerv1.BackupTask, silence *time.Timer) (result []byte, _ error) {
	client, err := c.options.Writers.Connect(ctx, writer.self.GetNodeId())
	if err != nil {
		return nil, err
	}
	stream, err := client.RunBackupTask(ctx)
	if err != nil {
		return nil, err
	}
	_ = stream.Send(&peerv1.RunBackupTaskRequest{Task: task}) // Recv reports why it failed
	for {
		report, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return result, nil
		}
		if err != nil {
			return nil, err
		}
		c.progress(int(report.GetReadBytes()))
		result = append(result, report.GetResult()...)
		if len(result) > locations.MaxManifestBytes {
			return nil, fmt.Errorf("the list of a range's packs exceeds the limit of %d MiB", locations.MaxManifestBytes>>20)
		}
		silence.Stop()
		answer, err := c.answerWriter(ctx, own, report.GetQuestion())
		if err != nil {
			return nil, err
		}
		silence.Reset(WriterSilence)
		if answer != nil {
			_ = stream.Send(&peerv1.RunBackupTaskRequest{Answer: answer}) // likewise
		}
	}
}

// answerWriter adds the lease to an answer. It returns nil if there is no question.
func (c *creation) answerWriter(ctx context.Context, own *source, question *peerv1.BackupQuestion) (*peerv1.BackupAnswer, error) {
	if question == nil {
		return nil, nil
	}
	answer, err := c.answer(ctx, own, question)
	if err != nil {
		return nil, err
	}
	lease, err := c.options.Writers.Lease()
	answer.LeaseUs = lease.Microseconds()
	return answer, err
}
