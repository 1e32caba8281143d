package mutants

// memory: what a node holds for a client is charged and has a time limit (CM1 to CM3).
var memory = []Mutant{
	{
		Name:  "slow-clients-take-the-headroom",
		Bug:   "Slow clients fill the whole pool, and small requests are refused (CM2).",
		Edits: []Edit{{File: "internal/clientmem/pool.go", Old: "p.take(bytes, own, p.headroom())", New: "p.take(bytes, own, 0)"}},
		Suite: []string{"client-memory"},
	},
	{
		Name:  "trickling-client-keeps-its-memory",
		Bug:   "A client that sends or reads a little now and then is never evicted (CM3).",
		Edits: []Edit{{File: "internal/clientmem/wait.go", Old: "= w.before+time.Since(w.began), time.Time{}", New: "= 0, time.Time{}"}},
		Suite: []string{"client-memory"},
	},
	{
		Name:  "grpc-responses-uncharged",
		Bug:   "Responses that gRPC has queued for a client that does not read are outside the limit.",
		Edits: []Edit{{File: "node/kvserver/framelimit.go", Old: "grpcmem.Registrar(to).RegisterService", New: "to.RegisterService"}},
		Suite: []string{"grpc-memory"},
	},
	{
		Name:  "grpc-buffer-partly-overwritten",
		Bug:   "A message that changes while it is encoded is sent with bytes of an earlier one.",
		Edits: []Edit{{File: "internal/grpccodec/codec.go", Old: "len(encoded) != size", New: "len(encoded) > size"}},
		Suite: []string{"grpc-codec"},
	},
	{
		Name:  "grpc-uploads-unbounded",
		Bug:   "The node reads any number of large requests at once.",
		Edits: []Edit{{File: "node/kvserver/grpcmem/clientconn.go", Old: "!c.uploads.admit() &&", New: "false &&"}},
		Suite: []string{"grpc-memory"},
	},
	{
		Name:  "answered-read-keeps-values",
		Bug:   "The values of a round of reads stay in memory, uncharged, until its last read is answered.",
		Edits: []Edit{{File: "node/kvserver/batch.go", Old: "\tb.answers = nil\n", New: ""}},
		Suite: []string{"grpc-memory"},
	},
	{
		Name: "http-watch-frames-uncharged",
		Bug:  "Each slow HTTP watcher makes the node buffer changes outside the pool.",
		Edits: []Edit{{
			File: "node/executor/watches.go",
			Old:  "clientmem.WithWatchAccount(ctx, buffer)",
			New:  "ctx",
		}},
		Suite: []string{"executor"},
	},
	{
		Name:  "http-watch-ends-without-memory",
		Bug:   "An HTTP watcher that keeps up is disconnected while slow clients hold the memory.",
		Edits: []Edit{{File: "node/rangeread/watch.go", Old: "time.Since(s.refusedAt) >= memoryWait", New: "true"}},
		Suite: []string{"http-memory"},
	},
}
