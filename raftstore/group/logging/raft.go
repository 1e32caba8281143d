package logging

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"

	"github.com/hashicorp/go-hclog"

	"github.com/ringfort/ringfort/shardmap"
)

// ForRaft gives raft's log lines to slog, one level down: what raft calls
// info is news only to someone who debugs a group. So is everything that it says
// once the group is closing: it has no network any more and complains of that.
func ForRaft(logger *slog.Logger, shard shardmap.ShardID, closing <-chan struct{}, limiter *Limiter) hclog.Logger {
	if !logger.Enabled(context.Background(), slog.LevelWarn) {
		return hclog.NewNullLogger()
	}
	return hclog.New(&hclog.LoggerOptions{
		Name:        fmt.Sprintf("shard-%d", shard),
		Level:       hclog.Info,
		Output:      lineWriter{logger: logger.With("shard", shard), closing: closing, limiter: limiter},
		DisableTime: true,
	})
}

// lineWriter takes hclog's "[LEVEL] text" lines.
type lineWriter struct {
	logger  *slog.Logger
	closing <-chan struct{}
	limiter *Limiter
}

func (w lineWriter) Write(line []byte) (int, error) {
	n := len(line)
	level := slog.LevelDebug
	if end := bytes.IndexByte(line, ']'); len(line) > 0 && line[0] == '[' && end > 0 {
		switch string(line[1:end]) {
		case "ERROR":
			level = slog.LevelWarn // a lost vote or heartbeat; our own errors are errors
		case "WARN":
			level = slog.LevelInfo
		}
		line = line[end+1:]
	}
	select {
	case <-w.closing:
		level = slog.LevelDebug
	default:
	}
	text := string(bytes.TrimSpace(line))
	var more []any
	if level > slog.LevelDebug {
		leftOut, ok := w.limiter.allow(text)
		if !ok {
			return n, nil
		}
		if leftOut > 0 {
			more = []any{"left_out", leftOut}
		}
	}
	w.logger.Log(context.Background(), level, text, more...)
	return n, nil
}
