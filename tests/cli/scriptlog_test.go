package cli

import (
	"flag"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// scriptLog makes a failed script report only the section that failed. The gate runs go test -json,
// which counts as verbose, and the sections that passed would bury the failure.
type scriptLog struct{ *testing.T }

func (s scriptLog) Run(name string, script func(testscript.T)) {
	s.T.Run(name, func(t *testing.T) { script(scriptLog{t}) })
}

// Verbose is true with go test -v, which shows whole scripts, and false with go test -json.
func (scriptLog) Verbose() bool {
	return flag.Lookup("test.v").Value.String() == "true"
}
