// Package restart tests rolling restarts of real processes under saturating writes. The restarts
// are paced only by the checks that the manual names, and no write may fail.
//
// Every restarted node needs a snapshot that takes twice as long as a write may wait, so a check
// that succeeds too early fails the test. The test keeps a machine busy for about a minute per
// round, and runs only with -restart.rounds. tests/gate/lifecycle has a form in virtual time.
package restart
