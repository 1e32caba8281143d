// Package cmdline extends cobra with the conventions of kvctl: argument checks, flag types,
// annotations, completion and suggestions. Mistakes on the command line become usage errors.
package cmdline
