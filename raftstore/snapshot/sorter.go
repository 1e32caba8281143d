package snapshot

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// keyOverhead is about the memory that a key in a sorter takes beyond its bytes.
const keyOverhead = 32

// sorter sorts any number of distinct keys in bounded memory, with temporary tables in a staging.
type sorter struct {
	source *Source
	in     *Incoming

	keys [][]byte
	size int
	runs []string // the paths of the tables
}

// add takes ownership of a key.
func (s *sorter) add(key []byte) error {
	s.keys = append(s.keys, key)
	if s.size += len(key) + keyOverhead; s.size < s.source.opts.FileBytes/2 {
		return nil
	}
	return s.spill()
}

func (s *sorter) spill() error {
	path := s.in.staging.path(s.in.name, fmt.Sprint("sort-", len(s.runs)))
	f, err := s.in.staging.opts.FS.Create(path, diskWrites)
	if err != nil {
		return errStaging(err)
	}
	s.runs = append(s.runs, path)
	table := sstable.NewWriter(objstorageprovider.NewFileWritable(f), s.source.tables)
	err = s.drainMemory(func(key []byte) error { return table.Set(key, nil) })
	if err = cmp.Or(err, table.Close()); err != nil {
		return errStaging(err)
	}
	return nil
}

func (s *sorter) drainMemory(fn func(key []byte) error) error {
	keys := s.keys
	s.keys, s.size = nil, 0
	slices.SortFunc(keys, bytes.Compare)
	for _, key := range keys {
		if err := fn(key); err != nil {
			return err
		}
	}
	return nil
}

// drain calls fn for all keys in order, and empties the sorter.
func (s *sorter) drain(fn func(key []byte) error) error {
	if len(s.runs) == 0 {
		return s.drainMemory(fn)
	}
	if err := s.spill(); err != nil {
		return err
	}
	fs := s.in.staging.opts.FS
	err := s.source.eachKey(fs, s.runs, fn)
	for _, path := range s.runs {
		err = cmp.Or(err, fs.Remove(path))
	}
	s.runs = nil
	return err
}

// eachKey calls fn for the keys of some tables, in merged order.
func (s *Source) eachKey(fs vfs.FS, paths []string, fn func(key []byte) error) (err error) {
	var tables [][]sstable.ReadableFile
	for _, path := range paths {
		f, failure := fs.Open(path)
		if failure != nil {
			return errStaging(failure)
		}
		defer func() { err = cmp.Or(err, f.Close()) }()
		tables = append(tables, []sstable.ReadableFile{borrowedFile{f}})
	}
	it, err := pebble.NewExternalIter(s.opts.Options, nil, tables)
	if err != nil {
		return errStaging(err)
	}
	for it.First(); it.Valid() && err == nil; it.Next() {
		err = fn(it.Key())
	}
	return errors.Join(err, it.Close())
}

// borrowedFile ignores Close, because an iterator that fails to open closes only some of its files.
type borrowedFile struct{ vfs.File }

func (borrowedFile) Close() error { return nil }
