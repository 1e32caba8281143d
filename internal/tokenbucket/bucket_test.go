package tokenbucket

import (
	"testing"
	"time"
)

func wantTime(t *testing.T, what string, got, want time.Duration) {
	t.Helper()
	if got != want {
		t.Errorf("%s is %v, want %v", what, got, want)
	}
}

func TestABucketSavesUpOnlyItsBurst(t *testing.T) {
	b := New(100, 50, 0)
	wantTime(t, "the debt of a new bucket", b.Debt(0), -time.Second/2)
	wantTime(t, "the debt after an hour of rest", b.Take(150, time.Hour, AnyDebt), time.Second)
}

func TestADebtIsPaidOffAtTheRate(t *testing.T) {
	b := New(100, 50, 0)
	b.Take(1050, 0, AnyDebt)
	wantTime(t, "the debt after 4 s", b.Debt(4*time.Second), 6*time.Second)
	wantTime(t, "the delay of 100 more tokens", b.Delay(100, 4*time.Second), 7*time.Second)
}

func TestTakeForgivesWhatExceedsTheLargestDebt(t *testing.T) {
	b := New(100, 50, 0)
	b.Take(1e6, 0, 2*time.Second)
	wantTime(t, "the debt", b.Debt(0), 2*time.Second)
}

func TestANewRateKeepsTheTokensThatAreOwed(t *testing.T) {
	b := New(100, 50, 0)
	b.Take(250, 0, AnyDebt)
	wantTime(t, "the debt at four times the rate", b.WithRate(400, 50, 0).Debt(0), time.Second/2)
}

func TestARateOfZeroIsNoLimit(t *testing.T) {
	b := New(0, 0, 0)
	if debt := b.Take(1e12, 0, AnyDebt); debt >= 0 {
		t.Errorf("the debt is %v", debt)
	}
	wantTime(t, "the delay", b.Delay(1e12, 0), 0)
}
