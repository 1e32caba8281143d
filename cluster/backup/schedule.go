package backup

import (
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/kverr"
)

const (
	maxLocationBytes = 800 // S3 allows 1,024 for a key
	Year             = 365 * 24 * time.Hour
)

var (
	// plainBucket excludes credentials, options, and bucket names that would select an endpoint.
	plainBucket = regexp.MustCompile(`^s3://[A-Za-z0-9][\w.-]*(/[^?@]*)?$`)
	// absolutePath accepts the paths of every platform, since kvctl and the nodes may differ.
	absolutePath = regexp.MustCompile(`^(/|\\\\|[A-Za-z]:[/\\])`)
	parentStep   = regexp.MustCompile(`[/\\]\.\.([/\\]|$)`)
)

// CheckSchedule validates a schedule without accessing its location.
func CheckSchedule(s *adminv1.BackupSchedule) error {
	switch every, keep := s.GetEveryUs(), s.GetKeepUs(); {
	case every < time.Second.Microseconds() || every > Year.Microseconds():
		return kverr.New(kverr.Invalid, "the time between backups (--every) must be between a second and a year")
	case keep != 0 && (keep < time.Hour.Microseconds() || keep > 100*Year.Microseconds()):
		return kverr.New(kverr.Invalid, "the retention (--keep) must be between an hour and 100 years")
	case s.GetChangesEveryUs() != 0 && (s.GetChangesEveryUs() < time.Second.Microseconds() || s.GetChangesEveryUs() > time.Minute.Microseconds()):
		return kverr.New(kverr.Invalid, "the time between saves of the changes (--changes-every) must be between a second and a minute")
	case s.GetChangesEveryUs() != 0 && (!s.GetContinuous() || keep == 0):
		return kverr.New(kverr.Invalid, "--changes-every needs --continuous, and --keep to limit the number of files")
	case s.GetRate() < 0:
		return kverr.New(kverr.Invalid, "the rate (--rate) must not be negative")
	}
	return CheckScheduleLocation(s.GetLocation())
}

// CheckScheduleLocation refuses a location that must not be stored or logged, or that would not mean
// the same to every node. The error never quotes it, since it may hold a secret.
func CheckScheduleLocation(place string) error {
	var rule string
	switch inS3 := strings.HasPrefix(place, locations.S3Scheme); {
	case len(place) > maxLocationBytes:
		return kverr.New(kverr.Invalid, "the backup location must not be longer than %d bytes", maxLocationBytes)
	case hasPrivateKey(place), inS3 && !plainBucket.MatchString(place):
		rule = "be s3://BUCKET/PATH without credentials, keys or options: the nodes take those from their environment"
	case !inS3 && !absolutePath.MatchString(place):
		rule = "be s3://BUCKET/PATH or the absolute path of a directory that all nodes share"
	case !utf8.ValidString(place), strings.ContainsFunc(place, unicode.IsControl), strings.TrimSpace(place) != place:
		rule = "be printable text that does not end with white space"
	case parentStep.MatchString(place):
		rule = `not contain ".."`
	default:
		return nil
	}
	return kverr.New(kverr.Invalid, "the backup location must %s", rule)
}
