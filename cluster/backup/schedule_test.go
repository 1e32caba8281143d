package backup_test

import (
	"strings"
	"testing"

	"github.com/ringfort/ringfort/cluster/backup"
)

func TestScheduleLocations(t *testing.T) {
	for _, place := range []string{"/mnt/backups", `D:\backups`, `\\server\backups`, "s3://b", "s3://my.bucket/shop eu:1"} {
		if err := backup.CheckScheduleLocation(place); err != nil {
			t.Errorf("%q: %v", place, err)
		}
	}
	for _, place := range []string{
		"", "backups", "./backups", "~/b", "/b ", "/b\nc", "/b\xff", "/b/../c", "s3://b/../c", "s3://", "/" + strings.Repeat("b", 800),
		"s3://id:hidden@b/p", "s3://id:hid/den@b", "s3://hid/den@b", "s3://b/p?key=hidden", "https://id:hidden@store.test/b",
		"s3://store.test:9000/b", "s3://arn:aws:s3:x:1:accesspoint/b", "/b/AGE-SECRET-KEY-hidden",
	} {
		if err := backup.CheckScheduleLocation(place); err == nil || strings.Contains(err.Error(), "hid") {
			t.Errorf("%q: %v", place, err)
		}
	}
}
