package logging

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/shardmap"
)

// Raft's complaints are warnings while the group lives, and none while it closes.
func TestRaftIsQuietWhileItCloses(t *testing.T) {
	var out bytes.Buffer
	closing := make(chan struct{})
	log := ForRaft(slog.New(slog.NewTextHandler(&out, nil)), 7, closing, new(Limiter))
	log.Error("failed to heartbeat to", "peer", "x")
	if !strings.Contains(out.String(), "level=WARN") || !strings.Contains(out.String(), "shard=7") {
		t.Errorf("alive: %q", out.String())
	}
	out.Reset()
	close(closing)
	log.Error("failed to heartbeat to", "peer", "x")
	log.Warn("heartbeat timeout reached")
	if out.Len() > 0 {
		t.Errorf("closing: %q", out.String())
	}
}

// All groups say the same of a peer that is away, several times a second. The log has
// some of these lines, how many were left out, and all others.
func TestRaftRepeatsItselfRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		said, alive := new(Limiter), make(chan struct{})
		logger := slog.New(slog.NewTextHandler(&out, nil))
		for i := range 600 { // a minute of ten groups
			log := ForRaft(logger, shardmap.ShardID(i%10), alive, said)
			log.Error("failed to heartbeat to", "peer", "x", "backoff time", i)
			if i == 300 {
				log.Error("failed to make requestVote RPC", "term", i)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if n := strings.Count(out.String(), "failed to heartbeat"); n < repeatsPerMinute || n > 2*repeatsPerMinute {
			t.Errorf("%d lines of a kind in a minute", n)
		}
		if !strings.Contains(out.String(), "left_out=") || !strings.Contains(out.String(), "requestVote") {
			t.Errorf("what was left out: %s", out.String())
		}
	})
}
