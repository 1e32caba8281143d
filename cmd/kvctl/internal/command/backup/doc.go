// Package backup implements kvctl backup, which creates, schedules, lists, verifies, prunes and
// restores backups. The format is in cluster/backup, and the steps of a restore in package restore.
package backup
