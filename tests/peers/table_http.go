package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"strconv"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// httpClient keeps its own HTTP/1.1 connections to one server.
type httpClient struct {
	base      string
	transport *http.Transport
}

func newHTTPClient(address string) httpClient {
	return httpClient{"http://" + address, &http.Transport{DisableCompression: true}}
}

func (h httpClient) close() { h.transport.CloseIdleConnections() }

// open returns the body of a successful response.
func (h httpClient) open(ctx context.Context, method, path string, body []byte) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, h.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := h.transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= 300 {
		defer response.Body.Close()
		text, _ := io.ReadAll(io.LimitReader(response.Body, kib)) // The status is enough.
		return nil, fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	}
	return response.Body, nil
}

// call decodes the response into result, or discards it if result is nil.
func (h httpClient) call(ctx context.Context, method, path string, body []byte, result any) error {
	response, err := h.open(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer response.Close()
	if result == nil {
		_, err = io.Copy(io.Discard, response)
		return err
	}
	return json.UnmarshalRead(response, result)
}

func (h httpClient) post(ctx context.Context, path string, request, result any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	return h.call(ctx, http.MethodPost, path, body, result)
}

// object is a JSON object of a request.
type object = map[string]any

type ringfortHTTP struct{ httpClient }

func dialRingfortHTTP(_ context.Context, s system, number int) (store, error) {
	return ringfortHTTP{newHTTPClient(s.(*ringfort).node(number).HTTPAddress)}, nil
}

// ringfortItem has a random value, which is never valid UTF-8.
type ringfortItem struct {
	Key   string `json:"key"`
	Value []byte `json:"value_base64"`
}

func (s ringfortHTTP) get(ctx context.Context, key string) error {
	return s.call(ctx, http.MethodGet, "/v1/kv/"+key, nil, nil)
}

func (s ringfortHTTP) put(ctx context.Context, key string, value []byte) error {
	return s.call(ctx, http.MethodPut, "/v1/kv/"+key, value, nil)
}

func (s ringfortHTTP) delete(ctx context.Context, key string) error {
	return s.call(ctx, http.MethodDelete, "/v1/kv/"+key, nil, nil)
}

// ringfortPuts is a transaction in the form of the HTTP API and of kvctl.
func ringfortPuts(keys []string, values [][]byte) object {
	var puts []object
	for i, key := range keys {
		puts = append(puts, object{"op": "put", "key": key, "value_base64": values[i]})
	}
	return object{"cross_slot": true, "then": puts}
}

func (s ringfortHTTP) putMany(ctx context.Context, keys []string, values [][]byte) error {
	return s.post(ctx, "/v1/txn", ringfortPuts(keys, values), nil)
}

func (s ringfortHTTP) putBoth(ctx context.Context, x, y string, value []byte) error {
	return s.putMany(ctx, []string{x, y}, [][]byte{value, value})
}

func (s ringfortHTTP) getMany(ctx context.Context, keys []string) (values [][]byte, _ error) {
	var gets []object
	for _, key := range keys {
		gets = append(gets, object{"op": "get", "key": key})
	}
	var r struct {
		Results []ringfortItem `json:"results"`
	}
	err := s.post(ctx, "/v1/txn", object{"cross_slot": true, "then": gets}, &r)
	for _, item := range r.Results {
		values, err = append(values, item.Value), cmp.Or(err, require(item.Value != nil, "a key is missing"))
	}
	return values, err
}

func (s ringfortHTTP) list(ctx context.Context, prefix string, limit int) (keys []string, _ error) {
	first := "/v1/kv?limit=" + strconv.Itoa(cmp.Or(limit, 1000)) + "&prefix=" + prefix
	for path := first; ; {
		var page struct {
			Items  []ringfortItem `json:"items"`
			Cursor string         `json:"cursor"`
		}
		err := s.call(ctx, http.MethodGet, path, nil, &page)
		for _, item := range page.Items {
			keys = append(keys, item.Key)
		}
		if err != nil || page.Cursor == "" || limit > 0 {
			return keys, err
		}
		path = first + "&cursor=" + page.Cursor
	}
}

func (s ringfortHTTP) count(ctx context.Context, prefix string) (int, error) {
	var r struct {
		Count int `json:"count"`
	}
	err := s.call(ctx, http.MethodGet, "/v1/count?prefix="+prefix, nil, &r)
	return r.Count, err
}

func (s ringfortHTTP) watch(ctx context.Context, prefix string, ready func(), changed func([]byte)) error {
	events, err := s.open(ctx, http.MethodGet, "/v1/watch?prefix="+prefix, nil)
	if err != nil {
		return err
	}
	defer events.Close()
	ready()
	lines := bufio.NewScanner(events)
	for lines.Scan() {
		data, ok := bytes.CutPrefix(lines.Bytes(), []byte("data: "))
		if !ok {
			continue
		}
		var event struct {
			Changes []ringfortItem `json:"changes"`
		}
		if err := json.Unmarshal(data, &event); err != nil {
			return err
		}
		for _, change := range event.Changes {
			changed(change.Value)
		}
	}
	return lines.Err()
}

// etcdHTTP uses the JSON gateway of one member.
type etcdHTTP struct{ httpClient }

func dialEtcdHTTP(_ context.Context, s system, number int) (store, error) {
	return etcdHTTP{newHTTPClient(s.(*etcd).member(number))}, nil
}

type etcdItem struct {
	Key   []byte `json:"key"`
	Value []byte `json:"value"`
}

type etcdRange struct {
	Items []etcdItem `json:"kvs"`
	Count int        `json:"count,string"`
}

func etcdPrefix(prefix string) object {
	return object{"key": []byte(prefix), "range_end": []byte(clientv3.GetPrefixRangeEnd(prefix))}
}

func (s etcdHTTP) read(ctx context.Context, request object) (r etcdRange, err error) {
	err = s.post(ctx, "/v3/kv/range", request, &r)
	return r, err
}

func (s etcdHTTP) get(ctx context.Context, key string) error {
	r, err := s.read(ctx, object{"key": []byte(key)})
	return cmp.Or(err, require(len(r.Items) == 1, "a key is missing"))
}

func (s etcdHTTP) put(ctx context.Context, key string, value []byte) error {
	return s.post(ctx, "/v3/kv/put", etcdItem{[]byte(key), value}, nil)
}

func (s etcdHTTP) delete(ctx context.Context, key string) error {
	return s.post(ctx, "/v3/kv/deleterange", object{"key": []byte(key)}, nil)
}

func (s etcdHTTP) putMany(ctx context.Context, keys []string, values [][]byte) error {
	var puts []object
	for i, key := range keys {
		puts = append(puts, object{"request_put": etcdItem{[]byte(key), values[i]}})
	}
	return s.post(ctx, "/v3/kv/txn", object{"success": puts}, nil)
}

func (s etcdHTTP) putBoth(ctx context.Context, x, y string, value []byte) error {
	return s.putMany(ctx, []string{x, y}, [][]byte{value, value})
}

func (s etcdHTTP) getMany(ctx context.Context, keys []string) (values [][]byte, _ error) {
	var gets []object
	for _, key := range keys {
		gets = append(gets, object{"request_range": object{"key": []byte(key)}})
	}
	var r struct {
		Responses []struct {
			Range etcdRange `json:"response_range"`
		} `json:"responses"`
	}
	err := s.post(ctx, "/v3/kv/txn", object{"success": gets}, &r)
	for _, response := range r.Responses {
		for _, item := range response.Range.Items {
			values = append(values, item.Value)
		}
	}
	return values, err
}

func (s etcdHTTP) list(ctx context.Context, prefix string, limit int) (keys []string, _ error) {
	request := etcdPrefix(prefix)
	request["limit"] = limit
	r, err := s.read(ctx, request)
	for _, item := range r.Items {
		keys = append(keys, string(item.Key))
	}
	return keys, err
}

func (s etcdHTTP) count(ctx context.Context, prefix string) (int, error) {
	request := etcdPrefix(prefix)
	request["count_only"] = true
	r, err := s.read(ctx, request)
	return r.Count, err
}

func (s etcdHTTP) watch(ctx context.Context, prefix string, ready func(), changed func([]byte)) error {
	request, err := json.Marshal(object{"create_request": etcdPrefix(prefix)})
	if err != nil {
		return err
	}
	messages, err := s.open(ctx, http.MethodPost, "/v3/watch", request)
	if err != nil {
		return err
	}
	defer messages.Close()
	for decoder := jsontext.NewDecoder(messages); ; {
		var message struct {
			Result struct {
				Events []struct {
					Item etcdItem `json:"kv"`
				} `json:"events"`
			} `json:"result"`
		}
		if err := json.UnmarshalDecode(decoder, &message); err != nil {
			return err
		}
		ready()
		for _, event := range message.Result.Events {
			changed(event.Item.Value)
		}
	}
}
