// Package mutants lists bugs that would break durability, consistency or permissions, or misread the
// data of an earlier release. Each is a few replaced lines, with the stages of the test suite that must
// notice it. `make mutants` (internal/cmd/mutants) runs them, and all of them run before a release.
//
// A mutant must be adapted whenever the code that it replaces changes, so guards of speed or wording
// get none. The tests of this package check only that every edit still fits the code.
//
// Mutants that change only the bodies of functions share one build, and are selected at run time. Prefer
// those: a mutant that changes a constant, a type or an import is compiled separately.
package mutants
