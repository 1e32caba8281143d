package maintenance

import (
	"context"
	"log/slog"
	"strings"
	"sync"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/shardmap"
)

// LogLevels serves the call that reads and changes the log level.
type LogLevels struct {
	Self   shardmap.Node
	Level  *slog.LevelVar // nil if the level is fixed
	Logger *slog.Logger

	mu sync.Mutex // serializes changes, so that each reports what it replaced
}

// LogLevel implements adminv1.AdminServer.
func (l *LogLevels) LogLevel(_ context.Context, req *adminv1.LogLevelRequest) (*adminv1.LogLevelResponse, error) {
	level := l.Level
	if level == nil {
		return nil, kverr.New(kverr.Conflict, "node %s was started with a fixed log level", l.Self.Name)
	}
	if req.GetLevel() == "" {
		now := levelName(level.Level())
		return &adminv1.LogLevelResponse{Level: now, Was: now}, nil
	}
	to, err := config.ParseLogLevel(req.GetLevel())
	if err != nil {
		return nil, kverr.New(kverr.Invalid, "log level: %w", err)
	}
	was := l.set(to)
	return &adminv1.LogLevelResponse{Level: levelName(to), Was: levelName(was)}, nil
}

// set changes from which level on is logged, until the process ends. The change
// is logged while the more talkative of the two levels is in force.
func (l *LogLevels) set(to slog.Level) (was slog.Level) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was = l.Level.Level()
	say := func() { l.Logger.Warn("the log level was changed", "from", levelName(was), "to", levelName(to)) }
	switch {
	case to < was:
		l.Level.Set(to)
		say()
	case to > was:
		say()
		l.Level.Set(to)
	}
	return was
}

// levelName is a level as --log-level takes it.
func levelName(level slog.Level) string { return strings.ToLower(level.String()) }
