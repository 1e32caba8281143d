package config

import (
	"os"
	"strconv"
	"strings"
	"testing"
)

// YAML reads on and off as booleans. The chart turns them back, except for flags that take true and false.
func TestTheChartKnowsAllSwitches(t *testing.T) {
	template, err := os.ReadFile("../../deploy/helm/templates/statefulset.yaml")
	if err != nil {
		t.Fatal(err)
	}
	want := "$switches := list"
	for _, s := range settings {
		if s.isSwitch {
			want += " " + strconv.Quote(s.name)
		}
	}
	if !strings.Contains(string(template), want+" }}") {
		t.Errorf("statefulset.yaml must have %s", want)
	}
}
