// Package timeflag parses the values of --at, --since and --ttl.
package timeflag
