package config

import "testing"

func TestAdminAddressIsOneThatCanBeReached(t *testing.T) {
	for _, c := range []struct{ asked, bound, advertised, want string }{
		{"127.0.0.1:7481", "127.0.0.1:7481", "127.0.0.1:7401", "127.0.0.1:7481"},
		{"127.0.0.1:7481", "127.0.0.1:40000", "127.0.0.1:7401", "127.0.0.1:40000"}, // the default was taken
		{"127.0.0.1:0", "127.0.0.1:40000", "127.0.0.1:7401", "127.0.0.1:40000"},
		{":7481", "[::]:7481", "10.0.0.1:7401", "10.0.0.1:7481"},
		{"0.0.0.0:0", "0.0.0.0:40000", "a.example:7401", "a.example:40000"},
		{"[::]:9", "[::]:9", "[2001:db8::1]:7401", "[2001:db8::1]:9"},
		{"n1.test:9", "bufconn", "n1.test:7401", "n1.test:9"},
	} {
		if got := ReachableAddress(c.asked, textAddr(c.bound), c.advertised); got != c.want {
			t.Errorf("%s bound to %s: %s, want %s", c.asked, c.bound, got, c.want)
		}
	}
}

type textAddr string

func (textAddr) Network() string { return "tcp" }

func (a textAddr) String() string { return string(a) }
