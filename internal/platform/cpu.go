package platform

import "time"

// CPUTime returns the sum of CPUTimes.
func CPUTime() time.Duration {
	user, system := CPUTimes()
	return user + system
}
