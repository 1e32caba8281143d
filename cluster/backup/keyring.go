package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
)

// ErrKeyNeeded means that a backup would be unencrypted among encrypted data, and has no key to
// inherit. Another cluster's key is not reused, because the owner of this one may not have it.
var ErrKeyNeeded = errors.New("the location holds encrypted data, and no key was given")

// KeyConflictError means that a backup has replaced the encryption that Follow was told to use.
type KeyConflictError struct{ Backup *Manifest }

func (e *KeyConflictError) Error() string {
	return fmt.Sprintf("the encryption key has changed: the newest backup, %s, is encrypted for %s", e.Backup.ID, DescribeKeys(e.Backup.ToKey))
}

// keyring decides which key new data is encrypted for. Unless the user chose one, that is the key
// of the cluster's newest backup, or else the cluster's own. It never drops encryption. Safe for concurrent use.
type keyring struct {
	explicit bool
	cluster  func() string // as in Options
	note     func(format string, args ...any)

	mu   sync.Mutex
	key  recipients
	seen *Manifest // the newest backup that key takes into account
}

// newKeyring chooses the initial key. fallback is used if neither options nor backups name one.
func newKeyring(ctx context.Context, in Storage, o Options, p precedent, fallback string) (k *keyring, err error) {
	k = &keyring{explicit: o.ToKey != "" || o.NoEncryption, cluster: o.ClusterKeys, note: o.note, seen: p.newest}
	if p.damaged != nil && !k.explicit {
		o.note("warning: the encryption key of a newer backup is unknown and will not be used: %v", p.damaged)
	}
	switch {
	case k.explicit:
	case p.newest != nil && p.newest.ToKey != "":
		o.ToKey = p.newest.ToKey
		o.note("encrypting for %s, like the newest backup", DescribeKeys(o.ToKey))
	case fallback != "":
		o.ToKey = fallback
		o.note("encrypting for %s, like the changes recorded before", DescribeKeys(o.ToKey))
	case k.clusterKeys() != "":
		return k, k.adoptClusterKeys()
	case p.newest == nil && p.other != nil && p.other.ToKey != "":
		return nil, fmt.Errorf("%w: the key of another cluster's backups is not inherited", ErrKeyNeeded)
	case p.damaged != nil, p.newest == nil && p.other == nil:
		if err := checkUnencrypted(ctx, in); err != nil {
			return nil, err
		}
	case o.Scheduled: // the warning below would cost each of its backups the download of a pack
	case p.other == nil || p.other.ToKey == "":
		// Not an error: the pack may belong to another cluster, or to a Follow that still encrypts.
		if err := checkUnencrypted(ctx, in); errors.Is(err, ErrKeyNeeded) {
			o.note("warning: not encrypting, like the newest backup, although the newest pack is encrypted; " +
				"if an encrypted backup was lost, pass --to-key, and otherwise --no-encryption")
		} else if err != nil {
			o.note("warning: not encrypting, like the newest backup; cannot tell whether later data is encrypted: %v", err)
		}
	}
	k.key, err = parseRecipients(o.ToKey)
	return k, err
}

func (k *keyring) clusterKeys() string {
	if k.cluster == nil {
		return ""
	}
	return k.cluster()
}

// adoptClusterKeys begins to encrypt as soon as the cluster has keys, as it has from the start of a restore.
func (k *keyring) adoptClusterKeys() (err error) {
	if k.explicit || k.key.encrypts() {
		return nil
	}
	if k.key, err = parseRecipients(k.clusterKeys()); err != nil {
		return fmt.Errorf("the cluster's backup keys: %w", err)
	}
	if k.key.encrypts() {
		k.note("encrypting for the cluster's keys, %s", DescribeKeys(k.key.toKey))
	}
	return nil
}

// checkUnencrypted returns ErrKeyNeeded if the newest pack is encrypted. That is the only evidence
// left when the manifest that named the key is lost or damaged.
func checkUnencrypted(ctx context.Context, in Storage) error {
	packs, err := listOwn(ctx, in, packPrefix)
	packs = slices.DeleteFunc(packs, func(o Object) bool { return o.Bytes == 0 || o.Archived }) // receipts are empty
	if err != nil || len(packs) == 0 {
		return err
	}
	data, err := in.Get(ctx, slices.MaxFunc(packs, func(a, b Object) int { return a.Modified.Compare(b.Modified) }).Name)
	var index slotIndex
	switch {
	case bytes.HasPrefix(data, []byte("age-encryption.org/")), json.Unmarshal(data, &index) == nil && index.Encrypted:
		return fmt.Errorf("%w: the manifest that would name the key is missing or damaged", ErrKeyNeeded)
	case isDamage(err), errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}

// update takes the cluster's newest backup into account, if that is not nil, and returns the key.
func (k *keyring) update(newest *Manifest) (recipients, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := k.adoptClusterKeys(); err != nil {
		return k.key, err
	}
	switch {
	case newest == nil || k.seen != nil && (newest.ID == k.seen.ID || newest.precedes(k.seen)):
		return k.key, nil
	case newest.ToKey == k.key.toKey:
	case newest.ToKey == "":
		k.note("warning: backup %s is not encrypted; changes are still encrypted for %s", newest.ID, DescribeKeys(k.key.toKey))
	case k.explicit:
		return k.key, &KeyConflictError{newest}
	default:
		key, err := parseRecipients(newest.ToKey)
		if err != nil {
			return k.key, fmt.Errorf("backup %s: %w", newest.ID, err)
		}
		k.key = key
		k.note("changes are now encrypted for %s, like backup %s", DescribeKeys(key.toKey), newest.ID)
	}
	k.seen = new(*newest) // a catalog may go on correcting its own
	return k.key, nil
}
