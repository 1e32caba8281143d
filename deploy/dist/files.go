package main

import (
	"archive/tar"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

type file struct {
	name  string // ends with a slash: a directory
	mode  int64
	data  []byte
	owner int
}

// readFiles reads files below dir and names each by the last element of its path.
func readFiles(dir string, paths []string, mode int64) (files []file, err error) {
	for _, path := range paths {
		data, err := os.ReadFile(filepath.Join(dir, path))
		if err != nil {
			return nil, err
		}
		files = append(files, file{name: filepath.Base(path), mode: mode, data: data})
	}
	return files, nil
}

// pack makes a tar archive, with the same time for all.
func pack(files []file, date time.Time) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, f := range files {
		if err := w.WriteHeader(&tar.Header{Name: f.name, Mode: f.mode, Size: int64(len(f.data)), ModTime: date, Uid: f.owner, Gid: f.owner}); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.data); err != nil {
			return nil, err
		}
	}
	err := w.Close() // writes the end of the archive
	return out.Bytes(), err
}

// completions are those of kvctl.
func (r *release) completions() (files []file, err error) {
	for _, shell := range []string{"bash", "zsh", "fish"} {
		cmd := exec.Command("go", "run", "-trimpath", "./cmd/kvctl", "completion", shell)
		cmd.Dir, cmd.Stderr = r.root, os.Stderr
		script, err := cmd.Output()
		if err != nil {
			return nil, fmt.Errorf("completion for %s: %w", shell, err)
		}
		files = append(files, file{name: "kvctl." + shell, mode: 0o644, data: script})
	}
	return files, nil
}

// thirdParty is the licences of all modules whose code is in the programs, as those ask for.
func (r *release) thirdParty(p platform) ([]byte, error) {
	cmd := p.goCommand(r.root, "list", "-deps", "-f", "{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}")
	list, err := cmd.Output()
	if err != nil {
		return nil, err
	}
	modules := strings.Split(strings.TrimSpace(string(list)), "\n")
	slices.Sort(modules)
	var out bytes.Buffer
	for _, module := range slices.Compact(modules) {
		if module == "" {
			continue
		}
		name, dir, _ := cutLast(module)
		found, err := licences(dir)
		if err != nil {
			return nil, err
		}
		if len(found) == 0 {
			return nil, fmt.Errorf("%s has no licence in %s", name, dir)
		}
		fmt.Fprintf(&out, "==== %s\n\n", name)
		for _, path := range found {
			text, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			out.Write(append(bytes.TrimSpace(text), "\n\n"...))
		}
	}
	return out.Bytes(), nil
}

func cutLast(line string) (before, after string, found bool) {
	i := strings.LastIndexByte(line, ' ')
	return line[:max(i, 0)], line[i+1:], i >= 0
}

var licenceName = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice)`)

func licences(dir string) (found []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if licenceName.MatchString(e.Name()) && !e.IsDir() {
			found = append(found, filepath.Join(dir, e.Name()))
		}
	}
	return found, err
}
