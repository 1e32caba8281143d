package locations

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cluster/backup/s3test"
	"github.com/ringfort/ringfort/internal/kverr"
)

// inBothModes runs a test for each source of credentials. They are static, the metadata service is
// turned off, and open connects every host name to the handler.
func inBothModes(t *testing.T, test func(t *testing.T, open func(http.HandlerFunc) *S3)) {
	for _, mode := range []string{"env", "chain"} {
		t.Run(mode, func(t *testing.T) {
			newFakeAWS(t)
			for name, value := range map[string]string{
				envCredentials: mode, "AWS_ENDPOINT_URL": "http://store.test",
				"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": "token",
			} {
				t.Setenv(name, value)
			}
			test(t, func(handler http.HandlerFunc) *S3 {
				server, dial := s3test.Listen(t, handler)
				s, err := OpenS3("s3://bucket", os.Getenv, func(ctx context.Context, network, _ string) (net.Conn, error) {
					return dial(ctx, network, server.Listener.Addr().String())
				})
				if err != nil {
					t.Fatal(err)
				}
				// A client that the SDK can rebuild would have lost the dialer.
				if _, frozen := s.client.Options().HTTPClient.(stallGuard).client.(*http.Client); !frozen {
					t.Fatalf("the HTTP client is a %T", s.client.Options().HTTPClient)
				}
				return s
			})
		})
	}
}

func TestS3DoesNotTakeARedirectForSuccess(t *testing.T) {
	inBothModes(t, func(t *testing.T, open func(http.HandlerFunc) *S3) {
		for _, status := range []int{http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther} {
			s := open(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/sign-in" {
					http.Redirect(w, r, "/sign-in", status)
					return
				}
				fmt.Fprint(w, "<html>Sign in</html>")
			})
			_, get := s.Get(t.Context(), "a")
			_, list := s.List(t.Context(), "")
			for name, err := range map[string]error{
				"get": get, "list": list, "put": s.Put(t.Context(), "a", []byte("pack")), "delete": s.Delete(t.Context(), "a"),
			} {
				if !errors.Is(err, kverr.Invalid) || !strings.Contains(err.Error(), "redirect") {
					t.Errorf("%s with status %d: %v", name, status, err)
				}
			}
		}
	})
}

func TestS3KeepsTheSessionTokenFromOtherHosts(t *testing.T) {
	inBothModes(t, func(t *testing.T, open func(http.HandlerFunc) *S3) {
		s := open(func(w http.ResponseWriter, r *http.Request) {
			if token := r.Header.Get("X-Amz-Security-Token"); (token != "") != (r.Host == "store.test") {
				t.Errorf("%s received the token %q", r.Host, token)
			}
			if r.Host == "store.test" {
				http.Redirect(w, r, "http://other.test/a", http.StatusTemporaryRedirect)
				return
			}
			_, _ = io.WriteString(w, "pack")
		})
		if data, err := s.Get(t.Context(), "a"); err != nil || string(data) != "pack" {
			t.Errorf("got %q, %v", data, err)
		}
	})
}
