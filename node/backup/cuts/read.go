package cuts

import (
	"context"

	"google.golang.org/protobuf/encoding/protowire"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/views/cut"
	"github.com/ringfort/ringfort/shardmap"
)

// cutPage bounds one answer of ReadCut. It may have one value more.
var cutPage = scan.Bounds{Items: 16 << 10, Bytes: 1 << 20, Steps: 1 << 20}

// ReadCut implements adminv1.AdminServer.
func (c *Coordinator) ReadCut(ctx context.Context, req *adminv1.ReadCutRequest) (*adminv1.ReadCutResponse, error) {
	id, err := cutID(req.GetCut())
	if err != nil {
		return nil, err
	}
	switch shardmap.ShardID(req.GetShard()) {
	case 0:
		return &adminv1.ReadCutResponse{}, c.Local.Keep(id)
	case shardmap.SystemShard: // CreateCut returns the part of it that a backup needs
		return nil, kverr.New(kverr.Invalid, "the system shard is not included in backups")
	}
	if req.GetRelease() {
		c.Local.Release(id, shardmap.ShardID(req.GetShard()))
		return &adminv1.ReadCutResponse{}, nil
	}
	spec, err := cutSpec(req)
	if err != nil {
		return nil, err
	}
	page, err := c.Local.Read(ctx, id, spec, cutPage)
	if err != nil {
		return nil, err
	}
	return cutRecords(&page), nil
}

var errOldBackup = kverr.New(kverr.Invalid, "this kvctl is too old to back up the cluster: use the kvctl of the nodes' release")

// cutRecords returns a page of a cut.
func cutRecords(page *cut.Page) *adminv1.ReadCutResponse {
	resp := &adminv1.ReadCutResponse{Done: page.Done, ShardTimeUs: page.ShardTime, Records: make([]*adminv1.CutRecord, 0, len(page.Items))}
	resp.Last = append(protowire.AppendBytes(nil, page.Last), page.Within...)
	for _, item := range page.Items {
		if item.Ephemeral { // restored, it would have no owner
			resp.EphemeralKeys++
			continue
		}
		if item.Collection {
			item.Value = item.Page
		}
		resp.Records = append(resp.Records, &adminv1.CutRecord{Key: item.Key, Value: item.Value, Version: item.Version, Expires: item.Expires, Page: item.Collection})
	}
	return resp
}

// cutSpec returns the scan that a request asks for.
func cutSpec(req *adminv1.ReadCutRequest) (spec scan.Spec, err error) {
	if max(req.GetFrom(), req.GetTo()) > shardmap.Slots {
		return spec, kverr.New(kverr.Invalid, "invalid slot range [%d,%d)", req.GetFrom(), req.GetTo())
	}
	spec.Shard = shardmap.ShardID(req.GetShard())
	spec.Slots = shardmap.Arc{From: shardmap.Slot(req.GetFrom()), To: shardmap.Slot(req.GetTo())}
	if keys := req.GetKeys(); keys != nil {
		if keys.GetDatabase() >= uint32(database.Count) {
			return spec, kverr.New(kverr.Invalid, "%d is not a database; use a number from 0 to %d", keys.GetDatabase(), database.Count-1)
		}
		spec.Database, spec.From, spec.To = new(database.Number(keys.GetDatabase())), keys.GetFrom(), keys.GetTo()
	}
	spec.After, spec.Within, err = cutPosition(req)
	return spec, err
}

// cutPosition takes apart what cutRecords has returned as the last position.
func cutPosition(req *adminv1.ReadCutRequest) (after, within []byte, _ error) {
	if !req.GetExtended() { // the reader would misunderstand collections and databases (BK4)
		return nil, nil, errOldBackup
	}
	if len(req.GetAfter()) == 0 {
		return req.GetAfter(), nil, nil
	}
	after, n := protowire.ConsumeBytes(req.GetAfter())
	if n < 0 {
		return nil, nil, kverr.New(kverr.Invalid, "after must be the last position of the previous page")
	}
	return after, req.GetAfter()[n:], nil
}
