// Package rangedelete deletes a range by scanning it, for the Go client and for the HTTP and Redis
// ports. Each shard has its own scan and one batch in flight, so no shard waits for another.
package rangedelete
