// Package followed remembers the directories that kvctl backup follow has written to, in files beside
// the context file. Nothing in an empty directory can tell a new location from one that is not mounted
// (docs/design/backups.md).
package followed
