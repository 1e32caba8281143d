package database

import (
	"fmt"
	"regexp"
	"strings"
)

// Namespaces is the database whose keys hold the etcd namespaces (docs/design/namespaces.md). No client can select it, and
// it is not one of the first Count, so scans, watches and flushes meet it only with All.
const Namespaces = Count

// DefaultNamespace serves the clients whose identity selects no other.
const DefaultNamespace = "default"

// NoNamespace is the namespace of a user who reaches none. It is not a valid name.
const NoNamespace = "-"

var namespaceName = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,62}$`)

// CheckNamespace says why a text cannot be the name of a namespace.
func CheckNamespace(name string) error {
	if !namespaceName.MatchString(name) {
		return fmt.Errorf("%.64q is not a namespace name: use up to 63 lowercase letters, digits, dots, hyphens and underscores, "+
			"and begin with a letter or a digit", name)
	}
	return nil
}

// namespaceEnd keeps the key of one namespace from being a prefix of another's.
const namespaceEnd = "/"

// NamespaceKey returns the stored key of a namespace.
func NamespaceKey(name string) []byte { return []byte(prefixes[Namespaces] + name + namespaceEnd) }

// NamespaceOf is the inverse of NamespaceKey.
func NamespaceOf[K string | []byte](stored K) (name string, ok bool) {
	db, key := Split(stored)
	if db != Namespaces {
		return "", false
	}
	return strings.CutSuffix(string(key), namespaceEnd)
}
