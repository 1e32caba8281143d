// Package cert implements kvctl cert, which issues, renews and shows certificates.
package cert
