package mutants

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Mutant is one bug.
type Mutant struct {
	Name string
	// Bug says in one sentence what goes wrong, and where the world has met it.
	Bug   string
	Edits []Edit
	// Suite names the stages that run, one after the other, until one is red.
	Suite []string
}

// Edit replaces Old, which occurs exactly once in File, by New.
type Edit struct {
	File     string // from the root of the module, with slashes
	Old, New string
}

// Apply returns the source with the edit made.
func (e *Edit) Apply(source string) (string, error) {
	if n := strings.Count(source, e.Old); n != 1 {
		return "", fmt.Errorf("%s: what the mutant replaces occurs %d times: %q", e.File, n, e.Old)
	}
	return strings.Replace(source, e.Old, e.New, 1), nil
}

// Stage is one run of `go test`.
type Stage struct {
	Name    string
	Package string   // as go test takes it
	Also    []string // further packages, which run in turn until one is red
	Args    []string // for the test binary
	// Limit is how long the tests of a package may take. A mutant that makes them take longer is
	// not caught, unless Hangs says that this is how it shows: then somebody waits
	// for ever.
	Limit time.Duration
	Hangs bool
}

// All returns every mutant, in the order of the tables.
func All() []Mutant {
	return slices.Concat(
		consensus,
		storage,
		membership,
		recovery,
		retries,
		transactions,
		ranges,
		data,
		history,
		caches,
		ports,
		namespaces,
		backups,
		permissions,
	)
}

// StageNamed returns a stage, or false.
func StageNamed(name string) (Stage, bool) {
	i := slices.IndexFunc(stages, func(s Stage) bool { return s.Name == name })
	if i < 0 {
		return Stage{}, false
	}
	return stages[i], true
}

// Sources returns the mutant's files, by their names in the edits, as they are with
// its edits made. root is the module's directory.
func (m *Mutant) Sources(root string) (map[string]string, error) {
	sources := make(map[string]string)
	for i := range m.Edits {
		e := &m.Edits[i]
		source, ok := sources[e.File]
		if !ok {
			b, err := os.ReadFile(filepath.Join(root, filepath.FromSlash(e.File)))
			if err != nil {
				return nil, fmt.Errorf("mutant %s: %w", m.Name, err)
			}
			source = string(b)
		}
		var err error
		if sources[e.File], err = e.Apply(source); err != nil {
			return nil, fmt.Errorf("mutant %s: %w", m.Name, err)
		}
	}
	return sources, nil
}
