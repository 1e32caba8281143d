// Command dist builds a release: an archive for each platform, a Debian package and a container
// image for each Linux architecture, and the checksums of all. make dist runs it, and
// make dist-check tests the result.
//
// The same commit gives the same bytes. It is a module of its own, so that nobody who uses
// Ringfort inherits the dependencies.
package main

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// release is what is made, and from what.
type release struct {
	root, out        string
	version, ldflags string
	date             time.Time
}

func main() {
	r := release{root: "../.."}
	date := time.Now().UTC().Format(time.RFC3339)
	flag.StringVar(&r.out, "out", "../../dist", "where to")
	flag.StringVar(&r.version, "version", "0.0.0-dev", "the version")
	flag.StringVar(&r.ldflags, "ldflags", "-s -w", "for go build")
	flag.StringVar(&date, "date", date, "that all files get")
	platforms := flag.String("platforms", "linux/amd64 linux/arm64", "OS/ARCH pairs, separated by spaces")
	flag.Parse()
	var err error
	if r.date, err = time.Parse(time.RFC3339, date); err == nil {
		err = r.make(strings.Fields(*platforms))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "dist:", err)
		os.Exit(1)
	}
}

func (r *release) make(platforms []string) error {
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	common, err := r.completions()
	if err != nil {
		return err
	}
	var made []string
	for _, pair := range platforms {
		p, err := parsePlatform(pair)
		if err != nil {
			return err
		}
		files, err := r.build(p)
		if err != nil {
			return fmt.Errorf("%s: %w", pair, err)
		}
		files = append(files, common...)
		formats := []func(platform, []file) (string, error){r.archive}
		if p.os == "linux" {
			formats = append(formats, r.deb, r.image)
		}
		for _, format := range formats {
			name, err := format(p, files)
			if err != nil {
				return fmt.Errorf("%s: %w", pair, err)
			}
			made = append(made, name)
		}
	}
	return r.sums(made)
}

// build compiles the programs, and returns them with the files that go beside them.
func (r *release) build(p platform) ([]file, error) {
	dir, err := os.MkdirTemp("", "dist-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	if err := p.goCommand(r.root, "build", "-trimpath", "-ldflags", r.ldflags, "-o", dir+"/").Run(); err != nil {
		return nil, fmt.Errorf("build: %w", err)
	}
	programs, err := readFiles(dir, p.programs, 0o755)
	if err != nil {
		return nil, err
	}
	extras, err := readFiles(r.root, p.extras, 0o644)
	if err != nil {
		return nil, err
	}
	r.pinImage(extras)
	third, err := r.thirdParty(p)
	if err != nil {
		return nil, fmt.Errorf("licences: %w", err)
	}
	return slices.Concat(programs, extras, []file{{name: "THIRD-PARTY-LICENSES", mode: 0o644, data: third}}), nil
}

func (r *release) name(p platform) string {
	return fmt.Sprintf("ringfort-%s-%s-%s", r.version, p.os, p.arch)
}

func (r *release) sums(names []string) error {
	var lines strings.Builder
	for _, name := range names {
		data, err := os.ReadFile(filepath.Join(r.out, name))
		if err != nil {
			return err
		}
		fmt.Fprintf(&lines, "%x  %s\n", sha256.Sum256(data), name)
	}
	return os.WriteFile(filepath.Join(r.out, "SHA256SUMS"), []byte(lines.String()), 0o644)
}
