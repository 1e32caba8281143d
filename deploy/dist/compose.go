package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

var imageLine = regexp.MustCompile(`image: ringfort:\S+`)

// pinImage makes the Compose file among files name the image of this release.
func (r *release) pinImage(files []file) {
	for i, f := range files {
		if f.name == "compose.yaml" {
			files[i].data = imageLine.ReplaceAllLiteral(f.data, []byte("image: ringfort:"+r.version))
		}
	}
}

// pause compiles the program that the Compose file needs in the image.
func (r *release) pause(p platform) ([]byte, error) {
	dir, err := os.MkdirTemp("", "dist-pause-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	source, program := filepath.Join(r.root, "deploy/dist/pause"), filepath.Join(dir, "pause")
	if err := p.goIn(source, "build", "-trimpath", "-ldflags", "-s -w", "-o", program).Run(); err != nil {
		return nil, fmt.Errorf("build pause: %w", err)
	}
	return os.ReadFile(program)
}
