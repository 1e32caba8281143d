package harness

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Metrics holds the values of a node's series by name, with the labels as they are exposed.
type Metrics map[string]float64

// Scrape reads the metrics from the admin listener of a node without certificates.
func Scrape(address string) (Metrics, error) {
	return ScrapeWith(&http.Client{Timeout: 10 * time.Second}, address)
}

// ScrapeWith is like Scrape, with a client whose dialer may add TLS.
func ScrapeWith(web *http.Client, address string) (Metrics, error) {
	resp, err := web.Get("http://" + address + "/metrics")
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("read the metrics of %s: %s", address, resp.Status)
	}
	page, err := io.ReadAll(resp.Body)
	m := Metrics{}
	for line := range strings.Lines(string(page)) {
		if i := strings.LastIndexByte(line, ' '); err == nil && i > 0 && line[0] != '#' {
			m[line[:i]], err = strconv.ParseFloat(strings.TrimSpace(line[i:]), 64)
		}
	}
	return m, err
}

// Sum adds up the series of a metric. It returns an error if there are none, so that a renamed
// metric cannot pass for zero.
func (m Metrics) Sum(name string) (sum float64, err error) {
	err = fmt.Errorf("the node has no metric %s", name)
	for series, value := range m {
		if series == name || strings.HasPrefix(series, name+"{") {
			sum, err = sum+value, nil
		}
	}
	return sum, err
}
