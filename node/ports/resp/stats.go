package resp

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/node/ports/resp/pubsub"
)

// This file has the counters that INFO shows.

// errorCodes are counted separately. The last one stands for all others: a script can make a code of
// its user's data, and every user may send INFO.
var errorCodes = [...]string{
	"APPLIED", "BUSYGROUP", "CROSSSLOT", "ERR", "EXECABORT", "MOVED", "NOAUTH", "NODB", "NOGROUP", "NOPERM",
	"NOPROTO", "NOSCRIPT", "NOTBUSY", "OOM", "OUTCOMEUNKNOWN", "READONLY", command.CodeTooLarge, "TRYAGAIN", "UNSUPPORTED",
	"WRONGPASS", "WRONGTYPE", "OTHER",
}

type serverStats struct {
	traffic
	droppedSubscribers atomic.Int64
	errors             [len(errorCodes)]atomic.Int64
	tooLarge           *SizeRefusals
}

// commandStats count a request either as a call, which may have failed, or as rejected.
type commandStats struct{ calls, micros, rejected, failed atomic.Int64 }

// served counts a command that has run.
func (s *serverStats) served(e *entry, reply protocol.Value, began time.Time) {
	e.stats.calls.Add(1)
	e.stats.micros.Add(time.Since(began).Microseconds())
	if reply, _ = command.Unwrap(reply); reply.IsError() {
		e.stats.failed.Add(1)
		s.countError(e, reply)
	}
}

// rejected counts a request that was not admitted. An unknown command has no entry.
func (s *serverStats) rejected(e *entry, problem protocol.Value) {
	if e != nil {
		e.stats.rejected.Add(1)
	}
	s.countError(e, problem)
}

func (s *serverStats) countError(e *entry, reply protocol.Value) {
	code, _, _ := bytes.Cut(reply.Text, []byte(" "))
	i := slices.IndexFunc(errorCodes[:], func(known string) bool { return known == string(code) })
	if i < 0 {
		i = len(errorCodes) - 1
	}
	s.errors[i].Add(1)
	if errorCodes[i] == command.CodeTooLarge {
		s.tooLarge.note(e)
	}
}

func (s *Server) totalStats() string {
	var calls, errors int64
	for _, e := range s.entries() {
		calls += e.stats.calls.Load()
	}
	for i := range s.stats.errors {
		errors += s.stats.errors[i].Load()
	}
	evicted, _ := s.opts.Evictions(0)
	return lines("total_connections_received", s.accepted.Load(), "total_commands_processed", calls,
		"total_net_input_bytes", s.stats.received.Load(), "total_net_output_bytes", s.stats.sent.Load(),
		"rejected_connections", s.opts.RefusedClients(), "evicted_keys", evicted,
		"keyspace_hits", s.engine.Hits.Load(), "keyspace_misses", s.engine.Misses.Load(), "total_error_replies", errors,
		"pubsub_channels", s.opts.Broker.TopicCount(pubsub.Channel), "pubsub_patterns", s.opts.Broker.TopicCount(pubsub.Pattern),
		"pubsubshard_channels", s.opts.Broker.TopicCount(pubsub.ShardChannel), "pubsub_dropped_subscribers", s.stats.droppedSubscribers.Load())
}

func (s *Server) commandStats() string {
	var text strings.Builder
	for _, e := range s.entries() {
		if calls, rejected, micros := e.stats.calls.Load(), e.stats.rejected.Load(), e.stats.micros.Load(); calls+rejected > 0 {
			text.WriteString(lines("cmdstat_"+e.Name, fmt.Sprintf("calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d",
				calls, micros, float64(micros)/float64(max(calls, 1)), rejected, e.stats.failed.Load())))
		}
	}
	return text.String()
}

func (s *Server) errorStats() string {
	var text strings.Builder
	for i, code := range errorCodes {
		if count := s.stats.errors[i].Load(); count > 0 {
			text.WriteString(lines("errorstat_"+code, fmt.Sprintf("count=%d", count)))
		}
	}
	return text.String()
}

func (c *conn) configResetStat([][]byte) protocol.Value {
	counters := []*atomic.Int64{&c.engine.Hits, &c.engine.Misses, &c.stats.droppedSubscribers, &c.stats.received, &c.stats.sent}
	for i := range c.stats.errors {
		counters = append(counters, &c.stats.errors[i])
	}
	for _, e := range c.entries() {
		counters = append(counters, &e.stats.calls, &e.stats.micros, &e.stats.rejected, &e.stats.failed)
	}
	for _, counter := range counters {
		counter.Store(0)
	}
	return protocol.OK
}
