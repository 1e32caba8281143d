package kubernetes

import (
	"context"
	"flag"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/ringfort/ringfort/tests/harness"
)

var dnsTTL = flag.Duration("kubernetes.dns-ttl", pollInterval, "how long DNS answers may be stale; 30s is common with CoreDNS")

// serveDNS answers for Services and their pods, from the EndpointSlices of the controller manager.
// There is no kube-proxy, so every Service resolves to its ready endpoints, like a headless one.
func (k *kubelet) serveDNS() {
	conn, err := net.ListenPacket("udp", gateway+":53")
	harness.Check(k.t, err)
	var serving sync.WaitGroup
	k.t.Cleanup(func() {
		conn.Close()
		serving.Wait()
	})
	serving.Go(func() {
		var records map[string][]netip.Addr
		var fetched time.Time
		for buffer := make([]byte, 1500); ; {
			n, from, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			if time.Since(fetched) > *dnsTTL {
				records, fetched = k.dnsRecords(), time.Now()
			}
			response, err := answerDNS(buffer[:n], records)
			k.check(err)
			_, _ = conn.WriteTo(response, from) // The pod may be gone.
		}
	})
}

func (k *kubelet) dnsRecords() map[string][]netip.Addr {
	var list struct {
		Items []struct {
			Metadata  metadata
			Endpoints []struct {
				Hostname   string
				Addresses  []netip.Addr
				Conditions struct{ Ready bool }
			}
		}
	}
	k.check(k.call("GET", "/apis/discovery.k8s.io/v1/endpointslices", nil, &list))
	records := map[string][]netip.Addr{}
	for _, slice := range list.Items {
		service := slice.Metadata.Labels["kubernetes.io/service-name"] + "." + slice.Metadata.Namespace + ".svc.cluster.local."
		for _, e := range slice.Endpoints {
			if e.Conditions.Ready {
				records[service] = append(records[service], e.Addresses...)
				records[e.Hostname+"."+service] = e.Addresses
			}
		}
	}
	return records
}

func answerDNS(query []byte, records map[string][]netip.Addr) ([]byte, error) {
	var m dnsmessage.Message
	if err := m.Unpack(query); err != nil {
		return nil, err
	}
	m.Response, m.Authoritative = true, true
	q := m.Questions[0]
	if addresses, found := records[q.Name.String()]; !found {
		m.RCode = dnsmessage.RCodeNameError
	} else if q.Type == dnsmessage.TypeA {
		for _, a := range addresses {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: a.As4()},
			})
		}
	}
	return m.Pack()
}

// dial connects like an application in another namespace, for which only names that end in .svc
// are complete.
func dial(ctx context.Context, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	dialer := net.Dialer{Resolver: &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("udp", gateway+":53")
	}}}
	return dialer.DialContext(ctx, "tcp", net.JoinHostPort(host+".cluster.local.", port))
}
