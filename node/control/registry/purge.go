package registry

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/shardmap"
)

const purgeKey = "history-purge"

// PurgeEntry records the latest purge of the change history.
func PurgeEntry(floors shardmap.PurgeFloors) Entry {
	return encode(purgeKey, &kvv1.ShardMap{Purged: wire.PurgeFloorsToProto(floors)})
}

// PurgeKey is the key of that entry.
func PurgeKey() []byte { return []byte(purgeKey) }

func purgeOf(value []byte) (shardmap.PurgeFloors, error) {
	var pb kvv1.ShardMap
	if err := decode(purgeKey, value, &pb); err != nil {
		return nil, err
	}
	return wire.PurgeFloorsFromProto(pb.GetPurged())
}
