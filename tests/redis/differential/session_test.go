package differential

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// pair is a connection to each server.
type pair struct{ ringfort, redis *conn }

// session sends its generator's commands to both servers and compares the replies.
type session struct {
	*generator
	record        *record
	protocol      int
	first, second pair
	queued        []command // since MULTI
	watched       []command // the WATCH commands that apply to the next EXEC
}

func (s *session) close() {
	for _, c := range []*conn{s.first.ringfort, s.first.redis, s.second.ringfort, s.second.redis} {
		if c != nil {
			_ = c.Close()
		}
	}
}

// use selects a database on both connections.
func (s *session) use(database string) error {
	_, err := s.send(s.selectDatabase(database)...)
	return err
}

// work sends at least n commands, more than a third of them singly.
func (s *session) work(n int) error {
	for n > 0 {
		commands, size := s.sequence(), 1
		if s.oneIn(16) {
			for size = 2 + s.IntN(32); len(commands) < size; {
				commands = append(commands, s.sequence()...)
			}
		}
		if s.oneIn(200) {
			commands = s.longPipeline()
			size = len(commands)
		}
		// A pipeline may end in the middle of a transaction.
		for chunk := range slices.Chunk(commands, size) {
			if _, err := s.send(chunk...); err != nil {
				return err
			}
		}
		n -= len(commands)
	}
	return nil
}

// send compares the replies to commands and returns Ringfort's. Consecutive commands for one
// connection form a pipeline.
func (s *session) send(commands ...command) (replies []reply, err error) {
	for len(commands) > 0 {
		n := slices.IndexFunc(commands, func(c command) bool { return c.second != commands[0].second })
		if n < 0 {
			n = len(commands)
		}
		more, err := s.pipeline(commands[:n])
		if err != nil {
			return nil, err
		}
		replies, commands = append(replies, more...), commands[n:]
	}
	return replies, nil
}

func (c command) refused() bool { return c.rule != nil && c.rule.refusal != "" }

func (s *session) pipeline(commands []command) ([]reply, error) {
	to := s.first
	if commands[0].second {
		to = s.second
	}
	var forRingfort, forRedis [][]string
	for _, c := range commands {
		if forRingfort = append(forRingfort, c.args); !c.refused() {
			forRedis = append(forRedis, c.args)
		}
	}
	began := time.Now()
	want, err := to.redis.exchange(forRedis)
	if err != nil {
		return nil, fmt.Errorf("redis-server: %w", err)
	}
	got, err := to.ringfort.exchange(forRingfort)
	s.record.noteSkew(time.Since(began))
	for i, c := range commands {
		if i == len(got) {
			return nil, s.failure(c, fmt.Errorf("no reply from Ringfort: %w", err))
		}
		var expected reply
		if !c.refused() {
			expected, want = want[0], want[1:]
		}
		if err := s.check(c, got[i], expected, len(commands) > 1); err != nil {
			return nil, err
		}
	}
	return got, err
}

// scan compares what complete iterations return.
func (s *session) scan(c command) error {
	want, errRedis := s.first.redis.scan(c.args)
	got, errRingfort := s.first.ringfort.scan(c.args)
	if err := errors.Join(errRedis, errRingfort); err != nil {
		return s.failure(c, err)
	}
	return s.check(c, got, want, false)
}

// check compares the replies to a command and records it.
func (s *session) check(c command, got, want reply, pipelined bool) error {
	if err := s.compare(c, got, want); err != nil {
		return s.failure(c, err)
	}
	s.record.add(c, got, mode{s.protocol, pipelined})
	switch {
	case got.raw == queued:
		s.queued = append(s.queued, c)
	case c.subject == "WATCH":
		s.watched = append(s.watched, c)
	case c.subject == "EXEC" || c.subject == "DISCARD":
		s.queued, s.watched = nil, nil
	}
	return nil
}

const queued = "+QUEUED\r\n"

func (s *session) compare(c command, got, want reply) error {
	switch {
	case c.refused():
		if !got.isError() || !strings.HasPrefix(got.text, c.rule.refusal) {
			return fmt.Errorf("got  %v\nwant %s, by the rule %q", got, c.rule.refusal, c.rule.name)
		}
		s.record.noteRule(c.rule)
	case got.raw == want.raw:
	case c.subject == "EXEC" && got.isArray() && want.isArray() && len(got.items) == len(want.items):
		for i, inner := range s.queued {
			if err := s.compare(inner, got.items[i], want.items[i]); err != nil {
				return fmt.Errorf("in the reply to %v\n%w", inner, err)
			}
		}
	case c.rule != nil && c.rule.tolerates(c, got, want, s.record.longestSkew()):
		s.record.noteRule(c.rule)
	default:
		return fmt.Errorf("got  %v\nwant %v", got, want)
	}
	return nil
}

func (s *session) failure(c command, err error) error {
	involved := []command{c}
	if c.subject == "EXEC" {
		involved = slices.Concat(s.watched, s.queued)
	}
	return fmt.Errorf("session %s, RESP%d: %v\n%w\nearlier commands on these keys:\n%s", s.name, s.protocol, c, err, s.record.history(involved))
}
