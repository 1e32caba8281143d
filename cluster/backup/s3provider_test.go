package backup_test

import (
	"crypto/md5"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/cluster/backup/s3test"
	"github.com/ringfort/ringfort/internal/kverr"
)

// Buckets with Object Lock retention refuse uploads without a checksum.
func TestS3UploadsCarryContentMD5(t *testing.T) {
	server, _ := s3test.Listen(t, func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if sum := md5.Sum(body); err != nil || r.Header.Get("Content-MD5") != base64.StdEncoding.EncodeToString(sum[:]) {
			s3test.Answer(http.StatusBadRequest, "InvalidRequest")(w, r)
		}
	})
	for _, data := range []string{"", "pack"} {
		if err := openStore(t, server).Put(t.Context(), "packs/a", []byte(data)); err != nil {
			t.Errorf("%q: %v", data, err)
		}
	}
}

// Google Cloud Storage rewrites the header before it checks the signature.
func TestS3DoesNotSignAcceptEncoding(t *testing.T) {
	server, _ := s3test.Listen(t, func(w http.ResponseWriter, r *http.Request) {
		if signed := r.Header.Get("Authorization"); signed == "" || strings.Contains(signed, "accept-encoding") || r.Header.Get("Accept-Encoding") != "identity" {
			s3test.Answer(http.StatusForbidden, "SignatureDoesNotMatch")(w, r)
		}
	})
	s := openStore(t, server)
	_, get := s.Get(t.Context(), "packs/a")
	_, list := s.List(t.Context(), "packs/")
	if err := errors.Join(get, list, s.Put(t.Context(), "packs/a", nil), s.Delete(t.Context(), "packs/a")); err != nil {
		t.Error(err)
	}
}

func TestS3ListingsAreSortedAndShowArchivedObjects(t *testing.T) {
	server, _ := s3test.Listen(t, func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("list-type") {
			s3test.Answer(http.StatusForbidden, "InvalidObjectState")(w, r)
			return
		}
		fmt.Fprint(w, "<ListBucketResult>")
		for _, o := range []struct{ name, class, restore string }{
			{"f", "GLACIER", "<IsRestoreInProgress>false</IsRestoreInProgress><RestoreExpiryDate>2100-01-01T00:00:00.000Z</RestoreExpiryDate>"},
			{"e", "GLACIER", "<IsRestoreInProgress>true</IsRestoreInProgress>"},
			{"d", "DEEP_ARCHIVE", ""}, {"c", "GLACIER", ""}, {"b", "GLACIER_IR", ""}, {"a", "STANDARD", ""},
		} {
			fmt.Fprintf(w, "<Contents><Key>some/path/%s</Key><StorageClass>%s</StorageClass>", o.name, o.class)
			if o.restore != "" && r.Header.Get("X-Amz-Optional-Object-Attributes") == "RestoreStatus" {
				fmt.Fprintf(w, "<RestoreStatus>%s</RestoreStatus>", o.restore)
			}
			fmt.Fprint(w, "</Contents>")
		}
		fmt.Fprint(w, "</ListBucketResult>")
	})
	s := openStore(t, server)
	want := []locations.Object{{Name: "a"}, {Name: "b"}, {Name: "c", Archived: true}, {Name: "d", Archived: true}, {Name: "e", Archived: true}, {Name: "f", Retrieved: true}}
	if got, err := s.List(t.Context(), ""); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	_, err := s.Get(t.Context(), "c")
	if _, is := errors.AsType[*locations.DamagedError](err); !is {
		t.Errorf("reading an archived object: %v", err)
	}
}

func TestS3ReadsTheStandardVariables(t *testing.T) {
	server, dial := s3test.Listen(t, func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/right/") || !strings.Contains(r.Header.Get("Authorization"), "/eu-west-3/s3/") {
			s3test.Answer(http.StatusBadRequest, "AuthorizationHeaderMalformed")(w, r)
		}
	})
	put := func(env map[string]string) error {
		env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"] = "id", "secret"
		s, err := locations.OpenS3("s3://bucket", func(name string) string { return env[name] }, dial)
		if err != nil {
			return err
		}
		return s.Put(t.Context(), "a", nil)
	}
	right, wrong := server.URL+"/right", server.URL+"/wrong"
	for _, env := range []map[string]string{
		{"AWS_ENDPOINT_URL": wrong, "AWS_ENDPOINT_URL_S3": right, "AWS_REGION": "eu-west-3"},
		{"AWS_ENDPOINT_URL": right, "AWS_DEFAULT_REGION": "eu-west-3"},
		{"AWS_ENDPOINT_URL": right, "AWS_DEFAULT_REGION": "us-west-1", "AWS_REGION": "eu-west-3"},
	} {
		if err := put(env); err != nil {
			t.Errorf("%v: %v", env, err)
		}
	}
	if err := put(map[string]string{"AWS_ENDPOINT_URL": right}); !errors.Is(err, kverr.Invalid) || !strings.Contains(err.Error(), "AWS_REGION") {
		t.Errorf("the wrong region: %v", err)
	}
	if err := put(map[string]string{"AWS_ENDPOINT_URL": server.Listener.Addr().String()}); err == nil || !strings.Contains(err.Error(), "https://") {
		t.Errorf("an endpoint without a scheme: %v", err)
	}
}
