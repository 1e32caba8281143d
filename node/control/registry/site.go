package registry

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/shardmap"
)

const siteKey = "site"

// SiteKey is the key of the cluster's role.
func SiteKey() []byte { return []byte(siteKey) }

// SiteEntry stores the cluster's role. The version of the entry becomes its epoch.
func SiteEntry(s shardmap.Site) Entry {
	s.Epoch = 0
	return encode(siteKey, wire.SiteToProto(s))
}

// SiteOf is the inverse of SiteEntry. The version of a missing entry is 0.
func SiteOf(value []byte, version uint64) (shardmap.Site, error) {
	if version == 0 {
		return shardmap.Site{}, nil
	}
	var pb kvv1.Site
	err := decode(siteKey, value, &pb)
	pb.Epoch = version
	return wire.SiteFromProto(&pb), err
}

// StandbyKey is the key of a standby's progress. The map does not depend on it.
func StandbyKey() []byte { return []byte("standby") }
