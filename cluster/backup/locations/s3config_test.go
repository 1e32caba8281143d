package locations

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/s3test"
	"github.com/ringfort/ringfort/internal/kverr"
)

// fakeAWS is S3, STS and the container and instance metadata services, in one server on loopback.
type fakeAWS struct {
	t        *testing.T
	url, dir string
	dial     DialFunc
	issued   atomic.Int64 // credentials
}

// newFakeAWS replaces the machine's AWS settings, so that every source of the credential chain is
// either off or this server.
func newFakeAWS(t *testing.T) *fakeAWS {
	f := &fakeAWS{t: t, dir: t.TempDir()}
	server, dial := s3test.Listen(t, f.answer)
	f.url, f.dial = server.URL, dial
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "") // puts the value back after the test
			if err := os.Unsetenv(name); err != nil {
				t.Fatal(err)
			}
		}
	}
	for name, value := range map[string]string{
		envCredentials: "chain", "HOME": f.dir, "AWS_CONFIG_FILE": f.file("config", ""), "AWS_SHARED_CREDENTIALS_FILE": f.file("credentials", ""),
		"AWS_ENDPOINT_URL": f.url, "AWS_EC2_METADATA_SERVICE_ENDPOINT": f.url, "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_ENDPOINT_URL_STS": f.url, // the chain's STS client ignores AWS_ENDPOINT_URL
	} {
		t.Setenv(name, value)
	}
	return f
}

func (f *fakeAWS) file(name, text string) string {
	path := filepath.Join(f.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
	return path
}

func (f *fakeAWS) answer(w http.ResponseWriter, r *http.Request) {
	const (
		asJSON = `{"Code":"Success","AccessKeyId":"%s-%d","SecretAccessKey":"s","Token":"t","Expiration":"%s"}`
		asXML  = `<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>
			<AccessKeyId>%s-%d</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken><Expiration>%s</Expiration>
			</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`
		roles = "/latest/meta-data/iam/security-credentials/"
	)
	issue := func(format, source string, lifetime time.Duration) {
		fmt.Fprintf(w, format, source, f.issued.Add(1), time.Now().Add(lifetime).UTC().Format(time.RFC3339))
	}
	switch r.URL.Path {
	case "/bucket/signer": // an object whose content is the id of the key that signed the request
		_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		id, _, _ := strings.Cut(credential, "/")
		fmt.Fprint(w, id)
	case "/latest/api/token":
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
		fmt.Fprint(w, "token")
	case roles:
		fmt.Fprint(w, "backups")
	case roles + "backups":
		issue(asJSON, "instance", time.Hour)
	case "/container":
		issue(asJSON, "container", time.Hour)
	case "/expiring":
		issue(asJSON, "expiring", 30*time.Second)
	case "/":
		issue(asXML, "web", time.Hour)
	default:
		http.NotFound(w, r)
	}
}

// signers returns the ids of the keys that sign two requests.
func (f *fakeAWS) signers() (string, error) {
	s, err := OpenS3("s3://bucket", os.Getenv, f.dial)
	if err != nil {
		return "", err
	}
	first, firstErr := s.Get(f.t.Context(), "signer")
	second, secondErr := s.Get(f.t.Context(), "signer")
	return string(first) + " " + string(second), errors.Join(firstErr, secondErr)
}

func TestS3CredentialChainIsOptIn(t *testing.T) {
	for want, configure := range map[string]func(*fakeAWS){
		"instance-1 instance-1":   func(f *fakeAWS) { f.t.Setenv("AWS_EC2_METADATA_DISABLED", "false") },
		"container-1 container-1": func(f *fakeAWS) { f.t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", f.url+"/container") },
		"expiring-1 expiring-2":   func(f *fakeAWS) { f.t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", f.url+"/expiring") },
		"web-1 web-1": func(f *fakeAWS) {
			f.t.Setenv("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/backups")
			f.t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", f.file("token", "jwt"))
		},
		"profile profile": func(f *fakeAWS) {
			f.file("credentials", "[backups]\naws_access_key_id = profile\naws_secret_access_key = s\n")
			f.t.Setenv("AWS_PROFILE", "backups")
		},
	} {
		t.Run(want, func(t *testing.T) {
			f := newFakeAWS(t)
			configure(f)
			for _, notChain := range []string{"", "env", "yes"} {
				t.Setenv(envCredentials, notChain)
				if _, err := f.signers(); err == nil || !strings.Contains(err.Error(), envCredentials) || f.issued.Load() > 0 {
					t.Errorf("with %q: %v, and %d credentials were fetched", notChain, err, f.issued.Load())
				}
			}
			t.Setenv(envCredentials, "chain")
			if got, err := f.signers(); err != nil || got != want {
				t.Errorf("signed by %q, %v", got, err)
			}
		})
	}
}

func TestS3CredentialChainWithoutCredentials(t *testing.T) {
	if _, err := newFakeAWS(t).signers(); !errors.Is(err, kverr.Unauthenticated) || !strings.Contains(err.Error(), "credential chain") {
		t.Error(err)
	}
}
