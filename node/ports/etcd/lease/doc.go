// Package lease serves etcd's Lease service. Grants and revocations go to the caller's namespace, and all that
// concerns time goes to the timers on its leader (package leasetimers). It keeps no state.
//
// Each keep-alive stream has one goroutine that receives. It ends with the transport's stream.
package lease
