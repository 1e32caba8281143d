// Package grpccodec encodes protobuf messages for gRPC, in buffers that fit them.
//
// gRPC's own codec takes a buffer of 1 MiB for every message above 32 KiB, and clears all of it on
// both ends of the connection. The buffers here are never cleared, so whoever takes one
// overwrites its whole length.
package grpccodec
