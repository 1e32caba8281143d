package drill

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/ringfort/ringfort/tests/harness"
)

const (
	bucket = "drill"
	// s3Port is the first of the eight ports of SeaweedFS.
	s3Port = 26751
)

// seaweedFS is an S3 server with one bucket. It keeps its data when it is stopped and started.
type seaweedFS struct {
	env         []string // leads kvctl and kvnode to it
	start, stop func()
}

// startSeaweedFS runs the server until the test ends.
func startSeaweedFS(t *testing.T) *seaweedFS {
	weed, err := exec.LookPath("weed")
	if err != nil {
		t.Fatalf("%v: install SeaweedFS, for example from conda-forge", err)
	}
	dir, id, secret := t.TempDir(), rand.Text(), rand.Text()
	identities := fmt.Appendf(nil, `{"identities":[{"name":"drill","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin"]}]}`, id, secret)
	harness.Check(t, os.WriteFile(dir+"/s3.json", identities, 0o600))
	args := []string{
		"-logtostderr", "server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.telemetry.url=",
		"-master.volumeSizeLimitMB=1024", "-volume.max=32", "-filer.localSocket=filer.sock",
		"-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0",
	}
	for i, service := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", service, s3Port+2*i), fmt.Sprintf("-%s.port.grpc=%d", service, s3Port+2*i+1))
	}
	var server *harness.Command
	s := &seaweedFS{
		start: func() {
			cmd := exec.CommandContext(t.Context(), weed, args...)
			cmd.Dir = dir
			server = harness.Start(cmd, []string{"HOME=" + dir, "TMPDIR=" + dir})
		},
		stop: func() {
			harness.Check(t, server.Cmd.Process.Signal(os.Interrupt))
			server.Wait()
		},
	}
	s.start()
	t.Cleanup(func() {
		if log := server.Wait().Stderr; t.Failed() {
			t.Logf("the end of the log of SeaweedFS:\n%s", log[max(0, len(log)-4000):])
		}
	})

	endpoint := fmt.Sprint("http://127.0.0.1:", s3Port)
	c := s3.New(s3.Options{
		BaseEndpoint: &endpoint, Region: "us-east-1", UsePathStyle: true, Retryer: aws.NopRetryer{},
		Credentials: credentials.NewStaticCredentialsProvider(id, secret, ""),
	})
	harness.Eventually(t, "SeaweedFS creates the bucket", 2*time.Minute, func() bool {
		_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String(bucket)})
		return err == nil
	})
	harness.Eventually(t, "SeaweedFS stores an object", time.Minute, func() bool {
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: aws.String(bucket), Key: aws.String("probe"), Body: strings.NewReader("probe")})
		return err == nil
	})
	s.env = []string{
		"AWS_ENDPOINT_URL_S3=" + endpoint, "AWS_ACCESS_KEY_ID=" + id, "AWS_SECRET_ACCESS_KEY=" + secret,
		"AWS_SESSION_TOKEN=", "AWS_EC2_METADATA_DISABLED=true", "RINGFORT_S3_CREDENTIALS=env",
	}
	return s
}
