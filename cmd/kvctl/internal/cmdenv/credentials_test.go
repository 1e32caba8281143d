package cmdenv

import (
	"os"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/testing/testcert"
)

// Authorities are found in a file that an editor of Windows has saved.
func TestAuthoritiesBehindAByteOrderMark(t *testing.T) {
	path, _ := testcert.Write(t, "localhost")
	pem, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, append([]byte("\ufeff"), pem...), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := TransportCredentials(&output.Printer{}, config.Target{TLSCA: path}); err != nil {
		t.Error(err)
	}
}

func TestErrorsDoNotRepeatAMisplacedToken(t *testing.T) {
	secret := strings.Repeat("5", 64)
	env := &Env{Getenv: func(string) string { return "" }, Cluster: &admin.Cluster{}}
	env.Cluster.Target.TokenFile = "rf_billing_" + secret
	if err := env.loadCredentials(); err == nil || strings.Contains(err.Error(), secret) {
		t.Errorf("--token-file: %v", err)
	}
}
