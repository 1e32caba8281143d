// Package consumer checks that a watch which resumes from a token gets every change once, and in order
// for each key. The suites that test the history files share it.
//
// A [Consumer] is responsible for the changes between its first token and its latest one, even if its
// watch has failed since. A test that tolerates compaction therefore still finds a silent gap.
package consumer
