package backup

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"filippo.io/age"

	"github.com/ringfort/ringfort/internal/bounded"
)

// keySeparator joins the public keys in a ToKey. Any one of their private keys can decrypt.
const keySeparator = ","

// maxRecipients keeps a ToKey, which every segment repeats, small.
const maxRecipients = 20

// Keys are private keys for encrypted packs.
type Keys []age.Identity

// ReadKeys reads a file as age-keygen writes it.
func ReadKeys(path string) (Keys, error) {
	text, err := bounded.ReadText(path)
	if err != nil && hasPrivateKey(path) {
		return nil, errors.New("this is a private key; pass the name of a file that contains it")
	}
	if err != nil {
		return nil, err
	}
	keys, err := age.ParseIdentities(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%s is not a private key file from age-keygen: %w", path, err)
	}
	return keys, nil
}

func hasPrivateKey(text string) bool {
	return strings.Contains(strings.ToUpper(text), "AGE-SECRET-KEY-")
}

// Open reports whether one of the keys decrypts data that is encrypted for toKey.
func (k Keys) Open(toKey string) bool {
	public := strings.Split(toKey, keySeparator)
	return slices.ContainsFunc(k, func(key age.Identity) bool {
		switch key := key.(type) {
		case *age.X25519Identity:
			return slices.Contains(public, key.Recipient().String())
		case *age.HybridIdentity:
			return slices.Contains(public, key.Recipient().String())
		}
		return false
	})
}

// CheckPublicKey validates an Options.ToKey. The error never quotes it, since it may be a secret.
func CheckPublicKey(toKey string) error {
	_, err := ParseRecipients(toKey)
	return err
}

// DescribeKeys formats a ToKey for messages. It abbreviates post-quantum keys, which have about
// 2,000 characters.
func DescribeKeys(toKey string) string { return AbbreviateKeys(toKey, 62) }

// AbbreviateKeys shortens each public key in a ToKey to its first n characters.
func AbbreviateKeys(toKey string, n int) string {
	public := strings.Split(toKey, keySeparator)
	for i, key := range public {
		if len(key) > n {
			public[i] = key[:n] + "..."
		}
	}
	return strings.Join(public, keySeparator)
}

// Recipients are the public keys that data is encrypted for. The zero value does not encrypt.
type Recipients struct {
	ToKey string // sorted and without duplicates, so that equal sets compare equal
	keys  []age.Recipient
}

func ParseRecipients(toKey string) (r Recipients, err error) {
	if toKey == "" {
		return r, nil
	}
	if hasPrivateKey(toKey) {
		return r, errors.New("this is a private key; pass its public key, which age-keygen -y FILE prints")
	}
	public, hybrid := strings.Split(toKey, keySeparator), 0
	if len(public) > maxRecipients {
		return r, fmt.Errorf("%d public keys were given, and the limit is %d", len(public), maxRecipients)
	}
	for i, text := range public {
		var key age.Recipient
		//lint:ignore SA1019 Users have X25519 keys, which must keep working.
		if key, err = age.ParseX25519Recipient(text); err != nil {
			key, err = age.ParseHybridRecipient(text)
			hybrid++
		}
		if err != nil { // not wrapped, because age quotes its input
			return r, fmt.Errorf("key %d of %d is not a valid age public key (age1... or age1pq1...)", i+1, len(public))
		}
		r.keys = append(r.keys, key)
	}
	if hybrid != 0 && hybrid != len(public) {
		return r, errors.New("post-quantum keys (age1pq1...) cannot be combined with classic keys")
	}
	slices.Sort(public)
	r.ToKey = strings.Join(slices.Compact(public), keySeparator)
	return r, nil
}

func (r Recipients) Encrypts() bool { return len(r.keys) > 0 }

// Seal encrypts data, or returns it unchanged if there are no recipients.
func (r Recipients) Seal(data []byte) ([]byte, error) {
	if !r.Encrypts() {
		return data, nil
	}
	var out bytes.Buffer
	w, err := age.Encrypt(&out, r.keys...)
	if err == nil {
		_, err = w.Write(data)
	}
	if err == nil {
		err = w.Close()
	}
	return out.Bytes(), err
}
