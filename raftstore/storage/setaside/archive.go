package setaside

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/bounded"
	"github.com/ringfort/ringfort/internal/durable"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/storage/pebblefix"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	archiveDir          = "set-aside"
	stateDir            = "state"
	descriptionFile     = "replica.json"
	maxDescriptionBytes = 1 << 20
	maxOpenFiles        = 100
)

// Replica describes a replica that was set aside. Its JSON form is stored.
type Replica struct {
	ID      shardmap.ReplicaID `json:"replica"`
	Shard   shardmap.ShardID   `json:"shard"`
	Slots   shardmap.Arc       `json:"slots"`
	Time    time.Time          `json:"time"`
	Reason  string             `json:"reason"`
	Bytes   uint64             `json:"bytes"`   // of its files
	Version uint64             `json:"version"` // of its last write
	// Warnings say why the keys may lack some of the replica's writes.
	Warnings []string `json:"warnings,omitempty"`
}

// Options configure an Archive. Room and Fatal are needed only by Save.
type Options struct {
	FS       vfs.FS
	StoreDir string
	Logger   *slog.Logger
	// ReadOnly makes Open leave unfinished replicas alone, which a running node may be writing.
	ReadOnly bool
	// Room reports whether the disk can take so many more bytes.
	Room func(bytes uint64) bool
	// Fatal is called when Pebble cannot continue after a failure of the disk.
	Fatal func(error)
}

// Archive holds the set-aside replicas of one node. It is safe for concurrent use, except that calls
// of Save must not overlap.
type Archive struct {
	o Options

	mu       sync.Mutex
	replicas map[shardmap.ReplicaID]Replica
	inUse    map[shardmap.ReplicaID]bool
}

// Open finds the replicas in a store's directory.
func Open(o Options) (*Archive, error) {
	a := &Archive{o: o, replicas: make(map[shardmap.ReplicaID]Replica), inUse: make(map[shardmap.ReplicaID]bool)}
	names, err := o.FS.List(o.FS.PathJoin(o.StoreDir, archiveDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list the set-aside replicas: %w", err)
	}
	for _, name := range names {
		number, err := strconv.ParseUint(name, 10, 64)
		if err != nil {
			continue // somebody else's file
		}
		id := shardmap.ReplicaID(number)
		r, err := a.readDescription(id)
		switch {
		case errors.Is(err, fs.ErrNotExist) && o.ReadOnly:
		case errors.Is(err, fs.ErrNotExist):
			if err := o.FS.RemoveAll(a.path(id, "")); err != nil {
				return nil, fmt.Errorf("delete an unfinished set-aside replica: %w", err)
			}
		case err != nil: // This must neither stop the node nor cost the data.
			a.replicas[id] = Replica{ID: id, Reason: fmt.Sprintf("%s is unreadable: %v", a.path(id, descriptionFile), err)}
		default:
			a.replicas[id] = r
		}
	}
	return a, nil
}

func (a *Archive) path(id shardmap.ReplicaID, name string) string {
	return a.o.FS.PathJoin(a.o.StoreDir, archiveDir, strconv.FormatUint(uint64(id), 10), name)
}

func (a *Archive) readDescription(id shardmap.ReplicaID) (r Replica, err error) {
	f, err := a.o.FS.Open(a.path(id, descriptionFile))
	if err != nil {
		return r, err
	}
	defer f.Close()
	text, err := bounded.ReadAll(f, maxDescriptionBytes)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	return r, err
}

// List returns the replicas in the order of their IDs.
func (a *Archive) List() []Replica {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.SortedFunc(maps.Values(a.replicas), func(x, y Replica) int { return cmp.Compare(x.ID, y.ID) })
}

// has reports whether the archive holds an intact copy of a shard's replica.
func (a *Archive) has(shard shardmap.ShardID, id shardmap.ReplicaID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.replicas[id].Shard == shard
}

// acquire reserves a replica's directory until release is called.
func (a *Archive) acquire(id shardmap.ReplicaID) (Replica, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r, found := a.replicas[id]
	if !found {
		return r, kverr.New(kverr.Invalid, "this node has not set aside a replica %d: see kvctl shard set-aside list", id)
	}
	if a.inUse[id] {
		return r, kverr.New(kverr.Conflict, "replica %d is being exported or discarded: retry when that has finished", id)
	}
	a.inUse[id] = true
	return r, nil
}

func (a *Archive) release(id shardmap.ReplicaID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.inUse, id)
}

// Read calls read with a replica's data. It needs no disk space. A replica has one reader at a time.
func (a *Archive) Read(id shardmap.ReplicaID, read func(Replica, statedb.Reader) error) error {
	r, err := a.acquire(id)
	if err != nil {
		return err
	}
	defer a.release(id)
	if r.Shard == 0 {
		return kverr.New(kverr.Internal, "the slots of replica %d are unknown: %s", id, r.Reason)
	}
	options := a.pebbleOptions()
	options.ReadOnly = true
	db, err := pebble.Open(a.path(id, stateDir), options)
	if err != nil {
		return fmt.Errorf("open the set-aside replica %d: %w", id, err)
	}
	return errors.Join(read(r, statedb.Read(db)), db.Close())
}

// Discard deletes a replica permanently.
func (a *Archive) Discard(id shardmap.ReplicaID) error {
	r, err := a.acquire(id)
	if err != nil {
		return err
	}
	defer a.release(id)
	if err := a.remove(id); err != nil {
		return fmt.Errorf("discard the set-aside replica %d: %w", id, err)
	}
	a.o.Logger.Warn("discarded a set-aside replica", "shard", r.Shard, "replica", id)
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.replicas, id)
	return nil
}

// remove deletes a replica's directory, if it exists, so that a crash leaves no description without data.
func (a *Archive) remove(id shardmap.ReplicaID) error {
	err := a.o.FS.Remove(a.path(id, descriptionFile))
	if err == nil {
		err = durable.SyncDir(a.o.FS, a.path(id, ""))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return a.o.FS.RemoveAll(a.path(id, ""))
}

func (a *Archive) pebbleOptions() *pebble.Options {
	return &pebble.Options{
		FS:                          pebblefix.OrderManifests(a.o.FS),
		ErrorIfNotExists:            true,
		DisableWAL:                  true,
		DisableAutomaticCompactions: true, // they would replace links by copies
		DisableTableStats:           true,
		MaxOpenFiles:                maxOpenFiles,
		Logger:                      pebblefix.Logger{Log: a.o.Logger.With("db", archiveDir), Fatal: a.o.Fatal},
		// The default ends the process. The read returns the error as well.
		EventListener: &pebble.EventListener{DataCorruption: func(pebble.DataCorruptionInfo) {}},
	}
}
