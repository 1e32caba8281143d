package power

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/consumer"
	"github.com/ringfort/ringfort/tests/harness"
)

// This file has the consumers that do not use today's Go client.

// event is a change in JSON.
type event struct{ Type, Key, Value string }

func (e event) change(version uint64) consumer.Change {
	if e.Type == "delete" {
		return consumer.Delete(version)
	}
	return consumer.Put(version, []byte(e.Value))
}

// watchHTTP reads a number of changes from one stream of server-sent events.
func watchHTTP(ctx context.Context, address string, from client.Token, count int) (consumer.Log, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/v1/watch?prefix=", nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Last-Event-ID", from.String())
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		body, err := io.ReadAll(response.Body)
		return nil, errors.Join(fmt.Errorf("%s: %s", response.Status, body), err)
	}
	received, lines := make(consumer.Log), bufio.NewScanner(response.Body)
	for count > 0 && lines.Scan() {
		data, isData := bytes.CutPrefix(lines.Bytes(), []byte("data: "))
		if !isData {
			continue
		}
		var message struct {
			Version uint64
			Changes []event
			Code    string // of a problem
		}
		if err := json.Unmarshal(data, &message); err != nil || message.Code != "" {
			return received, errors.Join(fmt.Errorf("the stream has %.300s", data), err)
		}
		for _, e := range message.Changes {
			received.Add(e.Key, e.change(message.Version))
			count--
		}
	}
	return received, lines.Err()
}

func releasedKvctl(t *testing.T) string {
	if *oldKvctl != "" {
		return *oldKvctl
	}
	kvnode := harness.Releases[len(harness.Releases)-1].Build(t, "./cmd/kvctl")
	return filepath.Join(filepath.Dir(kvnode), "kvctl")
}

// watchKvctl reads a number of changes from a kvctl that has a home directory of its own.
func watchKvctl(ctx context.Context, kvctl, home, address string, from client.Token, count int) (consumer.Log, error) {
	cmd := exec.CommandContext(ctx, kvctl, "watch", "--prefix", "--endpoints", address,
		"--token", from.String(), "--limit", fmt.Sprint(count), "-o", "ndjson")
	cmd.Env, cmd.Stderr = []string{"HOME=" + home}, os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	received := make(consumer.Log)
	for lines := json.NewDecoder(out); lines.More(); {
		var line struct {
			event
			Version uint64
		}
		if err := lines.Decode(&line); err != nil {
			return received, errors.Join(err, cmd.Cancel(), cmd.Wait())
		}
		received.Add(line.Key, line.change(line.Version))
	}
	return received, cmd.Wait()
}
