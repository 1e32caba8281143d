package node

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/config/settings"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/raftstore"
)

func TestDepsFaultsAreAllListed(t *testing.T) {
	d := Deps{}
	err := d.validate()
	for _, want := range []string{"FS", "Clock", "Random", "Listen", "Dial", "StartGossip", "Fatal"} {
		if err == nil || !strings.Contains(err.Error(), "Deps."+want+" is required") {
			t.Errorf("%s is not in: %v", want, err)
		}
	}
}

// Nobody asked for the default admin address, so it keeps no node from starting;
// one that was asked for does.
func TestOnlyTheDefaultAdminAddressMayGiveWay(t *testing.T) {
	taken := &net.OpError{Op: "listen", Err: syscall.EADDRINUSE}
	for _, c := range []struct {
		wanted string
		err    error
		opened string
	}{
		{config.DefaultAdminListen, nil, config.DefaultAdminListen},
		{config.DefaultAdminListen, taken, "127.0.0.1:0"},
		{config.DefaultAdminListen, syscall.EACCES, ""},
		{"127.0.0.1:9", taken, ""},
	} {
		n := &Node{log: slog.New(slog.DiscardHandler), cfg: config.Config{AdminListen: c.wanted}}
		opened := ""
		n.deps.Listen = func(address string) (net.Listener, error) {
			if address == c.wanted && c.err != nil {
				return nil, c.err
			}
			opened = address
			return nil, nil
		}
		_, err := n.listenAdmin()
		if opened != c.opened || (err == nil) != (c.opened != "") || err != nil && !errors.Is(err, c.err) {
			t.Errorf("%s, %v: opened %q, %v", c.wanted, c.err, opened, err)
		}
	}
}

// What a node is told of clients' bounds reaches the server of the data API.
func TestFlagsReachTheServer(t *testing.T) {
	n := &Node{cfg: config.Config{MaxKeyBytes: 17, MaxValueBytes: 1818, MaxClientMemory: 99 << 20}}
	n.settings = settings.NewLive(&n.cfg, new(maps.Holder).Map, nil)
	if l := n.kvOptions().Limits; l.MaxKeyBytes != 17 || l.MaxValueBytes != 1818 || l.MaxClientMemory != 99<<20 {
		t.Errorf("%+v", l)
	}
}

func TestD1_AHungDiskIsToldFromAFailingOne(t *testing.T) {
	if !HungDisk(fmt.Errorf("store: %w", &raftstore.HungDiskError{})) {
		t.Error("a hung disk is not known as one")
	}
	if HungDisk(syscall.EIO) {
		t.Error("a failing disk is taken for a hung one")
	}
}
