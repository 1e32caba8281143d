// Package clientdiff tests that the Go client finishes whatever that of the last release finishes,
// with an equivalent result.
//
// Its test copies the candidate's source into a temporary directory. There it adds the released client
// from the Git history under another import path, together with a copy of package program that imports
// it. It then runs package compare in that tree, so both clients meet the candidate's nodes in virtual
// time. Package plan draws what they do. The test runs only with -clientdiff.n.
package clientdiff
