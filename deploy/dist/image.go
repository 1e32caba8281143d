package main

import (
	"bytes"
	"io"
	"path/filepath"
	"strconv"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// imageUser runs the node in the image. It is nobody's on the machine.
const imageUser = 65532

// image makes a container image of the programs and root certificates, for docker load, podman load
// or skopeo copy.
func (r *release) image(p platform, files []file) (string, error) {
	pause, err := r.pause(p)
	if err != nil {
		return "", err
	}
	inside := []file{
		{name: "tmp/", mode: 0o1777}, {name: "data/", mode: 0o700, owner: imageUser},
		{name: "etc/", mode: 0o755}, {name: "etc/ssl/", mode: 0o755}, {name: "etc/ssl/certs/", mode: 0o755},
		{name: rootsFile, mode: 0o644, data: rootCertificates()},
		{name: "bin/pause", mode: 0o755, data: pause},
	}
	for _, f := range files {
		switch f.name {
		case "kvnode", "kvctl":
			f.name = "bin/" + f.name
		case "LICENSE", "THIRD-PARTY-LICENSES":
		default:
			continue
		}
		inside = append(inside, f)
	}
	packed, err := pack(inside, r.date)
	if err != nil {
		return "", err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(packed)), nil })
	if err != nil {
		return "", err
	}
	image, err := mutate.AppendLayers(empty.Image, layer)
	if err != nil {
		return "", err
	}
	config, err := image.ConfigFile()
	if err != nil {
		return "", err
	}
	config = config.DeepCopy()
	config.Architecture, config.OS, config.Created = p.arch, p.os, v1.Time{Time: r.date}
	config.Config = v1.Config{
		User: strconv.Itoa(imageUser), Entrypoint: []string{"/bin/kvnode"}, WorkingDir: "/data",
		Env:          []string{"PATH=/bin", "HOME=/data", "RINGFORT_NODE_DATA_DIR=/data"},
		ExposedPorts: map[string]struct{}{"7401/tcp": {}, "7501/tcp": {}, "7501/udp": {}},
		Volumes:      map[string]struct{}{"/data": {}},
		Healthcheck:  &v1.HealthConfig{Test: []string{"CMD", "/bin/kvctl", "node", "ready", "--local"}},
	}
	if image, err = mutate.ConfigFile(image, config); err != nil {
		return "", err
	}
	tag, err := name.NewTag("ringfort:" + r.version)
	if err != nil {
		return "", err
	}
	file := r.name(p) + ".image.tar"
	return file, tarball.WriteToFile(filepath.Join(r.out, file), tag, image)
}
