package leadersearch

import (
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file says what became of a forwarded request, which decides whether it may be sent again.

// Classify takes the error of a call or stream that has carried a request to another node. It returns the
// kind Unavailable if that node has served nothing, and otherwise OutcomeUnknown. A request that was never
// sent fails as Unavailable too.
func Classify(err error) error {
	err = wire.ErrorFromStatus(err, wire.MaybeSent)
	switch kverr.KindOf(err) {
	case kverr.NotInitialized, kverr.WrongCluster, kverr.Format: // another node or program has taken the address
		return kverr.New(kverr.Unavailable, "%v", err)
	case kverr.Unauthenticated, kverr.Denied: // this node was refused, not the user
		return kverr.New(kverr.Unavailable, "%v", err)
	}
	// The refusals above precede the first request of a stream. Any other error may follow one.
	return kverr.New(kverr.OutcomeUnknown, "%v", err)
}

// Unanswered returns the answer for an operation whose attempt has ended with an error of [Classify], or
// without an answer. Only a write can be in doubt.
func Unanswered(target Target, op kvv1.OperationKind, cause error) *kvv1.Answer {
	kind := kverr.OutcomeUnknown
	if kverr.KindOf(cause) == kverr.Unavailable || op == kvv1.OperationKind_OPERATION_KIND_GET {
		kind = kverr.Unavailable
	}
	return failure(target.Shard, kverr.New(kind, "node %s did not respond: %v", target.Node.Short(), cause))
}

// SuggestsAnotherLeader reports whether an attempt has had no effect, and an election or a split may be why.
func SuggestsAnotherLeader(a *kvv1.Answer) bool {
	kind := kindOf(a)
	return kind == kverr.NotLeader || kind == kverr.WrongShard || kind == kverr.Unavailable || kind == kverr.Closed
}

// Progress is what the attempts at one operation have shown.
type Progress struct {
	Index   int          // of the operation in its request
	Last    *kvv1.Answer // nil before the first attempt
	InDoubt bool         // an attempt may have been applied
}

// InDoubt reports whether any of the operations may have been applied.
func InDoubt(open []Progress) bool {
	return slices.ContainsFunc(open, func(p Progress) bool { return p.InDoubt })
}

// Note takes the answer to an attempt.
func (p *Progress) Note(a *kvv1.Answer) {
	p.Last = a
	p.InDoubt = p.InDoubt || kindOf(a) == kverr.OutcomeUnknown
}

// Final returns the answer for the client, once there will be no further attempt. Only a shard's decision
// ends a doubt, because a refusal speaks only for its own attempt.
func (p *Progress) Final(shard shardmap.ShardID) *kvv1.Answer {
	switch kind := kindOf(p.Last); {
	case kind.Decided() || kind == kverr.OutcomeUnknown:
	case p.InDoubt:
		return failure(shard, kverr.New(kverr.OutcomeUnknown, "an attempt was not acknowledged, and the last retry failed: %s", p.Last.Error.Message))
	case kind == kverr.NotLeader || kind == kverr.WrongShard: // the client would take it for a redirect
		return failure(shard, kverr.New(kverr.Unavailable, "shard %d has no reachable leader; see kvctl cluster status", shard))
	}
	return p.Last
}

func failure(shard shardmap.ShardID, err *kverr.Error) *kvv1.Answer {
	err.Shard = uint64(shard)
	return &kvv1.Answer{Error: wire.ErrorToProto(err)}
}

func kindOf(a *kvv1.Answer) kverr.Kind { return kverr.Kind(a.GetError().GetKind()) }
