package wire

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// SiteToProto returns the message of a site, or nil for the zero value.
func SiteToProto(s shardmap.Site) *kvv1.Site {
	if s == (shardmap.Site{}) {
		return nil
	}
	return &kvv1.Site{Role: string(s.Role), Epoch: s.Epoch, Source: s.Source, Successor: s.Successor}
}

// SiteFromProto is the inverse of SiteToProto.
func SiteFromProto(pb *kvv1.Site) shardmap.Site {
	return shardmap.Site{Role: shardmap.SiteRole(pb.GetRole()), Epoch: pb.GetEpoch(), Source: pb.GetSource(), Successor: pb.GetSuccessor()}
}
