// Package locations stores the objects of a backup location in a directory or an S3 bucket. Of their
// contents, it knows only how large each kind may be.
package locations
