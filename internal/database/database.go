package database

import (
	"fmt"
	"strconv"
)

// Number is a database, or All.
type Number uint8

const (
	// Count is the number of databases.
	Count Number = 16
	// All stands for the stored keys of all databases, without translation.
	All Number = 0xff
)

const (
	// Marker begins every prefix. It is random, so that no existing key has it, and printable, so that
	// diagnostics can show stored keys.
	Marker = "~Kq7xZ4vW-db"
	// Separator ends every prefix, and occurs nowhere else in it.
	Separator = ":"
	// PrefixBytes is the length of every prefix.
	PrefixBytes = 19
)

// prefixes are part of the storage format. The four characters after the number make the CRC16 of the
// prefix 0, which is its initial value, so the prefix does not affect the slot (DB2).
var prefixes = [Namespaces + 1]string{
	Marker + "00a77I:", Marker + "01ap8Z:", Marker + "02abSy:", Marker + "03abdI:",
	Marker + "04ao0t:", Marker + "05blbt:", Marker + "06alnw:", Marker + "07alYG:",
	Marker + "08aluv:", Marker + "09alBF:", Marker + "10at9Z:", Marker + "11aD89:",
	Marker + "12afeI:", Marker + "13afRy:", Marker + "14ay47:", Marker + "15ak1t:",
	Marker + "16ahXG:",
}

// Parse is the inverse of Number.String.
func Parse(text string) (Number, error) {
	if text == All.String() {
		return All, nil
	}
	n, err := strconv.ParseUint(text, 10, 8)
	if err != nil || Number(n) >= Count {
		return 0, fmt.Errorf("%.32q is not a database; use a number from 0 to %d", text, Count-1)
	}
	return Number(n), nil
}

// String returns the decimal number, or "all".
func (n Number) String() string {
	if n == All {
		return "all"
	}
	return strconv.Itoa(int(n))
}

// Marked reports whether a key begins with Marker.
func Marked[K string | []byte](key K) bool {
	return len(key) >= len(Marker) && string(key[:len(Marker)]) == Marker
}

// Prefix returns what precedes a key of this database in the stored key, which may be nothing.
func (n Number) Prefix(key []byte) string {
	if n == All || n == 0 && !Marked(key) {
		return ""
	}
	return prefixes[n]
}

// Store returns the stored key, which may alias key. An empty key stays empty, and so invalid.
func (n Number) Store(key []byte) []byte {
	prefix := n.Prefix(key)
	if prefix == "" || len(key) == 0 {
		return key
	}
	return append(append(make([]byte, 0, PrefixBytes+len(key)), prefix...), key...)
}

// Load is the inverse of Store. It returns false for a stored key of another database.
func (n Number) Load(stored []byte) (key []byte, ok bool) {
	if n == All || !Marked(stored) {
		return stored, n == All || n == 0
	}
	of, key := Split(stored)
	return key, of == n && (n != 0 || !InGap(stored))
}

// Split returns the database and the key of a stored key. What has no prefix belongs to database 0.
func Split[K string | []byte](stored K) (Number, K) {
	if len(stored) >= PrefixBytes && Marked(stored) {
		n := Number(10*(stored[len(Marker)]-'0') + stored[len(Marker)+1] - '0')
		if n <= Namespaces && string(stored[:PrefixBytes]) == prefixes[n] {
			return n, stored[PrefixBytes:]
		}
	}
	return 0, stored
}

// Key returns a stored key as its clients know it. Replies have this form, and size limits apply to it.
func Key[K string | []byte](stored K) K {
	_, key := Split(stored)
	return key
}

// Valid reports whether stored is the stored form of some key.
func Valid(stored []byte) bool {
	n, key := Split(stored)
	return len(key) > 0 && len(n.Prefix(key))+len(key) == len(stored)
}

// Prefixed reports whether a stored key has the prefix of a database, which older programs would take for
// a part of the key.
func Prefixed(stored []byte) bool { return Marked(stored) && Valid(stored) }
