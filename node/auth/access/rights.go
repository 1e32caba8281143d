package access

import (
	"strings"

	healthv1 "google.golang.org/grpc/health/grpc_health_v1"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
)

// Right is what a call needs.
type Right uint8

// The rights. Read and Write are for keys, those from Lease to Grant for the rest.
const (
	None Right = iota
	Read
	Write
	Lease
	View
	Operate
	Backup
	Grant
	RootOnly // the user root
	Keys     // each key is asked for by itself
	Nodes    // a node of the cluster
	Anybody
)

var rightNames = [...]string{
	Read: "read", Write: "write", Lease: "lease", View: "view", Operate: "operate", Backup: "backup", Grant: "grant", RootOnly: "root", Keys: "keys",
	Nodes: "node", Anybody: "none",
}

// String is the right as commands call it.
func (r Right) String() string { return rightNames[r] }

// Administers reports whether who has the right changes the cluster, or reads all of it.
func (r Right) Administers() bool { return r >= Operate && r <= RootOnly }

// rightSet has a bit for each right.
type rightSet uint16

func (s rightSet) has(r Right) bool { return s&(1<<r) != 0 }

// rightsOf is what the rights of roles come to.
var rightsOf = map[adminv1.AccessRight]rightSet{
	adminv1.AccessRight_ACCESS_RIGHT_VIEW:    1 << View,
	adminv1.AccessRight_ACCESS_RIGHT_OPERATE: 1<<View | 1<<Operate,
	adminv1.AccessRight_ACCESS_RIGHT_BACKUP:  1<<View | 1<<Backup,
	adminv1.AccessRight_ACCESS_RIGHT_GRANT:   1<<View | 1<<Operate | 1<<Backup | 1<<Grant | 1<<Lease,
	adminv1.AccessRight_ACCESS_RIGHT_LEASE:   1 << Lease,
}

// OfMethod is the right that a gRPC method needs; None if it has none yet (A1).
func OfMethod(fullName string) Right {
	if right, found := ofMethod[fullName]; found {
		return right
	}
	service, _, _ := strings.Cut(strings.TrimPrefix(fullName, "/"), "/")
	return ofService[service]
}

// ofService has the services whose methods all need the same.
var ofService = map[string]Right{
	healthv1.Health_ServiceDesc.ServiceName:      Anybody,
	adminv1.Seeds_ServiceDesc.ServiceName:        RootOnly,
	kvv1.KV_ServiceDesc.ServiceName:              Keys,
	kvv1.Keyspace_ServiceDesc.ServiceName:        Keys,
	kvv1.Ranges_ServiceDesc.ServiceName:          Keys,
	kvv1.Snapshots_ServiceDesc.ServiceName:       Keys,
	kvv1.Checks_ServiceDesc.ServiceName:          Keys,
	kvv1.Watches_ServiceDesc.ServiceName:         Keys,
	kvv1.Ephemeral_ServiceDesc.ServiceName:       Keys,
	peerv1.Headroom_ServiceDesc.ServiceName:      Nodes,
	peerv1.Snapshots_ServiceDesc.ServiceName:     Nodes,
	peerv1.History_ServiceDesc.ServiceName:       Nodes,
	peerv1.Blocking_ServiceDesc.ServiceName:      Nodes,
	peerv1.PubSub_ServiceDesc.ServiceName:        Nodes,
	peerv1.Peer_ServiceDesc.ServiceName:          Nodes,
	peerv1.Links_ServiceDesc.ServiceName:         Nodes,
	peerv1.SlowNodes_ServiceDesc.ServiceName:     Nodes,
	peerv1.RangeChecks_ServiceDesc.ServiceName:   Nodes,
	peerv1.AdvisoryLocks_ServiceDesc.ServiceName: Nodes,

	// A schedule makes the nodes write all data to a place of the caller's choice, with their own credentials.
	adminv1.Backups_ServiceDesc.ServiceName:   Grant,
	peerv1.BackupJobs_ServiceDesc.ServiceName: Nodes,

	// So does a backup that the nodes write on request.
	adminv1.NodeBackups_ServiceDesc.ServiceName: Grant,
	peerv1.BackupTasks_ServiceDesc.ServiceName:  Nodes,

	// A standby takes its users from the location, and its promotion stops another cluster.
	adminv1.Standby_ServiceDesc.ServiceName: Grant,
	peerv1.Standby_ServiceDesc.ServiceName:  Nodes,

	// Reflection shows only the public definitions of the API, so every user may ask for it.
	"grpc.reflection.v1.ServerReflection":      Keys,
	"grpc.reflection.v1alpha.ServerReflection": Keys,

	// Quotas name prefixes, and divide the disks among users as permissions divide the keys.
	adminv1.Quotas_ServiceDesc.ServiceName:     Grant,
	adminv1.Namespaces_ServiceDesc.ServiceName: Grant,
	peerv1.QuotaUsage_ServiceDesc.ServiceName:  Nodes,
	peerv1.EtcdLeases_ServiceDesc.ServiceName:  Nodes,
	peerv1.Removals_ServiceDesc.ServiceName:    Nodes,

	adminv1.DeleteJobs_ServiceDesc.ServiceName: Keys,
	peerv1.DeleteJobs_ServiceDesc.ServiceName:  Nodes,
}

var ofMethod = map[string]Right{
	adminv1.Admin_ClusterStatus_FullMethodName: View,
	adminv1.Admin_ShardLoads_FullMethodName:    View,
	adminv1.Admin_Traffic_FullMethodName:       View,
	adminv1.Admin_History_FullMethodName:       View,
	adminv1.Admin_SlowRequests_FullMethodName:  View,
	adminv1.Admin_CacheLeases_FullMethodName:   View,
	adminv1.Admin_NodeStatus_FullMethodName:    View,
	adminv1.Admin_Counters_FullMethodName:      View,
	adminv1.Admin_PlacementPlan_FullMethodName: View,
	adminv1.Admin_Events_FullMethodName:        View,

	adminv1.Clients_ListClients_FullMethodName: View,

	adminv1.Namespaces_ListNamespaces_FullMethodName: View,

	adminv1.Admin_LogLevel_FullMethodName:       Operate,
	adminv1.Admin_TransferLeader_FullMethodName: Operate,
	adminv1.Admin_VerifyReplica_FullMethodName:  Operate,
	adminv1.Admin_ProposeVerify_FullMethodName:  Operate,
	adminv1.Admin_MoveReplica_FullMethodName:    Operate,
	adminv1.Admin_SplitShard_FullMethodName:     Operate,
	adminv1.Admin_MergeShard_FullMethodName:     Operate,
	adminv1.Admin_RemoveNode_FullMethodName:     Operate,
	adminv1.Admin_FinishUpgrade_FullMethodName:  Operate,
	adminv1.Admin_DrainNode_FullMethodName:      Operate,
	adminv1.Admin_RecoverShard_FullMethodName:   Operate,

	adminv1.Settings_ListSettings_FullMethodName: View,
	adminv1.Settings_SetSetting_FullMethodName:   Operate,

	adminv1.Resharding_Reshard_FullMethodName:       Operate,
	adminv1.Resharding_ReshardStatus_FullMethodName: View,

	adminv1.History_PurgeHistory_FullMethodName:   Operate,
	adminv1.History_PurgeStatus_FullMethodName:    View,
	adminv1.History_LeaderVersions_FullMethodName: Nodes,
	adminv1.History_HistoryTime_FullMethodName:    Keys,

	adminv1.Admin_RecreateShard_FullMethodName:        Operate,
	adminv1.Admin_SetReplicationFactor_FullMethodName: Operate,

	adminv1.Maintenance_ReadMetrics_FullMethodName:  View,
	adminv1.Maintenance_ReadProfile_FullMethodName:  Operate,
	adminv1.Maintenance_CordonNode_FullMethodName:   Operate,
	adminv1.Maintenance_UncordonNode_FullMethodName: Operate,
	adminv1.Maintenance_Compact_FullMethodName:      Operate,

	adminv1.Admin_RecordVerification_FullMethodName: Operate,
	adminv1.Admin_RebuildReplica_FullMethodName:     Operate,

	adminv1.SetAside_ExportSetAside_FullMethodName:  Backup,
	adminv1.SetAside_DiscardSetAside_FullMethodName: Operate,

	adminv1.Restores_SaveCheckpoint_FullMethodName: Backup,
	adminv1.Restores_LoadCheckpoint_FullMethodName: Backup,
	adminv1.Restores_ReadAccess_FullMethodName:     Backup,
	adminv1.Restores_ClientActivity_FullMethodName: Keys, // whoever may import keys must be able to yield

	adminv1.SharedRestores_GetSharedRestore_FullMethodName:     Backup,
	adminv1.SharedRestores_BeginSharedRestore_FullMethodName:   Backup,
	adminv1.SharedRestores_ClaimRestoreStep_FullMethodName:     Backup,
	adminv1.SharedRestores_ReportRestoreStep_FullMethodName:    Backup,
	adminv1.SharedRestores_AbandonSharedRestore_FullMethodName: Backup,

	adminv1.BackupKeys_GetBackupKeys_FullMethodName: Backup,
	adminv1.BackupKeys_SetBackupKeys_FullMethodName: Backup,

	adminv1.Admin_CreateCut_FullMethodName: Backup,
	adminv1.Admin_ReadCut_FullMethodName:   Backup,
	adminv1.Admin_EndCut_FullMethodName:    Backup,

	adminv1.Clock_ClusterTime_FullMethodName: Keys, // whoever may write a key may restore it

	adminv1.Admin_GetAccess_FullMethodName: Grant,
	adminv1.Admin_SetAccess_FullMethodName: Grant,
	adminv1.Admin_Init_FullMethodName:      RootOnly,
}
