package config

import (
	"fmt"
	"time"
)

// This file has the settings whose default is auto, because no number would mean the same.

// Auto is the value of MaxLogBytes, FlushInterval, SplitBytes, SplitLoad, SnapshotRate or VerifyRate that
// lets the node choose.
const Auto = -1

// The values from which auto begins.
const (
	autoSplitBytes    = int64(64 << 30)
	autoSplitLoad     = 10000
	autoSnapshotRate  = 64 << 20
	autoVerifyRate    = 16 << 20
	maxAutoVerifyRate = 128 << 20
)

// SnapshotLimit returns the bytes per second of snapshots, and whether repairs may exceed them.
func (c *Config) SnapshotLimit() (bytesPerSecond int64, elastic bool) {
	if c.SnapshotRate == Auto {
		return autoSnapshotRate, true
	}
	return c.SnapshotRate, false
}

// SplitBytesLimit returns the size above which a shard is split, and whether a cluster's only shard may be larger.
func (c *Config) SplitBytesLimit() (bytes int64, auto bool) {
	if c.SplitBytes == Auto {
		return autoSplitBytes, true
	}
	return c.SplitBytes, false
}

// SplitLoadLimit returns the keys per second above which a shard is split, and whether its leader must be
// busy too.
func (c *Config) SplitLoadLimit() (keysPerSecond int, ifBusy bool) {
	if c.SplitLoad == Auto {
		return autoSplitLoad, true
	}
	return c.SplitLoad, false
}

// VerifyRates returns the bytes per second of background verification, and how far the cluster may raise
// them to finish within VerifyInterval.
func (c *Config) VerifyRates() (least, most int64) {
	if c.VerifyRate == Auto {
		return autoVerifyRate, maxAutoVerifyRate
	}
	return c.VerifyRate, c.VerifyRate
}

// autoCacheSize is only a sixteenth of the memory, because the garbage collector may double it and the
// kernel caches the same files.
func autoCacheSize(memory uint64) uint64 { return max(memory/16, 128<<20) }

// autoClientMemory gives clients half of what exceeds the 1 GiB that a node needs. More would let them take
// a small node beyond its memory.
func autoClientMemory(memory uint64) uint64 {
	const least, most = 64 << 20, 512 << 20
	if memory == 0 {
		return most
	}
	return min(max((max(memory, 1<<30)-1<<30)/2, least), most)
}

// sizedFor replaces auto with a size, if that depends only on the memory, which is 0 if it is unknown.
func (s setting) sizedFor(memory uint64, value string) string {
	if value != "auto" || s.autoSize == nil {
		return value
	}
	return fmt.Sprintf("%dMiB", s.autoSize(memory)>>20)
}

// orAuto takes auto, or what another kind of setting takes.
func orAuto[T int | int64 | time.Duration](kind func(func(*Config) *T) func(*Config, string) error, field func(*Config) *T) func(*Config, string) error {
	return func(c *Config, v string) error {
		if v == "auto" {
			*field(c) = Auto
			return nil
		}
		if err := kind(field)(c, v); err != nil {
			return err
		}
		if *field(c) == Auto {
			return fmt.Errorf("%q is negative", v)
		}
		return nil
	}
}

func isAuto(value any) bool { return value == int(Auto) || value == int64(Auto) }
