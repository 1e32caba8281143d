package catalog

import (
	"bytes"
	"maps"
	"slices"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Copies are the newest shard map and access table that any surviving node has.
type Copies struct {
	Map    *shardmap.Map
	Access *peerv1.VersionedAccess // nil if no node has one
}

// missedWrites returns the writes that bring the settings and the access table of the local replica up to
// date with the copies (RC5). An entry that is newer than its copy stays.
func (c Catalog) missedWrites(newest Copies) (ops []state.Op, _ error) {
	missed := make(map[string][]byte)
	for name, value := range newest.Map.Settings() {
		entry := registry.SettingEntry(name, value)
		missed[string(entry.Key)] = entry.Value
	}
	if newest.Access.GetVersion() > 0 {
		missed[string(registry.AccessKey())] = registry.AccessEntry(newest.Access.GetTable()).Value
	}
	err := c.Scan(func(key, value []byte, version uint64) error {
		copied := newest.Map.Epoch()
		if bytes.Equal(key, registry.AccessKey()) {
			copied = newest.Access.GetVersion()
		} else if !registry.IsSetting(key) {
			return nil
		}
		wanted := missed[string(key)] // a setting that the map lacks was reset
		missed[string(key)] = wanted
		if version >= copied || bytes.Equal(value, wanted) {
			delete(missed, string(key))
		}
		return nil
	})
	for _, key := range slices.Sorted(maps.Keys(missed)) {
		ops = append(ops, state.Op{Kind: state.OpPut, Key: []byte(key), Value: missed[key]})
	}
	return ops, err
}
