package lint

import (
	"bytes"
	"os"
	"testing"
)

func TestTheManualShowsTheTestedHAProxyConfiguration(t *testing.T) {
	tested, err := os.ReadFile("../../deploy/haproxy.cfg")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../docs/operate/network.md")
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(page, tested) {
		t.Error("docs/operate/network.md does not contain deploy/haproxy.cfg; copy the file into the page")
	}
}
