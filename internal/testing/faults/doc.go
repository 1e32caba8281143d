// Package faults is the contract of /faults, the HTTP interface by which a test run
// breaks a kvnode process that was started with --fault-injection: the documents as
// Go values, their rules, and a client. Package node/nodetest/faultinject does the breaking.
//
// # Requests
//
// All are on the node's admin listener (kvnode --admin-listen); without the flag they
// are answered with 404.
//
//	GET  /faults                the present faults and what they did
//	PUT  /faults                replaces the WHOLE set; the body is a Set
//	POST /faults/reset          resets (RST) the connections this node has dialled, once
//	POST /faults/reset?peer=A   only those to the address A; may be repeated
//
// Every one answers 200 with a Report as it is afterwards, or 400 (the body says why,
// {"error": "…"}; nothing has changed then), 405, or 413 for a body of more than
// 64 KiB. No web page may get here through a browser: a request whose Host is neither a
// loopback address nor localhost, or that has an Origin, is answered with 403, and a PUT
// whose Content-Type is not application/json with 415. A PUT is idempotent: putting the set that holds already changes nothing, {}
// heals everything. When a PUT is answered its faults hold. Faults live in memory: a
// process begins without any.
//
// # A set, with everything in it
//
//	{
//	  "links": {
//	    "127.0.0.1:7402": {
//	      "hold_out": true, "hold_in": true,
//	      "delay_ms": 50, "rate_kib": 128,
//	      "drop_percent": 10, "duplicate_percent": 5, "late_percent": 5, "late_ms": 300
//	    }
//	  },
//	  "disk": {
//	    "scope": "log", "fail": "sync", "hang_sync": true, "slow_sync_ms": 20,
//	    "free_bytes": 0, "flip_reads_percent": 1
//	  },
//	  "clock": {"offset_ms": -5000, "drift_ppm": 200, "rate_ppm": 90000},
//	  "stall_apply_ms": 20,
//	  "block_log": true,
//	  "crash_at": "log/append-before-sync"
//	}
//
// What is left out is off. Unknown fields are refused. The fields are explained at the
// Go types.
//
// # Partitions
//
// A link is what this node dialled: every node dials every other one, so between A and
// B there are connections of both. To lose what travels from A to B (and nothing that
// travels from B to A), put hold_out for B's addresses at A and hold_in for A's at B.
// Each node has two addresses, for gRPC and for gossip; Set.Cut names both.
package faults
