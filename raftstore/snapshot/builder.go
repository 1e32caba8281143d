package snapshot

import (
	"bytes"
	"cmp"
	"context"

	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/ringfort/ringfort/internal/kverr"
)

// builder fills a staging with tables that it builds from sorted keys.
type builder struct {
	ctx    context.Context
	source *Source
	in     *Incoming
	kept   []byte // the last key of an interrupted attempt

	table *sstable.Writer // nil between tables
	pipe  *pipe
	size  int
}

// resume finds the last key in the tables that the staging has kept.
func (b *builder) resume() error {
	if len(b.in.files) == 0 {
		return nil
	}
	last := len(b.in.files) - 1
	fs, path := b.in.staging.opts.FS, b.in.staging.path(b.in.name, fileName(last))
	got, err := sumFile(fs, path, make([]byte, 64<<10))
	if err == nil && got != b.in.files[last] {
		err = kverr.New(kverr.Internal, "%s is damaged", path)
	}
	if err == nil {
		err = b.source.eachKey(fs, []string{path}, func(key []byte) error {
			b.kept = append(b.kept[:0], key...)
			return nil
		})
	}
	if err != nil {
		b.in.err = errStaging(err) // the next attempt begins without these tables
	}
	return b.in.err
}

// Set adds a key, unless an interrupted attempt has done so.
func (b *builder) Set(key, value []byte) error {
	if bytes.Compare(key, b.kept) <= 0 {
		return nil
	}
	if b.table == nil {
		b.pipe = b.source.newPipe(b.ctx, new(transfer), b.in)
		b.table, b.size = sstable.NewWriter(b.pipe, b.source.tables), 0
	}
	if err := b.table.Set(key, value); err != nil || b.pipe.failed.Load() {
		return cmp.Or(b.closeTable(), err)
	}
	if b.size += len(key) + len(value); b.size < b.source.opts.FileBytes {
		return nil
	}
	return b.endTable()
}

// closeTable ends the writer's goroutine. It prefers the cause of a failure to the writer's report.
func (b *builder) closeTable() error {
	err := b.table.Close()
	b.table = nil
	return cmp.Or(b.pipe.err, err)
}

func (b *builder) endTable() error {
	if b.table == nil {
		return nil
	}
	if err := b.closeTable(); err != nil {
		return err
	}
	return b.in.EndFile(b.pipe.bytes, b.pipe.sum.Sum64())
}

// finish completes the staging, and reads it back.
func (b *builder) finish() (Descriptor, error) {
	if err := b.endTable(); err != nil {
		return Descriptor{}, err
	}
	all := b.in.all
	if err := b.in.End(all.files, all.bytes, all.sums.Sum64()); err != nil {
		return Descriptor{}, err
	}
	return *b.in.done, b.in.Verify(b.ctx)
}

func (b *builder) abort() {
	if b.table != nil {
		_ = b.closeTable() // an unfinished table is never used
	}
	b.in.Abort()
}
