// Package session has what the services of the etcd port share: who calls and in which namespace, the
// permissions on keys, the headers of responses, and the translation of keys and errors.
package session
