package refusals

import (
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// columns has one T for everything that waits, retries or counts time.
type columns[T any] struct {
	RetriedWrite, Lock, EphemeralKey, Cache, Mirror, Watch, Pop, DeleteJob, Backup, Probes, EtcdCalls, EtcdWatch T
}

var observers = columns[func(*world) string]{
	retryWrite, passLock, keepKey, readThrough, followMirror, followWatch, popJobs, runDeleteJob, backUp, probe, callEtcd, followEtcdWatch,
}

type row struct {
	name   string
	reason reason
	want   columns[string]
}

var table = []row{
	{"quota", quota, columns[string]{
		"first result", // retried write
		"holder keeps it; candidate fails: quota", // lock
		"stays",            // ephemeral key
		"origin's value",   // cache
		"continues",        // mirror
		"continues",        // watch
		"pops",             // pop
		"finishes",         // delete job
		"succeeds",         // backup
		"serving",          // probes
		"put: ok; get: ok", // etcd calls
		"continues",        // etcd watch
	}},
	{"low disk", lowDisk, columns[string]{
		"first result", // retried write
		"holder keeps it; candidate fails: no space", // lock
		"stays",          // ephemeral key
		"origin's value", // cache
		"continues",      // mirror
		"continues",      // watch
		"pops",           // pop
		"finishes",       // delete job
		"succeeds",       // backup
		"serving",        // probes
		"put: mvcc: database space exceeded; get: ok", // etcd calls
		"continues", // etcd watch
	}},
	{"user limit", userLimit, columns[string]{
		"overloaded, unknown",                             // retried write
		"holder keeps it; candidate waits, then takes it", // lock
		"stays",             // ephemeral key
		"fails: overloaded", // cache
		"continues",         // mirror
		"continues",         // watch
		"TRYAGAIN",          // pop
		"finishes",          // delete job
		"succeeds",          // backup
		"serving",           // probes
		"put: too many requests; get: too many requests", // etcd calls
		"ends: Unavailable", // etcd watch
	}},
	{"overload", overload, columns[string]{
		"overloaded, unknown", // retried write
		"holder is told of its loss; candidate waits, then takes it", // lock
		"stays",                           // ephemeral key
		"fails: unavailable",              // cache
		"continues",                       // mirror
		"continues",                       // watch
		"TRYAGAIN",                        // pop
		"finishes",                        // delete job
		"succeeds",                        // backup
		"serving",                         // probes
		"put: too many requests; get: ok", // etcd calls
		"continues",                       // etcd watch
	}},
	{"permission", permission, columns[string]{
		"denied, unknown", // retried write
		"holder is told of its loss; candidate fails: denied", // lock
		"stays",         // ephemeral key
		"fails: denied", // cache
		"stops: denied", // mirror
		"ends: denied",  // watch
		"NOPERM",        // pop
		"fails: denied", // delete job
		"succeeds",      // backup
		"serving",       // probes
		"put: permission denied; get: permission denied", // etcd calls
		"is canceled", // etcd watch
	}},
	{"no quorum", noQuorum, columns[string]{
		"unavailable, unknown", // retried write
		"holder is told of its loss; candidate waits, then takes it", // lock
		"stays",                              // ephemeral key
		"fails: unavailable",                 // cache
		"continues",                          // mirror
		"continues",                          // watch
		"TRYAGAIN",                           // pop
		"finishes",                           // delete job
		"fails: unavailable",                 // backup
		"not serving",                        // probes
		"put: Unavailable; get: Unavailable", // etcd calls
		"ends: no leader",                    // etcd watch
	}},
	{"cut off", cutOff, columns[string]{
		"unavailable, unknown",                // retried write
		"holder keeps it; candidate takes it", // lock
		"stays",                               // ephemeral key
		"origin's value",                      // cache
		"continues",                           // mirror
		"continues",                           // watch
		"TRYAGAIN",                            // pop
		"finishes",                            // delete job
		"fails: unavailable",                  // backup
		"not serving",                         // probes
		"put: Unavailable; get: Unavailable",  // etcd calls
		"ends: no leader",                     // etcd watch
	}},
	{"standby", standby, columns[string]{
		"cannot begin: not-primary, unknown", // retried write
		"cannot begin: not primary",          // lock
		"cannot begin: not primary",          // ephemeral key
		"cannot begin: not primary",          // cache
		"stops: not primary",                 // mirror
		"ends: not primary",                  // watch
		"cannot begin: READONLY",             // pop
		"cannot begin: not primary",          // delete job
		"fails: invalid",                     // backup
		"not serving",                        // probes
		"put: Unavailable; get: Unavailable", // etcd calls
		"cannot begin: Unavailable",          // etcd watch
	}},
	{"demoted", demoted, columns[string]{
		"not-primary, unknown", // retried write
		"holder is told of its loss; candidate fails: not primary", // lock
		"stays",                              // ephemeral key
		"fails: not primary",                 // cache
		"continues",                          // mirror
		"continues",                          // watch
		"READONLY",                           // pop
		"must end first",                     // delete job
		"succeeds",                           // backup
		"not serving",                        // probes
		"put: Unavailable; get: Unavailable", // etcd calls
		"ends: Unavailable",                  // etcd watch
	}},
	{"expired lease", expiredLease, columns[string]{
		"unavailable, unknown", // retried write
		"holder is told of its loss; candidate waits, then takes it", // lock
		"stays",                              // ephemeral key
		"fails: unavailable",                 // cache
		"continues",                          // mirror
		"continues",                          // watch
		"TRYAGAIN",                           // pop
		"finishes",                           // delete job
		"succeeds",                           // backup
		"not serving",                        // probes
		"put: Unavailable; get: Unavailable", // etcd calls
		"ends: Unavailable",                  // etcd watch
	}},
	{"restoring", restoring, columns[string]{
		"cannot begin: unavailable, unknown", // retried write
		"cannot begin: unavailable",          // lock
		"cannot begin: unavailable",          // ephemeral key
		"cannot begin: unavailable",          // cache
		"continues",                          // mirror
		"continues",                          // watch
		"cannot begin: TRYAGAIN",             // pop
		"cannot begin: unavailable",          // delete job
		"fails: conflict",                    // backup
		"not serving",                        // probes
		"put: Unavailable; get: Unavailable", // etcd calls
		"cannot begin: Unavailable",          // etcd watch
	}},
}

func TestEveryRefusalMeansWhatItSays(t *testing.T) {
	for _, r := range table {
		t.Run(r.name, func(t *testing.T) {
			var got []string
			synctest.Test(t, func(t *testing.T) { got = observe(newWorld(t, r.reason), r.reason) })
			want := reflect.ValueOf(r.want)
			for i, outcome := range got {
				if outcome != want.Field(i).String() {
					t.Errorf("%s: got %q, want %q", want.Type().Field(i).Name, outcome, want.Field(i))
				}
			}
		})
	}
}

// observe runs all columns through one refusal, and returns their outcomes.
func observe(w *world, r reason) []string {
	var end func()
	if r.fromTheStart {
		end = r.begin(w)
	}
	functions := reflect.ValueOf(observers)
	outcomes := make([]string, functions.NumField())
	var running sync.WaitGroup
	for i := range outcomes {
		running.Go(func() { outcomes[i] = functions.Field(i).Interface().(func(*world) string)(w) })
	}
	time.Sleep(beforeRefusal)
	if !r.fromTheStart {
		end = r.begin(w)
	}
	close(w.refusing)
	time.Sleep(refusalLasts)
	end()
	time.Sleep(recovery)
	close(w.recovered)
	running.Wait()
	return outcomes
}
