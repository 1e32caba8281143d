package main

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/ringfort/ringfort/node/config"
)

// catchSignals returns the SIGHUPs that the process gets from now on. It also ignores SIGPIPE,
// which would kill the node when the reader of its log exits. By default systemd counts death
// by either signal as a clean exit and does not restart the service.
func catchSignals() <-chan os.Signal {
	signal.Ignore(syscall.SIGPIPE)
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	return hangups
}

// loader reads the settings from the flags, the environment and the configuration file.
type loader func() (*config.Config, []config.Origin, error)

// reloader applies the settings that can change while the node runs. The audit log needs no
// reopening, because it is opened for each entry.
type reloader struct {
	hangups <-chan os.Signal
	load    loader
	log     *log
	started []config.Origin // the settings that the node started with
	level   slog.Level      // the log level that was configured last
}

// run reloads at each signal until ctx ends.
func (r *reloader) run(ctx context.Context, reloadCertificates func()) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.hangups:
			reloadCertificates()
			r.reloadSettings()
		}
	}
}

func (r *reloader) reloadSettings() {
	cfg, origins, err := r.load()
	if err != nil {
		r.log.Error("the configuration is invalid; keeping the current settings", "error", err)
		return
	}
	// Only a change counts, so that log rotation does not undo kvctl node log-level.
	if cfg.LogLevel != r.level {
		r.level = cfg.LogLevel
		r.log.level.Set(cfg.LogLevel)
	}
	r.log.Info("reloaded the configuration", "log_level", r.log.level.Level())
	if cfg.Ignored != "" {
		r.log.Warn(cfg.Ignored)
	}
	var pending []string
	for i, now := range origins { // always the same settings in the same order
		if now.Name != "log-level" && now.Value != r.started[i].Value {
			pending = append(pending, now.Name)
		}
	}
	if len(pending) > 0 {
		slices.Sort(pending)
		r.log.Warn("some changed settings take effect only after a restart", "settings", strings.Join(pending, ","))
	}
}
