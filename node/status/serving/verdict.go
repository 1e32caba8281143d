package serving

// Verdict says whether clients should use a node. The probes of both HTTP ports, gRPC's health service and
// Sentinel all read it, so they cannot disagree. The zero value is that of a node that serves.
type Verdict struct {
	// NotReady says why the node itself cannot serve, because of its phase or its certificate.
	NotReady string
	// Problem is the finding of the [Monitor].
	Problem Problem
	// Restoring is the error of a cluster that is closed for a restore.
	Restoring error
	// NotPrimary says why the cluster admits no clients, because of its role, its lease or a restore.
	NotPrimary error
}

// NotServing says why a load balancer within one site should prefer other nodes, or returns "".
func (v Verdict) NotServing() string {
	if v.Restoring != nil {
		return v.Restoring.Error()
	}
	return string(v.Problem)
}

// Serves reports whether nothing speaks against the node, so that /primary?serving passes.
func (v Verdict) Serves() bool {
	return v.NotReady == "" && v.NotServing() == "" && v.NotPrimary == nil
}
