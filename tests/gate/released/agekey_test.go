package released

import (
	"crypto/sha256"
	"encoding/base32"
	"strings"
)

// agePublicKey belongs to ageIdentity, and leave-data.sh encrypts for it.
const agePublicKey = "age13cuh6ld6cdylxzdm9e5kh8messngf3h00qryweavcf0yppmdx92q7drhns"

// ageIdentity returns the age identity that decrypts the recorded backups. It protects nothing:
// it is derived from a public phrase so that the repository holds no key file.
func ageIdentity() string {
	seed := sha256.Sum256([]byte("Ringfort released backups"))
	return strings.ToUpper(bech32("age-secret-key-", seed[:]))
}

// bech32 encodes data as specified by BIP 173. Package age accepts a key in no other form.
func bech32(prefix string, data []byte) string {
	const alphabet = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
	text := base32.NewEncoding(alphabet).WithPadding(base32.NoPadding).EncodeToString(data)
	sum := 1
	add := func(value int) {
		overflow := sum >> 25
		sum = sum%(1<<25)<<5 ^ value
		for bit, generator := range []int{0x3b6a57b2, 0x26508e6d, 0x1ea119fa, 0x3d4233dd, 0x2a1462b3} {
			sum ^= (overflow >> bit & 1) * generator
		}
	}
	for _, c := range prefix + "\x00" {
		add(int(c >> 5))
	}
	for _, c := range prefix {
		add(int(c & 31))
	}
	for _, c := range text + "qqqqqp" { // five zeros and a one stand in for the checksum
		add(strings.IndexRune(alphabet, c))
	}
	for shift := 25; shift >= 0; shift -= 5 {
		text += string(alphabet[sum>>shift&31])
	}
	return prefix + "1" + text
}
