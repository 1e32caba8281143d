package gateway

import (
	"context"
	"net/http"
	"strings"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/ringfort/ringfort/internal/clientmem"
)

// Options configure a Gateway.
type Options struct {
	// Unary and Stream are the interceptors of the gRPC server. The handler of a stream may outlast its interceptor.
	Unary           grpc.UnaryServerInterceptor
	Stream          grpc.StreamServerInterceptor
	MaxMessageBytes int // of a request in its binary form
	MaxItems        int // of a transaction, which bounds what decoding allocates
	Memory          *clientmem.Pool
}

// Gateway serves the paths below /v3/ and /v3beta/.
type Gateway struct {
	o      Options
	routes map[string]func(*exchange) error
}

// New returns a gateway without services.
func New(o Options) *Gateway { return &Gateway{o: o, routes: make(map[string]func(*exchange) error)} }

// RegisterService implements grpc.ServiceRegistrar. It must not be called once requests are served.
func (g *Gateway) RegisterService(desc *grpc.ServiceDesc, service any) {
	for _, method := range desc.Methods {
		g.route(desc.ServiceName, method.MethodName, func(x *exchange) error {
			res, err := method.Handler(service, x.ctx, x.RecvMsg, g.o.Unary)
			if err != nil {
				return err
			}
			return x.SendMsg(res)
		})
	}
	for _, stream := range desc.Streams {
		info := &grpc.StreamServerInfo{
			FullMethod: "/" + desc.ServiceName + "/" + stream.StreamName, IsClientStream: stream.ClientStreams, IsServerStream: true,
		}
		g.route(desc.ServiceName, stream.StreamName, func(x *exchange) error {
			x.beginStream(stream.ClientStreams)
			return g.o.Stream(service, x, info, stream.Handler)
		})
	}
}

func (g *Gateway) route(service, method string, serve func(*exchange) error) {
	for _, path := range pathsOf(service, method) {
		g.routes[path] = serve
	}
}

// pathsOf takes the paths of etcd's API module from its annotations. Lock and Election have regular ones.
func pathsOf(service, method string) (paths []string) {
	if pkg, name, _ := strings.Cut(service, "."); pkg != "etcdserverpb" {
		return []string{strings.ToLower("/v3/" + name + "/" + method)}
	}
	descriptor, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(service + "." + method))
	if err != nil {
		panic(err) // generated code registers all its methods
	}
	if rule, _ := proto.GetExtension(descriptor.Options(), annotations.E_Http).(*annotations.HttpRule); rule != nil {
		paths = append(paths, rule.GetPost())
		for _, other := range rule.GetAdditionalBindings() {
			paths = append(paths, other.GetPost())
		}
	}
	return paths
}

// ServeHTTP implements http.Handler.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if isUpgrade(r) {
		g.upgrade(w, r)
		return
	}
	g.serve(newExchange(&g.o, w, r), r)
}

func (g *Gateway) serve(x *exchange, r *http.Request) {
	switch serve := g.routes[strings.Replace(r.URL.Path, "/v3beta/", "/v3/", 1)]; {
	case serve == nil:
		x.finish(status.Error(codes.NotFound, "Not Found"))
	case r.Method != http.MethodPost:
		x.finish(status.Error(codes.Unimplemented, "Method Not Allowed"))
	default:
		x.finish(serve(x))
	}
}

// metadataOf returns what the headers of a request pass on to the call.
func metadataOf(header http.Header) metadata.MD {
	md := metadata.MD{"authorization": header.Values("Authorization")}
	for name, values := range header {
		if key, passed := strings.CutPrefix(name, "Grpc-Metadata-"); passed {
			md.Append(key, values...)
		}
	}
	return md
}

type exchangeKey struct{}

// ChargeTo moves what the request of a call holds, now and later, to a share of the pool. It does nothing for
// a call that has not come through the gateway.
func ChargeTo(ctx context.Context, share *clientmem.Pool) {
	if x, ok := ctx.Value(exchangeKey{}).(*exchange); ok {
		x.received.MoveTo(share)
		x.unsent.MoveTo(share)
	}
}
