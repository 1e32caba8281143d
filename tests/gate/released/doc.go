// Package released holds tests that what was released goes on working: the exported
// Go names that programs compile against, the protobuf contracts of other languages,
// and the data directories and backups of releases. Its lists under testdata are only
// added to, by -released.record, when a build is released. Flags, settings and
// metrics have such lists beside the code that has them.
//
// The data of releases before the last one needs package migrate. Its tests run on the recordings in
// testdata/*/migration, which the command in record has made, and beside released programs.
//
// It also checks the versions that kvnode links, and that another module can import the client.
package released
