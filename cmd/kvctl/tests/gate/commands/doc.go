// Package commands tests kvctl's backups, restores, exports and watches against clusters in one
// process. It is not in the top-level tests folder because it imports kvctl's internal packages.
package commands
