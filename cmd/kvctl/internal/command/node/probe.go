package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/config"
	"github.com/ringfort/ringfort/internal/kverr"
)

// These are kvnode's variable and default for --admin-listen.
const (
	envAdminListen     = "RINGFORT_NODE_ADMIN_LISTEN"
	defaultAdminListen = "127.0.0.1:7481"
)

// localAdminAddress is the admin listener of the node that shares this process's environment,
// or empty if the endpoints should be asked instead.
func localAdminAddress(getenv func(string) string) string {
	switch address := getenv(envAdminListen); {
	case address == "off":
		return ""
	case address == "" && getenv(config.EnvEndpoints) == "": // else the default may be another node's
		return defaultAdminListen
	default:
		return address
	}
}

// probeReady requests a path of an admin listener, with or without TLS.
func probeReady(ctx context.Context, address, path string) error {
	// The probe has no CA to verify the certificate with, and sends nothing confidential.
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	get := func(scheme string) (*http.Response, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+address+path, nil)
		if err != nil {
			return nil, err
		}
		return client.Do(request)
	}
	response, err := get("https")
	if errors.Is(err, http.ErrSchemeMismatch) {
		response, err = get("http")
	}
	if err != nil {
		return kverr.New(kverr.Unavailable, "cannot reach the admin listener: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		reason, _ := io.ReadAll(io.LimitReader(response.Body, 1<<10)) // the status is enough without it
		why := strings.TrimSpace(string(reason))
		if path == "/shards" { // its body is a list, and it gives the reason only to those who may view
			why = cmp.Or(response.Header.Get("Ringfort-Unfinished"), "its replicas have not caught up")
		}
		return kverr.New(kverr.Unavailable, "the node at %s is not ready (%s): %s", address, response.Status, why)
	}
	return nil
}
