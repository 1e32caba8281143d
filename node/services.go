package node

import (
	"context"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/auth"
	"github.com/ringfort/ringfort/node/backup/cuts"
	"github.com/ringfort/ringfort/node/backup/restoresteps"
	"github.com/ringfort/ringfort/node/backup/standby"
	"github.com/ringfort/ringfort/node/config/settings"
	"github.com/ringfort/ringfort/node/control"
	"github.com/ringfort/ringfort/node/control/recovery"
	"github.com/ringfort/ringfort/node/data/forward"
	"github.com/ringfort/ringfort/node/data/keepalive"
	"github.com/ringfort/ringfort/node/jobs/deletejob"
	"github.com/ringfort/ringfort/node/jobs/maintenance"
	"github.com/ringfort/ringfort/node/jobs/purge"
	"github.com/ringfort/ringfort/node/jobs/verification"
	"github.com/ringfort/ringfort/node/limits/quotas"
	"github.com/ringfort/ringfort/node/membership"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/membership/migrate"
	"github.com/ringfort/ringfort/node/membership/replicas"
	"github.com/ringfort/ringfort/node/ports"
	"github.com/ringfort/ringfort/node/status"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/raftstore/views/census"
)

// services are the handlers of the node's gRPC services. They are complete before anything is served.
type services struct {
	migrator     *migrate.Migrator
	admin        adminService
	peer         peerService
	settings     settings.Service
	quotas       *quotas.Service
	namespaces   adminv1.NamespacesServer
	census       *census.Census
	resharding   control.Resharding
	restores     cuts.RestoreService
	restoreSteps *restoresteps.Service
	history      purge.Service
	deleteJobs   deletejob.Service
	deleter      deletejob.PeerService
	standby      *standby.Job
	maintenance  *maintenance.Service
	setAside     recovery.SetAsideService
	keepAlive    *keepalive.Service
	backups      adminv1.BackupsServer
	nodeBackups  adminv1.NodeBackupsServer
	backupKeys   adminv1.BackupKeysServer
	clock        adminv1.ClockServer
	seeds        adminv1.SeedsServer
	results      *verification.Results
}

// register adds the services that both clients and peers may call.
func (s *services) register(server grpc.ServiceRegistrar) {
	adminv1.RegisterAdminServer(server, &s.admin)
	adminv1.RegisterClientsServer(server, &s.admin)
	adminv1.RegisterSettingsServer(server, s.settings)
	adminv1.RegisterQuotasServer(server, s.quotas)
	adminv1.RegisterNamespacesServer(server, s.namespaces)
	adminv1.RegisterReshardingServer(server, s.resharding)
	adminv1.RegisterRestoresServer(server, s.restores)
	adminv1.RegisterSharedRestoresServer(server, s.restoreSteps)
	adminv1.RegisterHistoryServer(server, s.history)
	adminv1.RegisterDeleteJobsServer(server, s.deleteJobs)
	adminv1.RegisterMaintenanceServer(server, s.maintenance)
	adminv1.RegisterSetAsideServer(server, s.setAside)
	adminv1.RegisterBackupsServer(server, s.backups)
	adminv1.RegisterNodeBackupsServer(server, s.nodeBackups)
	adminv1.RegisterBackupKeysServer(server, s.backupKeys)
	adminv1.RegisterStandbyServer(server, s.standby)
	adminv1.RegisterClockServer(server, s.clock)
	adminv1.RegisterSeedsServer(server, s.seeds)
	kvv1.RegisterEphemeralServer(server, s.keepAlive)
}

// registerForConsole adds the services that the web console calls.
func (s *services) registerForConsole(server grpc.ServiceRegistrar) {
	adminv1.RegisterAdminServer(server, consoleService{&s.admin})
	adminv1.RegisterClientsServer(server, &s.admin)
	adminv1.RegisterSettingsServer(server, s.settings)
	adminv1.RegisterQuotasServer(server, s.quotas)
	adminv1.RegisterNamespacesServer(server, s.namespaces)
	adminv1.RegisterMaintenanceServer(server, s.maintenance)
}

// adminService joins the handlers of admin.v1.Admin and admin.v1.Clients. It embeds gRPC's Unsafe
// interfaces instead of the Unimplemented types, so an RPC without exactly one handler does not compile.
type adminService struct {
	adminv1.UnsafeAdminServer
	adminv1.UnsafeClientsServer

	*auth.AccessService
	*control.Operations
	*control.Recreator
	*cuts.Coordinator
	*maintenance.LogLevels
	*membership.Agent
	*membership.Registrar
	*status.Activity
	*status.Collector
	*status.Reporter
	*verification.Verifier
}

// peerService joins the handlers of peer.v1.Peer in the same way.
type peerService struct {
	peerv1.UnsafePeerServer

	*auth.AccessService
	*control.Recreator
	*cuts.Participant
	*forward.Server
	*maps.Syncer
	*membership.Agent
	*membership.Registrar
	*membership.StaleGuard
	*ports.Ports
	*replicas.Service

	network *transport.Network
}

// Exchange implements peerv1.PeerServer.
func (s *peerService) Exchange(stream peerv1.Peer_ExchangeServer) error {
	return s.network.Serve(stream)
}

// SendSnapshot implements peerv1.PeerServer.
func (s *peerService) SendSnapshot(stream peerv1.Peer_SendSnapshotServer) error {
	return s.network.ServeSnapshot(stream)
}

// consoleService is the admin service of the console, which cannot contact other nodes as kvctl does.
type consoleService struct{ *adminService }

// ClusterStatus implements adminv1.AdminServer with the combined views of this node and its peers.
func (s consoleService) ClusterStatus(ctx context.Context, req *adminv1.ClusterStatusRequest) (*adminv1.ClusterStatusResponse, error) {
	own, err := s.adminService.ClusterStatus(ctx, req)
	if err != nil {
		return nil, err
	}
	return s.Collector.Combine(ctx, own), nil
}
