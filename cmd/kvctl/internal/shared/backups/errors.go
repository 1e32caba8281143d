package backups

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/platform"
)

// advising is a place of backups whose errors say what to do, and do not pass for the cluster's.
type advising struct {
	locations.Storage
	place string
}

// Put implements backup.Storage.
func (s advising) Put(ctx context.Context, name string, data []byte) error {
	return s.advise(s.Storage.Put(ctx, name, data))
}

// Get implements backup.Storage.
func (s advising) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := s.Storage.Get(ctx, name)
	return data, s.advise(err)
}

// List implements backup.Storage.
func (s advising) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	found, err := s.Storage.List(ctx, prefix)
	return found, s.advise(err)
}

// ListPart implements backup.PartLister.
func (s advising) ListPart(ctx context.Context, prefix string, part locations.Part) ([]locations.Object, error) {
	found, err := locations.ListPart(ctx, s.Storage, prefix, part)
	return found, s.advise(err)
}

// Delete implements backup.Storage.
func (s advising) Delete(ctx context.Context, name string) error {
	return s.advise(s.Storage.Delete(ctx, name))
}

func (s advising) advise(err error) error {
	switch code := exit.Code(context.Background(), err); {
	case platform.IsNoSpace(err):
		return &exit.Error{Code: exit.NoSpace, Err: err,
			Hint: "free up space in " + s.place + ", for example with kvctl backup prune, and retry; the data already written is reused"}
	case code == exit.Unavailable, code == exit.Timeout:
		return &exit.Error{Code: code, Err: err, Hint: "check that " + s.place + " is reachable (AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, AWS_REGION) and retry"}
	}
	return err
}

// ExplainDamage gives damage an exit code of its own.
func ExplainDamage(err error) error {
	bad, is := errors.AsType[*locations.DamagedError](err)
	if !is {
		return err
	}
	hint := "replace the object with an intact copy, or move it out of the location and create a new backup"
	if bad.InPack() {
		hint = "create a new backup, which writes the damaged data again if the cluster still has it"
	}
	return &exit.Error{Code: exit.Unhealthy, Err: fmt.Errorf("the backup is damaged: %w", err),
		Hint: "kvctl backup list shows other backups to choose with --id; " + hint}
}

// Warn prints warnings about a location.
func Warn(out *output.Printer, warnings []string) {
	for _, warning := range warnings {
		out.Note("warning: %s", warning)
	}
}
