package statedb

import (
	"bytes"
	"fmt"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/dbevents"
)

// BenchmarkRankIndex measures the storage work for a job that passes through a backlog, without the rank
// index (Rules4) and with it.
func BenchmarkRankIndex(b *testing.B) {
	const backlog = 100_000
	for _, queue := range []struct {
		name, add, take string
		delays          int // how far from the end a job may be inserted
	}{
		{"list", "rpush %d:%d", "lpop", 1},
		{"sorted", "zadd %d %d", "zpopmin", 1},
		{"random-delays", "zadd %d %d", "zpopmin", backlog},
	} {
		for _, rules := range []collection.Rules{collection.Rules4, collection.NewestRules} {
			b.Run(fmt.Sprint(queue.name, "/rules=", rules), func(b *testing.B) {
				run, jobs := openCollection(b, rules), 0
				add := func() {
					jobs++
					run(fmt.Sprintf(queue.add, jobs+jobs*7919%queue.delays, jobs))
				}
				for range backlog {
					add()
				}
				for b.Loop() {
					add()
					run(queue.take)
				}
			})
		}
	}
}

// openCollection returns a function that runs a command on a collection, and commits it.
func openCollection(b *testing.B, rules collection.Rules) func(line string) {
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	cache, files := pebble.NewCache(256<<20), pebble.NewFileCache(1, 100)
	b.Cleanup(cache.Unref)
	b.Cleanup(files.Unref)
	db, err := Open(Options{
		FS: vfs.NewMem(), Dir: "state", Cache: cache, Tables: files, MemTableBytes: 32 << 20, Logger: slog.New(slog.DiscardHandler),
		Events: new(dbevents.Counter), Fatal: must, Flushed: func() {},
	})
	must(err)
	b.Cleanup(func() { must(db.Close()) })
	var head collection.Head
	return func(line string) {
		words, batch := bytes.Fields([]byte(line)), db.NewBatch()
		c, cmd := collection.Open(head, batch), collection.NewCommand(string(words[0]), words[1:]...)
		cmd.Rules = rules
		_, _, err := c.Run(cmd, 1, new(collection.Cost))
		must(err)
		for rec := range c.Written() {
			if rec.Deleted {
				must(batch.Delete(rec.Key))
			} else {
				must(batch.Set(rec.Key, rec.Value))
			}
		}
		head = c.Head()
		must(batch.Set([]byte("head"), head.Encode()))
		must(batch.Commit())
		must(batch.Close())
	}
}
