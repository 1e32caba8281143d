package kvserver

import (
	"errors"
	"time"

	"github.com/ringfort/ringfort/node/limits/userlimit"
)

// refusalMemory is how long a refusal at a limit stays in the node's status.
const refusalMemory = time.Minute

// limitRefusal is the last scan or watch that a limit has refused.
type limitRefusal struct {
	reason string
	at     time.Time
}

// atLimit returns the error for a scan or watch that a limit refuses, and notes it for the status.
func (s *Server) atLimit(kind streamKind, format string, args ...any) error {
	return s.noteRefusal(kind, s.overloaded(format, args...))
}

// NoteRefusedScan shows in the status that a limit of another port has refused a scan. It returns err.
func (s *Server) NoteRefusedScan(err error) error { return s.noteRefusal(scanStream, err) }

// NoteRefusedWatch is NoteRefusedScan for a watch.
func (s *Server) NoteRefusedWatch(err error) error { return s.noteRefusal(watchStream, err) }

func (s *Server) noteRefusal(kind streamKind, err error) error {
	if _, ofUser := errors.AsType[*userlimit.Refusal](err); ofUser { // the node itself has room
		return err
	}
	last := &s.refusedWatch
	if kind == scanStream || kind == pacedScanStream || kind == holdStream {
		last = &s.refusedScan
	}
	last.Store(&limitRefusal{err.Error(), time.Now()})
	return err
}

// Refusals returns why a limit has refused a scan and a watch in the last minute. A reason is empty
// if none was refused.
func (s *Server) Refusals() (scans, watches string) {
	return s.refusedScan.Load().recent(), s.refusedWatch.Load().recent()
}

func (r *limitRefusal) recent() string {
	if r == nil || time.Since(r.at) > refusalMemory {
		return ""
	}
	return r.reason
}
