package bundle

import (
	"archive/tar"
	"cmp"
	"encoding/json"
	"slices"
	"sync"
	"time"
)

// Missing is a file or directory that could not be collected.
type Missing struct {
	File   string `json:"file"`
	Reason string `json:"reason"`
}

// Name returns the name of the directory that a bundle of the given time unpacks into.
func Name(created time.Time) string {
	return "ringfort-debug-" + created.UTC().Format("20060102T150405Z")
}

type manifest struct {
	Created time.Time `json:"created"`
	Version string    `json:"kvctl_version"`
	Missing []Missing `json:"missing"`
}

// archive writes files as they arrive. It is safe for concurrent use.
type archive struct {
	mu       sync.Mutex
	out      *tar.Writer
	manifest manifest
	err      error // of the first write that failed
}

// add writes a file, or lists it as missing if collecting it has failed.
func (a *archive) add(name string, data []byte, failed error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if failed != nil {
		a.manifest.Missing = append(a.manifest.Missing, Missing{name, failed.Error()})
		return
	}
	if created := a.manifest.Created; a.err == nil {
		a.err = a.out.WriteHeader(&tar.Header{Name: Name(created) + "/" + name, Mode: 0o600, Size: int64(len(data)), ModTime: created.Truncate(time.Second)})
	}
	if a.err == nil {
		_, a.err = a.out.Write(data)
	}
}

func (a *archive) addJSON(name string, v any) {
	data, err := json.MarshalIndent(v, "", "  ")
	a.add(name, data, err)
}

// close writes the manifest. All calls of add must have returned.
func (a *archive) close() ([]Missing, error) {
	slices.SortFunc(a.manifest.Missing, func(x, y Missing) int { return cmp.Compare(x.File, y.File) })
	a.addJSON("manifest.json", a.manifest)
	return a.manifest.Missing, cmp.Or(a.err, a.out.Close())
}
