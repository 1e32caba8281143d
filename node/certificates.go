package node

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/node/auth/security"
	"github.com/ringfort/ringfort/node/config"
)

// loadCertificates reads the certificates that the configuration names; nil without TLS.
func loadCertificates(cfg *config.Config, deps *Deps, tokens func() bool) (*security.Guard, error) {
	if !cfg.TLS() {
		return nil, nil
	}
	refused := func(set *certs.Set) error { return cfg.Refused(set, time.UnixMicro(int64(deps.Clock.WallMicros()))) }
	guard, err := security.New(security.Options{
		Load: cfg.Certificates, Refused: refused, Identities: cfg.Certs != "", Optional: cfg.CertsOptional, Tokens: tokens, Logger: deps.Logger,
	})
	if err != nil {
		return nil, err
	}
	if cfg.CertsOptional {
		deps.Logger.Warn("--certs-optional accepts connections without a certificate; restart the node without it once all nodes and clients have certificates")
	}
	if key := cfg.ExposedKey(); key != "" {
		deps.Logger.Warn("the node's private key is readable by all users of this machine; run chmod 600 "+key, "file", key)
	}
	// Not fatal: the clock may be wrong for a while after the machine has started, and
	// ending here would cost the cluster more than the certificate does.
	if err := refused(guard.Set()); err != nil {
		deps.Logger.Warn("other nodes and clients will reject this node's certificate; replace it", "reason", err)
	}
	return guard, nil
}

// followCertificates takes over files that change while the node runs.
func (n *Node) followCertificates(ctx context.Context) {
	n.security.Run(ctx, func(set *certs.Set) {
		if err := n.gossip.SetKeys(set.GossipKeys); err != nil {
			n.log.Error("the new gossip keys cannot be used; keeping the previous keys", "error", err)
		}
	})
}
