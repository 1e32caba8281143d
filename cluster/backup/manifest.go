package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// A manifest of flatFormat names packs. One of indexedFormat names one index per slot instead,
	// and earlier releases refuse it.
	FlatFormat    = 1
	IndexedFormat = 2
	// Extension is added to the format of a manifest or segment that has collections or other databases,
	// so that earlier releases neither restore nor prune it (BK4).
	Extension = 2
	// Extension5 is added instead if it has patches that need cluster version 5.
	Extension5 = 2 * Extension
	// NamespaceExtension is added instead of any other if it has etcd namespaces.
	NamespaceExtension = 4 * Extension

	ManifestSuffix   = ".json"
	BackupTimeLayout = "20060102T150405.000Z"
	SumInName        = 16 // hexadecimal digits
)

// Manifest says what a backup is made of.
type Manifest struct {
	ID     string `json:"-"` // its object's name, without directory and suffix
	Format int    `json:"format"`
	// Time is the moment that it shows. Find and Catalog correct it if it is provably wrong.
	Time      time.Time `json:"time"`
	ClusterID string    `json:"cluster_id"`
	// ToKey lists the public keys that the backup is encrypted for, separated by commas.
	ToKey string `json:"to_key,omitempty"`
	// Ranges cover every slot once, in order.
	Ranges []Range `json:"ranges"`
	// Access is nil if the backup does not contain users and roles.
	Access *StoredAccess `json:"access,omitempty"`
	// Settings are the cluster settings by name. They hold no secrets and are not encrypted.
	Settings map[string]string `json:"settings,omitempty"`
	// Scheduled is set if the cluster's schedule made the backup, and may therefore remove it.
	Scheduled bool `json:"scheduled,omitempty"`
	// Salted is set from a cluster's first scheduled backup in a location on; see salted.
	Salted bool `json:"salted,omitempty"`
	// TimeAgreed says that Time comes from a majority of clocks, and not from a single one.
	TimeAgreed bool `json:"time_agreed,omitempty"`
	// Timeline counts how often a backup or the recording has found that the cluster had lost writes.
	// Positions of different timelines cannot be compared.
	Timeline int `json:"timeline,omitempty"`
	// Checked is the time since which every pack has been either written or compared with its checksum.
	Checked time.Time `json:"checked,omitzero"`
}

// Range is what was one shard.
type Range struct {
	From    uint32 `json:"from"` // slots [from, to)
	To      uint32 `json:"to"`
	Version uint64 `json:"version"` // the shard's last one: while that is the same, so are all keys
	Packs   []Pack `json:"packs"`   // by slot and key
	// EphemeralKeys is the number of keys that the packs leave out because they were ephemeral.
	EphemeralKeys int64 `json:"ephemeral_keys,omitempty"`
	// Extended says that the packs have collections or keys of other databases.
	Extended bool `json:"extended,omitempty"`
	// Extended5 says that some of their pages need cluster version 5.
	Extended5 bool `json:"extended5,omitempty"`
	// Namespaces says that some are of etcd namespaces.
	Namespaces bool `json:"namespaces,omitempty"`
	// LaterPages is the number of records that continue a collection.
	LaterPages int64 `json:"later_pages,omitempty"`
	// Largest bounds the sizes in the packs, so that a restore need not read them to check its target.
	Largest Sizes `json:"largest,omitzero"`
}

// Large reports whether the backup has the format for large clusters.
func (m *Manifest) Large() bool { return m.Indexed() }

func (m *Manifest) Indexed() bool {
	return BaseFormat(m.Format) == IndexedFormat
}

// Pack is an object with records, or the index of a slot, whose Records and Data are those of the packs
// that it lists.
type Pack struct {
	SHA256  string `json:"sha256"` // of the object, and its name
	Bytes   int64  `json:"bytes"`  // of the object
	Records int64  `json:"records"`
	Data    int64  `json:"data"` // bytes of keys and values
	// Of is a sum of the keys and their versions, of an encrypted or salted pack: the next backup finds by it that it
	// has the same. Values do not go into it, for short ones could be guessed.
	Of string `json:"of,omitempty"`
	// Only an index has a slot, and Listed, which is the bytes of its packs.
	Slot   uint32 `json:"slot,omitempty"`
	Listed int64  `json:"listed_bytes,omitempty"`
}

// Stored returns the bytes of the object and of those that it lists.
func (p *Pack) Stored() int64 { return p.Bytes + p.Listed }

func (p *Pack) Name() string { return locations.PackPrefix + p.SHA256 }

// HasUniqueName reports whether a backup's pack is salted or encrypted.
func (p *Pack) HasUniqueName() bool { return p.Of != "" }

// Totals are those of all packs: the records, the bytes of their keys and values, and those of the objects.
func (m *Manifest) Totals() (records, data, stored int64) {
	for _, p := range m.Packs() {
		records, data, stored = records+p.Records, data+p.Data, stored+p.Stored()
	}
	for _, r := range m.Ranges {
		records -= r.LaterPages // a collection counts once
	}
	return records, data, stored
}

// EphemeralKeys returns the number of ephemeral keys that the backup leaves out.
func (m *Manifest) EphemeralKeys() (n int64) {
	for _, r := range m.Ranges {
		n += r.EphemeralKeys
	}
	return n
}

func (m *Manifest) Packs() []Pack {
	var all []Pack
	for _, r := range m.Ranges {
		all = append(all, r.Packs...)
	}
	return all
}

func Checksum(data []byte) string {
	s := sha256.Sum256(data)
	return hex.EncodeToString(s[:])
}

// Write puts the manifest beside the others, and gives it its id.
func (m *Manifest) Write(ctx context.Context, to locations.Storage) error {
	data, err := json.MarshalIndent(m, "", " ")
	if err != nil {
		return err
	}
	if len(data) > locations.MaxManifestBytes {
		return fmt.Errorf("the manifest would exceed the limit of %d MiB and could not be read back", locations.MaxManifestBytes>>20)
	}
	m.ID = m.Time.UTC().Format(BackupTimeLayout) + "-" + Checksum(data)[:SumInName]
	return to.Put(ctx, locations.ManifestPrefix+m.ID+ManifestSuffix, data)
}

// IDs are the backups in a storage, in the order of their names.
func IDs(ctx context.Context, from locations.Storage) ([]string, error) {
	objects, err := ListOwn(ctx, from, locations.ManifestPrefix)
	var ids []string
	for _, o := range objects {
		ids = append(ids, IDOf(o.Name))
	}
	return ids, err
}

// Load reads a backup's manifest. The error is a *DamagedError if it is not as it was written.
func Load(ctx context.Context, from locations.Storage, id string) (*Manifest, error) {
	name := locations.ManifestPrefix + id + ManifestSuffix
	data, err := from.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	if !strings.HasSuffix(id, "-"+Checksum(data)[:SumInName]) {
		return nil, &locations.DamagedError{Object: name, What: "is damaged: its contents do not match the checksum in its name"}
	}
	m := &Manifest{}
	if err := json.Unmarshal(data, m); err != nil {
		return nil, &locations.DamagedError{Object: name, What: "is not a valid manifest: " + err.Error()}
	}
	if m.Format < FlatFormat || m.Format > IndexedFormat+NamespaceExtension {
		return nil, fmt.Errorf("%s has format %d, but this kvctl supports only formats up to %d: use a newer kvctl", name, m.Format, IndexedFormat+NamespaceExtension)
	}
	if err := m.Covers(); err != nil {
		return nil, &locations.DamagedError{Object: name, What: err.Error()}
	}
	m.ID = id
	return m, nil
}

// ErrNone says that there is no such backup.
var ErrNone = errors.New("backup not found")

// SeveralError says that backups are of several clusters, so that nobody knows which newest one is meant.
type SeveralError struct{ Newest []*Manifest } // one of each cluster

func (e *SeveralError) Error() string {
	var each []string
	for _, m := range e.Newest {
		each = append(each, m.ID+" of cluster "+m.ClusterID)
	}
	return fmt.Sprintf("the location has backups of %d clusters; the newest are %s", len(each), strings.Join(each, ", "))
}

// Find loads the backup whose id begins with what is given. Without that it is the newest one, and the
// error is a *SeveralError if there are backups of several clusters.
func Find(ctx context.Context, from locations.Storage, begin string) (*Manifest, error) {
	if begin == "" {
		return findNewest(ctx, from)
	}
	ids, err := IDs(ctx, from)
	if err != nil {
		return nil, err
	}
	ids = slices.DeleteFunc(ids, func(id string) bool { return !strings.HasPrefix(id, begin) })
	switch len(ids) {
	case 0:
		return nil, ErrNone
	case 1:
		return Load(ctx, from, ids[0])
	}
	return nil, fmt.Errorf("%d backup ids start with %q: %s", len(ids), begin, strings.Join(ids, ", "))
}

func findNewest(ctx context.Context, from locations.Storage) (*Manifest, error) {
	listed, err := ListOwn(ctx, from, locations.ManifestPrefix)
	if err != nil {
		return nil, err
	}
	all, err := outlines(ctx, from, listed)
	if err != nil {
		return nil, err
	}
	var newest []*Manifest // of each cluster
	for _, l := range slices.Backward(all) {
		switch m := l.Value; {
		case l.Damage != nil && len(newest) > 0: // the one that is wanted is there
		case l.Damage != nil:
			return nil, l.Damage
		case !slices.ContainsFunc(newest, func(n *Manifest) bool { return n.ClusterID == m.ClusterID }):
			newest = append(newest, m)
		}
	}
	switch len(newest) {
	case 0:
		return nil, ErrNone
	case 1:
		return newest[0].whole(ctx, from)
	}
	return nil, &SeveralError{newest}
}

// Precedes reports whether m is older than another backup of its cluster.
func (m *Manifest) Precedes(other *Manifest) bool {
	if m.Timeline != other.Timeline || m.TimeAgreed && other.TimeAgreed {
		return m.Time.Before(other.Time)
	}
	return cmp.Or(m.Position().Compare(other.Position()), m.Time.Compare(other.Time)) < 0
}

// Covers wants every slot to be in one range.
func (m *Manifest) Covers() error {
	next := uint32(0)
	for _, r := range m.Ranges {
		if r.From != next || r.To <= r.From {
			break
		}
		next = r.To
	}
	if next != shardmap.Slots {
		return fmt.Errorf("has invalid slot ranges: slot %d is missing or covered twice", next)
	}
	return nil
}

// Verify finds what of a backup is missing or has another length, and with read what has other bytes.
// done hears of the bytes that were read.
func (m *Manifest) Verify(ctx context.Context, from locations.Storage, read bool, done func(int)) error {
	return VerifyPacks(ctx, from, m.Packs(), read, done)
}

// Load reads a pack and compares its sum.
func (p *Pack) Load(ctx context.Context, from locations.Storage) ([]byte, error) {
	data, err := from.Get(ctx, p.Name())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, &locations.DamagedError{Object: p.Name(), What: "is missing"}
	case err != nil:
		return nil, fmt.Errorf("%s: %w", p.Name(), err)
	case Checksum(data) != p.SHA256:
		return nil, &locations.DamagedError{Object: p.Name(), What: "is damaged: its contents do not match the checksum in its name"}
	}
	return data, nil
}

// BaseFormat returns the format of a manifest or segment without any extension.
func BaseFormat(format int) int { return (format-1)%Extension + 1 }
