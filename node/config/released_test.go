package config

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/released"
)

// releasedDefaults maps each default that has changed on purpose to the released one. The changelog
// lists them under "Before you upgrade".
var releasedDefaults = map[string]string{
	"split-bytes=auto": "1GiB",
	// These behave as before, and only have a name for it.
	"max-client-memory=auto": "512MiB", "cache-size=auto": "128MiB", "max-log-bytes=auto": "256MiB", "flush-interval=auto": "30s",
	"split-load=auto": "10000", "snapshot-rate=auto": "64MiB", "verify-rate=auto": "16MiB",
}

// TestSettingsAreStillThere: command lines, files and variables rely on them.
func TestSettingsAreStillThere(t *testing.T) {
	var now []string
	for _, s := range settings {
		def := cmp.Or(releasedDefaults[s.name+"="+s.def], s.def)
		now = append(now, fmt.Sprintf("--%s = %q, %s, switch %t", s.name, def, s.envName(), s.isSwitch))
	}
	released.Check(t, "released.txt", now)
}
