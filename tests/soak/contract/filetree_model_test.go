package contract

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/anishathalye/porcupine"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/examples/filetree/tree"
)

type treeVerb string

const (
	makeDir    treeVerb = "mkdir"
	createFile treeVerb = "create"
	removeDir  treeVerb = "remove directory"
	removeFile treeVerb = "remove file"
	renameDir  treeVerb = "rename directory"
	renameFile treeVerb = "rename file"
	listDir    treeVerb = "list"
	scanTree   treeVerb = "scan" // of all keys, which also finds orphans
)

type treeCall struct {
	verb     treeVerb
	path, to string
	number   int // the quota of a directory, the data of a file, or the size of a page
}

type treeResult struct {
	entries treeState
	refusal error // or client.ErrInDoubt
}

// treeState has the value of each path.
type treeState map[string]string

// treeModel is a tree that serves one call at a time. A call in doubt never returns, so the checker
// can place it after all others if it had no effect.
var treeModel = porcupine.Model{
	Init:  func() any { return treeState{} },
	Equal: func(a, b any) bool { return maps.Equal(a.(treeState), b.(treeState)) },
	Step: func(state, call, result any) (bool, any) {
		next, want := state.(treeState).step(call.(treeCall))
		got := result.(treeResult)
		same := errors.Is(want.refusal, got.refusal) && maps.Equal(want.entries, got.entries)
		return same || got.refusal == client.ErrInDoubt, next
	},
}

func (s treeState) step(c treeCall) (treeState, treeResult) {
	switch {
	case c.verb == scanTree:
		return s, treeResult{entries: s}
	case c.verb == listDir && !s.has(c.path):
		return s, treeResult{refusal: fs.ErrNotExist}
	case c.verb == listDir:
		return s, treeResult{entries: s.children(c.path)}
	}
	next := maps.Clone(s)
	if err := next.change(c); err != nil {
		return s, treeResult{refusal: err}
	}
	return next, treeResult{}
}

func (s treeState) change(c treeCall) error {
	creates := c.verb == makeDir || c.verb == createFile
	switch {
	case creates && s.has(c.path), s.has(c.to):
		return fs.ErrExist
	case creates:
		s[c.path] = strconv.Itoa(c.number)
	case !s.has(c.path):
		return fs.ErrNotExist
	case c.verb == renameDir, c.verb == renameFile:
		for _, p := range append(s.below(c.path), c.path) {
			s[c.to+strings.TrimPrefix(p, c.path)] = s[p]
			delete(s, p)
		}
	case len(s.below(c.path)) > 0:
		return tree.ErrNotEmpty
	default:
		delete(s, c.path)
	}
	return s.checkIntact()
}

// checkIntact looks for orphans, and then for exceeded quotas.
func (s treeState) checkIntact() error {
	for p := range s {
		if dir := parentOf(p); dir != "" && !s.has(dir) {
			return fmt.Errorf("%s is an orphan: %w", p, fs.ErrNotExist)
		}
	}
	for p, value := range s {
		quota, err := strconv.Atoi(value)
		if err != nil {
			return err
		}
		if quota != tree.NoQuota && len(s.below(p)) > quota {
			return fmt.Errorf("%s: %w", p, tree.ErrQuota)
		}
	}
	return nil
}

func (s treeState) has(p string) bool {
	_, found := s[p]
	return found
}

func (s treeState) below(dir string) []string {
	if !strings.HasSuffix(dir, "/") {
		return nil
	}
	return slices.DeleteFunc(slices.Collect(maps.Keys(s)), func(p string) bool { return p == dir || !strings.HasPrefix(p, dir) })
}

func (s treeState) children(dir string) treeState {
	children := treeState{}
	for p, value := range s {
		if strings.HasSuffix(p, "/") {
			value = "" // a listing does not show quotas
		}
		if parentOf(p) == dir {
			children[strings.TrimPrefix(p, dir)] = value
		}
	}
	return children
}

func parentOf(p string) string {
	dir, _ := path.Split(strings.TrimSuffix(p, "/"))
	return dir
}
