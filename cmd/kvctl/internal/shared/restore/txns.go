package restore

import (
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
)

const (
	partialTxnsFlag = "--partial-txns"
	// partialTxnsMark keeps a restore from being resumed without the flag, which would leave keys behind.
	partialTxnsMark = "+partial-txns"
	// usualWentBack is more than transactions in progress explain.
	usualWentBack = 10 * time.Second
)

// wentBack returns how far before the source's time the restored state is complete. It is 0 if
// --at latest left out only changes that are later than the time which it promises.
func (s *Source) wentBack(txns restores.TxnReport) time.Duration {
	if txns.Omitted == 0 {
		return 0
	}
	return max(0, s.time().Sub(txns.Earliest)+time.Microsecond)
}

// noteTxns says what a restore did about cross-slot transactions.
func noteTxns(out *output.Printer, s *Source, txns restores.TxnReport) {
	omitted, earliest := humanize.Comma(txns.Omitted), txns.Earliest.Format(time.RFC3339Nano)
	back := s.wentBack(txns)
	if back > 0 {
		out.Note("some slots went back by up to %s to keep transactions whole; changes left out: %s, the earliest from %s", back, omitted, earliest)
	} else if txns.Omitted > 0 {
		out.Note("the last transactions were not recorded completely; changes left out: %s, the earliest from %s", omitted, earliest)
	}
	if back > usualWentBack {
		out.Note("warning: a shard was unavailable at that time, its clock was wrong, or it lost its part of a transaction; "+
			"to restore those changes anyway, add %s", partialTxnsFlag)
	}
	if txns.Unchecked {
		out.Note("warning: an older kvctl backup follow recorded changes near this time without their transactions, " +
			"so the restored keys may contain a part of a cross-slot transaction; a backup that is restored with --id alone does not")
	}
}
