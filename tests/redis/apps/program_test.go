//go:build unix

package apps

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

const (
	condaPython  = ".python/bin/python"
	debianPython = "/usr/bin/python3"
)

// application is a program in the directory programs.
type application struct {
	name, interpreter, script string
	queue                     string // the key of its waiting jobs, if it has workers
}

var (
	sidekiq = application{"Sidekiq", "ruby", "sidekiq_app.rb", "queue:default"}
	celery  = application{"Celery", condaPython, "celery_app.py", "celery"}
	bullMQ  = application{"BullMQ", "node", "bullmq_app.js", "bull:jobs:wait"}
	rq      = application{"RQ", condaPython, "rq_app.py", "rq:queue:default"}
	laravel = application{"Laravel", "php", "laravel_app.php", "queues:default"}
	symfony = application{"Symfony", "php", "symfony_app.php", "messages"}

	applications = []application{
		sidekiq, celery, bullMQ, rq, laravel, symfony,
		{"Channels", debianPython, "channels_app.py", ""},
		{"django-redis", condaPython, "django_redis_app.py", ""},
		{"Socket.IO", "node", "socketio_app.js", ""},
	}
)

// withoutWorkers returns the application for a role that needs its jobs to stay in the queue.
func (a application) withoutWorkers() application {
	a.queue = ""
	return a
}

// process is an application in one role. Its output goes to a file, whose end a failed test shows.
type process struct {
	*exec.Cmd
	t   *testing.T
	log string
}

// prepare returns a process that has not started yet. It is killed when the context ends.
func (a application) prepare(ctx context.Context, t *testing.T, role, address string) *process {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	harness.Check(t, err)
	p := &process{exec.CommandContext(ctx, a.interpreter, a.script, role), t, log.Name()}
	p.Dir, p.Stdout, p.Stderr = "programs", log, log
	p.Env = append(os.Environ(), "REDIS_URL=redis://"+address, "PYTHONUNBUFFERED=1", "PYTHONDONTWRITEBYTECODE=1")

	// Celery and RQ fork, so the whole process group has to end.
	p.SysProcAttr = new(syscall.SysProcAttr)
	harness.EndWithParent(p.Cmd)
	p.SysProcAttr.Setpgid = true
	p.Cancel = func() error { return p.signal(syscall.SIGKILL) }

	t.Cleanup(func() {
		_ = p.Wait()
		_ = log.Close()
		if output := ranLine.ReplaceAll(p.output(), nil); t.Failed() {
			t.Logf("%s %s printed:\n%s", a.script, role, output[max(0, len(output)-3000):])
		}
	})
	return p
}

func (p *process) start() *process {
	if err := p.Start(); err != nil {
		p.t.Fatalf("%v; make redis-apps installs what these tests need", err)
	}
	return p
}

// signal sends a signal to the process and its children.
func (p *process) signal(s syscall.Signal) error { return syscall.Kill(-p.Process.Pid, s) }

func (p *process) output() []byte {
	output, err := os.ReadFile(p.log)
	harness.Check(p.t, err)
	return output
}
