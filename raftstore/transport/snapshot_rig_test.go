package transport

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// nothingStaged is the host of a node that keeps no files of interrupted transfers.
type nothingStaged struct{ SnapshotHost }

func (nothingStaged) Staged(uint64, shardmap.ReplicaID) *peerv1.StagedResponse {
	return new(peerv1.StagedResponse)
}

// fakeSource streams files of numbered pieces.
type fakeSource struct {
	files, pieces, size int
	before              func(step int) // on the streaming goroutine
	mu                  sync.Mutex
	sent                bytes.Buffer
	streams             int
	open                int // begun and not closed
}

func (f *fakeSource) Read([]byte) (int, error) { panic("a source is streamed, not read") }
func (f *fakeSource) Close() error             { return nil }
func (f *fakeSource) Dropped() <-chan struct{} { return nil }
func (f *fakeSource) EstimatedBytes() uint64   { return uint64(f.files * f.pieces * f.size) }

func (f *fakeSource) Adopt(raft.ServerID, *peerv1.SnapshotOffer) (func(bool, bool), error) {
	return func(bool, bool) {}, nil
}

// Offer has newer state than raft was told of, see testRequest.
func (f *fakeSource) Offer() *peerv1.SnapshotOffer {
	m := testMeta()
	return &peerv1.SnapshotOffer{View: "v", SnapshotVersion: uint32(m.Version), LastIndex: m.Index, LastTerm: m.Term,
		Configuration: raft.EncodeConfiguration(m.Configuration), ConfigurationIndex: m.ConfigurationIndex,
		ArcFrom: 5, ArcTo: 50, ArcEpoch: 3, EstimatedBytes: f.EstimatedBytes(), TableFormat: 7}
}

func (f *fakeSource) OpenView(context.Context, *peerv1.ViewRequest) (SnapshotView, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open++
	return f, nil
}

func (f *fakeSource) Release(bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.open--
}

// opened is how many times it is open.
func (f *fakeSource) opened() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.open
}

// steps is how many a stream has.
func (f *fakeSource) steps() int { return f.files*(f.pieces+1) + 1 }

func (f *fakeSource) Stream(ctx context.Context, _ uint64, to SnapshotSink) error {
	f.mu.Lock()
	f.streams++
	f.sent.Reset()
	f.mu.Unlock()
	step := 0
	next := func() error {
		if f.before != nil {
			f.before(step)
		}
		step++
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return nil
	}
	for file := range f.files {
		for p := range f.pieces {
			if err := next(); err != nil {
				return err
			}
			data := bytes.Repeat([]byte{byte(file<<4 + p)}, f.size)
			if err := to.Chunk(data, uint32(100*file+p)); err != nil {
				return err
			}
			f.mu.Lock()
			f.sent.Write(data)
			f.mu.Unlock()
		}
		if err := next(); err != nil {
			return err
		}
		if err := to.EndFile(uint64(f.pieces*f.size), uint64(file)); err != nil {
			return err
		}
	}
	if err := next(); err != nil {
		return err
	}
	return to.End(uint64(f.files), f.EstimatedBytes(), 99)
}

// fakeReceiver keeps what comes.
type fakeReceiver struct {
	t     testing.TB
	check func() error
	ready func(context.Context) error // Prepare; nil: at once
	at    func(step int) error

	mu       sync.Mutex
	got      bytes.Buffer
	steps    int
	files    int
	complete bool
	aborted  int
}

func (r *fakeReceiver) step() error {
	r.mu.Lock()
	n := r.steps
	r.steps++
	if r.complete || r.aborted > 0 {
		r.t.Error("a step after the end")
	}
	r.mu.Unlock()
	if r.at != nil {
		return r.at(n)
	}
	return nil
}

func (r *fakeReceiver) Chunk(data []byte, crc uint32) error {
	r.mu.Lock()
	if len(data) > 0 && crc != uint32(100*int(data[0]>>4)+int(data[0]&15)) {
		r.t.Errorf("piece %x with checksum %d", data[0], crc)
	}
	r.got.Write(data)
	r.mu.Unlock()
	return r.step()
}

func (r *fakeReceiver) EndFile(_, sum uint64) error {
	r.mu.Lock()
	if sum != uint64(r.files) {
		r.t.Errorf("file %d with sum %d", r.files, sum)
	}
	r.files++
	r.mu.Unlock()
	return r.step()
}

func (r *fakeReceiver) End(files, bytes, sum uint64) error {
	err := r.step()
	r.mu.Lock()
	defer r.mu.Unlock()
	if int(files) != r.files || int(bytes) != r.got.Len() || sum != 99 {
		r.t.Errorf("the end of %d files, %d bytes, sum %d", files, bytes, sum)
	}
	r.complete = err == nil
	return err
}

func (r *fakeReceiver) Prepare(ctx context.Context) error {
	if r.ready != nil {
		return r.ready(ctx)
	}
	return nil
}

func (r *fakeReceiver) Kept() (files, bytes uint64) { return 0, 0 }

func (r *fakeReceiver) Descriptor() []byte { return []byte("descriptor") }

func (r *fakeReceiver) Check() error {
	if r.check != nil {
		return r.check()
	}
	return nil
}

func (r *fakeReceiver) Abort() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.aborted++; r.aborted > 1 {
		r.t.Error("aborted twice")
	}
}

func (r *fakeReceiver) wasAborted() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.aborted > 0
}

// shipment is two nodes, a's raft sending to b's.
type shipment struct {
	*lan
	t      *testing.T
	a, b   *Group
	source *fakeSource

	mu          sync.Mutex
	leaderships uint64
	receivers   []*fakeReceiver
	offers      []SnapshotOffer
	refuse      func(SnapshotOffer) error
	prepare     func(*fakeReceiver)
	installed   []*raft.InstallSnapshotRequest
	ingest      time.Duration                                // how long raft works on it
	install     func(raft.RPC, *raft.InstallSnapshotRequest) // default: read it and agree
}

func newShipment(t *testing.T, change func(i int, x *testNode)) *shipment {
	s := &shipment{t: t, source: &fakeSource{files: 3, pieces: 4, size: 1000}}
	s.lan, s.a, s.b = pair(t, change)
	s.nodes[1].net.OnSnapshot(s.admit)
	return s
}

func (s *shipment) admit(o SnapshotOffer) (SnapshotReceiver, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.offers = append(s.offers, o)
	if s.refuse != nil {
		if err := s.refuse(o); err != nil {
			return nil, err
		}
	}
	r := &fakeReceiver{t: s.t}
	if s.prepare != nil {
		s.prepare(r)
	}
	s.receivers = append(s.receivers, r)
	return r, nil
}

// raft takes what arrives for a group until it is closed.
func (s *shipment) raft(g *Group) {
	go func() {
		for {
			select {
			case <-g.closed:
				return
			case rpc := <-g.Consumer():
				r, ok := rpc.Command.(*raft.InstallSnapshotRequest)
				if !ok {
					answer(rpc)
					continue
				}
				if s.install != nil {
					s.install(rpc, r)
					continue
				}
				s.agree(rpc, r)
			}
		}
	}()
}

// agree is raft that installs.
func (s *shipment) agree(rpc raft.RPC, r *raft.InstallSnapshotRequest) {
	data, err := io.ReadAll(rpc.Reader)
	if err == nil && (string(data) != "descriptor" || r.Size != int64(len(data))) {
		err = fmt.Errorf("%q of %d bytes", data, r.Size)
	}
	time.Sleep(s.ingest)
	s.mu.Lock()
	if err == nil {
		s.installed = append(s.installed, r)
	}
	s.mu.Unlock()
	rpc.Respond(&raft.InstallSnapshotResponse{Term: r.Term + 1, Success: err == nil}, err)
}

func testMeta() raft.SnapshotMeta {
	return raft.SnapshotMeta{Version: 1, Index: 700, Term: 8, ConfigurationIndex: 650,
		Configuration: raft.Configuration{Servers: []raft.Server{{ID: "n1/r101", Address: "n1/r101"}}}}
}

// testRequest is raft's, made when it asked.
func testRequest() *raft.InstallSnapshotRequest {
	return &raft.InstallSnapshotRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: 3}, SnapshotVersion: 1, Term: 9, LastLogIndex: 600, LastLogTerm: 7,
		Configuration: raft.EncodeConfiguration(raft.Configuration{}), ConfigurationIndex: 550,
	}
}

// request is that of a new leadership: within one, what follows a failure waits until
// the follower answers heartbeats, and there are none here.
func (s *shipment) request() *raft.InstallSnapshotRequest {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := testRequest()
	r.Term += s.leaderships
	s.leaderships++
	return r
}

func (s *shipment) send() (*raft.InstallSnapshotResponse, error) {
	return s.sendTo(s.a, s.b.LocalAddr())
}

func (s *shipment) sendTo(from *Group, to raft.ServerAddress) (*raft.InstallSnapshotResponse, error) {
	var resp raft.InstallSnapshotResponse
	err := from.InstallSnapshot(raft.ServerID(to), to, s.request(), &resp, s.source)
	return &resp, err
}

// sending is a send that goes on meanwhile.
func (s *shipment) sending() <-chan error {
	done := make(chan error, 1)
	go func() {
		_, err := s.send()
		done <- err
	}()
	return done
}

func (s *shipment) last() *fakeReceiver {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.receivers) == 0 {
		return nil
	}
	return s.receivers[len(s.receivers)-1]
}

// wantIdle checks that nothing of a transfer stays behind, and that the next one
// succeeds.
func (s *shipment) wantIdle() {
	s.t.Helper()
	time.Sleep(time.Second)
	for _, x := range s.nodes {
		if st := x.net.Stats(); st.SnapshotsSending != 0 || st.SnapshotsReceiving != 0 {
			s.t.Errorf("%s: %+v", x.id, st)
		}
	}
}

// wantWhole sends once more, with nothing in the way.
func (s *shipment) wantWhole() {
	s.t.Helper()
	s.mu.Lock()
	s.refuse, s.prepare, s.install, s.source.before = nil, nil, nil, nil
	s.installed, s.ingest = nil, 0
	s.mu.Unlock()
	resp, err := s.send()
	if err != nil || !resp.Success {
		s.t.Fatalf("the next one: %+v, %v", resp, err)
	}
	r := s.last()
	if !bytes.Equal(r.got.Bytes(), s.source.sent.Bytes()) || !r.complete || r.wasAborted() || len(s.installed) != 1 {
		s.t.Errorf("received %d of %d bytes, complete %t, aborted %t, %d times", r.got.Len(), s.source.sent.Len(),
			r.complete, r.wasAborted(), len(s.installed))
	}
}

func refusal(k kverr.Kind) error { return kverr.New(k, "not now") }
