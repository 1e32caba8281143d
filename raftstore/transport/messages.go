package transport

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// Raft's messages as they are on the wire, the names of replicas in them, and what
// refusals mean.

// isHeartbeat reports whether raft sent this to keep its leadership: it says
// nothing about the log.
func isHeartbeat(r *raft.AppendEntriesRequest) bool {
	return r.PrevLogEntry == 0 && r.PrevLogTerm == 0 && r.LeaderCommitIndex == 0 && len(r.Entries) == 0
}

// verifiedCommit is how far a follower that accepts the request may commit: up
// to the last entry that the request shows to be the leader's (S2). Raft's
// followers take the minimum of what they are told and their own last index,
// and that may be a stale entry the leader never had.
func verifiedCommit(r *raft.AppendEntriesRequest) uint64 {
	return min(r.LeaderCommitIndex, r.PrevLogEntry+uint64(len(r.Entries)))
}

// trimEntries shortens the request to about limit bytes and at least one entry,
// and returns the bytes of those that are left. Raft reads back from the request
// which entries the follower has taken, and goes on with the next one: to it
// this is the same as having had fewer to send.
func trimEntries(r *raft.AppendEntriesRequest, limit int) (bytes int) {
	for i, e := range r.Entries {
		size := len(e.Data) + len(e.Extensions)
		if i > 0 && bytes+size > limit {
			r.Entries = r.Entries[:i]
			return bytes
		}
		bytes += size
	}
	return bytes
}

func appendToProto(r *raft.AppendEntriesRequest) *peerv1.AppendEntries {
	a := &peerv1.AppendEntries{
		Protocol:     uint32(r.ProtocolVersion),
		Term:         r.Term,
		PrevIndex:    r.PrevLogEntry,
		PrevTerm:     r.PrevLogTerm,
		LeaderCommit: verifiedCommit(r),
	}
	if len(r.Entries) == 0 {
		return a
	}
	entries := make([]peerv1.Entry, len(r.Entries))
	a.Entries = make([]*peerv1.Entry, len(r.Entries))
	for i, l := range r.Entries {
		e := &entries[i]
		e.Index, e.Term, e.Type, e.Data, e.Extensions = l.Index, l.Term, uint32(l.Type), l.Data, l.Extensions
		a.Entries[i] = e
	}
	return a
}

// appendFromProto refuses what no leader sends: raft would store a gap in its
// log without checking.
func appendFromProto(h raft.RPCHeader, a *peerv1.AppendEntries) (*raft.AppendEntriesRequest, error) {
	r := &raft.AppendEntriesRequest{
		RPCHeader:         h,
		Term:              a.GetTerm(),
		PrevLogEntry:      a.GetPrevIndex(),
		PrevLogTerm:       a.GetPrevTerm(),
		LeaderCommitIndex: a.GetLeaderCommit(),
	}
	n := len(a.GetEntries())
	if n == 0 {
		return r, nil
	}
	if a.GetPrevIndex() > math.MaxUint64-uint64(n) {
		return nil, kverr.New(kverr.Invalid, "entries after index %d would overflow the index", a.GetPrevIndex())
	}
	logs := make([]raft.Log, n)
	r.Entries = make([]*raft.Log, n)
	for i, e := range a.GetEntries() {
		if want := a.GetPrevIndex() + 1 + uint64(i); e.GetIndex() != want {
			return nil, kverr.New(kverr.Invalid, "entry has index %d, expected %d", e.GetIndex(), want)
		}
		if !knownLogType(e.GetType()) {
			return nil, kverr.New(kverr.Invalid, "entry %d has the unknown type %d", e.GetIndex(), e.GetType())
		}
		if e.GetType() == uint32(raft.LogConfiguration) { // raft would panic, now and at each start
			if _, err := decodeConfiguration(e.GetData()); err != nil {
				return nil, kverr.New(kverr.Invalid, "entry %d: %w", e.GetIndex(), err)
			}
		}
		logs[i] = raft.Log{
			Index: e.GetIndex(), Term: e.GetTerm(), Type: raft.LogType(e.GetType()),
			Data: e.GetData(), Extensions: e.GetExtensions(),
		}
		r.Entries[i] = &logs[i]
	}
	return r, nil
}

// knownLogType leaves out the two deprecated peer entries: raft would look
// addresses up through the transport, and no group here ever wrote one.
func knownLogType(t uint32) bool {
	switch t {
	case uint32(raft.LogCommand), uint32(raft.LogNoop), uint32(raft.LogBarrier), uint32(raft.LogConfiguration):
		return true
	}
	return false
}

// requestFromProto is the command for raft in a message from the named replica.
// Its errors must never contain "unexpected command": a raft that gets this text
// back for a pre-vote counts the vote as granted.
func requestFromProto(from raft.ServerID, m *peerv1.Message) (any, error) {
	header := func(protocol uint32) raft.RPCHeader {
		// Versions are small numbers; what does not fit becomes one that raft refuses.
		return headerOf(raft.ServerAddress(from), min(protocol, math.MaxInt16))
	}
	switch {
	case m.GetAppend() != nil:
		r, err := appendFromProto(header(m.GetAppend().GetProtocol()), m.GetAppend())
		if err != nil {
			return nil, err // without a typed nil
		}
		return r, nil
	case m.GetVote() != nil:
		v := m.GetVote()
		return &raft.RequestVoteRequest{
			RPCHeader: header(v.GetProtocol()), Term: v.GetTerm(),
			LastLogIndex: v.GetLastLogIndex(), LastLogTerm: v.GetLastLogTerm(),
			LeadershipTransfer: v.GetLeadershipTransfer(),
		}, nil
	case m.GetPreVote() != nil:
		v := m.GetPreVote()
		return &raft.RequestPreVoteRequest{
			RPCHeader: header(v.GetProtocol()), Term: v.GetTerm(),
			LastLogIndex: v.GetLastLogIndex(), LastLogTerm: v.GetLastLogTerm(),
		}, nil
	case m.GetTimeoutNow() != nil:
		return &raft.TimeoutNowRequest{RPCHeader: header(m.GetTimeoutNow().GetProtocol())}, nil
	}
	return nil, kverr.New(kverr.Invalid, "the message contains no request that this version supports")
}

// answerToProto is raft's answer as a message body; nil for what raft never
// answers.
func answerToProto(response any) *peerv1.Message {
	switch r := response.(type) {
	case *raft.AppendEntriesResponse:
		return &peerv1.Message{AppendResult: &peerv1.AppendEntriesResult{
			Protocol: uint32(r.ProtocolVersion), Term: r.Term, LastLog: r.LastLog,
			Success: r.Success, NoRetryBackoff: r.NoRetryBackoff,
		}}
	case *raft.RequestVoteResponse:
		return &peerv1.Message{VoteResult: &peerv1.VoteResult{
			Protocol: uint32(r.ProtocolVersion), Term: r.Term, Granted: r.Granted,
		}}
	case *raft.RequestPreVoteResponse:
		return &peerv1.Message{PreVoteResult: &peerv1.VoteResult{
			Protocol: uint32(r.ProtocolVersion), Term: r.Term, Granted: r.Granted,
		}}
	case *raft.TimeoutNowResponse:
		return &peerv1.Message{TimeoutNowResult: &peerv1.TimeoutNowResult{Protocol: uint32(r.ProtocolVersion)}}
	}
	return nil
}

// answers reports whether a response has the type that belongs to a request. An error may come without one.
func answers(response, request any) (fits bool) {
	switch request.(type) {
	case *raft.AppendEntriesRequest:
		_, fits = response.(*raft.AppendEntriesResponse)
	case *raft.RequestVoteRequest:
		_, fits = response.(*raft.RequestVoteResponse)
	case *raft.RequestPreVoteRequest:
		_, fits = response.(*raft.RequestPreVoteResponse)
	case *raft.TimeoutNowRequest:
		_, fits = response.(*raft.TimeoutNowResponse)
	case *raft.InstallSnapshotRequest:
		_, fits = response.(*raft.InstallSnapshotResponse)
	}
	return fits || response == nil
}

const replicaMark = "/r"

// ServerID is how raft names a replica, as server id and as address alike:
// "<node>/r<replica>". Raft persists votes by address, so the name belongs to
// one incarnation of a replica and never to a host or port.
func ServerID(node shardmap.NodeID, replica shardmap.ReplicaID) raft.ServerID {
	return raft.ServerID(string(node) + replicaMark + strconv.FormatUint(uint64(replica), 10))
}

// ParseServerID is the inverse of ServerID. It accepts exactly what ServerID
// makes of a node id without a slash and a replica id above 0.
func ParseServerID(s string) (shardmap.NodeID, shardmap.ReplicaID, error) {
	node, digits, ok := strings.Cut(s, replicaMark)
	if !ok || node == "" || strings.Contains(node, "/") || digits == "" || digits[0] < '1' || digits[0] > '9' {
		return "", 0, malformedServerID(s)
	}
	replica, err := strconv.ParseUint(digits, 10, 64)
	if err != nil {
		return "", 0, malformedServerID(s)
	}
	return shardmap.NodeID(node), shardmap.ReplicaID(replica), nil
}

func malformedServerID(s string) error {
	return kverr.New(kverr.Invalid, "%q does not name a replica: want <node>%s<number>", s, replicaMark)
}

func errNetworkClosed() error {
	return kverr.New(kverr.Closed, "the network of this node is closed")
}

func errGroupClosed(group uint64) error {
	return &kverr.Error{Kind: kverr.Closed, Shard: group, Message: "the group has left the network"}
}

func errSelf(node shardmap.NodeID) error {
	return kverr.New(kverr.Invalid, "node %s cannot send a message to itself", node.Short())
}

func errQueueFull(node shardmap.NodeID) error {
	return &kverr.Error{Kind: kverr.Overloaded, Node: string(node), RetryAfter: 10 * time.Millisecond,
		Message: "the send queue is full for node " + node.Short()}
}

func errTooLarge(size int) error {
	return kverr.New(kverr.Invalid, "a message of %d bytes exceeds the limit of %d", size, MaxEnvelopeBytes)
}

func errLate(node shardmap.NodeID, limit time.Duration) error {
	return &kverr.Error{Kind: kverr.Unavailable, Node: string(node),
		Message: "no response from node " + node.Short() + " within " + limit.String()}
}

func errDown(node shardmap.NodeID, cause error) error {
	e := kverr.New(kverr.Unavailable, "no stream to node %s: %w", node.Short(), cause)
	e.Node = string(node)
	return e
}

func errMismatch(node shardmap.NodeID) error {
	return &kverr.Error{Kind: kverr.Internal, Node: string(node),
		Message: "node " + node.Short() + " sent a response that does not match the request"}
}

var errUnknownReplica = errors.New("the node does not hold this replica")

// refusalError is nil for an answer that carries no refusal. The text of a
// failure is raft's own: it compares one (see Message.detail).
func refusalError(node shardmap.NodeID, m *peerv1.Message) error {
	if m.GetRefusal() == peerv1.Refusal_REFUSAL_NONE {
		return nil
	}
	e := &kverr.Error{Kind: kverr.Unavailable, Shard: m.GetGroup(), Node: string(node)}
	switch m.GetRefusal() {
	case peerv1.Refusal_REFUSAL_BUSY:
		e.Kind, e.Message = kverr.Overloaded, "the replica's queue is full"
	case peerv1.Refusal_REFUSAL_UNKNOWN_REPLICA:
		e.Err = errUnknownReplica
	case peerv1.Refusal_REFUSAL_CLOSED:
		e.Message = "the replica is stopping"
	case peerv1.Refusal_REFUSAL_NO_SPACE:
		e.Kind, e.Message = kverr.NoSpace, "the replica's disk has no space for log entries"
	case peerv1.Refusal_REFUSAL_NEEDS_PROBE:
		e.Err = errNeedsProbe
	case peerv1.Refusal_REFUSAL_WRITE_STALL:
		e.Kind, e.Err = kverr.Overloaded, errWriteStall
	default:
		e.Kind, e.Message = kverr.Internal, "the replica failed: "+m.GetDetail()
	}
	return e
}

func errStalled(node shardmap.NodeID, limit time.Duration) error {
	return &kverr.Error{Kind: kverr.Unavailable, Node: string(node),
		Message: "the snapshot transfer with node " + node.Short() + " made no progress for " + limit.String()}
}

// UpToDateError refuses a snapshot to a replica that has applied as much, or has the
// snapshot's last entry in its log (rule L4).
// To its sender that is as good as an installed one.
type UpToDateError struct {
	Group      uint64
	Index, Has uint64 // of the snapshot, and of what is here
	Term       uint64 // the replica's current one
}

// Error says why the snapshot is of no use.
func (e *UpToDateError) Error() string {
	return fmt.Sprintf("shard %d: the snapshot at index %d is not needed: this replica is already at index %d", e.Group, e.Index, e.Has)
}

// errSnapshotRefused is what a peer that refused a snapshot said.
func errSnapshotRefused(node shardmap.NodeID, group uint64, a *peerv1.SnapshotAnswer) error {
	e := &kverr.Error{Kind: kverr.Unavailable, Shard: group, Node: string(node), Err: errRefused}
	switch a.GetRefusal() {
	case peerv1.Refusal_REFUSAL_BUSY:
		e.Kind, e.Message = kverr.Overloaded, "the peer is busy: "
	case peerv1.Refusal_REFUSAL_UNKNOWN_REPLICA:
		e.Message = "the peer does not hold this replica"
	case peerv1.Refusal_REFUSAL_NO_SPACE:
		e.Kind, e.Message = kverr.NoSpace, "the peer is out of disk space: "
	case peerv1.Refusal_REFUSAL_CLOSED:
		e.Message = "the replica is stopping: "
	default:
		e.Message = "the peer refused: "
	}
	e.Message = "snapshot of shard " + strconv.FormatUint(group, 10) + " for node " + node.Short() + ": " + e.Message + a.GetDetail()
	return e
}
