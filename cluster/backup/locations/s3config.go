package locations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/logging"
)

// S3Scheme starts the locations that are in an S3 bucket.
const S3Scheme = "s3://"

const (
	// envCredentials chooses where S3 credentials come from: env, the default, or chain.
	envCredentials = "RINGFORT_S3_CREDENTIALS"
	// defaultRegion is what stores without regions expect.
	defaultRegion = "us-east-1"
)

// OpenS3 opens the location s3://BUCKET/PATH. By default it reads the standard AWS variables with
// getenv and nothing else. With RINGFORT_S3_CREDENTIALS=chain the SDK configures itself from the
// process environment, its files, and the container or instance metadata service. If dial is not
// nil, it replaces the SDK's dialer and proxy.
func OpenS3(place string, getenv func(string) string, dial DialFunc) (*S3, error) {
	bucket, prefix, _ := strings.Cut(strings.TrimPrefix(place, S3Scheme), "/")
	if bucket == "" {
		return nil, fmt.Errorf("%s has no bucket name: use s3://BUCKET/PATH", place)
	}
	hasUser := strings.ContainsAny(bucket, ":@") && strings.Contains(place, "@") // a secret key may contain slashes
	if _, query, _ := strings.Cut(place, "?"); hasUser || strings.Contains(query, "=") {
		// The URL is not repeated, because it may hold a secret.
		return nil, errors.New("an S3 location must not contain credentials or options: use s3://BUCKET/PATH and set the AWS_* variables")
	}
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	var cfg aws.Config
	var err error
	switch source := getenv(envCredentials); source {
	case "", "env":
		cfg, err = configFromVariables(getenv, httpClient(dial))
	case "chain":
		cfg, err = configFromChain(httpClient(dial))
	default:
		err = fmt.Errorf("%s is %q: set it to env or chain", envCredentials, source)
	}
	if err != nil {
		return nil, fmt.Errorf("s3: %w", err)
	}
	client := s3.NewFromConfig(cfg, func(o *s3.Options) {
		o.UsePathStyle, o.HTTPSignerV4 = true, portableSigner{o.HTTPSignerV4}
		o.HTTPClient = stallGuard{o.HTTPClient}
		// The defaults send headers that other stores refuse. Packs have checksums of their own.
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
	})
	if endpoint := client.Options().BaseEndpoint; endpoint != nil {
		if u, err := url.Parse(*endpoint); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return nil, fmt.Errorf("s3: the endpoint %q is not a URL: set AWS_ENDPOINT_URL_S3 to https://HOST[:PORT]", *endpoint)
		}
	}
	return &S3{client: client, bucket: bucket, prefix: prefix}, nil
}

// DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// httpClient returns the SDK's client. Unlike a plain http.Client, it follows only the redirects that
// keep the method, and does not send the session token to another host.
func httpClient(dial DialFunc) aws.HTTPClient {
	client := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
		// Canceling an HTTP/2 request keeps its connection, so a dead one must be found before the retry.
		t.HTTP2 = &http.HTTP2Config{SendPingTimeout: stallTimeout / 2, PingTimeout: stallTimeout / 2}
		t.MaxIdleConnsPerHost = 2 * ObjectsAtOnce // with fewer, concurrent reads keep opening connections
	})
	if dial == nil {
		return client
	}
	// Unless the client is frozen, the SDK's S3 and metadata clients put their own dialers back.
	return client.WithTransportOptions(func(t *http.Transport) { t.DialContext, t.Proxy = dial, nil }).Freeze()
}

func configFromVariables(getenv func(string) string, client aws.HTTPClient) (aws.Config, error) {
	keys := credentials.NewStaticCredentialsProvider(getenv("AWS_ACCESS_KEY_ID"), getenv("AWS_SECRET_ACCESS_KEY"), getenv("AWS_SESSION_TOKEN"))
	if !keys.Value.HasKeys() {
		return aws.Config{}, fmt.Errorf("no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or %s=chain for an IAM role or a profile", envCredentials)
	}
	cfg := aws.Config{
		Credentials: keys, HTTPClient: client,
		Region: cmp.Or(getenv("AWS_REGION"), getenv("AWS_DEFAULT_REGION"), defaultRegion),
	}
	if endpoint := cmp.Or(getenv("AWS_ENDPOINT_URL_S3"), getenv("AWS_ENDPOINT_URL")); endpoint != "" {
		cfg.BaseEndpoint = &endpoint
	}
	return cfg, nil
}

// configFromChain only chooses the provider. Credentials are fetched with the first request, and
// again before they expire.
func configFromChain(client aws.HTTPClient) (aws.Config, error) {
	cfg, err := config.LoadDefaultConfig(context.Background(),
		config.WithDefaultRegion(defaultRegion), config.WithLogger(logging.Nop{}), config.WithHTTPClient(client),
	)
	if cache, is := cfg.Credentials.(*aws.CredentialsCache); is {
		cfg.Credentials = chainCredentials{cache}
	}
	return cfg, err
}

// chainCredentials embeds the cache, because the SDK tells it which credentials the store has rejected.
type chainCredentials struct{ *aws.CredentialsCache }

// Retrieve implements aws.CredentialsProvider.
func (c chainCredentials) Retrieve(ctx context.Context) (aws.Credentials, error) {
	keys, err := c.CredentialsCache.Retrieve(ctx)
	if err != nil && ctx.Err() == nil {
		err = &credentialsError{err}
	}
	return keys, err
}

// credentialsError hides its cause from errors.As, so that a metadata service that does not answer
// is not taken for the store.
type credentialsError struct{ cause error }

func (e *credentialsError) Error() string {
	return "the AWS credential chain returned no credentials: " + e.cause.Error()
}

// portableSigner leaves Accept-Encoding out of the signature, because Google Cloud Storage changes
// that header before it verifies the signature.
type portableSigner struct{ s3.HTTPSignerV4 }

// SignHTTP implements s3.HTTPSignerV4.
func (s portableSigner) SignHTTP(ctx context.Context, keys aws.Credentials, r *http.Request, payloadHash, service, region string,
	at time.Time, options ...func(*v4.SignerOptions)) error {
	const header = "Accept-Encoding"
	if value := r.Header.Get(header); value != "" {
		r.Header.Del(header)
		defer r.Header.Set(header, value)
	}
	return s.HTTPSignerV4.SignHTTP(ctx, keys, r, payloadHash, service, region, at, options...)
}
