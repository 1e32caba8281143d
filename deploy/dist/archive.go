package main

import (
	"archive/zip"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// archive makes a zip file for Windows and a compressed tar file for other systems.
func (r *release) archive(p platform, files []file) (string, error) {
	inside := slices.Clone(files)
	for i := range inside {
		inside[i].name = r.name(p) + "/" + inside[i].name
	}
	name, write := r.name(p)+".tar.gz", writeTarGz
	if p.os == "windows" {
		name, write = r.name(p)+".zip", writeZip
	}
	out, err := os.Create(filepath.Join(r.out, name))
	if err != nil {
		return "", err
	}
	return name, errors.Join(write(out, inside, r.date), out.Close())
}

func writeTarGz(out io.Writer, files []file, date time.Time) error {
	packed, err := pack(files, date)
	if err != nil {
		return err
	}
	w := gzip.NewWriter(out)
	_, err = w.Write(packed)
	return errors.Join(err, w.Close())
}

func writeZip(out io.Writer, files []file, date time.Time) error {
	w := zip.NewWriter(out)
	for _, f := range files {
		header := &zip.FileHeader{Name: f.name, Method: zip.Deflate, Modified: date.UTC()}
		header.SetMode(os.FileMode(f.mode))
		entry, err := w.CreateHeader(header)
		if err != nil {
			return err
		}
		if _, err := entry.Write(f.data); err != nil {
			return err
		}
	}
	return w.Close()
}
