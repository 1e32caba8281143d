package console

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/shardmap"
)

// Options configure a Console. All are required.
type Options struct {
	// Admin calls the admin service as the user of the context, with the audit log of gRPC. It finds
	// the leader of the system shard for the calls that need it.
	Admin adminv1.AdminClient
	// Settings, Quotas, Namespaces, Clients and Maintenance work like Admin.
	Maintenance adminv1.MaintenanceClient
	Quotas      adminv1.QuotasClient
	Namespaces  adminv1.NamespacesClient
	Settings    adminv1.SettingsClient
	Clients     adminv1.ClientsClient
	Executor    *executor.Executor
	// Gate says which links to offer a user. The executor and Admin check the requests themselves.
	Gate *access.Gate
	// ShardTime estimates the time by which keys expire.
	ShardTime func() time.Time
	// Reports returns the recent answers of the nodes, which include their addresses.
	Reports func(context.Context) map[shardmap.NodeID]*peerv1.LeadershipsResponse
	// Node is this node's name.
	Node string
}

// Console is the handler of everything under /ui/. The caller checks the host and the origin of requests.
type Console struct {
	opts    Options
	mux     *http.ServeMux
	figures figures
	jobs    jobs
	forms   atomic.Uint64 // counts the forms that were rendered
}

// New returns a console.
func New(opts Options) *Console {
	c := &Console{opts: opts, mux: http.NewServeMux()}
	c.figures.init(opts)
	c.jobs.init(c.now)
	c.mux.Handle("GET /ui/static/", staticFiles())
	c.mux.HandleFunc("GET /ui/ping", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	for _, r := range routes {
		c.mux.HandleFunc(r.pattern, func(w http.ResponseWriter, req *http.Request) { c.serve(w, req, r) })
	}
	return c
}

// Close interrupts the actions that are running, waits for them, and refuses further ones.
func (c *Console) Close() { c.jobs.close() }

// route is a page or the target of a form.
type route struct {
	pattern string
	section string       // of the navigation
	right   access.Right // with access.Keys, each key is checked as it is used
	handle  func(*request) (page, error)
}

// home is the section that users arrive at.
const home = "Overview"

var routes = []route{
	{"GET /ui/{$}", home, access.View, overviewPage},
	{"GET /ui/nodes", "Nodes", access.View, nodesPage},
	{"GET /ui/shards", "Shards", access.View, shardsPage},
	{"GET /ui/shards/{id}", "Shards", access.View, shardPage},
	{"GET /ui/traffic", "Traffic", access.View, trafficPage},
	{"GET /ui/events", "Events", access.View, eventsPage},
	{"GET /ui/clients", "Clients", access.OfMethod(adminv1.Clients_ListClients_FullMethodName), clientsPage},
	{"GET /ui/quotas", "Quotas", access.OfMethod(adminv1.Quotas_ListQuotas_FullMethodName), quotasPage},
	{"GET /ui/namespaces", "Namespaces", access.OfMethod(adminv1.Namespaces_ListNamespaces_FullMethodName), namespacesPage},
	{"GET /ui/backups", "Backups", access.OfMethod(adminv1.Admin_ClusterStatus_FullMethodName), backupsPage},
	{"GET /ui/settings", "Settings", access.OfMethod(adminv1.Settings_ListSettings_FullMethodName), settingsPage},
	{"GET /ui/data", "Data", access.Keys, dataPage},
	{"GET /ui/data/key", "Data", access.Keys, keyPage},
	{"GET /ui/data/new", "Data", access.Keys, newKeyPage},
	{"POST /ui/data/new", "Data", access.Keys, createKey},
	{"GET /ui/data/edit", "Data", access.Keys, editPage},
	{"POST /ui/data/edit", "Data", access.Keys, saveKey},
	{"GET /ui/data/ttl", "Data", access.Keys, ttlPage},
	{"POST /ui/data/ttl", "Data", access.Keys, changeTTL},
	{"GET /ui/data/delete", "Data", access.Keys, deletePage},
	{"POST /ui/data/delete", "Data", access.Keys, deleteKey},
	{"GET /ui/actions", "Actions", access.View, jobsPage},
	{"GET /ui/actions/drain", "Actions", access.View, action(proposeDrain).dryRun},
	{"POST /ui/actions/drain", "Actions", access.Operate, action(proposeDrain).confirm},
	{"GET /ui/actions/undrain", "Actions", access.View, action(proposeUndrain).dryRun},
	{"POST /ui/actions/undrain", "Actions", access.Operate, action(proposeUndrain).confirm},
	{"GET /ui/actions/cordon", "Actions", access.View, action(proposeCordon).dryRun},
	{"POST /ui/actions/cordon", "Actions", access.Operate, action(proposeCordon).confirm},
	{"GET /ui/actions/uncordon", "Actions", access.View, action(proposeUncordon).dryRun},
	{"POST /ui/actions/uncordon", "Actions", access.Operate, action(proposeUncordon).confirm},
	{"GET /ui/actions/split", "Actions", access.View, action(proposeSplit).dryRun},
	{"POST /ui/actions/split", "Actions", access.Operate, action(proposeSplit).confirm},
	{"GET /ui/actions/merge", "Actions", access.View, action(proposeMerge).dryRun},
	{"POST /ui/actions/merge", "Actions", access.Operate, action(proposeMerge).confirm},
	{"GET /ui/actions/move", "Actions", access.View, action(proposeMove).dryRun},
	{"POST /ui/actions/move", "Actions", access.Operate, action(proposeMove).confirm},
	{"GET /ui/consoles", "", access.Keys, consolesPage},
	{"GET /ui/", "", access.Keys, missingPage},
}

// request is an authenticated request.
type request struct {
	*http.Request
	*Console
	ctx    context.Context // names the user and the database
	db     keySpace
	w      http.ResponseWriter
	memory *clientmem.Account // charged until the page has been sent
}

func (r *request) param(name string) string { return r.URL.Query().Get(name) }

func (c *Console) now() time.Time { return c.opts.Executor.Now() }

// ServeHTTP implements http.Handler.
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "+
		"form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Referrer-Policy", "same-origin")
	c.mux.ServeHTTP(w, r)
}

func (c *Console) serve(w http.ResponseWriter, req *http.Request, route route) {
	frame := frame{Node: c.opts.Node, Section: route.section}
	memory := c.opts.Executor.Memory().NewRequestAccount()
	defer memory.Release()
	credentials := credentialsOf(req)
	ctx, err := c.opts.Executor.Authenticate(req.Context(), credentials)
	// A disabled user must be able to sign out too.
	frame.HasToken = kverr.KindOf(err) == kverr.Denied && len(credentials.Certificates) == 0
	if err == nil {
		user := access.From(ctx)
		frame.User, frame.HasToken = user.Name(), user.Via() == "token"
		frame.KeysOnly = !c.opts.Gate.Permits(user, access.View)
		frame.MayGrant = c.opts.Gate.Permits(user, access.Grant)
		if frame.KeysOnly && route.section == home {
			http.Redirect(w, req, "/ui/data", http.StatusSeeOther)
			return
		}
		err = c.opts.Executor.Authorize(ctx, req.Method+" "+req.URL.Path, route.right) // UI1
	}
	if err == nil {
		err = c.limit(ctx, route.right, memory)
	}
	r := &request{Request: req, Console: c, ctx: ctx, w: w, memory: memory}
	var lookup sync.WaitGroup // beside the page's own calls, so that a silent node delays it only once
	if err == nil {
		lookup.Go(func() {
			frame.Elsewhere = c.figures.addresses.get(req.Context()).Value.otherConsoles(c.opts.Node, req.Host)
		})
		err = r.selectDatabase(r.param("database"))
	}
	if err == nil {
		frame.page, err = route.handle(r)
		frame.Database = r.db
	}
	if err != nil {
		frame.page = errorPage(err, req.Header.Get("Authorization") != "" || req.TLS != nil && len(req.TLS.PeerCertificates) > 0)
	}
	lookup.Wait()
	frame.render(w, c.opts.Executor.Memory(), memory)
}

func credentialsOf(r *http.Request) executor.Credentials {
	credentials := executor.Credentials{Port: "console", Remote: r.RemoteAddr}
	if token, bearer := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); bearer {
		credentials.Token = token
	}
	if r.TLS != nil {
		credentials.Certificates = r.TLS.PeerCertificates
	}
	return credentials
}
