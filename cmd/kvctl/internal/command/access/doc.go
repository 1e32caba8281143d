// Package access implements kvctl access, kvctl user and kvctl role.
package access
