package writing

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// ErrKeyNeeded means that a backup would be unencrypted among encrypted data, and has no key to
// inherit. Another cluster's key is not reused, because the owner of this one may not have it.
var ErrKeyNeeded = errors.New("the location holds encrypted data, and no key was given")

// KeyConflictError means that a backup has replaced the encryption that Follow was told to use.
type KeyConflictError struct{ Backup *backup.Manifest }

func (e *KeyConflictError) Error() string {
	return fmt.Sprintf("the encryption key has changed: the newest backup, %s, is encrypted for %s", e.Backup.ID, backup.DescribeKeys(e.Backup.ToKey))
}

// Keyring decides which key new data is encrypted for. Unless the user chose one, that is the key
// of the cluster's newest backup, or else the cluster's own. It never drops encryption. Safe for concurrent use.
type Keyring struct {
	Explicit bool
	cluster  func() string // as in Options
	note     func(format string, args ...any)

	mu   sync.Mutex
	Key  backup.Recipients
	seen *backup.Manifest // the newest backup that key takes into account
}

// NewKeyring chooses the initial key. fallback is used if neither options nor backups name one.
func NewKeyring(ctx context.Context, in locations.Storage, o Options, p backup.Precedent, fallback string) (k *Keyring, err error) {
	k = &Keyring{Explicit: o.ToKey != "" || o.NoEncryption, cluster: o.ClusterKeys, note: o.Notef, seen: p.Newest}
	if p.Damaged != nil && !k.Explicit {
		o.Notef("warning: the encryption key of a newer backup is unknown and will not be used: %v", p.Damaged)
	}
	switch {
	case k.Explicit:
	case p.Newest != nil && p.Newest.ToKey != "":
		o.ToKey = p.Newest.ToKey
		o.Notef("encrypting for %s, like the newest backup", backup.DescribeKeys(o.ToKey))
	case fallback != "":
		o.ToKey = fallback
		o.Notef("encrypting for %s, like the changes recorded before", backup.DescribeKeys(o.ToKey))
	case k.clusterKeys() != "":
		return k, k.adoptClusterKeys()
	case p.Newest == nil && p.Other != nil && p.Other.ToKey != "":
		return nil, fmt.Errorf("%w: the key of another cluster's backups is not inherited", ErrKeyNeeded)
	case p.Damaged != nil, p.Newest == nil && p.Other == nil:
		if err := checkUnencrypted(ctx, in); err != nil {
			return nil, err
		}
	case o.Scheduled: // the warning below would cost each of its backups the download of a pack
	case p.Other == nil || p.Other.ToKey == "":
		// Not an error: the pack may belong to another cluster, or to a Follow that still encrypts.
		if err := checkUnencrypted(ctx, in); errors.Is(err, ErrKeyNeeded) {
			o.Notef("warning: not encrypting, like the newest backup, although the newest pack is encrypted; " +
				"if an encrypted backup was lost, pass --to-key, and otherwise --no-encryption")
		} else if err != nil {
			o.Notef("warning: not encrypting, like the newest backup; cannot tell whether later data is encrypted: %v", err)
		}
	}
	k.Key, err = backup.ParseRecipients(o.ToKey)
	return k, err
}

func (k *Keyring) clusterKeys() string {
	if k.cluster == nil {
		return ""
	}
	return k.cluster()
}

// adoptClusterKeys begins to encrypt as soon as the cluster has keys, as it has from the start of a restore.
func (k *Keyring) adoptClusterKeys() (err error) {
	if k.Explicit || k.Key.Encrypts() {
		return nil
	}
	if k.Key, err = backup.ParseRecipients(k.clusterKeys()); err != nil {
		return fmt.Errorf("the cluster's backup keys: %w", err)
	}
	if k.Key.Encrypts() {
		k.note("encrypting for the cluster's keys, %s", backup.DescribeKeys(k.Key.ToKey))
	}
	return nil
}

// checkUnencrypted returns ErrKeyNeeded if the newest pack is encrypted. That is the only evidence
// left when the manifest that named the key is lost or damaged.
func checkUnencrypted(ctx context.Context, in locations.Storage) error {
	packs, err := backup.ListOwn(ctx, in, locations.PackPrefix)
	packs = slices.DeleteFunc(packs, func(o locations.Object) bool { return o.Bytes == 0 || o.Archived }) // receipts are empty
	if err != nil || len(packs) == 0 {
		return err
	}
	data, err := in.Get(ctx, slices.MaxFunc(packs, func(a, b locations.Object) int { return a.Modified.Compare(b.Modified) }).Name)
	var index backup.SlotIndex
	switch {
	case bytes.HasPrefix(data, []byte("age-encryption.org/")), json.Unmarshal(data, &index) == nil && index.Encrypted:
		return fmt.Errorf("%w: the manifest that would name the key is missing or damaged", ErrKeyNeeded)
	case locations.IsDamage(err), errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}

// Update takes the cluster's newest backup into account, if that is not nil, and returns the key.
func (k *Keyring) Update(newest *backup.Manifest) (backup.Recipients, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.adoptClusterKeys(); err != nil {
		return k.Key, err
	}
	switch {
	case newest == nil || k.seen != nil && (newest.ID == k.seen.ID || newest.Precedes(k.seen)):
		return k.Key, nil
	case newest.ToKey == k.Key.ToKey:
	case newest.ToKey == "":
		k.note("warning: backup %s is not encrypted; changes are still encrypted for %s", newest.ID, backup.DescribeKeys(k.Key.ToKey))
	case k.Explicit:
		return k.Key, &KeyConflictError{newest}
	default:
		key, err := backup.ParseRecipients(newest.ToKey)
		if err != nil {
			return k.Key, fmt.Errorf("backup %s: %w", newest.ID, err)
		}
		k.Key = key
		k.note("changes are now encrypted for %s, like backup %s", backup.DescribeKeys(key.ToKey), newest.ID)
	}
	k.seen = new(*newest) // a catalog may go on correcting its own
	return k.Key, nil
}
