package proc

import (
	"net"
	"os"
	"testing"
)

func TestSegmentsBetween(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer l.Close()
	from, err := net.Dial("tcp", l.Addr().String())
	must(err)
	defer from.Close()
	// Until it is accepted, the other end belongs to no process.
	_, err = from.Write([]byte{0})
	must(err)
	outside, err := SegmentsBetween([]int{os.Getpid()})
	must(err)
	to, err := l.Accept()
	must(err)
	defer to.Close()
	for range 4 {
		_, err = to.Write([]byte{0})
		must(err)
		_, err = from.Read(make([]byte, 1))
		must(err)
	}
	between, err := SegmentsBetween([]int{os.Getpid()})
	must(err)
	if outside != 0 || between != 5 {
		t.Errorf("counted %d and then %d segments, want 0 and 5", outside, between)
	}
}
