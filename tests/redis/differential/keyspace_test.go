package differential

import (
	"fmt"
	"slices"
	"strings"
)

// This file has the commands that see or change all keys. No other session may be at work.

var scanOptions = repeat(0, 3, either(
	all(word("MATCH"), one(func(g *generator) string { return g.pick("*", "*:", "*1:", "@{*[0-4]}?") + g.pattern() })),
	all(word("COUNT"), one(func(g *generator) string { return g.pick("30", "100", "1000", "100000", "0", "-1", "x") })),
	all(word("TYPE"), word("STRING", "STRING", "HASH", "LIST", "SET", "ZSET", "STREAM")),
))

// compareKeyspace compares all keys with their values and deadlines.
func (s *session) compareKeyspace() error {
	// SCAN also makes Redis drop expired keys, which its DBSIZE would count.
	if err := s.scan(newCommand("SCAN", "0")); err != nil {
		return err
	}
	replies, err := s.send(newCommand("KEYS", "*").under(keyOrder), newCommand("DBSIZE"))
	if err != nil {
		return err
	}
	keys := replies[0].texts()
	if err := s.compareValues(keys); err != nil {
		return err
	}
	c := newCommand("RANDOMKEY")
	if len(keys) == 0 {
		_, err := s.send(c)
		return err
	}
	got, err := s.first.ringfort.do(c.args...)
	if err != nil || got.raw[0] != '$' || !slices.Contains(keys, got.text) {
		return s.failure(c, fmt.Errorf("got %v and error %v, want one of the keys", got, err))
	}
	s.record.add(c, got, mode{protocol: s.protocol})
	return nil
}

// compareValues reads each key as its type requires, and scans it too if it can be scanned.
func (s *session) compareValues(keys []string) error {
	var asks, reads []command
	for _, key := range keys {
		asks = append(asks, newCommand("TYPE", key))
	}
	types, err := s.send(asks...)
	if err != nil {
		return err
	}
	for i, key := range keys {
		reads = append(reads, newCommand("GET", key), newCommand("PEXPIRETIME", key).under(elapsedTime))
		at := slices.IndexFunc(dataTypes, func(t *dataType) bool { return t.name == types[i].text })
		if at < 0 {
			continue
		}
		t := dataTypes[at]
		if t.name == "stream" {
			reads = append(reads, newCommand("XINFO", "STREAM", key, "FULL").under(groupTimes))
		}
		if reads = append(reads, t.readAll(key)); t.scan != "" {
			if err := s.scan(newCommand(t.scan, key, "0", "COUNT", s.between(5, 100), "MATCH", s.pick("*", "*", "*1*"))); err != nil {
				return err
			}
		}
	}
	_, err = s.send(reads...)
	return err
}

// searchKeyspace compares searches with patterns and options, good and bad.
func (s *session) searchKeyspace() error {
	for range 10 {
		cursor := s.pick("0", "0", "0", "0", "0", "0", "x", " 0", "18446744073709551616")
		args := append([]string{"SCAN", cursor}, scanOptions(s.generator)...)
		if s.oneIn(10) {
			args = args[:len(args)-1]
		}
		if err := s.scan(newCommand(args...)); err != nil {
			return err
		}
		wrong := s.pick("DBSIZE x", "RANDOMKEY x", "KEYS", "FLUSHALL x", "FLUSHDB SYNC ASYNC", "SCRIPT FLUSH x", "SCRIPT")
		if _, err := s.send(newCommand("KEYS", "*:"+s.pattern()).under(keyOrder), newCommand(strings.Fields(wrong)...)); err != nil {
			return err
		}
	}
	return nil
}

// flush deletes all keys and scripts in the middle of a pipeline.
func (s *session) flush(name string) error {
	c, script := newCommand, s.own(scripts[0])
	_, err := s.send(
		c("SET", s.key(), "before"), c(strings.Fields(name+s.pick("", " SYNC", " async"))...), c("DBSIZE"), c("RANDOMKEY"),
		c("SET", s.key(), "after"), c("DBSIZE"), c("RANDOMKEY"),
		c("SCRIPT", "LOAD", script), c(strings.Fields("SCRIPT FLUSH"+s.pick("", " SYNC", " async"))...), c("SCRIPT", "EXISTS", digest(script)))
	return err
}
