package writing

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/kverr"
)

// Reader is Cluster.Read.
type Reader func(ctx context.Context, cut []byte, of *adminv1.CutShard, after []byte) (*adminv1.ReadCutResponse, error)

// askFunc returns the coordinator's answer to a question.
type askFunc func(context.Context, *peerv1.BackupQuestion) (*peerv1.BackupAnswer, error)

// execution carries out one task of a backup. It is the same in the coordinator and on another node.
type execution struct {
	task     *peerv1.BackupTask
	to       locations.Storage
	read     Reader
	ask      askFunc
	progress func(bytes int)
	rest     func(ctx context.Context, worked time.Duration) // nil if the task does not yield
}

// outcome is the result of a task. Only writing and comparing have one.
type outcome struct {
	Range   backup.Range `json:"range"`
	Written int64        `json:"written"` // bytes of packs that the location did not have
	Damage  damageFound  `json:"damage,omitzero"`
}

func (e *execution) run(ctx context.Context) (outcome, error) {
	var indexes []backup.Pack
	if err := json.Unmarshal(e.task.GetIndexes(), &indexes); err != nil {
		return outcome{}, kverr.New(kverr.Invalid, "decode the indexes of a backup task: %w", err)
	}
	switch step := e.task.GetStep(); step {
	case peerv1.BackupStep_BACKUP_STEP_WRITE:
		return e.write(ctx, indexes)
	case peerv1.BackupStep_BACKUP_STEP_CHECK:
		return outcome{}, e.check(ctx, indexes)
	case peerv1.BackupStep_BACKUP_STEP_TIDY:
		return outcome{}, e.tidy(ctx, indexes)
	case peerv1.BackupStep_BACKUP_STEP_COMPARE:
		return e.compare(ctx, indexes)
	default:
		return outcome{}, kverr.New(kverr.Format, "this node does not know step %d of a backup", step)
	}
}

// receipts returns how the names of the backup's receipts begin.
func (e *execution) receipts() string {
	return backup.ReceiptsOf(e.task.GetClusterId(), e.task.GetToKey())
}

// check fails unless the location has every pack that the indexes list.
func (e *execution) check(ctx context.Context, indexes []backup.Pack) error {
	for _, index := range indexes {
		packs, err := index.ListedPacks(ctx, e.to)
		if err != nil {
			return err
		}
		dir := backup.DirOf(e.to, index.Slot)
		inside, err := backup.InventoryOf(ctx, dir, packs)
		if err != nil {
			return err
		}
		if err := dir.DamageAmong(packs, inside); err != nil {
			return err
		}
	}
	return nil
}

// tidy deletes the receipts that the task names, and those in the slots of the indexes.
func (e *execution) tidy(ctx context.Context, indexes []backup.Pack) error {
	for _, name := range e.task.GetReceipts() {
		if !strings.HasPrefix(name, e.receipts()) || !backup.OwnNames[locations.PackPrefix].MatchString(strings.TrimPrefix(name, locations.PackPrefix)) {
			return kverr.New(kverr.Invalid, "%q is not a receipt of this backup", name)
		}
		if err := backup.DropReceipt(ctx, e.to, name); err != nil {
			return err
		}
	}
	for _, index := range indexes {
		dir := backup.DirOf(e.to, index.Slot)
		names, err := backup.ListReceipts(ctx, dir, e.receipts())
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := backup.DropReceipt(ctx, dir, name); err != nil {
				return err
			}
		}
	}
	return nil
}
