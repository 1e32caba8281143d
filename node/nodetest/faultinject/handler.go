package faultinject

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/ringfort/ringfort/internal/testing/faults"
)

// ServeHTTP implements the contract of package faults.
func (i *Injector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := fromHere(r); err != nil {
		answer(w, http.StatusForbidden, faults.Failure{Error: err.Error()})
		return
	}
	switch {
	case r.URL.Path == "/faults" && (r.Method == http.MethodGet || r.Method == http.MethodHead):
	case r.URL.Path == "/faults" && r.Method == http.MethodPut:
		if kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || kind != "application/json" {
			answer(w, http.StatusUnsupportedMediaType, faults.Failure{Error: "the Content-Type must be application/json"})
			return
		}
		document, err := io.ReadAll(http.MaxBytesReader(w, r.Body, faults.MaxBytes))
		if err != nil {
			status := http.StatusBadRequest
			if tooLarge := new(http.MaxBytesError); errors.As(err, &tooLarge) {
				status = http.StatusRequestEntityTooLarge
			}
			answer(w, status, faults.Failure{Error: err.Error()})
			return
		}
		set, err := faults.Decode(document)
		if err == nil {
			err = i.Put(set)
		}
		if err != nil {
			answer(w, http.StatusBadRequest, faults.Failure{Error: err.Error()})
			return
		}
	case r.URL.Path == "/faults/reset" && r.Method == http.MethodPost:
		i.Reset(r.URL.Query()["peer"]...)
	case r.URL.Path == "/faults" || r.URL.Path == "/faults/reset":
		answer(w, http.StatusMethodNotAllowed, faults.Failure{Error: r.Method + " is not allowed on this path"})
		return
	default:
		answer(w, http.StatusNotFound, faults.Failure{Error: "unknown path: use /faults or /faults/reset"})
		return
	}
	answer(w, http.StatusOK, i.Report())
}

// fromHere refuses what a browser may send on behalf of a page: loopback listeners
// keep it out only as long as no name of the page's resolves to this machine, and a
// request of a page that needs no preflight comes in any case.
func fromHere(r *http.Request) error {
	if r.Header.Get("Origin") != "" {
		return errors.New("requests from web pages cannot inject faults: the request has an Origin header")
	}
	host := r.Host
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	address, err := netip.ParseAddr(strings.Trim(host, "[]"))
	if !strings.EqualFold(host, "localhost") && (err != nil || !address.Unmap().IsLoopback()) {
		return fmt.Errorf("the Host header must be a loopback address or localhost, not %q", r.Host)
	}
	return nil
}

func answer(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	encoder := json.NewEncoder(w)
	encoder.SetIndent("", "  ")
	_ = encoder.Encode(body) // a failed write means that nobody is left to tell
}
