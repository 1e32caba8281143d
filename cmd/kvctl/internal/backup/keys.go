package backup

import (
	"bytes"
	"errors"
	"os"
	"slices"

	"filippo.io/age"
)

// Keys are private keys for encrypted packs.
type Keys []age.Identity

// ReadKeys reads a file as age-keygen writes it.
func ReadKeys(path string) (keys Keys, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	return age.ParseIdentities(f)
}

// CheckPublicKey says what is wrong with an Options.ToKey.
func CheckPublicKey(key string) error {
	_, err := age.ParseX25519Recipient(key)
	return err
}

func encrypt(data []byte, to age.Recipient) ([]byte, error) {
	var out bytes.Buffer
	w, err := age.Encrypt(&out, to)
	if err == nil {
		_, err = w.Write(data)
	}
	if err == nil {
		err = w.Close()
	}
	return out.Bytes(), err
}

// open reports whether one of the keys reads what is encrypted for a public key.
func (k Keys) open(public string) bool {
	return slices.ContainsFunc(k, func(key age.Identity) bool {
		private, ok := key.(*age.X25519Identity) // packs are encrypted for no other kind
		return ok && private.Recipient().String() == public
	})
}
