package feature

import (
	"fmt"

	"github.com/ringfort/ringfort/internal/kverr"
)

// A Feature is something that a cluster may do only from a certain cluster version on.
type Feature struct {
	Level int    // the first cluster version that has it
	Name  string // completes the phrase "is required for"
	page  string // where the manual describes it, relative to docs
}

// all holds the rows of the table in their order.
var all []Feature

func row(level int, name, page string) Feature {
	f := Feature{Level: level, Name: name, page: page}
	all = append(all, f)
	return f
}

// AddedAt returns the features that are new in a cluster version.
func AddedAt(level int) []Feature {
	var added []Feature
	for _, f := range all {
		if f.Level == level {
			added = append(added, f)
		}
	}
	return added
}

// EnabledAt reports whether a cluster at the given version has the feature.
func (f Feature) EnabledAt(level int) bool { return level >= f.Level }

// Requirement says which cluster version the feature needs, and how to get there.
func (f Feature) Requirement() string {
	return fmt.Sprintf("cluster version %d is required for %s: finish the upgrade first with kvctl cluster upgrade finish",
		f.Level, f.Name)
}

// Refusal returns the requirement as an error. The caller chooses the kind, because it decides
// whether clients retry or fall back.
func (f Feature) Refusal(kind kverr.Kind) error {
	return kverr.New(kind, "%s", f.Requirement())
}

// Require returns a Conflict if a cluster at the given version does not have the feature.
func (f Feature) Require(level int) error {
	if !f.EnabledAt(level) {
		return f.Refusal(kverr.Conflict)
	}
	return nil
}
