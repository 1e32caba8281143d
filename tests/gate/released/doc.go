// Package released holds tests that what was released goes on working: the promised Go
// names and the protobuf contracts of the last release, and the data directories and
// backups of all releases. At each release, -released.record replaces the lists of names
// under testdata. Flags, settings and metrics have such lists beside the code that has them.
//
// The data of releases before the last one needs package migrate. Its tests run on the recordings in
// testdata/*/migration, which the command in record has made, and beside released programs.
//
// It also checks the versions that kvnode links, and that another module can import the client.
package released
