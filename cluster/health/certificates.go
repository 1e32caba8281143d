package health

import (
	"fmt"
	"time"
)

func (n Node) certificateProblems() (all []Problem) {
	c := n.certificate
	if c == nil || n.Phase == phaseRemoved {
		return nil
	}
	expires := time.UnixMicro(c.GetExpiresUs()).UTC().Format(time.DateOnly)
	switch {
	case c.GetProblem() != "":
		all = append(all, Problem{
			Code: CertificateInvalid,
			What: fmt.Sprintf("%s has an invalid certificate: %s", n.Label(), oneLine(c.GetProblem())),
			Hint: "check the node's clock and install a valid certificate; kvctl cert renew issues one (docs/operate/security.md)",
		})
	case c.GetRenew() && c.GetExpiringCa() != "":
		all = append(all, Problem{
			Code: CertificateExpiring,
			What: fmt.Sprintf("the CA %q in the certificate chain of %s expires on %s", c.GetExpiringCa(), n.Label(), expires),
			Hint: "get a new chain from your issuer, or rotate the CA with kvctl cert renew --new-ca (docs/operate/security.md)",
		})
	case c.GetRenew():
		all = append(all, Problem{
			Code: CertificateExpiring,
			What: fmt.Sprintf("the certificate chain of %s expires on %s", n.Label(), expires),
			Hint: "run kvctl cert renew and copy the directories to the nodes",
		})
	}
	if reason := c.GetReloadError(); reason != "" {
		all = append(all, Problem{
			Code: CertificateNotLoaded,
			What: fmt.Sprintf("%s rejected its changed certificate files: %s", n.Label(), oneLine(reason)),
			Hint: "fix the files before the node restarts; kvnode config check validates them",
		})
	}
	return all
}
