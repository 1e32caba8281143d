// Package collectionclient runs commands on collections through the Go client, with its routing, retries
// and request IDs. It is not a stable API, because the encodings are not; applications use the Redis port.
//
// To find collections, scan or watch with client.AnyType.
package collectionclient
