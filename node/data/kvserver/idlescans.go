package kvserver

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/limits/userlimit"
)

// This file keeps a Ranges.Scan stream open between scans (docs/design/reads.md). An idle stream holds no view, no
// page and none of the node's scan slots.

// maxIdleScanStreams bounds the goroutines and buffers of idle streams. The scans that are sending their
// last page can exceed it, so by MaxScans at most.
const maxIdleScanStreams = 1024

func (s *Server) hasRoomForIdleStream() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.serverStreams[idleScanStream] < min(maxIdleScanStreams, s.limits.MaxStreams)
}

// awaitNext waits for another request, and admits it like a new call. It returns nil if none comes.
func (n *nodeScan) awaitNext() (*kvv1.NodeScanRequest, error) {
	call := n.call
	call.becomeIdle()
	r, err := n.receive()
	for err == nil && (r.GetMorePages() > 0 || r.GetStop()) { // it was meant for the last scan
		r, err = n.receive()
	}
	if err != nil || r == nil {
		return nil, err
	}
	if refusal := call.usage.Admit(userlimit.Cost{Requests: 1}); refusal != nil {
		return nil, refusal.Wait(call.ctx)
	}
	return r, call.becomeActive()
}

func (call *serverStream) becomeIdle() {
	_ = call.setMemory(0) // less is never refused
	was := call.countedAs()
	call.paced = false
	call.idle.Store(true)
	s := call.server
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.serverStreams[was]--
	s.mu.serverStreams[idleScanStream]++
}

func (call *serverStream) becomeActive() error {
	s := call.server
	if err := s.enterServerStream(scanStream, s.limits.MaxScans); err != nil {
		return err
	}
	s.leaveServerStream(idleScanStream)
	call.idle.Store(false)
	return nil
}

// countedAs is the kind under which the server counts the stream now.
func (call *serverStream) countedAs() streamKind {
	if call.idle.Load() {
		return idleScanStream
	}
	if call.paced {
		return pacedScanStream
	}
	return call.kind
}
