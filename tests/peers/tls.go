package main

import (
	"crypto/tls"
	"path/filepath"
	"time"

	"github.com/ringfort/ringfort/internal/certs"
)

// tlsFiles is a throwaway certificate that servers and clients share. Ringfort
// gets its own of the same kind from cluster/local.
type tlsFiles struct {
	certs.Files
	dir string
	set *certs.Set
}

func newTLSFiles(parent string) (*tlsFiles, error) {
	valid := certs.Lasting(time.Now(), 7*24*time.Hour)
	store, _, err := certs.Create(filepath.Join(parent, "certs"), valid)
	if err != nil {
		return nil, err
	}
	dir, err := store.Issue(certs.Identity{Kind: certs.Node, Name: "peers"}, []string{"127.0.0.1"}, valid)
	if err != nil {
		return nil, err
	}
	set, err := certs.Load(dir, certs.Node)
	return &tlsFiles{certs.FilesIn(dir, certs.Node), dir, set}, err
}

// client returns the configuration for dialing, or nil without TLS.
func (t *tlsFiles) client() *tls.Config {
	if t == nil {
		return nil
	}
	return t.set.Client("127.0.0.1")
}
