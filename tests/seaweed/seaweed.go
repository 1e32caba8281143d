package seaweed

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

// Bucket is the name of the server's bucket.
const Bucket = "drill"

// Server is an S3 server with one bucket. It keeps its data when it is stopped and started.
type Server struct {
	Env         []string // leads kvctl and kvnode to it
	Start, Stop func()
}

// Start runs the server at an IPv4 address of this machine until the test ends. It takes eight ports,
// from port upwards. SeaweedFS names Unix sockets in /tmp after them, so two servers need different
// ports even in different network namespaces.
func Start(t *testing.T, ip string, port int) *Server {
	weed, err := exec.LookPath("weed")
	if err != nil {
		t.Fatalf("%v: install SeaweedFS, for example from conda-forge", err)
	}
	dir, id, secret := t.TempDir(), rand.Text(), rand.Text()
	identities := fmt.Appendf(nil, `{"identities":[{"name":"drill","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin"]}]}`, id, secret)
	harness.Check(t, os.WriteFile(dir+"/s3.json", identities, 0o600))
	args := []string{
		"-logtostderr", "server", "-dir=.", "-ip=" + ip, "-ip.bind=" + ip, "-master.telemetry=false", "-master.telemetry.url=",
		"-master.volumeSizeLimitMB=1024", "-volume.max=32", "-filer.localSocket=filer.sock",
		"-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0",
	}
	for i, service := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", service, port+2*i), fmt.Sprintf("-%s.port.grpc=%d", service, port+2*i+1))
	}
	var server *harness.Command
	s := &Server{
		Start: func() {
			cmd := exec.CommandContext(t.Context(), weed, args...)
			cmd.Dir = dir
			server = harness.Start(cmd, []string{"HOME=" + dir, "TMPDIR=" + dir})
		},
		Stop: func() {
			harness.Check(t, server.Cmd.Process.Signal(os.Interrupt))
			server.Wait()
		},
	}
	s.Start()
	t.Cleanup(func() {
		if log := server.Wait().Stderr; t.Failed() {
			t.Logf("the end of the log of SeaweedFS:\n%s", log[max(0, len(log)-4000):])
		}
	})

	endpoint := fmt.Sprint("http://", ip, ":", port)
	c := s3.New(s3.Options{
		BaseEndpoint: &endpoint, Region: "us-east-1", UsePathStyle: true, Retryer: aws.NopRetryer{},
		Credentials: credentials.NewStaticCredentialsProvider(id, secret, ""),
	})
	harness.Eventually(t, "SeaweedFS creates the bucket", 2*time.Minute, func() bool {
		_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: aws.String(Bucket)})
		return err == nil
	})
	// A new server may accept its first object at once, and then hold the next until all its volumes exist.
	for range 2 {
		harness.Eventually(t, "SeaweedFS stores an object", time.Minute, func() bool {
			_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: aws.String(Bucket), Key: aws.String("probe"), Body: strings.NewReader("probe")})
			return err == nil
		})
	}
	s.Env = []string{
		"AWS_ENDPOINT_URL_S3=" + endpoint, "AWS_ACCESS_KEY_ID=" + id, "AWS_SECRET_ACCESS_KEY=" + secret,
		"AWS_SESSION_TOKEN=", "AWS_EC2_METADATA_DISABLED=true", "RINGFORT_S3_CREDENTIALS=env",
	}
	return s
}
