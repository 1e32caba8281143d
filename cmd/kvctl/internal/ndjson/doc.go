// Package ndjson has the records that kvctl exports and imports, {"key","value"}
// objects. It reads them in the forms that people and other stores
// write, writes them into a store with many writes in flight, and reads them back to
// compare.
//
// It does not open files or clusters, print, or choose exit codes; the caller
// gives it a reader, a Store and a context, and shows the result.
//
// # Rules
//
// I1: writes of one key are sent in the order of their lines, each after the
// one before it has its answer, so that the last line wins.
//
// I2: a record counts as acknowledged, and is written to the acks, only after
// the store said so; a write that may have happened counts as in doubt and
// never as failed.
//
// I3: a record is taken as it was meant or refused with its line; text that is
// not Unicode is refused, not repaired. What package exportline has written is read back to
// the same bytes. No read error is dropped.
//
// I4: an export that says where it ends is whole or refused. One that declares itself partial
// is accepted only with Options.AllowPartial.
//
// I5: a key expires at the time that its record gives, and is not written if that has passed.
// Only Options.ResumeTTLs revives it.
//
// I6: with Options.Keeping, an export replaces no key. A key that it finds must be equal, as for
// Verify, so that an interrupted import can be repeated.
//
// # Goroutines and locks
//
// Load and Verify start workers and wait for them before they return. What is
// in flight is bounded by count and by bytes; at the bound, reading waits.
package ndjson
