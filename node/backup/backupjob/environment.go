package backupjob

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// EnvToKey names the variable with the age public keys to encrypt for, separated by commas.
const EnvToKey = "RINGFORT_BACKUP_TO_KEY"

// EnvKeyFile names the variable with the file of private keys that a standby decrypts with.
const EnvKeyFile = "RINGFORT_BACKUP_KEY_FILE"

const (
	// A listing may have one object for each memoryPerObject of the node's memory. A backup and an
	// audit of the changes each keep some hundred bytes per object.
	memoryPerObject = 8 << 10
	minListed       = 100_000
)

// Environment is what a node's operator provides for backups. None of it is stored.
type Environment struct {
	// Open returns a location without accessing it. If it is nil, the node cannot run backups.
	Open func(location string) (locations.Storage, error)
	// ToKey is the value of EnvToKey.
	ToKey string
	// KeyFile is the value of EnvKeyFile.
	KeyFile string

	openSource func(string) (locations.Storage, error) // a promoted cluster uses two locations
	maxListed  int
}

// OpenSource returns a location to read, with the private keys that the key file holds now.
func (e Environment) OpenSource(location string) (from locations.Storage, keys backup.Keys, err error) {
	if e.KeyFile != "" {
		if keys, err = backup.ReadKeys(e.KeyFile); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", EnvKeyFile, err)
		}
	}
	if e.openSource != nil {
		e.Open = e.openSource
	}
	from, err = e.Location(location)
	return from, keys, err
}

// Location returns a location without accessing it.
func (e Environment) Location(location string) (locations.Storage, error) {
	if e.Open == nil {
		return nil, errors.New("this node has no access to backup locations")
	}
	return e.Open(location)
}

// ProcessEnvironment returns the environment of a real node, which may use memory bytes.
func ProcessEnvironment(getenv func(string) string, memory uint64) Environment {
	l := &opener{getenv: getenv, maxListed: max(minListed, int(memory/memoryPerObject))}
	source := &opener{getenv: getenv, maxListed: l.maxListed}
	return Environment{Open: l.open, openSource: source.open, ToKey: strings.TrimSpace(getenv(EnvToKey)), KeyFile: getenv(EnvKeyFile), maxListed: l.maxListed}
}

// maxOpenLocations allows for the schedule, a request, and the earlier locations that a primary watches.
const maxOpenLocations = 2 + MaxWatched

// opener remembers the latest locations, and with them connections, credentials and blocked threads.
type opener struct {
	getenv    func(string) string
	maxListed int

	mu     sync.Mutex
	latest []openLocation // the most recently used is last
}

type openLocation struct {
	name    string
	storage locations.Storage
}

func (l *opener) open(name string) (_ locations.Storage, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	used := openLocation{name: name}
	if i := slices.IndexFunc(l.latest, func(o openLocation) bool { return o.name == name }); i >= 0 {
		used = l.latest[i]
		l.latest = slices.Delete(l.latest, i, i+1)
	} else if used.storage, err = l.connect(name); err != nil {
		return nil, err
	}
	l.latest = append(l.latest, used)
	l.latest = l.latest[max(0, len(l.latest)-maxOpenLocations):]
	return used.storage, nil
}

func (l *opener) connect(name string) (locations.Storage, error) {
	switch {
	case strings.HasPrefix(name, locations.S3Scheme):
		bucket, err := locations.OpenS3(name, l.getenv, nil)
		if err != nil {
			return nil, fmt.Errorf("in the environment of kvnode: %w", err)
		}
		return limited{bucket, l.maxListed}, nil
	case filepath.IsAbs(name):
		dir := newDirectory(name, readMountTable)
		return mounted{guarded{limited{locations.Dir(name), l.maxListed}, dir.guard}, dir}, nil
	}
	return nil, errors.New("the path is not absolute on this node's operating system")
}
