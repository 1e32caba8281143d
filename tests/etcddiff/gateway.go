package etcddiff

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// post sends the request of an exchange to the gateway, and adds the responses while more asks for them.
func (r *run) post(ctx context.Context, m method, e *Exchange, more func(proto.Message) bool) error {
	body, err := protojson.MarshalOptions{UseProtoNames: r.oneIn(2), UseEnumNumbers: r.oneIn(2)}.Marshal(e.Request)
	if err != nil {
		return err
	}
	return r.fetch(ctx, http.MethodPost, body, m, e, more)
}

// postText sends what is not the usual JSON of a request.
func (r *run) postText() {
	m := pick(r, rangeCall, putCall, deleteCall, txnCall)
	verb := pick(r, http.MethodPost, http.MethodPost, http.MethodPost, http.MethodPost, http.MethodGet, http.MethodPut)
	body := pick(r, "", "{", "{}", "[]", "null", "key=a", `{"key": "*"}`, `{"key": 1}`, `{"key": null}`, `{"key": "YQ"}`, `{"key": "_w=="}`,
		`{"key": "YQ==", "unknown": [1]}`, `{"key": "YQ==", "key": "Yg=="}`, `{"key": "YQ=="} {}`, `{"key": "YQ==", "limit": 1e0, "lease": 0}`,
		`{"key": "YQ==", "limit": "x", "lease": 1.5}`, `{"key": "YQ==", "sort_order": "UP", "prev_kv": "true"}`, `{"success": [null]}`)
	e := Exchange{Call: m.paths[0], Request: wrapperspb.String(verb + " " + body)}
	if r.oneIn(10) {
		e.Call += "/unknown"
	}
	ctx, cancel := context.WithTimeout(r.ctx, callTimeout)
	defer cancel()
	e.Err = r.fetch(ctx, verb, []byte(body), m, &e, toTheEnd)
	r.finish(e)
}

func toTheEnd(proto.Message) bool { return true }

func (r *run) fetch(ctx context.Context, verb string, body []byte, m method, e *Exchange, more func(proto.Message) bool) error {
	request, err := http.NewRequestWithContext(ctx, verb, r.URL+e.Call, bytes.NewReader(body))
	if err != nil {
		return err
	}
	answer, err := r.HTTP.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if kind := answer.Header.Get("Content-Type"); kind != "application/json" {
		return fmt.Errorf("%s has the content type %q", answer.Status, kind)
	}
	for objects := json.NewDecoder(answer.Body); ; {
		var object map[string]any
		if err := objects.Decode(&object); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if answer.StatusCode != http.StatusOK || object["error"] != nil {
			// Package protojson varies a space in its errors from build to build.
			e.Refusal = strings.ReplaceAll(fmt.Sprint(answer.Status, object), "\u00a0", " ")
			return nil
		}
		response, err := m.fromJSON(object)
		if err != nil {
			return err
		}
		e.Responses = append(e.Responses, response)
		if !more(response) {
			return nil
		}
	}
}

// fromJSON accepts only etcd's spelling of a response, since the clients of the gateway know no other.
func (m method) fromJSON(object map[string]any) (proto.Message, error) {
	if m.streams {
		object, _ = object["result"].(map[string]any)
	}
	response := m.newResponse()
	received, _ := json.Marshal(object) // It was decoded from JSON.
	if err := protojson.Unmarshal(received, response); err != nil {
		return nil, err
	}
	var wanted map[string]any
	spelled, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(response)
	if err := errors.Join(err, json.Unmarshal(spelled, &wanted)); err != nil {
		return nil, err
	}
	if !reflect.DeepEqual(object, wanted) {
		return nil, fmt.Errorf("the gateway has sent %.500s instead of %.500s", received, spelled)
	}
	return response, nil
}
