package cli

import (
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/shared/backups"
)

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
