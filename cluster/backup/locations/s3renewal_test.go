package locations

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/s3test"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

// openWithHourlyRole returns a store that refuses expired credentials. Their issuer is down between two times
// from now.
func openWithHourlyRole(t *testing.T, f *fakeAWS, downFrom, downUntil time.Duration) *S3 {
	began := time.Now()
	dial := s3test.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch age := time.Since(began); {
		case strings.HasPrefix(r.URL.Path, "/bucket/"):
			expires, err := time.Parse(time.RFC3339, r.Header.Get("X-Amz-Security-Token"))
			if err != nil || !time.Now().Before(expires) {
				s3test.Answer(http.StatusBadRequest, "ExpiredToken")(w, r)
			}
		case age >= downFrom && age < downUntil:
			w.WriteHeader(http.StatusServiceUnavailable)
		case strings.HasSuffix(r.URL.Path, "/backups"):
			fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":"id-%d","SecretAccessKey":"s","Token":%[2]q,"Expiration":%[2]q}`,
				f.issued.Add(1), time.Now().Add(time.Hour).UTC().Format(time.RFC3339))
		default:
			f.answer(w, r)
		}
	}))
	s, err := OpenS3("s3://bucket", os.Getenv, dial)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestRequestsOutlastAFailedRenewalOfCredentials(t *testing.T) {
	f := newFakeAWS(t)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "false")
	for name, c := range map[string]struct{ every, downFrom, downUntil time.Duration }{
		"a busy client renews early": {10 * time.Second, 55 * time.Minute, 70 * time.Minute},
		"an idle client tries again": {61 * time.Minute, 60 * time.Minute, 61*time.Minute + 30*time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := openWithHourlyRole(t, f, c.downFrom, c.downUntil)
			for began := time.Now(); time.Since(began) < 70*time.Minute; time.Sleep(c.every) {
				if err := s.Put(t.Context(), "a", nil); err != nil {
					t.Fatalf("%s: after %v: %v", name, time.Since(began), err)
				}
			}
		})
	}
}

func TestCredentialsThatAreNeverRenewedEndARequest(t *testing.T) {
	f := newFakeAWS(t)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "false")
	synctest.Test(t, func(t *testing.T) {
		s := openWithHourlyRole(t, f, time.Minute, 24*time.Hour)
		if err := s.Put(t.Context(), "a", nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		if err := s.Put(t.Context(), "a", nil); !errors.Is(err, kverr.Denied) || !strings.Contains(err.Error(), "issuer") {
			t.Error(err)
		}
	})
}
