package cli

import (
	"os"
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/internal/testcert"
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
	if _, err := securityOf(&Printer{}, config.Target{TLSCA: path}); err != nil {
		t.Error(err)
	}
}
