package restore

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

func TestARestoreSaysHowFarItWentBack(t *testing.T) {
	at := time.Date(2026, 12, 25, 10, 0, 0, 0, time.UTC)
	omitted := func(after time.Duration) restores.TxnReport {
		return restores.TxnReport{Omitted: 3, Earliest: at.Add(after + time.Microsecond)}
	}
	for _, tc := range []struct {
		at   time.Time
		txns restores.TxnReport
		want string
	}{
		{at, restores.TxnReport{}, `^$`},
		{at, omitted(-2 * time.Millisecond), `^some slots went back by up to 2ms .*left out: 3, the earliest from 2026-12-25T09:59:59.998001Z\n$`},
		{backup.Latest, omitted(time.Second), `^the last transactions were not recorded completely; changes left out: 3,.*\n$`},
		{backup.Latest, omitted(-time.Hour), `by up to 1h0m0s .*\nwarning: .* add --partial-txns\n$`},
		{at, restores.TxnReport{Unchecked: true}, `^warning: an older kvctl backup follow`},
	} {
		var said strings.Builder
		noteTxns(&output.Printer{Stderr: &said}, &Source{Past: &backup.Past{At: tc.at, Until: at}}, tc.txns)
		if !regexp.MustCompile(tc.want).MatchString(said.String()) {
			t.Errorf("%+v: %q does not match %q", tc.txns, said.String(), tc.want)
		}
	}
}

func TestARestoreOfPartialTransactionsResumesOnlyAsSuch(t *testing.T) {
	source := &Source{Past: &backup.Past{Manifest: &backup.Manifest{ID: "b"}, At: backup.Latest, PartialTxns: true}}
	mark := source.mark()
	if got, want := flagsOfMark(mark), "--id b --at latest --partial-txns"; got != want {
		t.Errorf("the flags are %q, want %q", got, want)
	}
	for partial, want := range map[bool]int{true: exit.OK, false: exit.Conflict} {
		source.Past.PartialTxns = partial
		if err := resumeRestore(t.Context(), &output.Printer{}, source, mark); exit.Code(t.Context(), err) != want {
			t.Errorf("with the flag %v: got %v, want exit code %d", partial, err, want)
		}
	}
}
