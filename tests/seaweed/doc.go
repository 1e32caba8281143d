// Package seaweed runs SeaweedFS as the S3 server of a test. It needs weed on the PATH.
package seaweed
