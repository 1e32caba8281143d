package main

import (
	"encoding/pem"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// rootsFile is where Go first looks for the system's root certificates on Linux.
const rootsFile = "etc/ssl/certs/ca-certificates.crt"

// rootCertificates returns Mozilla's root certificates as PEM, for HTTPS to S3. They come from a
// pinned module instead of the build machine, which keeps the image reproducible.
func rootCertificates() []byte {
	text := []byte("# Root certificates from Mozilla NSS (MPL-2.0), via golang.org/x/crypto/x509roots/fallback.\n")
	for root := range bundle.Roots() {
		if root.Constraint == nil { // PEM cannot express that a CA is trusted only in part
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return text
}
