package client

import (
	"errors"
	"testing"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

func TestALateAnswerToAnEarlierAttemptEndsAWrite(t *testing.T) {
	const delay = 17 * time.Second // longer than each of the first four attempts
	for name, tc := range map[string]struct {
		refusal kvv1.ErrorKind
		want    error
		after   time.Duration
	}{
		"applied":          {after: delay},
		"condition failed": {kvv1.ErrorKind_ERROR_KIND_CONDITION_FAILED, ErrConditionFailed, delay},
		"a refusal says nothing about the later attempt": {kvv1.ErrorKind_ERROR_KIND_DENIED, ErrInDoubt, 40 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				w := newWorld(t, 1)
				w.nodes[0].script(silent)
				c := w.open("n1:7400")
				time.AfterFunc(delay, func() {
					answer := success(w.nodes[0].operations()[0])
					if tc.refusal != 0 {
						answer.Error = &kvv1.Error{Kind: tc.refusal}
					}
					w.nodes[0].push(&kvv1.ServerFrame{Answers: []*kvv1.Answer{answer}})
				})
				began := time.Now()
				_, err := c.Put(within(t, 40*time.Second), "a", nil)
				if !errors.Is(err, tc.want) || time.Since(began) != tc.after {
					t.Errorf("%v after %v; want %v after %v", err, time.Since(began), tc.want, tc.after)
				}
			})
		})
	}
}
