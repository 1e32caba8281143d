package health

import (
	"fmt"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// LastSplit is the latest split that the cluster has made by itself.
type LastSplit struct {
	Time   time.Time `json:"time"`
	Shard  uint64    `json:"shard"`
	Reason string    `json:"reason"`
}

func lastSplitOf(pb *adminv1.LastSplit) *LastSplit {
	if pb == nil {
		return nil
	}
	return &LastSplit{Time: time.UnixMicro(int64(pb.GetUnixUs())).UTC(), Shard: pb.GetShard(), Reason: pb.GetReason()}
}

// String completes the phrase "last split:".
func (s *LastSplit) String() string {
	return fmt.Sprintf("shard %d at %s, because %s", s.Shard, s.Time.Format(time.RFC3339), s.Reason)
}
