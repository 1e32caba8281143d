package cli

import (
	"os"
	"strings"
	"testing"
)

func TestAnUnknownURLIsNeverADirectory(t *testing.T) {
	t.Chdir(t.TempDir())
	a := &app{getenv: func(string) string { return "" }}
	for _, place := range []string{
		"gs://backups/x", "S3://b", "s3:/b", "s3:b", "s3//b", "s://b", `s3:\\b`, "http://store.test/b", "file:///b", " s3://b", `"s3://b"`,
		"~/bk", "$BACKUPS/x", "me@host:/backups", "store10:9000/b", "backups\r",
	} {
		_, writing := a.createLocation(place)
		_, reading := a.openBackups(place)
		for _, err := range []error{writing, reading} {
			if exitCode(t.Context(), err) != exitUsage || !strings.Contains(a.hintFor(err), "s3://BUCKET/PATH") {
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
