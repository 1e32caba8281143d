package resp

import (
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// This file refuses what Redis would do with data and Ringfort cannot. The code is UNSUPPORTED because
// phpredis turns ERR into the value false, which applications take for an empty result.

// unsupported lists the commands of Redis features that Ringfort does not have.
var unsupported = map[string]string{
	"TTLs of hash fields":         "hexpire hexpireat hexpiretime hgetdel hgetex hpersist hpexpire hpexpireat hpexpiretime hpttl hsetex httl",
	"sorting":                     "sort sort_ro",
	"geospatial indexes":          "geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore",
	"HyperLogLogs":                "pfadd pfcount pfdebug pfmerge pfselftest",
	"database swaps":              "swapdb",
	"functions":                   "fcall fcall_ro function",
	"serialized values":           "dump migrate restore restore-asking",
	"longest common subsequences": "lcs",
}

// unsupportedFeature returns the feature that a command belongs to, or "" if it is not known.
func unsupportedFeature(name []byte) string {
	for feature, names := range unsupported {
		for known := range strings.FieldsSeq(names) {
			if command.Is(name, known) {
				return feature
			}
		}
	}
	return ""
}

// refuseUnsupported returns an error reply for a command of a missing feature, and null for other names.
func (s *Server) refuseUnsupported(name []byte) protocol.Value {
	feature := unsupportedFeature(name)
	if feature == "" {
		return protocol.Null
	}
	if s.warnings.due(feature, s.opts.Executor.Now()) {
		s.opts.Logger.Warn("a Redis client was refused a feature that Ringfort does not have", "feature", feature, "command", string(name))
	}
	return protocol.Errorf("UNSUPPORTED unknown command '%s': Ringfort does not support %s; COMMAND LIST shows what it supports", name, feature)
}

const warningInterval = time.Minute

// warnings limits how often each missing feature is logged.
type warnings struct {
	mu   sync.Mutex
	last map[string]time.Time
}

func (w *warnings) due(feature string, now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if last, logged := w.last[feature]; logged && now.Sub(last).Abs() < warningInterval {
		return false
	}
	if w.last == nil {
		w.last = make(map[string]time.Time)
	}
	w.last[feature] = now
	return true
}
