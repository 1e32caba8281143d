package cli

import (
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

// timeout(1) sends its signal twice: the second one must not cut off the report
// of what was done, and one that a person sends later must end the process.
func TestAnInterruptsEchoIsNoSecondOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		interrupts, done := make(chan os.Signal, 1), make(chan struct{})
		var ended, released atomic.Bool
		var listener sync.WaitGroup
		listener.Go(func() { heed(interrupts, done, func() { ended.Store(true) }, func() { released.Store(true) }) })
		synctest.Wait()
		if ended.Load() {
			t.Error("ended without an interrupt")
		}
		interrupts <- os.Interrupt
		synctest.Wait()
		interrupts <- os.Interrupt
		time.Sleep(echoOfInterrupt - time.Millisecond)
		synctest.Wait()
		if !ended.Load() || released.Load() {
			t.Errorf("right after the interrupt: ended %v, later ones let go %v", ended.Load(), released.Load())
		}
		time.Sleep(2 * time.Millisecond)
		synctest.Wait()
		if !released.Load() {
			t.Error("an interrupt of later would not end the process")
		}
		listener.Wait()
	})
}
