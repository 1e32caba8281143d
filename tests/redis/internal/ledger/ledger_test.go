package ledger

import (
	"testing"
	"time"
)

// Four jobs are submitted at second 10. The first is popped at 20 and the last at 30, and only those run.
func TestOnlyATimelyUnknownPopExcusesAJob(t *testing.T) {
	at := func(second int64) span { return span{time.Unix(second, 0), time.Unix(second+1, 0)} }
	for _, c := range []struct {
		name   string
		second int64
		reply  string
		want   Account
	}{
		{"empty queue", 25, "*-1", Account{Lost: 2}},
		{"refused", 25, "-TRYAGAIN", Account{Lost: 2}},
		{"result lost by the store", 25, "-APPLIED", Account{Lost: 2}},
		{"delivered", 25, Name(1), Account{Dropped: 1, Lost: 1}},
		{"unknown outcome", 25, "-OUTCOMEUNKNOWN", Account{InDoubt: 1, Lost: 1, UnknownPops: 1}},
		{"broken connection", 25, "", Account{InDoubt: 1, Lost: 1, UnknownPops: 1}},
		{"broken while an earlier job waited", 15, "", Account{Lost: 2, UnknownPops: 1}},
		{"broken after a later job left", 35, "", Account{Lost: 2, UnknownPops: 1}},
	} {
		var l Ledger
		for range 4 {
			l.Submit(at(10).from)
		}
		for job, second := range map[int]int64{0: 20, 3: 30} {
			l.popped(at(second), []byte(Name(job)))
			l.Ran([]byte(Name(job)))
		}
		l.popped(at(c.second), []byte(c.reply))
		c.want.Ran = 2
		if got := l.Settle(t.Logf); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestTheStoreAnswersForASavedJob(t *testing.T) {
	for execReply, want := range map[string]Account{"*1\r\n:1\r\n": {Lost: 1}, "-OUTCOMEUNKNOWN": {Dropped: 1}, "": {Dropped: 1}} {
		r, now := recorder{ledger: new(Ledger)}, time.Unix(1, 0)
		name := r.ledger.Submit(now)
		r.request(now, []byte("*3\r\n$5\r\nbrpop\r\n"))
		r.reply(now, []byte(name))
		r.request(now, []byte("*4\r\n$4\r\nHSET\r\n"+name))
		r.reply(now, []byte("+QUEUED\r\n"))
		r.reply(now, []byte(execReply))
		if got := r.ledger.Settle(t.Logf); got != want {
			t.Errorf("after %q: got %+v, want %+v", execReply, got, want)
		}
	}
}
