// Package tree keeps directories and small files in a cluster. It is an example to copy, and not
// part of the supported API.
//
// Every entry is one key. The path of a directory ends with a slash, so a subtree is a key prefix,
// and its first key is the directory itself:
//
//	home/            0      a directory without a quota
//	home/ada/        10     a directory with at most ten entries below it
//	home/ada/notes   hello  a file
//
// Every change is one transaction, which reads the keys and ranges that it depends on. No key
// summarizes a directory, so creates of different files conflict only if they share a quota.
//
// After [client.ErrInDoubt], a change may or may not have been applied. The tree is intact in
// either case.
package tree
