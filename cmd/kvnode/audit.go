package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/ringfort/ringfort/internal/logqueue"
	"github.com/ringfort/ringfort/node/auth"
)

// auditFile is the path of the audit log. It is opened for each line, so it can be moved away at
// any time.
type auditFile string

func (path auditFile) append(line []byte) error {
	f, err := os.OpenFile(string(path), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(line)
	return errors.Join(err, f.Sync(), f.Close())
}

// queued is the same file for lines that may be lost; then the node's log says so, once a minute.
type queued struct {
	file   auditFile
	log    *log
	warned time.Time // the queue has one writer
}

// Write implements io.Writer.
func (q *queued) Write(line []byte) (int, error) {
	err := q.file.append(line)
	if err != nil && time.Since(q.warned) > time.Minute {
		q.warned = time.Now()
		q.log.Error("cannot write to the audit log; entries are being lost", "file", string(q.file), "error", err)
	}
	return len(line), err
}

// openAudit returns the audit log at a path, and what writes the lines that wait.
func openAudit(path string, l *log) (audit *auth.AuditLog, flush func(), err error) {
	file := auditFile(path)
	if err := file.append(nil); err != nil {
		return nil, nil, fmt.Errorf("--audit-log: %w", err)
	}
	queue := logqueue.New(&queued{file: file, log: l}, func(dropped int64) []byte {
		return fmt.Appendf(nil, "{\"time\":%q,\"dropped\":%d}\n", time.Now().UTC().Format(time.RFC3339Nano), dropped)
	})
	return &auth.AuditLog{Write: file.append, Queue: queue}, func() { queue.Flush(lastWords) }, nil
}
