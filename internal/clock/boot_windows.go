package clock

import (
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

var (
	kernel32       = windows.NewLazySystemDLL("kernel32.dll")
	counter        = kernel32.NewProc("QueryPerformanceCounter")
	ticksPerSecond = sync.OnceValue(func() int64 { return query(kernel32.NewProc("QueryPerformanceFrequency")) })
)

// sinceBoot reads the performance counter, which advances during sleep. So does Go's
// monotonic clock on Windows, but in steps of up to 15.6 ms, which would understate ages.
func sinceBoot() time.Duration {
	ticks, rate := query(counter), ticksPerSecond()
	return time.Duration(ticks/rate*1e9 + ticks%rate*1e9/rate)
}

func query(proc *windows.LazyProc) (value int64) {
	if ok, _, err := proc.Call(uintptr(unsafe.Pointer(&value))); ok == 0 {
		panic("clock: " + proc.Name + ": " + err.Error())
	}
	return value
}
