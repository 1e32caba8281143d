package settings

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/shardmap"
)

// Live is a node's configuration with the cluster settings applied. It is safe for concurrent use.
type Live struct {
	own     *config.Config
	newest  func() *shardmap.Map
	log     *slog.Logger
	current atomic.Pointer[config.Config]
	source  atomic.Pointer[shardmap.Map] // whose settings current has

	mu          sync.Mutex
	applied     map[string]string
	subscribers []func(before, now *config.Config)
}

// NewLive lays the settings of the map that newest returns, which may be nil, over own.
func NewLive(own *config.Config, newest func() *shardmap.Map, log *slog.Logger) *Live {
	l := &Live{own: own, newest: newest, log: log}
	l.current.Store(own)
	l.Refresh()
	return l
}

// Current returns the configuration in force. It must not be modified.
func (l *Live) Current() *config.Config { return l.current.Load() }

// Of returns the configuration under a map, even if it has not been applied yet. It does not block.
func (l *Live) Of(m *shardmap.Map) *config.Config {
	if l.source.Load() == m {
		return l.Current()
	}
	cfg, _ := l.own.Override(m.Settings()) // Refresh reports the error
	return cfg
}

// Subscribe has apply called after each later change. It must not block.
func (l *Live) Subscribe(apply func(before, now *config.Config)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.subscribers = append(l.subscribers, apply)
}

// Refresh applies the settings of the newest map, and returns the result with that map.
func (l *Live) Refresh() (*config.Config, *shardmap.Map) {
	l.mu.Lock()
	defer l.mu.Unlock()
	before, m := l.Current(), l.newest()
	defer l.source.Store(m)
	if maps.Equal(m.Settings(), l.applied) {
		return before, m
	}
	now, err := l.own.Override(m.Settings())
	if err != nil {
		l.log.Error("this node cannot use some cluster settings and keeps its own values for them", "error", err)
	}
	l.applied = m.Settings()
	l.current.Store(now)
	for _, apply := range l.subscribers {
		apply(before, now)
	}
	previous := before.Live()
	for i, s := range now.Live() {
		if s != previous[i] {
			l.log.Info("applied a setting", "name", s.Name, "value", s.Value, "source", s.Source, "previous", previous[i].Value)
		}
	}
	return now, m
}

// Run applies each new map until ctx ends. nextMap returns a channel that the next map closes.
//
// It is separate from the loop that saves the map, so that a stalled disk does not delay a setting.
func (l *Live) Run(ctx context.Context, nextMap func() <-chan struct{}) {
	for {
		changed := nextMap()
		l.Refresh()
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}
