package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/internal/text/durations"
	"github.com/ringfort/ringfort/internal/text/endpoints"
)

// Defaults.
const (
	DefaultEndpoint = "127.0.0.1:" + endpoints.DefaultPort
	DefaultTimeout  = 10 * time.Second
	DefaultOutput   = "table"
)

// The environment variables.
const (
	EnvEndpoints = "RINGFORT_ENDPOINTS"
	EnvTimeout   = "RINGFORT_TIMEOUT"
	EnvOutput    = "RINGFORT_OUTPUT"
	EnvContext   = "RINGFORT_CONTEXT"
	EnvTLSCA     = "RINGFORT_TLS_CA"
	EnvCerts     = "RINGFORT_CERTS"
	EnvTokenFile = "RINGFORT_TOKEN_FILE"
	EnvConfig    = "RINGFORT_CONFIG"
)

// SystemCA stands for the authorities that the machine trusts.
const SystemCA = "system"

// Outputs are the names that -o takes.
var Outputs = []string{"table", "json", "ndjson", "raw", "csv"}

// Flags are the settings given on the command line; nil and empty mean not
// given.
type Flags struct {
	Endpoints []string
	Context   string
	TLSCA     string
	Certs     string
	TokenFile string
	// Known are the nodes' addresses that the directory of certificates has, of the flag or
	// of the environment. They stand in where nobody names others.
	Known   []string
	Timeout *time.Duration
	Output  *string
}

// Settings are what any run of kvctl goes by.
type Settings struct {
	// Timeout bounds one operation.
	Timeout time.Duration
	// TimeoutGiven tells a chosen timeout from the default.
	TimeoutGiven bool
	Output       string
	// OutputGiven tells the flag from an environment or default.
	OutputGiven bool
}

// Target is the cluster that a run of kvctl talks to.
type Target struct {
	// Endpoints are gRPC addresses, host:port, of any nodes of the cluster.
	Endpoints []string
	// ClusterID is the cluster that must answer; empty: any.
	ClusterID string
	// TLSCA is the PEM file of the authorities that the nodes' certificates are
	// checked against, or SystemCA; empty: the nodes speak no TLS.
	TLSCA string
	// Certs is the directory of the user's certificate and the authorities; then TLSCA is
	// empty.
	Certs string
	// TokenFile has the user's token, where there is no certificate of the user's.
	TokenFile string
	// Context is the name of the context that they come from; empty: from elsewhere.
	Context string
	// LocalDir is the directory of the local cluster that the context leads to.
	LocalDir string
	// From says where they come from, for messages.
	From string
	// Default: nobody named any.
	Default bool
	// Others are, with Default, the contexts that could have been named.
	Others []string
}

// TLS reports whether the cluster is spoken to over TLS.
func (t *Target) TLS() bool { return t.TLSCA != "" || t.Certs != "" }

// Resolve finds the settings that need no cluster: flag, environment, default.
// It reports all faults at once.
func Resolve(flags Flags, getenv func(string) string) (Settings, error) {
	var s Settings
	err := errors.Join(s.resolveTimeout(flags, getenv), s.resolveOutput(flags, getenv))
	return s, err
}

// ResolveTarget finds the endpoints: flag, environment, context file, default.
// Whether they speak TLS goes with them: a context answers for its own, the
// environment for all others, and the flag for any.
func ResolveTarget(flags Flags, getenv func(string) string, file *File) (Target, error) {
	var t Target
	if flags.Certs != "" && flags.TLSCA != "" {
		return t, errors.New("--certs and --tls-ca cannot be combined: the --certs directory already contains the CA certificates")
	}
	if flags.Certs != "" && flags.TokenFile != "" {
		return t, fmt.Errorf("--token-file and --certs cannot be combined: the certificate in %s already identifies a user; to use the token, pass the CA certificates with --tls-ca", flags.Certs)
	}
	if flags.Certs != "" && len(flags.Endpoints) == 0 && flags.Context == "" && len(flags.Known) > 0 {
		t.Endpoints, t.From, t.Certs = flags.Known, "--certs", flags.Certs
		return t, nil
	}
	// A context named for this run outranks endpoints from the environment, as
	// the flag does that names it.
	name, from := flags.Context, "--context"
	if name == "" && len(flags.Endpoints) == 0 && getenv(EnvEndpoints) == "" {
		name, from = getenv(EnvContext), EnvContext
		if name == "" && len(flags.Known) == 0 {
			name, from = file.Current, "the context file's current context"
		}
	}
	switch {
	case len(flags.Endpoints) > 0:
		t.Endpoints, t.From = flags.Endpoints, "--endpoints"
	case name != "":
		context, ok := file.Contexts[name]
		if !ok {
			return t, fmt.Errorf("%s: context %q does not exist (%s)", from, name, file.names())
		}
		if context.Stopped {
			return t, fmt.Errorf("the local cluster of context %q was stopped: start it with kvctl local up, "+
				"or name another cluster with --endpoints or --context (%s)", name, file.names())
		}
		if context.TLSCA != "" && context.TLSCA != SystemCA && !filepath.IsAbs(context.TLSCA) {
			return t, fmt.Errorf("context %q: tls_ca: %q is neither an absolute path nor %q", name, context.TLSCA, SystemCA)
		}
		if context.Certs != "" && !filepath.IsAbs(context.Certs) {
			return t, fmt.Errorf("context %q: certs: %q is not an absolute path", name, context.Certs)
		}
		t.Endpoints, t.ClusterID, t.From = context.Endpoints, context.ClusterID, fmt.Sprintf("context %q", name)
		t.TLSCA, t.Certs, t.Context, t.LocalDir = context.TLSCA, context.Certs, name, context.LocalDir
		t.TokenFile = context.TokenFile
	case getenv(EnvEndpoints) != "":
		t.Endpoints, t.From = []string{getenv(EnvEndpoints)}, EnvEndpoints
	default:
		t.Endpoints, t.From, t.Default = []string{DefaultEndpoint}, "the default", true
		t.Others = slices.Sorted(maps.Keys(file.Contexts))
		if len(flags.Known) > 0 {
			t.Endpoints, t.From, t.Default, t.Others = flags.Known, EnvCerts, false, nil
		}
	}
	if len(flags.Endpoints) > 0 || name == "" {
		t.TLSCA, t.Certs, t.TokenFile = getenv(EnvTLSCA), getenv(EnvCerts), getenv(EnvTokenFile)
	}
	if flags.TLSCA != "" || flags.Certs != "" {
		t.TLSCA, t.Certs = flags.TLSCA, flags.Certs
	}
	t.TokenFile = cmp.Or(flags.TokenFile, t.TokenFile)
	if t.Certs != "" {
		t.TLSCA = ""
	}
	var err error
	t.Endpoints, err = endpoints.Parse(strings.Join(t.Endpoints, ","))
	if err != nil {
		return t, fmt.Errorf("endpoints from %s: %w", t.From, err)
	}
	return t, nil
}

func (s *Settings) resolveTimeout(flags Flags, getenv func(string) string) error {
	s.Timeout = DefaultTimeout
	from := "--timeout"
	switch text := getenv(EnvTimeout); {
	case flags.Timeout != nil:
		s.Timeout, s.TimeoutGiven = *flags.Timeout, true
	case text != "":
		d, err := durations.Parse(text)
		if err != nil {
			return fmt.Errorf("%s: %q is not a duration such as 10s", EnvTimeout, text)
		}
		s.Timeout, s.TimeoutGiven, from = d, true, EnvTimeout
	}
	if s.Timeout <= 0 {
		return fmt.Errorf("%s: %v is not positive", from, s.Timeout)
	}
	return nil
}

func (s *Settings) resolveOutput(flags Flags, getenv func(string) string) error {
	s.Output = DefaultOutput
	from := "--output"
	switch text := getenv(EnvOutput); {
	case flags.Output != nil:
		s.Output, s.OutputGiven = *flags.Output, true
	case text != "":
		s.Output, from = text, EnvOutput
	}
	if !slices.Contains(Outputs, s.Output) {
		return fmt.Errorf("%s: %q is not one of %s", from, s.Output, strings.Join(Outputs, ", "))
	}
	return nil
}
