// Package quota implements kvctl quota, which limits the storage of key prefixes.
package quota
