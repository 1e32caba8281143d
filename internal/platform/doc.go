// Package platform hides the differences between Linux, macOS and Windows in file locks,
// durable renames, error numbers and process statistics. It works on the real file system.
// Nodes use package durable instead, whose file system tests can replace.
//
// File contents need no platform code: (*os.File).Sync issues F_FULLFSYNC on macOS and
// FlushFileBuffers on Windows. Never call fsync(2) directly, because on macOS it leaves
// the data in the drive's cache.
package platform
