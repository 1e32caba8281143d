// Package usertoken makes and reads the tokens with which users show who they are where they
// have no certificate: rf_USER_SECRET.
package usertoken

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"strings"
)

const (
	head        = "rf_"
	secretBytes = 32
)

// Sum is what nodes keep of a token. The secret has 256 random bits, so a slow hash would
// protect nothing.
type Sum [sha256.Size]byte

// New draws a token for a user.
func New(random io.Reader, user string) (token string, sum Sum, err error) {
	secret := make([]byte, secretBytes)
	if _, err := io.ReadFull(random, secret); err != nil {
		return "", sum, err
	}
	token = head + user + "_" + hex.EncodeToString(secret)
	return token, sha256.Sum256([]byte(token)), nil
}

// Read is whose a token says it is; false: it is no token.
func Read(token string) (user string, sum Sum, ok bool) {
	rest, isToken := strings.CutPrefix(token, head)
	end := strings.LastIndexByte(rest, '_')
	if !isToken || end < 1 {
		return "", sum, false
	}
	return rest[:end], sha256.Sum256([]byte(token)), true
}
