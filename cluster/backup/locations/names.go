package locations

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// NameLister is a Storage that can list its last objects for much less than all of them.
type NameLister interface {
	NamesAfter(ctx context.Context, prefix, after string) ([]string, error)
}

// NamesAfter returns the names in a directory that sort after a name, in any order. The prefix of the top
// directory is empty.
func NamesAfter(ctx context.Context, from Storage, prefix, after string) (names []string, _ error) {
	if lister, capable := from.(NameLister); capable {
		return lister.NamesAfter(ctx, prefix, after)
	}
	objects, err := from.List(ctx, prefix)
	for _, o := range objects {
		if o.Name > after {
			names = append(names, o.Name)
		}
	}
	return names, err
}

// NamesAfter implements NameLister. It reads the directory, but examines no file.
func (d Dir) NamesAfter(_ context.Context, prefix, after string) (names []string, _ error) {
	dir, err := os.Open(filepath.Join(string(d), filepath.FromSlash(prefix)))
	if errors.Is(err, fs.ErrNotExist) {
		_, err = os.Stat(string(d))
		return nil, err
	} else if err != nil {
		return nil, err
	}
	defer dir.Close() // it was only read
	for {
		page, err := dir.Readdirnames(1024)
		if errors.Is(err, io.EOF) {
			return names, nil
		} else if err != nil {
			return nil, err
		}
		for _, name := range page {
			if name > strings.TrimPrefix(after, prefix) {
				names = append(names, prefix+name)
			}
		}
	}
}

// NamesAfter implements NameLister.
func (s *S3) NamesAfter(ctx context.Context, prefix, after string) (names []string, _ error) {
	request := &s3.ListObjectsV2Input{Bucket: &s.bucket, Prefix: aws.String(s.prefix + prefix), Delimiter: aws.String("/")}
	if !s.isDirectoryBucket() { // those have no order
		request.StartAfter = aws.String(s.prefix + after)
	}
	for pages := s3.NewListObjectsV2Paginator(s.client, request); pages.HasMorePages(); {
		page, err := s.nextPage(ctx, pages)
		if err != nil {
			return nil, err
		}
		for _, o := range page.Contents {
			if name := strings.TrimPrefix(aws.ToString(o.Key), s.prefix); name > after {
				names = append(names, name)
			}
		}
	}
	return names, nil
}
