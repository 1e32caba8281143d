package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

func (s site) exportFile(flags ...string) string {
	s.Helper()
	file := filepath.Join(s.TempDir(), "all.ndjson")
	s.kvctl(append([]string{"export", "--file", file}, flags...)...)
	return file
}

func TestI6_AnInterruptedImportIsCompletedByRepeatingIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := newSite(t, 1), newSite(t, 2)
		from.load(exit.OK, everyType+longList("long", 300))
		namespace := from.createWithLease("app").Contents()
		file := from.exportFile()
		text, err := os.ReadFile(file)
		from.must(nil, err)
		var beginning string
		interruptions := 0
		for line := range strings.Lines(string(text)) {
			beginning += line
			if strings.Contains(line, `"more":true`) {
				to.load(exit.Usage, beginning)
				interruptions++
			}
		}
		if interruptions < 2 {
			t.Fatal("the list and the namespace must have several lines")
		}
		to.kvctl("import", file)
		to.etcd("app").WantRaised(namespace, namespace.Revision)
		to.etcd("app").AwaitPurge()
		to.wantStderr(exit.OK, " 0 acknowledged, 0 failed", "import", file)
		to.kvctl("import", "--verify-only", file)
	})
}

func TestI6_AnExportReplacesNoKeyOfAnotherType(t *testing.T) {
	const text, list = `{"key":"k","value":"a"}` + "\n", `{"key":"k","list":["a"]}` + "\n"
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		for exported, current := range map[string]string{text: list, list: text} {
			s.load(exit.OK, exported)
			file := s.exportFile()
			s.load(exit.OK, current) // records without an export's first line are puts
			s.wantStderr(exit.Conflict, `"k": `, "import", file)
			s.wantStderr(exit.Usage, "--if-absent", "import", file, "--overwrite", "--if-absent")
			s.wantLines(current)
		}
	})
}

func TestI6_AnExportThatIsReadInSectionsReplacesNoKey(t *testing.T) {
	const keys = 20
	records := func(value string) (lines string) {
		for i := range keys {
			lines += fmt.Sprintf(`{"key":"k%d","value":%q}`+"\n", i, value)
		}
		return lines
	}
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 2)
		s.load(exit.OK, records(strings.Repeat("x", 256<<10)))
		file := s.exportFile()
		s.load(exit.OK, records("newer"))
		s.wantStderr(exit.Conflict, fmt.Sprintf(" 0 acknowledged, %d failed", keys), "import", file, "--keep-going")
		s.wantLines(records("newer"))
	})
}

func TestI6_EqualKeysAreNotLeftToADeleteJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		s.load(exit.OK, numberedRecords(100))
		file := s.exportFile()
		s.kvctl("delete-range", "k", "--yes", "--detach", "--rate", "1")
		s.wantStderr(exit.Conflict, "kvctl job cancel", "import", file)
	})
}

func TestASuggestedExportIsQuotedForTheShell(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newSite(t, 1).wantStderr(exit.OK, "kvctl export --file 'my $keys.ndjson'", "export", "my $keys.ndjson")
	})
}
