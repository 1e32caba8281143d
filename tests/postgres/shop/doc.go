// Package shop is an HTTP service that keeps products in PostgreSQL and reads them through a cache. It
// uses only the API of the last release, so that it can also be built from that release's source. The
// programs in its two folders differ in how they write.
//
//	GET /products?id=1&id=2    returns the revision of each product, or 0 if it does not exist
//	POST /products/1           creates a product or raises its revision, and returns the revision
//	DELETE /products/1         deletes a product
//	GET /loads?id=1&id=2       returns how often this process has loaded each product
//
// The service accepts connections on file descriptor 3. It prints the ID and the revision of each write
// that all later reads must see, because the caller may have hung up.
package shop
