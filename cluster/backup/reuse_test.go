package backup_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cluster/backup/writing"
	"github.com/ringfort/ringfort/internal/kverr"
)

// corruptFirstPack changes a byte of a pack with records, and returns its name.
func (c *crew) corruptFirstPack(m *backup.Manifest) string {
	name := m.Packs()[0].Name()
	if m.Indexed() {
		name = c.storage.inSlots()[0]
	}
	c.storage.all[path.Dir(name)][name].data[9] ^= 1
	return name
}

func TestBS12_ACorruptPackIsNotReused(t *testing.T) {
	for _, kind := range []string{"plain", "salted", "encrypted"} {
		for _, writers := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,writers=%v", kind, writers), func(t *testing.T) {
				inBothFormats(t, 2, func(c *crew) {
					//lint:ignore SA1019 Users have X25519 keys, which must keep working.
					key, _ := age.GenerateX25519Identity()
					if kind == "encrypted" {
						c.options.ToKey = key.Recipient().String()
					}
					if !writers {
						c.options.Writers = nil
					}
					c.options.Scheduled = kind == "salted"
					older := c.backUp(c.storage, key)
					name := c.corruptFirstPack(older.Manifest)
					if c.options.Scheduled {
						time.Sleep(writing.TrustedFor)
					}
					var named atomic.Bool
					c.options.Note = func(format string, args ...any) {
						named.CompareAndSwap(false, strings.Contains(fmt.Sprintf(format, args...), name))
					}
					c.backUp(c.storage, key)
					if !named.Load() {
						c.Errorf("no warning names %s", name)
					}
					// Encryption never gives the same bytes again.
					if err := older.Verify(c.Context(), c.storage, true, func(int) {}); err != nil && kind != "encrypted" {
						c.Errorf("the older backup is still damaged: %v", err)
					}
				})
			})
		}
	}
}

// metered counts the bytes of the packs with records that are read from a storage.
type metered struct {
	locations.Storage
	read *atomic.Int64
}

func (m metered) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := m.Storage.Get(ctx, name)
	if isIndex := len(data) > 0 && data[0] == '{'; strings.Contains(name, locations.PackPrefix) && !isIndex {
		m.read.Add(int64(len(data)))
	}
	return data, err
}

// Each backup has a new coordinator, as far as Create knows, so the count also holds across takeovers.
func TestBS12_AScheduleReadsOneBackupADay(t *testing.T) {
	const day = 24 * time.Hour
	for _, schedule := range []struct{ every, keep time.Duration }{{3 * time.Hour, 0}, {day, 2 * day}} {
		inBothFormats(t, 2, func(c *crew) {
			location := metered{c.storage, new(atomic.Int64)}
			c.options.Scheduled = true
			for _, m := range c.members {
				m.sees = location
			}
			_ = c.Put(c.Context(), "{0}changing", []byte("first"), restores.Expiry{}) // it never fails
			made, began := c.create(c.T, location, c.options), time.Now()
			for days := 1; days <= 4; days++ {
				for time.Since(began) < time.Duration(days)*day {
					time.Sleep(schedule.every)
					_ = c.Put(c.Context(), "{0}changing", fmt.Append(nil, "day ", days), restores.Expiry{})
					made = c.create(c.T, location, c.options)
					if schedule.keep == 0 || made.Indexed() { // a pruning reads each changed slot whole
						continue
					}
					if _, err := backup.Expire(c.Context(), location, c.id, schedule.keep, time.Now(), false); err != nil {
						c.Fatal(err)
					}
				}
				var stored int64
				for _, p := range made.Packs() {
					stored += cmp.Or(p.Listed, p.Bytes)
				}
				if read := location.read.Swap(0); read > stored || read < stored*8/10 {
					c.Errorf("every %v, day %d: %d bytes were read, and a backup has %d", schedule.every, days, read, stored)
				}
			}
		})
	}
}

func TestAnUnchangedShardIsCheckedByItsOwnNode(t *testing.T) {
	withCrew(t, 2, false, func(c *crew) {
		c.options.NoEncryption = true // otherwise the coordinator reads a pack to tell
		c.backUp(c.storage)
		coordinator, pages := metered{c.storage, new(atomic.Int64)}, c.reads
		c.create(c.T, coordinator, c.options)
		if read := coordinator.read.Load(); read > 0 || c.reads != pages {
			c.Errorf("the coordinator has read %d bytes of packs, and the nodes %d pages", read, c.reads-pages)
		}
	})
}

func TestABackupAfterALostSnapshotReusesItsPacks(t *testing.T) {
	withCrew(t, 2, false, func(c *crew) {
		c.fill(rand.New(rand.NewPCG(3, 4)), 100<<10)
		c.options.Scheduled = true // its packs are the hardest to recognize
		var restarted atomic.Bool
		c.options.Note = func(format string, _ ...any) {
			restarted.CompareAndSwap(false, strings.Contains(format, "new snapshot"))
		}
		c.fail = func(of *adminv1.CutShard) error {
			if of.GetShard() == 5 && !restarted.Load() {
				return kverr.Unavailable
			}
			return nil
		}
		made := c.backUp(c.storage)
		if packs := len(c.storage.all["packs"]); !restarted.Load() || packs != len(made.Packs()) {
			c.Errorf("the location has %d packs, and the backup needs %d", packs, len(made.Packs()))
		}
	})
}
