package feature

// The features of cluster version 10.
var (
	SharedAuto            = row(10, "telling auto from a number when the settings of nodes are compared", "troubleshooting.md#settings_differ")
	NamespaceTerms        = row(10, "a Raft term that rises in the responses of etcd namespaces", "develop/etcd.md")
	EtcdAddresses         = row(10, "listing the etcd addresses of nodes that do not answer", "develop/etcd.md")
	RemovedNamespaces     = row(10, "continuing the revisions of a namespace that is created again", "develop/etcd.md")
	UsersWithoutNamespace = row(10, "users who reach no etcd namespace", "develop/etcd.md")
	NamespaceQuota        = row(10, "storing the setting namespace-quota", "develop/etcd.md")
	SwitchedRequests      = row(10, "recognizing a retry after a planned switch to a standby", "operate/disaster-recovery.md")
	EvictingQuotas        = row(10, "quotas that evict keys", "operate/quotas.md")
)
