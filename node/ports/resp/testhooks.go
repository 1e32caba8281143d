// This file exports what tests/gate needs. Product code must not use it; see docs/design/structure.md.

package resp

// Limits that tests wait for or exceed.
const (
	RequestTimeout = requestTimeout
	AuthTimeout    = authTimeout
	WriteTimeout   = writeTimeout
	MaxArgs        = maxArgs
	MaxScanPage    = maxScanPage
)

// Commands returns the names of everything that a client can run. A subcommand is named "client|id".
func Commands() (names []string) {
	for _, e := range new(Server).commandTable() {
		if e.data != nil || e.serve != nil {
			names = append(names, e.Name)
		}
		for _, sub := range e.subcommands {
			names = append(names, sub.Name)
		}
	}
	return names
}
