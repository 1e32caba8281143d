// Package version says which build this is.
package version

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
)

// Next is the release that this source leads to. A build without a Version reports it with "-dev".
const Next = "0.10.0"

// Set by the build with -ldflags -X; empty in a plain `go build`.
var (
	Version string
	Commit  string
	Date    string
)

// Info is the build, for people and for JSON.
type Info struct {
	Version  string `json:"version"`
	Commit   string `json:"commit"`
	Date     string `json:"date"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// Get returns the build's facts; a commit or date that the build did not stamp comes from the
// module information that Go embeds, or says "unknown".
func Get() Info {
	i := Info{Version: cmp.Or(Version, Next+"-dev"), Commit: Commit, Date: Date, Go: runtime.Version(),
		Platform: runtime.GOOS + "/" + runtime.GOARCH}
	if build, ok := debug.ReadBuildInfo(); ok {
		for _, s := range build.Settings {
			switch {
			case s.Key == "vcs.revision" && i.Commit == "":
				i.Commit = s.Value
			case s.Key == "vcs.time" && i.Date == "":
				i.Date = s.Value
			}
		}
	}
	for _, field := range []*string{&i.Commit, &i.Date} {
		if *field == "" {
			*field = "unknown"
		}
	}
	return i
}

// String is the one line that --version prints after the program's name.
func String() string {
	i := Get()
	return fmt.Sprintf("%s (commit %s, %s, %s, %s)", i.Version, i.Commit, i.Date, i.Go, i.Platform)
}
