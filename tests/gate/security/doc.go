// Package security tests certificates, permissions and the audit log.
//
// The tests run real nodes in one process and in virtual time; see package nodetest.
package security
