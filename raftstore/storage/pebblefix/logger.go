package pebblefix

import (
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
)

// Logger gives Pebble's log lines to slog. Pebble reports a failed sync of its log only
// through Fatalf and expects that it ends the process. Where Fatal returns, in tests, so
// does Fatalf, so that no lock of Pebble's stays taken: who commits must ask afterwards
// whether Fatal was called.
type Logger struct {
	Log   *slog.Logger
	Fatal func(error)
}

var _ pebble.Logger = Logger{}

// Infof implements pebble.Logger.
func (l Logger) Infof(format string, args ...any) { l.Log.Debug(fmt.Sprintf(format, args...)) }

// Errorf implements pebble.Logger.
func (l Logger) Errorf(format string, args ...any) { l.Log.Warn(fmt.Sprintf(format, args...)) }

// Fatalf implements pebble.Logger.
func (l Logger) Fatalf(format string, args ...any) {
	l.Fatal(fmt.Errorf("pebble: "+format, args...))
}
