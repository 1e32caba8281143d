// Command soak runs the tests that are too slow for CI, and the randomized tests with new seeds, for a
// given time. It is started by make soak, in the root of the repository.
//
// The work is divided into stages, and a stage runs in rounds. Every round is one make command, which
// is printed with its seed so that it can be repeated. Each stage runs once. The stages that explore
// then share the remaining time.
//
// The exit code is 0 if all rounds passed, 1 if one failed or the soak was interrupted, and 2 for
// wrong arguments.
package main
