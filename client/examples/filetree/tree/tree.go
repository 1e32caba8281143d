package tree

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/ringfort/ringfort/client"
)

// A tree refuses a change with one of these errors, or with [fs.ErrExist], [fs.ErrNotExist] or
// [fs.ErrInvalid].
var (
	ErrNotEmpty = errors.New("directory not empty")
	ErrQuota    = errors.New("quota exceeded")
)

// NoQuota is the quota of a directory that can hold any number of entries.
const NoQuota = 0

// Tree is a file tree. Any number of goroutines and processes can use it at once.
type Tree struct {
	client *client.Client
	prefix string
}

// New returns the tree whose keys begin with prefix. A hash tag, as in "{files}/", keeps the tree
// in one shard, which makes each call cheaper. Without one, the tree spreads over all shards.
func New(c *client.Client, prefix string) *Tree { return &Tree{c, prefix} }

// Mkdir creates a directory. The quota limits the files and directories below it, at any depth.
// Each new entry counts them again, so it suits small directories.
func (t *Tree) Mkdir(ctx context.Context, dir string, quota int) error {
	if !valid(dir) || !isDir(dir) || quota < 0 {
		return fs.ErrInvalid
	}
	return t.create(ctx, dir, []byte(strconv.Itoa(quota)))
}

// Create creates a file.
func (t *Tree) Create(ctx context.Context, file string, data []byte) error {
	if !valid(file) || isDir(file) {
		return fs.ErrInvalid
	}
	return t.create(ctx, file, data)
}

func (t *Tree) create(ctx context.Context, path string, value []byte) error {
	return t.client.Update(ctx, func(tx *client.Tx) error {
		parents, err := t.checkNew(tx, path)
		if err != nil {
			return err
		}
		tx.Put(t.prefix+path, value)
		return checkQuotas(tx, parents)
	})
}

// Remove removes a file or an empty directory.
func (t *Tree) Remove(ctx context.Context, path string) error {
	if !valid(path) {
		return fs.ErrInvalid
	}
	return t.client.Update(ctx, func(tx *client.Tx) error {
		// The transaction depends only on the part that it reads: the entry and its first child.
		// If there is no child, one that appears before the commit makes this function run again.
		switch items, err := scan(tx, t.subtree(path), client.KeysOnly(), client.Limit(2)); {
		case err != nil:
			return err
		case len(items) == 0:
			return fs.ErrNotExist
		case len(items) > 1:
			return ErrNotEmpty
		}
		tx.Delete(t.prefix + path)
		return nil
	})
}

// Rename moves a file, or a directory with everything below it, to a path that does not exist.
// It fails with [client.ErrTooLarge] if the subtree does not fit in a transaction.
func (t *Tree) Rename(ctx context.Context, from, to string) error {
	if !valid(from) || !valid(to) || isDir(from) != isDir(to) || isDir(from) && strings.HasPrefix(to, from) {
		return fs.ErrInvalid
	}
	return t.client.Update(ctx, func(tx *client.Tx) error {
		parents, err := t.checkNew(tx, to)
		if err != nil {
			return err
		}
		items, err := scan(tx, t.subtree(from))
		if err != nil {
			return err
		}
		if len(items) == 0 {
			return fs.ErrNotExist
		}
		for _, item := range items {
			tx.Delete(item.Key)
			tx.Put(t.prefix+to+strings.TrimPrefix(item.Key, t.prefix+from), item.Value)
		}
		return checkQuotas(tx, parents)
	})
}

// checkNew checks that path is unused, and returns the directories above it. Because the
// transaction has read them, it cannot commit after one of them is removed or renamed.
func (t *Tree) checkNew(tx *client.Tx, path string) (parents []client.Item, err error) {
	keys := []string{t.prefix + path}
	for i, c := range strings.TrimSuffix(path, "/") {
		if c == '/' {
			keys = append(keys, t.prefix+path[:i+1])
		}
	}
	results, err := tx.GetMany(keys...)
	if err != nil {
		return nil, err
	}
	if results[0].Err == nil {
		return nil, fs.ErrExist
	}
	for _, parent := range results[1:] {
		if parent.Err != nil {
			return nil, fs.ErrNotExist
		}
		parents = append(parents, parent.Item)
	}
	return parents, nil
}

// checkQuotas counts the entries below each directory that has a quota. A scan sees the
// transaction's own writes, so this checks the tree as the commit would leave it.
func checkQuotas(tx *client.Tx, dirs []client.Item) error {
	for _, dir := range dirs {
		quota, err := strconv.Atoi(string(dir.Value))
		if err != nil {
			return fmt.Errorf("read the quota of %s: %w", dir.Key, err)
		}
		if quota == NoQuota {
			continue
		}
		below, err := scan(tx, client.Prefix(dir.Key).After(dir.Key), client.KeysOnly())
		if err != nil {
			return err
		}
		if len(below) > quota {
			return ErrQuota
		}
	}
	return nil
}

// scan reads a range through the transaction. Client.Scan would not protect it until the commit.
func scan(tx *client.Tx, keys client.Keys, opts ...client.ScanOption) (items []client.Item, err error) {
	for item, err := range tx.Scan(keys, opts...) {
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	return items, nil
}

// subtree selects an entry and everything below it.
func (t *Tree) subtree(path string) client.Keys {
	if isDir(path) {
		return client.Prefix(t.prefix + path)
	}
	return client.Key(t.prefix + path)
}

func isDir(path string) bool { return strings.HasSuffix(path, "/") }

func valid(path string) bool {
	name := strings.TrimSuffix(path, "/")
	return name != "." && fs.ValidPath(name)
}
