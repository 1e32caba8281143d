package main

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb"
	content "github.com/goreleaser/nfpm/v2/files"
)

// deb makes the Debian package that deploy/nfpm.yaml describes.
func (r *release) deb(p platform, files []file) (name string, err error) {
	dir, err := os.MkdirTemp("", "dist-deb-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	for _, f := range files {
		if err := os.WriteFile(filepath.Join(dir, f.name), f.data, os.FileMode(f.mode)); err != nil {
			return "", err
		}
	}
	config, err := nfpm.ParseFileWithEnvMapping(filepath.Join(r.root, "deploy/nfpm.yaml"), func(name string) string {
		return map[string]string{"ARCH": p.arch, "VERSION": r.version, "FILES": dir}[name]
	})
	if err != nil {
		return "", err
	}
	info, err := config.Get("deb")
	if err != nil {
		return "", err
	}
	info.MTime, info.Scripts.PostInstall = r.date, filepath.Join(r.root, "deploy/postinstall.sh")
	for _, c := range info.Contents {
		if c.FileInfo == nil {
			c.FileInfo = &content.ContentFileInfo{}
		}
		c.FileInfo.MTime = r.date
	}
	packager, err := nfpm.Get("deb")
	if err != nil {
		return "", err
	}
	info = nfpm.WithDefaults(info)
	name = packager.ConventionalFileName(info)
	out, err := os.Create(filepath.Join(r.out, name))
	if err != nil {
		return "", err
	}
	return name, errors.Join(packager.Package(info, out), out.Close())
}
