package kubernetes

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

// renderNotes needs no cluster. helm template leaves the notes out, so a copy of the chart includes them.
func renderNotes(t *testing.T, flags ...string) harness.Result {
	const wrapper = `notes: |{{ include (print .Template.BasePath "/NOTES.txt") . | nindent 2 }}`
	dir := t.TempDir()
	harness.Check(t, os.CopyFS(dir, os.DirFS(chart)))
	harness.Check(t, os.WriteFile(filepath.Join(dir, "templates/notes.yaml"), []byte(wrapper), 0o644))
	args := append([]string{"template", "shop", dir, "--namespace=storage", "--kube-version=1.34.0", "--show-only=templates/notes.yaml"}, flags...)
	r := harness.Start(exec.Command("helm", args...), []string{"KUBECONFIG=" + os.DevNull}).Wait()
	t.Log(succeeded(t, r))
	return r
}

func TestTheNotesLeadToEveryPort(t *testing.T) {
	needKubernetes(t)
	var advice []string
	for _, match := range regexp.MustCompile(`off; set (\S+)\n`).FindAllStringSubmatch(renderNotes(t).Stdout, -1) {
		advice = append(advice, "--set="+match[1])
		if strings.Contains(renderNotes(t, "--set="+match[1]).Stdout, match[0]) {
			t.Errorf("%s does not turn its port on", match[1])
		}
	}
	renderNotes(t, advice...).Wants(t,
		` https://shop-ringfort.storage.svc:7601$`, ` rediss://shop-ringfort.storage.svc:7701$`,
		` shop-ringfort.storage.svc:7801$`, ` shop-ringfort.storage.svc:7901$`,
		`kubectl -n storage port-forward service/shop-ringfort 7601$`, `curl --cacert .* https://shop-ringfort:7601/v1/kv$`,
		`kubectl -n storage port-forward service/shop-ringfort 7701$`, `redis-cli --tls --cacert .* -p 7701 PING$`)
	renderNotes(t, allPorts, "--set=tls.enabled=false,clientService.enabled=true").Wants(t,
		` http://shop-ringfort-client.storage.svc:7601$`, ` redis://shop-ringfort-client.storage.svc:7701$`,
		` shop-ringfort.storage.svc:7801$`, `http://127.0.0.1:7601/ui/`, `redis-cli -p 7701 PING$`)
}
