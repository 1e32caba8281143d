package backups

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdline"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

var (
	// remoteLocation matches what other tools would send to another machine: a colon in the
	// first element (gs://b, s3:b, host:/dir), or an S3 URL without its colon.
	remoteLocation = regexp.MustCompile(`^[^/\\]*:|^(?i)s3;?//`)
	// localColon matches the colons that directory names do have: drive letters and times of day.
	localColon = regexp.MustCompile(`^[A-Za-z]:[/\\]([^/]|$)|[0-2]\d(:[0-5]\d)+(\D|$)`)
	// urlSecrets matches the password and the query of a URL, which errors must not repeat.
	urlSecrets = regexp.MustCompile(`(:/*).*(@)|(\?).*`)
)

// checkDirectory refuses a location that was probably not meant as a relative path. A backup
// written there would succeed and pass verification without ever leaving the machine.
func checkDirectory(place string) error {
	const forms = "a backup location is a directory or s3://BUCKET/PATH; start with ./ if a directory really has this name"
	shown := urlSecrets.ReplaceAllString(place, "$1$3***$2")
	switch {
	case strings.TrimSpace(place) != place && !strings.HasPrefix(place, "./"):
		return exit.Usagef(forms, "backup location %q starts or ends with white space", shown)
	case remoteLocation.MatchString(localColon.ReplaceAllString(place, "/")):
		return exit.Usagef(forms, "backup location %q is not a supported URL", shown)
	case strings.HasPrefix(place, "~"), strings.HasPrefix(place, "$"):
		return exit.Usagef("write the full path; "+forms, "backup location %q starts with a %c that no shell has expanded", shown, place[0])
	}
	return nil
}

// CreateLocation opens a backup location for writing, and creates it if it is a directory.
func CreateLocation(getenv func(string) string, place string) (locations.Storage, error) {
	if !strings.HasPrefix(place, locations.S3Scheme) {
		if err := checkDirectory(place); err != nil {
			return nil, err
		}
		if err := os.MkdirAll(place, 0o700); err != nil {
			return nil, exit.Usagef("", "--to: %w", err)
		}
	}
	return OpenLocation(getenv, place)
}

// OpenLocation opens an existing backup location.
func OpenLocation(getenv func(string) string, place string) (locations.Storage, error) {
	if strings.HasPrefix(place, locations.S3Scheme) {
		s, err := locations.OpenS3(place, getenv, nil)
		if err != nil {
			return nil, exit.Usagef("", "%w", err)
		}
		return advising{s, place}, nil
	}
	if err := checkDirectory(place); err != nil {
		return nil, err
	}
	dir, err := locations.OpenDir(place)
	if err != nil {
		return nil, &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("no backups: %w", err)}
	}
	return advising{dir, place}, nil
}

// Find opens the directory and the backup in it.
func Find(ctx context.Context, getenv func(string) string, place, id string) (locations.Storage, *backup.Manifest, error) {
	from, err := OpenLocation(getenv, place)
	if err != nil {
		return nil, nil, err
	}
	m, err := backup.Find(ctx, from, id)
	if several := (*backup.SeveralError)(nil); errors.As(err, &several) {
		return nil, nil, exit.Usagef("choose one with --id; kvctl backup list --from "+output.ShellQuote(place)+" lists all backups", "%s: %w", place, err)
	}
	if errors.Is(err, backup.ErrNone) || errors.Is(err, fs.ErrNotExist) {
		err = &exit.Error{Code: exit.NotFound, Err: fmt.Errorf("%s: %w", place, err), Hint: "kvctl backup list --from " + place + " lists the available backups"}
	}
	return from, m, ExplainDamage(err)
}

// IDFlag defines --id.
func IDFlag(cmd *cobra.Command, id *string) {
	cmd.Flags().StringVar(id, "id", "", "backup id or id prefix (default the newest backup, if all belong to one cluster)")
	cmdline.RefuseEmpty(cmd.Flags(), "id", "omit --id to use the newest backup")
}
