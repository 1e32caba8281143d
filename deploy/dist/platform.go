package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
)

// platform is a target of the release, and what is shipped for it.
type platform struct {
	os, arch string
	programs []string
	extras   []string // paths in the repository
}

func parsePlatform(pair string) (platform, error) {
	p := platform{
		programs: []string{"kvnode", "kvctl"},
		extras: []string{
			"LICENSE", "deploy/kvnode.yaml", "deploy/alerts.yaml", "deploy/grafana.json", "deploy/compose.yaml", "deploy/haproxy.cfg",
			"deploy/redis-migrate.py",
		},
	}
	switch p.os, p.arch, _ = strings.Cut(pair, "/"); {
	case p.arch == "":
		return platform{}, fmt.Errorf("platform %q is not of the form OS/ARCH", pair)
	case p.os == "linux":
		p.extras = append(p.extras, "deploy/kvnode.service")
	case p.os == "windows":
		p.programs, p.extras = []string{"kvctl.exe"}, []string{"LICENSE"}
	case p.os != "darwin":
		return platform{}, fmt.Errorf("platform %q is not supported: use linux, darwin or windows", pair)
	}
	return p, nil
}

// goCommand applies a go command to the platform's programs.
func (p platform) goCommand(root string, args ...string) *exec.Cmd {
	for _, program := range p.programs {
		args = append(args, "./cmd/"+strings.TrimSuffix(program, ".exe"))
	}
	return p.goIn(root, args...)
}

// goIn is a go command that runs in dir and compiles for the platform.
func (p platform) goIn(dir string, args ...string) *exec.Cmd {
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+p.os, "GOARCH="+p.arch)
	return cmd
}
