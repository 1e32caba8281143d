package backupjob

import (
	"cmp"
	"context"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/shardmap"
)

// This file keeps the public keys that encrypt the cluster's backups. They are a cluster setting with a
// service of their own, because they belong to the backup permission and not to operate.

// storedKeys returns the keys in the node's map.
func (j *Job) storedKeys() string { return j.o.Map().Settings()[shardmap.BackupKeysSetting] }

// keysOr returns the keys in the node's environment, or else the stored ones.
func (j *Job) keysOr(stored string) (string, error) {
	if err := j.checkKey(nil); err != nil { // the variable may hold a private key
		return "", kverr.New(kverr.Conflict, "node %s: %w", j.name(), err)
	}
	return cmp.Or(j.o.ToKey, stored), nil
}

// KeyService returns the handler of admin.v1.BackupKeys.
func (j *Job) KeyService() adminv1.BackupKeysServer { return keyService{j: j} }

type keyService struct {
	adminv1.UnimplementedBackupKeysServer
	j *Job
}

// GetBackupKeys implements adminv1.BackupKeysServer.
func (s keyService) GetBackupKeys(context.Context, *adminv1.GetBackupKeysRequest) (*adminv1.GetBackupKeysResponse, error) {
	if s.j.o.Map() == nil {
		return nil, kverr.New(kverr.NotInitialized, "node %s has not joined a cluster yet", s.j.o.Self.Short())
	}
	toKey, err := s.j.keysOr(s.j.storedKeys())
	return &adminv1.GetBackupKeysResponse{ToKey: toKey}, err
}

// SetBackupKeys implements adminv1.BackupKeysServer.
func (s keyService) SetBackupKeys(ctx context.Context, req *adminv1.SetBackupKeysRequest) (*adminv1.SetBackupKeysResponse, error) {
	if err := backup.CheckPublicKey(req.GetToKey()); err != nil {
		return nil, kverr.New(kverr.Invalid, "%w", err)
	}
	system, err := s.j.o.Controller.Lead()
	if err != nil {
		return nil, err
	}
	previous, err := system.SetSetting(ctx, shardmap.BackupKeysSetting, req.GetToKey())
	if err != nil {
		return nil, err
	}
	if previous != req.GetToKey() {
		detail := shardmap.BackupKeysSetting + " from " + describeKeys(previous) + " to " + describeKeys(req.GetToKey())
		if user := access.From(ctx).Name(); user != "" {
			detail += ", by " + user
		}
		s.j.o.Controller.RecordEvent(context.WithoutCancel(ctx), system, &adminv1.Event{Kind: catalog.EventSetting, Detail: detail})
	}
	if err := system.Publish(ctx); err != nil {
		return nil, kverr.New(kverr.OutcomeUnknown, "the backup keys were stored, but this node could not send them to the others: %w", err)
	}
	toKey, err := s.j.keysOr(req.GetToKey())
	return &adminv1.SetBackupKeysResponse{ToKey: toKey}, err
}

func describeKeys(toKey string) string { return cmp.Or(backup.AbbreviateKeys(toKey, 16), "not set") }
