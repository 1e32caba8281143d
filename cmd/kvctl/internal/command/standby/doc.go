// Package standby has kvctl standby, the commands for disaster recovery with a second cluster.
package standby
