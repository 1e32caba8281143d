package identity

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/durable"
)

// The generation file is next to the databases, so that it is rolled back or lost with them.
const (
	generationFile  = "generation"
	generationMagic = "RFGN"
)

// SaveGenerations stores the state of package node/membership/generation.
func (d *Dir) SaveGenerations(file *peerv1.GenerationFile) error {
	payload, err := proto.Marshal(file)
	if err != nil {
		return err
	}
	if _, err = d.fs.Stat(d.StoreDir()); isNotExist(err) {
		err = durable.MakeDir(d.fs, d.StoreDir(), 0o700)
	}
	if err == nil {
		err = writeFile(d.fs, d.StoreDir(), generationFile, seal(generationMagic, payload), d.points)
	}
	if err != nil {
		return fmt.Errorf("store the generation: %w", err)
	}
	return nil
}

// LoadGenerations returns what SaveGenerations stored, or an empty file.
func (d *Dir) LoadGenerations() (*peerv1.GenerationFile, error) {
	name, file := d.fs.PathJoin(storeDir, generationFile), new(peerv1.GenerationFile)
	if _, err := d.loadProto(name, generationMagic, file); err != nil {
		return nil, fmt.Errorf("%s: %w", d.file(name), err)
	}
	return file, nil
}
