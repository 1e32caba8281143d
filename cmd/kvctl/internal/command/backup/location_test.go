package backup

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdenv"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/cmdtest"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
)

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

// Scheduled jobs log their errors, so a secret in the wrong flag must not be repeated.
func TestErrorsDoNotRepeatMisplacedSecrets(t *testing.T) {
	t.Chdir(t.TempDir())
	secret := strings.Repeat("5", 64)
	check := func(what string, err error) {
		if err == nil || strings.Contains(err.Error(), secret) {
			t.Errorf("%s: %v", what, err)
		}
	}
	env := withEmptyBucket(t)
	for _, place := range []string{"S3://id:*@b", " s3://id:*@b", "s3://id:*/x@b", "sftp://me:*@store.test/b", "https://store.test/b?sig=*"} {
		_, err := backups.CreateLocation(env.Getenv, strings.Replace(place, "*", secret, 1))
		check(place, err)
	}
	_, err := backup.ReadKeys("AGE-SECRET-KEY-1" + secret)
	check("--key-file", err)
}
