package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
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
		_, writing := createLocation(env.Getenv, place)
		_, reading := openBackups(env.Getenv, place)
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

// withEmptyBucket returns an environment whose S3 endpoint is a server on loopback without any object.
func withEmptyBucket(t *testing.T) *cmdenv.Env {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || !r.URL.Query().Has("list-type") {
			t.Errorf("unexpected request: %s %s", r.Method, r.URL)
		}
		io.WriteString(w, "<ListBucketResult></ListBucketResult>")
	}))
	t.Cleanup(server.Close)
	env := map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_ENDPOINT_URL": server.URL}
	return cmdtest.NewEnv(io.Discard, io.Discard, env)
}

func TestAnUnusedS3PathIsNotFound(t *testing.T) {
	const place = "s3://bucket/typo"
	env, ctx := withEmptyBucket(t), t.Context()
	for command, err := range map[string]error{
		"list":         listBackups(ctx, env, place),
		"prune":        pruneBackups(ctx, env, place, backup.Keep{Days: 7}, false),
		"verify":       verifyBackups(ctx, env, verifyBackupFlags{from: place}),
		"verify --all": verifyBackups(ctx, env, verifyBackupFlags{from: place, all: true}),
	} {
		if exit.Code(ctx, err) != exit.NotFound || !strings.Contains(err.Error(), place) {
			t.Errorf("%s: %v", command, err)
		}
	}
}
