package clientmem

import "testing"

func TestLoansTakeOnlySpareMemory(t *testing.T) {
	share := NewPool(1000<<20, nil).NewShare(nil)
	share.SetLimit(100 << 20)
	for name, p := range map[string]*Pool{"the pool": NewPool(100<<20, nil), "a share": share} {
		loan := p.NewLoan()
		for _, want := range []int{20 << 20, 5 << 20, 0} {
			if got := loan.Borrow(1, 20<<20); got != want || loan.Recalled() {
				t.Errorf("%s lent %d bytes, want %d; recalled: %t", name, got, want, loan.Recalled())
			}
		}
		if p.Adjust(26 << 20); !loan.Recalled() {
			t.Errorf("%s is half full, but the loan was not recalled", name)
		}
		loan.Return()
		if loan.Return(); p.InUse() != 26<<20 {
			t.Errorf("%s has %d bytes in use after the return", name, p.InUse())
		}
	}
}
