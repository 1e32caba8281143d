// Package accesstable reads and changes the cluster's table of users and roles, and parses and
// formats the limits of a user.
package accesstable
