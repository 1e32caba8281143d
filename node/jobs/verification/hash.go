package verification

import (
	"context"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/views/verify"
	"github.com/ringfort/ringfort/shardmap"
)

func verifyID(raw []byte) (state.VerifyID, error) {
	if len(raw) != len(state.VerifyID{}) {
		return state.VerifyID{}, kverr.New(kverr.Invalid, "the verification id has %d bytes, but must have %d",
			len(raw), len(state.VerifyID{}))
	}
	return state.VerifyID(raw), nil
}

// VerifyReplica implements adminv1.AdminServer.
func (v *Verifier) VerifyReplica(req *adminv1.VerifyReplicaRequest, stream grpc.ServerStreamingServer[adminv1.VerifyReplicaResponse],
) error {
	id, err := verifyID(req.GetId())
	if err != nil {
		return err
	}
	shard := shardmap.ShardID(req.GetShard())
	group, ok := v.Replicas.Group(shard)
	if !ok {
		return kverr.New(kverr.Invalid, "node %s has no replica of shard %d", v.Self.Name, shard)
	}
	slots := state.Range{From: shardmap.Slot(min(req.GetFromSlot(), uint32(shardmap.SlotEnd))), Bytes: req.GetRangeBytes()}
	wait, err := v.Verifier.ExpectRange(shard, id, slots)
	if err != nil {
		return err
	}
	defer wait.Close()
	wait.Limit(req.GetBytesPerSecond())
	say := func(stage adminv1.VerifyStage, result verify.Result) error {
		return stream.Send(&adminv1.VerifyReplicaResponse{
			Stage: stage, NodeId: string(v.Self.ID), Replica: uint64(result.Replica), Index: result.Index,
			Hash: result.Hash, Keys: result.Keys, Bytes: result.Bytes, IndexDamaged: result.IndexDamage != nil, NextSlot: uint32(result.Next), EndSlot: uint32(result.End),
		})
	}
	if err := say(adminv1.VerifyStage_VERIFY_STAGE_WAITING, verify.Result{Replica: group.Replica()}); err != nil {
		return err
	}
	for {
		select {
		case index := <-wait.Taken():
			if err := say(adminv1.VerifyStage_VERIFY_STAGE_TAKEN, verify.Result{Replica: group.Replica(), Index: index}); err != nil {
				return err
			}
		case result := <-wait.Done():
			if result.Err != nil {
				return result.Err
			}
			return say(adminv1.VerifyStage_VERIFY_STAGE_HASHED, result)
		case <-stream.Context().Done():
			return kverr.New(kverr.Deadline, "shard %d: the request ended before this replica's hash was ready", shard)
		}
	}
}

// ProposeVerify implements adminv1.AdminServer.
func (v *Verifier) ProposeVerify(ctx context.Context, req *adminv1.ProposeVerifyRequest) (*adminv1.ProposeVerifyResponse, error) {
	id, err := verifyID(req.GetId())
	if err != nil {
		return nil, err
	}
	group, ok := v.Replicas.Group(shardmap.ShardID(req.GetShard()))
	if !ok {
		return nil, kverr.New(kverr.NotLeader, "node %s has no replica of shard %d", v.Self.Name, req.GetShard())
	}
	done := make(chan error, 1)
	group.Propose(&replica.Write{
		Ops: []state.Op{{Kind: state.OpVerify, Key: id[:]}}, Deadline: catalog.Deadline(ctx),
		Done: func(results []state.Result, _ uint64, err error) {
			if err == nil && results[0].Verdict != state.Applied {
				err = kverr.New(kverr.NotLeader, "shard %d: the verification was not applied: %s", req.GetShard(), results[0].Verdict)
			}
			done <- err
		},
	})
	return &adminv1.ProposeVerifyResponse{}, <-done // the deadline bounds it
}
