// Package endpoints reads the addresses of nodes as people write them. The client and
// kvctl read them in one way.
package endpoints

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// DefaultPort is where nodes listen unless they are told otherwise.
const DefaultPort = "7401"

// Parse returns the endpoints of a list, host:port each, in order and without
// repetitions. They are divided by commas or spaces; a comma at the end is none too many.
// Each may begin with kv:// or http://, which both say nothing more, end with a slash,
// and, unless only spaces divide it from others, leave out the port. The error names every one that is wrong.
func Parse(list string) ([]string, error) {
	var all []string
	var faults []error
	parts := strings.Split(list, ",")
	for i, part := range parts {
		some := strings.Fields(part)
		if len(some) == 0 && i < len(parts)-1 {
			faults = append(faults, errors.New("empty address before a comma"))
		}
		for _, text := range some {
			if len(some) > 1 && !strings.Contains(text, ":") { // a sentence is no list of hosts
				faults = append(faults, fmt.Errorf("%q: expected host:port", text))
				continue
			}
			endpoint, err := parseOne(text)
			if err != nil {
				faults = append(faults, fmt.Errorf("%q: %w", text, err))
			} else if !slices.Contains(all, endpoint) {
				all = append(all, endpoint)
			}
		}
	}
	if len(all) == 0 && len(faults) == 0 {
		return nil, errors.New("no node address given")
	}
	if len(faults) > 0 {
		return nil, errors.Join(faults...)
	}
	return all, nil
}

func parseOne(text string) (string, error) {
	if strings.HasPrefix(text, "https://") {
		// To leave it out in silence would leave out the encryption that it asks for.
		return "", errors.New("remove https:// from the address; TLS is configured separately")
	}
	rest := strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(text, "kv://"), "http://"), "/")
	host, port, err := net.SplitHostPort(rest)
	if err != nil {
		// Perhaps the port is missing, and nothing else.
		if host, port, err = net.SplitHostPort(rest + ":" + DefaultPort); err != nil {
			return "", errors.New("expected host:port; put an IPv6 address in brackets, as in [::1]:" + DefaultPort)
		}
	}
	if host == "" || strings.ContainsAny(host, `/?#@"'`) {
		return "", errors.New("expected host:port")
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", fmt.Errorf("port %q must be between 1 and 65535", port)
	}
	return net.JoinHostPort(host, port), nil
}
