package backups

import (
	"io"
	"os"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func TestAnUnknownURLIsNeverADirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	env := cmdtest.NewEnv(io.Discard, io.Discard, nil)
	for _, place := range []string{
		"gs://backups/x", "S3://b", "s3:/b", "s3:b", "s3//b", "s://b", `s3:\\b`, "http://store.test/b", "file:///b", " s3://b", `"s3://b"`,
		"~/bk", "$BACKUPS/x", "me@host:/backups", "store10:9000/b", "127.0.0.11:80/b", "backups\r",
	} {
		_, writing := CreateLocation(env.Getenv, place)
		_, reading := OpenLocation(env.Getenv, place)
		for _, err := range []error{writing, reading} {
			if exit.Code(t.Context(), err) != exit.Usage || !strings.Contains(env.Hint(err), "s3://BUCKET/PATH") {
				t.Errorf("%q: got %v, want a usage error that names the supported forms", place, err)
			}
		}
	}
	if made, err := os.ReadDir("."); err != nil || len(made) > 0 {
		t.Errorf("directories were created: %v, %v", made, err)
	}
	for _, place := range []string{"b", "s3", "s3/b", "b//c", "./gs:/b", "/mnt/a:b", "./~", `C:\b`, "C:/b", `\\host\share`, "b-2026-12-25T10:28:32+01:00"} {
		if err := checkDirectory(place); err != nil {
			t.Errorf("%q is a directory: %v", place, err)
		}
	}
}
