openapi: 3.1.0
info:
  title: Ringfort HTTP API
  version: "1"
  description: |
    Every node serves every key. Unknown or repeated query parameters are errors. Versions are below
    2^53, so JavaScript reads them exactly. In JSON, a key or value that is not UTF-8 is written as
    key_base64 or value_base64. The manual is docs/develop/http.md.
  license: {name: Apache License 2.0, identifier: Apache-2.0}
servers:
  - url: "{scheme}://{address}"
    description: Any node, or a proxy in front of the nodes.
    variables:
      scheme: {enum: [http, https], default: http}
      address: {default: "127.0.0.1:7601", description: The host and port of --http-listen.}
security:
  - token: []
  - certificate: []
  - {}

paths:
  /v1/kv/{key}:
    parameters:
      - $ref: "#/components/parameters/KeyInPath"
      - $ref: "#/components/parameters/Database"
    get:
      operationId: get
      summary: Read a value
      parameters: &readParameters
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/MaxAge"
        - $ref: "#/components/parameters/Snapshot"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
      responses: &readResponses
        "200": {$ref: "#/components/responses/Value"}
        "304": {$ref: "#/components/responses/NotModified"}
        "404": {$ref: "#/components/responses/NotFound"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        default: {$ref: "#/components/responses/Problem"}
    head:
      operationId: head
      summary: Read the version, size and expiration time of a value
      parameters: *readParameters
      responses: &headResponses
        "200":
          description: The key exists. Content-Length is the size of its value.
          headers: &valueHeaders
            ETag: {$ref: "#/components/headers/ETag"}
            Ringfort-Expires: {$ref: "#/components/headers/Expires"}
            Ringfort-Ephemeral: {$ref: "#/components/headers/Ephemeral"}
            Ringfort-Session: {$ref: "#/components/headers/Session"}
        "304": {$ref: "#/components/responses/NotModified"}
        "404": {description: The key does not exist.}
        "412": {description: A condition does not hold.}
        default: {$ref: "#/components/responses/HeadProblem"}
    put:
      operationId: put
      summary: Write a value
      parameters: &putParameters
        - name: ttl
          in: query
          description: A duration such as 30s, 1h30m, 7d or 90 (seconds); keep; or none.
          schema: {type: string, default: none}
        - name: owner
          in: query
          description: Makes the key ephemeral. It is deleted when this owner has not been renewed for ttl.
          schema: {type: string, minLength: 1, maxLength: 255}
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody: &putBody
        description: The value. Its Content-Type is ignored and not stored.
        content:
          application/octet-stream:
            schema: {$ref: "#/components/schemas/Bytes"}
      responses: &putResponses
        "204": {$ref: "#/components/responses/Written"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "424": {$ref: "#/components/responses/OutcomeUnknown"}
        default: {$ref: "#/components/responses/Problem"}
    patch:
      operationId: changeTTL
      summary: Set or remove the TTL of a key
      parameters: &patchParameters
        - name: ttl
          in: query
          required: true
          description: A duration such as 30s, or none.
          schema: {type: string}
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IdempotencyKey"
      responses: &patchResponses
        "204": {$ref: "#/components/responses/Written"}
        "404": {$ref: "#/components/responses/NotFound"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "424": {$ref: "#/components/responses/OutcomeUnknown"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: delete
      summary: Delete a key
      parameters: &deleteParameters
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IdempotencyKey"
      responses: &deleteResponses
        "204": {$ref: "#/components/responses/Deleted"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "424": {$ref: "#/components/responses/OutcomeUnknown"}
        default: {$ref: "#/components/responses/Problem"}

  /v1/key:
    description: The same as /v1/kv/{key}, for keys that a client or proxy would change in a path.
    parameters:
      - $ref: "#/components/parameters/KeyInQuery"
      - $ref: "#/components/parameters/Database"
    get:
      operationId: getByQuery
      summary: Read a value
      parameters: *readParameters
      responses: *readResponses
    head:
      operationId: headByQuery
      summary: Read the version, size and expiration time of a value
      parameters: *readParameters
      responses: *headResponses
    put:
      operationId: putByQuery
      summary: Write a value
      parameters: *putParameters
      requestBody: *putBody
      responses: *putResponses
    patch:
      operationId: changeTTLByQuery
      summary: Set or remove the TTL of a key
      parameters: *patchParameters
      responses: *patchResponses
    delete:
      operationId: deleteByQuery
      summary: Delete a key
      parameters: *deleteParameters
      responses: *deleteResponses

  /v1/counters/{key}:
    parameters:
      - $ref: "#/components/parameters/KeyInPath"
      - $ref: "#/components/parameters/Database"
    post:
      operationId: add
      summary: Add to a decimal integer, which starts at 0
      parameters: &addParameters
        - name: by
          in: query
          schema: {type: integer, format: int64, default: 1}
        - name: ttl
          in: query
          description: A duration such as 30s. It applies only if this request creates the key.
          schema: {type: string}
        - $ref: "#/components/parameters/IdempotencyKey"
      responses: &addResponses
        "200": {$ref: "#/components/responses/Counter"}
        "409": {$ref: "#/components/responses/BadNumber"}
        "424": {$ref: "#/components/responses/OutcomeUnknown"}
        default: {$ref: "#/components/responses/Problem"}

  /v1/counter:
    description: The same as /v1/counters/{key}, with the key in the query.
    parameters:
      - $ref: "#/components/parameters/KeyInQuery"
      - $ref: "#/components/parameters/Database"
    post:
      operationId: addByQuery
      summary: Add to a decimal integer, which starts at 0
      parameters: *addParameters
      responses: *addResponses

  /v1/kv:
    parameters:
      - $ref: "#/components/parameters/Database"
    get:
      operationId: scan
      summary: List one page of keys in bytewise order
      parameters: &scanParameters
        - $ref: "#/components/parameters/Prefix"
        - $ref: "#/components/parameters/From"
        - $ref: "#/components/parameters/To"
        - name: separator
          in: query
          description: >-
            Lists only the direct children of prefix. Keys that contain the separator after the prefix
            are grouped into prefixes. It cannot be combined with from or to.
          schema: {type: string}
        - name: reverse
          in: query
          description: Lists in descending order.
          schema: {type: boolean, default: false}
        - $ref: "#/components/parameters/KeysOnly"
        - $ref: "#/components/parameters/AnyType"
        - name: limit
          in: query
          description: The most items and prefixes in the page. A page also ends at 1 MiB.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
        - name: cursor
          in: query
          description: >-
            The cursor of the previous page. Repeat the other parameters with it. Omit it for the first
            page, because a cursor that no page has issued is refused with 400.
          schema: {type: string}
        - $ref: "#/components/parameters/Piecewise"
        - $ref: "#/components/parameters/Consistent"
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/MaxAge"
        - $ref: "#/components/parameters/Snapshot"
      responses:
        "200":
          description: A page.
          headers:
            Ringfort-Session: {$ref: "#/components/headers/Session"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Page"}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Problem"}
    head:
      operationId: headScan
      summary: Get only the headers of a page
      parameters: *scanParameters
      responses:
        "200":
          description: A page could be read.
          headers:
            Ringfort-Session: {$ref: "#/components/headers/Session"}
        "400": {$ref: "#/components/responses/HeadProblem"}
        default: {$ref: "#/components/responses/HeadProblem"}
    delete:
      operationId: deleteRange
      summary: Delete the selected keys, one by one
      description: It needs prefix, or both from and to, or all. No parameter may be empty.
      parameters:
        - $ref: "#/components/parameters/Prefix"
        - $ref: "#/components/parameters/From"
        - $ref: "#/components/parameters/To"
        - name: all
          in: query
          description: Allows a selection that lacks one bound or both.
          schema: {type: boolean, default: false}
      responses:
        "200":
          description: Every key that the request found has been deleted.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/DeleteCount"}
        "400": {$ref: "#/components/responses/Invalid"}
        "424":
          description: Some keys may be gone and others may remain (outcome-unknown).
          content: &problem
            application/problem+json:
              schema: {$ref: "#/components/schemas/Problem"}
        default: {$ref: "#/components/responses/Problem"}

  /v1/count:
    parameters:
      - $ref: "#/components/parameters/Database"
    get:
      operationId: count
      summary: Count the selected keys
      parameters:
        - $ref: "#/components/parameters/Prefix"
        - $ref: "#/components/parameters/From"
        - $ref: "#/components/parameters/To"
        - $ref: "#/components/parameters/Piecewise"
        - $ref: "#/components/parameters/Consistent"
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/Session"
        - $ref: "#/components/parameters/MaxAge"
        - $ref: "#/components/parameters/Snapshot"
      responses:
        "200":
          description: The number of keys.
          headers:
            Ringfort-Session: {$ref: "#/components/headers/Session"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Count"}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Problem"}

  /v1/snapshots:
    parameters:
      - $ref: "#/components/parameters/Database"
    post:
      operationId: openSnapshot
      summary: Open a snapshot, from which later requests read one moment
      description: >-
        It lasts for five minutes after each read.
        It has up to 256 selections, whose bounds may have 16 KiB in all.
        Without a selection, it has all keys.
      parameters:
        - name: key
          in: query
          description: Selects one key, in addition to the other selections. It may be repeated.
          schema: {oneOf: [{type: string}, {type: array, minItems: 1, items: {type: string}}]}
        - name: prefix
          in: query
          description: Selects the keys with this prefix, within from and to. It may be repeated.
          schema: {oneOf: [{type: string}, {type: array, minItems: 1, items: {type: string}}]}
        - $ref: "#/components/parameters/From"
        - $ref: "#/components/parameters/To"
      responses:
        "200":
          description: The snapshot is open.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Snapshot"}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Problem"}

  /v1/snapshots/{snapshot}:
    parameters:
      - name: snapshot
        in: path
        required: true
        description: The token of the snapshot.
        schema: {type: string, minLength: 1}
    delete:
      operationId: closeSnapshot
      summary: Close a snapshot
      responses:
        "200":
          description: The snapshot is closed on the nodes that were reached, or was already gone.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/ClosedSnapshot"}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Problem"}

  /v1/owners/{owner}:
    parameters:
      - name: owner
        in: path
        required: true
        description: The name under which the caller has put ephemeral keys.
        schema: {type: string, minLength: 1, maxLength: 255}
    post:
      operationId: renewOwner
      summary: Renew all ephemeral keys of an owner
      parameters:
        - name: expect
          in: query
          description: How many keys the owner should have.
          schema: {type: integer, minimum: 0, default: 1}
      responses:
        "200":
          description: The keys that still exist have been renewed.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Renewal"}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Problem"}
    delete:
      operationId: closeOwner
      summary: Delete all ephemeral keys of an owner
      responses:
        "200":
          description: The owner has no keys left in any shard.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/DeleteCount"}
        "400": {$ref: "#/components/responses/Invalid"}
        "503":
          description: Some shard was not reached, so keys may remain. Repeat the request.
          content: *problem
        default: {$ref: "#/components/responses/Problem"}

  /v1/txn:
    parameters:
      - $ref: "#/components/parameters/Database"
    post:
      operationId: txn
      summary: Run a conditional transaction
      parameters:
        - $ref: "#/components/parameters/IdempotencyKey"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Txn"}
      responses:
        "200":
          description: One of the branches was applied. If a comparison was false, succeeded is false.
          headers:
            Ringfort-Session: {$ref: "#/components/headers/Session"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/TxnResult"}
        "409": {$ref: "#/components/responses/BadNumber"}
        "424": {$ref: "#/components/responses/OutcomeUnknown"}
        default: {$ref: "#/components/responses/Problem"}

  /v1/watch:
    parameters:
      - $ref: "#/components/parameters/Database"
    get:
      operationId: watch
      summary: Stream changes as server-sent events
      parameters:
        - name: key
          in: query
          description: Selects one key. It may be repeated, up to 256 times. An empty list is no selection.
          schema: {oneOf: [{type: string}, {type: array, minItems: 1, items: {type: string}}]}
        - name: prefix
          in: query
          description: |
            Selects the keys with this prefix. It may be repeated, up to 256 times. Without a selection,
            all keys are selected.
          schema: {oneOf: [{type: string}, {type: array, minItems: 1, items: {type: string}}]}
        - $ref: "#/components/parameters/From"
        - $ref: "#/components/parameters/To"
        - $ref: "#/components/parameters/KeysOnly"
        - $ref: "#/components/parameters/AnyType"
        - name: events
          in: query
          description: Selects types of change, separated by commas, among put, delete, expire, deadline and collection.
          schema: {type: string}
        - name: ids
          in: query
          description: |
            With periodic, change events have no id, and a progress event follows within a second. The
            changes after the last id are repeated when the watch resumes.
          schema: {type: string, enum: [all, periodic], default: all}
        - name: position
          in: query
          description: The position of a scan, or the id of an event. The default is now.
          schema: {type: string}
        - name: since
          in: query
          description: Starts this long ago, such as 2h, or at an RFC 3339 time. It excludes position.
          schema: {type: string}
        - name: until
          in: query
          description: |
            Ends the stream with an end event after every write that was acknowledged before the request.
            It needs since, position or Last-Event-ID.
          schema: {type: string, enum: [now]}
        - name: previous
          in: query
          description: Adds what each key held before, where that was recorded. It excludes keys_only.
          schema: {type: boolean, default: false}
        - name: Last-Event-ID
          in: header
          description: The id of the last event received. It takes precedence over position and since.
          schema: {type: string}
      responses:
        "200":
          description: |
            A stream of server-sent events in UTF-8. The schema describes the data of one event, parsed
            as JSON. The watch can resume from the id of any event, which is not part of the data.
          content:
            text/event-stream:
              schema: {$ref: "#/components/schemas/EventData"}
        "410":
          description: The changes after the position are no longer retained (compacted).
          content: *problem
        default: {$ref: "#/components/responses/Problem"}

  /v1/openapi.yaml:
    get:
      operationId: describe
      summary: Get this file
      security: []
      responses:
        "200":
          description: This file.
          content:
            application/yaml:
              schema: {type: string}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Problem"}
    head:
      operationId: headDescription
      summary: Get only the headers of this file
      security: []
      responses: &statusOnly
        "200": {description: A GET would succeed.}
        "400": {$ref: "#/components/responses/HeadProblem"}
        default: {$ref: "#/components/responses/HeadProblem"}

  /healthz:
    get:
      operationId: live
      summary: Check that the process responds
      security: []
      responses:
        "200": {$ref: "#/components/responses/OK"}
        "400": {$ref: "#/components/responses/Invalid"}
        default: {$ref: "#/components/responses/Problem"}
    head:
      operationId: headLive
      summary: Check that the process responds
      security: []
      responses: *statusOnly

  /readyz:
    get:
      operationId: ready
      summary: Check that the node serves this API
      security: []
      parameters:
        - $ref: "#/components/parameters/Serving"
      responses:
        "200": {$ref: "#/components/responses/OK"}
        "400": {$ref: "#/components/responses/Invalid"}
        "503":
          description: The node is not ready (unavailable). The detail says why.
          content: *problem
        default: {$ref: "#/components/responses/Problem"}
    head:
      operationId: headReady
      summary: Check that the node serves this API
      security: []
      parameters:
        - $ref: "#/components/parameters/Serving"
      responses: *statusOnly

  /primary:
    get:
      operationId: primary
      summary: Check that the node is ready, and that its cluster is the primary
      security: []
      parameters:
        - $ref: "#/components/parameters/Serving"
      responses:
        "200": {$ref: "#/components/responses/OK"}
        "400": {$ref: "#/components/responses/Invalid"}
        "503":
          description: The cluster serves no clients (not-primary), or the node is not ready (unavailable).
          content: *problem
        default: {$ref: "#/components/responses/Problem"}
    head:
      operationId: headPrimary
      summary: Check that the node is ready, and that its cluster is the primary
      security: []
      parameters:
        - $ref: "#/components/parameters/Serving"
      responses: *statusOnly

components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: A token from kvctl user token.}
    certificate: {type: mutualTLS, description: A certificate from kvctl cert user.}

  parameters:
    Database:
      name: database
      in: query
      description: The database of the keys, as with SELECT on the Redis port. The default is 0.
      schema: {type: integer, minimum: 0, maximum: 15}
    Serving:
      name: serving
      in: query
      description: Also fail if the node reaches the leader of no shard, or if its own links are faulty.
      schema: {type: boolean}
    KeyInPath:
      name: key
      in: path
      required: true
      description: >-
        The rest of the path, percent-decoded once. It may contain slashes, escaped or not, and any bytes.
        Most clients cannot send the keys . and .. in a path; the operations that end in ByQuery can.
      schema: {type: string, minLength: 1}
    KeyInQuery:
      name: key
      in: query
      required: true
      schema: {type: string, minLength: 1}
    Prefix:
      name: prefix
      in: query
      description: Selects the keys with this prefix. Without a selection, all keys are selected.
      schema: {type: string}
    From:
      name: from
      in: query
      description: Selects the keys from this one on.
      schema: {type: string}
    To:
      name: to
      in: query
      description: Selects the keys before this one.
      schema: {type: string}
    KeysOnly:
      name: keys_only
      in: query
      description: Omits the values.
      schema: {type: boolean, default: false}
    AnyType:
      name: any_type
      in: query
      description: Reports Redis collections without a value. Without this or keys_only, one causes wrong-type.
      schema: {type: boolean, default: false}
    Piecewise:
      name: piecewise
      in: query
      description: >-
        Reads the keys at different moments, so the result can show a part of a transaction. The weaker
        consistency levels imply it. Otherwise all pages show one moment, and a later page fails with
        409 (changed) or 410 (compacted) if it cannot.
      schema: {type: boolean, default: false}
    Consistent:
      name: consistent
      in: query
      deprecated: true
      description: True states the default, and false means piecewise.
      schema: {type: boolean}
    Snapshot:
      name: snapshot
      in: query
      description: >-
        Reads from the snapshot with this token. The keys must lie within one of its selections. It
        excludes piecewise and the weaker consistency levels. The read fails with 410 (snapshot-gone)
        if the snapshot is gone and the keys have changed since.
      schema: {type: string, minLength: 1}
    Consistency:
      name: consistency
      in: query
      schema: {type: string, enum: [linearizable, session, bounded, any], default: linearizable}
    Session:
      name: session
      in: query
      description: Required with consistency=session. The highest Ringfort-Session received, or 0.
      schema: {type: integer, format: int64, minimum: 0}
    MaxAge:
      name: max_age
      in: query
      description: Required with consistency=bounded. A duration such as 500ms.
      schema: {type: string}
    IfMatch:
      name: If-Match
      in: header
      description: >-
        An ETag that the key must have, or * if it must exist. An ETag includes its double quotes, so add
        them to a version from a JSON response.
      schema: {type: string}
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: On a write, * if the key must not exist. On a read, the ETags that the client has.
      schema: {type: string}
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: >-
        Identical writes of one user with this key take effect once within five minutes. A different
        write to the same keys is refused with 422.
      schema: {type: string, minLength: 1, maxLength: 255}

  headers:
    ETag:
      description: The key's version in double quotes.
      required: true
      schema: {type: string, pattern: '^"[1-9][0-9]*"$'}
    Expires:
      description: When the key expires, if it has a TTL.
      schema: {type: string, format: date-time}
    Ephemeral:
      description: Present if the key is ephemeral.
      schema: {type: string, enum: ["true"]}
    Session:
      description: The session token, a decimal number. Keep the highest.
      required: true
      schema: {type: string, pattern: "^[0-9]+$"}
    RetryAfter:
      description: With 429 and 503, the seconds to wait before trying this node again.
      schema: {type: string, pattern: "^[0-9]+$"}

  responses:
    Value:
      description: The value.
      headers: *valueHeaders
      content:
        application/octet-stream:
          schema: {$ref: "#/components/schemas/Bytes"}
    NotModified:
      description: The key still has a version that If-None-Match names.
      headers: *valueHeaders
    Written:
      description: The write is durable.
      headers: &writeHeaders
        ETag: {$ref: "#/components/headers/ETag"}
        Ringfort-Session: {$ref: "#/components/headers/Session"}
    Deleted:
      description: The key does not exist now, whether or not it did before.
      headers:
        Ringfort-Session: {$ref: "#/components/headers/Session"}
    Counter:
      description: The new value.
      headers: *writeHeaders
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Counter"}
    OK:
      description: The check has passed.
      content:
        text/plain:
          schema: {type: string}
    Invalid:
      description: A parameter or header is unknown, repeated or malformed (invalid).
      content: *problem
    NotFound:
      description: The key does not exist (not-found).
      content: *problem
    ConditionFailed:
      description: A condition does not hold (condition-failed).
      headers:
        ETag:
          description: The version that the key has instead. Of a lock, that is the holder's, so do not use it.
          schema: {type: string, pattern: '^"[1-9][0-9]*"$'}
      content: *problem
    BadNumber:
      description: The value is not a 64-bit integer (not-a-number, wrong-type), or the sum is not (overflow).
      content: *problem
    OutcomeUnknown:
      description: The write may or may not have been applied (outcome-unknown).
      content: *problem
    Problem:
      description: |
        The request was not applied: 400 (invalid, cross-slot), 401 (unauthenticated), 403 (denied,
        host-not-allowed, cross-origin), 408 (too-slow), 409 (wrong-type, changed), 410 (compacted,
        snapshot-gone), 413 (too-large), 415 (unsupported-encoding), 422 (idempotency-key-reused),
        429 (overloaded), 500 (internal), 503 (unavailable, not-primary) or 507 (no-space, quota-exceeded).
      headers:
        Retry-After: {$ref: "#/components/headers/RetryAfter"}
      content: *problem
    HeadProblem:
      description: The status of the problem that a GET would return. There is no body.

  schemas:
    Version: {type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
    Bytes:
      type: string
      format: binary
      description: A value as raw bytes. A client must not encode or parse it as JSON.
    Problem:
      type: object
      required: [title, status, code, outcome, detail]
      properties:
        title: {type: string}
        status: {type: integer}
        code:
          type: string
          enum: [invalid, cross-slot, unauthenticated, denied, host-not-allowed, cross-origin,
            not-found, no-route, method-not-allowed, too-slow, not-a-number, overflow, wrong-type, compacted,
            condition-failed, too-large, unsupported-encoding, outcome-unknown, overloaded, internal,
            unavailable, no-space, idempotency-key-reused, changed, not-primary, snapshot-gone, quota-exceeded]
        outcome:
          type: string
          enum: [not-applied, unknown]
          description: With an Idempotency-Key, it is also unknown if the node could not look for earlier requests with that key.
        detail: {type: string}
        deleted:
          type: integer
          format: int64
          description: Of a delete of many keys that stopped. At least this many keys were deleted.
        retained_since:
          type: string
          format: date-time
          description: How far back the history reaches, if the since of a watch is earlier.
        resume_after:
          type: string
          description: Of a watch that a collection has ended. A watch from this position skips that change.
    Count:
      type: object
      required: [count]
      properties:
        count: {type: integer, format: int64}
    Snapshot:
      type: object
      required: [snapshot]
      properties:
        snapshot: {type: string, pattern: "^[A-Za-z0-9_.~-]+$", description: "The token, which needs no escaping in a URL."}
    ClosedSnapshot:
      type: object
      required: [complete]
      properties:
        complete: {type: boolean, description: Whether all nodes were reached. The others keep their parts until these expire.}
    DeleteCount:
      type: object
      required: [deleted]
      properties:
        deleted: {type: integer, format: int64}
    Counter:
      type: object
      required: [value, version]
      properties:
        value:
          type: integer
          format: int64
          description: JavaScript rounds it beyond 2^53. A read of the key returns the exact digits.
        version: {$ref: "#/components/schemas/Version"}
    Renewal:
      type: object
      required: [keys, complete, lost]
      properties:
        keys: {type: integer, description: How many keys were renewed.}
        complete: {type: boolean, description: Whether the leaders of all shards answered.}
        lost: {type: boolean, description: Whether the owner certainly has fewer keys than expected.}
    Page:
      type: object
      required: [items]
      properties:
        items: {type: array, items: {$ref: "#/components/schemas/Item"}}
        prefixes:
          type: array
          description: With a separator, the common prefixes of the keys that are not items.
          items: {$ref: "#/components/schemas/CommonPrefix"}
        cursor: {type: string, description: Present if another page follows.}
        position: {type: string, description: "On the first page, for a watch or the comparison unchanged."}
    CommonPrefix:
      type: object
      properties:
        key: {type: string}
        key_base64: {type: string, contentEncoding: base64}
    Item:
      type: object
      required: [version]
      properties:
        key: {type: string}
        key_base64: {type: string, contentEncoding: base64}
        value: {type: string}
        value_base64: {type: string, contentEncoding: base64}
        version: {$ref: "#/components/schemas/Version"}
        expires: {type: string, format: date-time}
        ephemeral: {type: boolean, description: Present if the key is ephemeral.}
        collection: {type: string, description: The type of a Redis collection.}
        elements: {type: integer, format: int64, description: The size of the collection.}
    EventData:
      description: The data of a server-sent event. Its member event repeats the name of the event.
      oneOf:
        - $ref: "#/components/schemas/ChangeData"
        - $ref: "#/components/schemas/ProgressData"
        - $ref: "#/components/schemas/ProblemData"
        - $ref: "#/components/schemas/EndData"
      discriminator:
        propertyName: event
        mapping:
          change: "#/components/schemas/ChangeData"
          progress: "#/components/schemas/ProgressData"
          problem: "#/components/schemas/ProblemData"
          end: "#/components/schemas/EndData"
    ChangeData:
      description: All selected changes of one write or transaction.
      allOf:
        - $ref: "#/components/schemas/ChangeSet"
        - type: object
          required: [event]
          properties:
            event: {type: string, enum: [change]}
    ProgressData:
      description: It opens the stream and repeats every 10 seconds.
      type: object
      required: [event]
      properties:
        event: {type: string, enum: [progress]}
        stalled: {type: string, description: Why a shard has been unavailable for some seconds.}
    ProblemData:
      description: The error that ends the stream.
      allOf:
        - $ref: "#/components/schemas/Problem"
        - type: object
          required: [event]
          properties:
            event: {type: string, enum: [problem]}
    EndData:
      description: It ends a stream with until=now that is complete.
      type: object
      required: [event]
      properties:
        event: {type: string, enum: [end]}
    Event:
      description: A whole server-sent event, for libraries that return its name, data and id together.
      oneOf:
        - $ref: "#/components/schemas/ChangeEvent"
        - $ref: "#/components/schemas/ProgressEvent"
        - $ref: "#/components/schemas/ProblemEvent"
        - $ref: "#/components/schemas/EndEvent"
    ChangeEvent:
      description: All selected changes of one write or transaction. It has an id unless ids is periodic.
      type: object
      required: [event, data]
      properties:
        event: {type: string, enum: [change]}
        data: {$ref: "#/components/schemas/ChangeData"}
        id: {type: string}
    ProgressEvent:
      description: It opens the stream and repeats every 10 seconds.
      type: object
      required: [event, data, id]
      properties:
        event: {type: string, enum: [progress]}
        data: {$ref: "#/components/schemas/ProgressData"}
        id: {type: string}
    EndEvent:
      description: It ends a stream with until=now that is complete.
      type: object
      required: [event, data, id]
      properties:
        event: {type: string, enum: [end]}
        data: {$ref: "#/components/schemas/EndData"}
        id: {type: string}
    ProblemEvent:
      description: It ends the stream.
      type: object
      required: [event, data, id]
      properties:
        event: {type: string, enum: [problem]}
        data: {$ref: "#/components/schemas/ProblemData"}
        id: {type: string}
    ChangeSet:
      type: object
      required: [version, changes]
      properties:
        version: {$ref: "#/components/schemas/Version"}
        changes: {type: array, items: {$ref: "#/components/schemas/Change"}}
    Change:
      type: object
      required: [type]
      properties:
        type: {type: string, enum: [put, delete, expire, deadline, collection]}
        collection: {type: string, description: The type of a Redis collection.}
        key: {type: string}
        key_base64: {type: string, contentEncoding: base64}
        value: {type: string}
        value_base64: {type: string, contentEncoding: base64}
        expires: {type: string, format: date-time}
        ephemeral: {type: boolean}
        previous:
          description: What the key held before. It is missing if that was not recorded.
          type: object
          required: [found]
          properties:
            found: {type: boolean}
            value: {type: string}
            value_base64: {type: string, contentEncoding: base64}
            version: {$ref: "#/components/schemas/Version"}
            expires: {type: string, format: date-time}
    Txn:
      type: object
      additionalProperties: false
      properties:
        if: {type: array, items: {$ref: "#/components/schemas/Compare"}}
        then: {type: array, items: {$ref: "#/components/schemas/Op"}}
        else: {type: array, items: {$ref: "#/components/schemas/Op"}}
        cross_slot:
          type: boolean
          description: >-
            Allows keys and ranges in any slots; otherwise they must share one. Each write then reports its own
            version. If the keys are in several slots, the version of the transaction is 0.
    Compare:
      description: >-
        A key with exactly one of version, value, absent and present, or a range with exactly one of
        empty and unchanged. A range is a prefix, or one or both of from (inclusive) and to (exclusive).
        With a range, each write reports its own version, and that of the transaction is 0.
      type: object
      additionalProperties: false
      properties:
        key: {type: string}
        key_base64: {type: string, contentEncoding: base64}
        key_hex: {type: string, contentEncoding: base16}
        is: {type: string, enum: ["=", "!=", "<", ">"]}
        version: {$ref: "#/components/schemas/Version"}
        value: {type: string}
        value_base64: {type: string, contentEncoding: base64}
        value_hex: {type: string, contentEncoding: base16}
        absent: {type: boolean, description: "If true, the key must not exist. False does not mean present."}
        present: {type: boolean, description: "If true, the key must exist. False does not mean absent."}
        prefix: {type: string}
        prefix_base64: {type: string, contentEncoding: base64}
        prefix_hex: {type: string, contentEncoding: base16}
        from: {type: string}
        from_base64: {type: string, contentEncoding: base64}
        from_hex: {type: string, contentEncoding: base16}
        to: {type: string}
        to_base64: {type: string, contentEncoding: base64}
        to_hex: {type: string, contentEncoding: base16}
        empty: {type: boolean, description: The range has no keys.}
        unchanged: {type: string, description: No key in the range has changed since this position of a scan.}
    Op:
      type: object
      additionalProperties: false
      required: [op]
      properties:
        op: {$ref: "#/components/schemas/OpName"}
        key: {type: string}
        key_base64: {type: string, contentEncoding: base64}
        key_hex: {type: string, contentEncoding: base16}
        value: {type: string, description: Of put.}
        value_base64: {type: string, contentEncoding: base64}
        value_hex: {type: string, contentEncoding: base16}
        by: {type: integer, format: int64, description: Of add.}
        ttl: {type: [string, number], description: Of put and expire. A duration such as 30s or a number of seconds.}
        keep_ttl: {type: boolean, description: Of put.}
        prev: {type: boolean, description: Of put and del. Returns the previous value.}
    OpName: {type: string, enum: [put, del, add, get, expire, persist]}
    TxnResult:
      type: object
      required: [succeeded, version, results]
      properties:
        succeeded: {type: boolean, description: Whether all comparisons held.}
        failed_compare: {type: integer, minimum: 1}
        version: {$ref: "#/components/schemas/Version"}
        results: {type: array, items: {$ref: "#/components/schemas/OpResult"}}
        results_lost: {type: boolean, description: "The branch was applied, but results is empty."}
        versions_lost:
          type: boolean
          description: The branch was applied, but results lacks the versions that it produced.
    OpResult:
      type: object
      required: [op]
      properties:
        op: {$ref: "#/components/schemas/OpName"}
        key: {type: string}
        key_base64: {type: string, contentEncoding: base64}
        number: {type: integer, format: int64, description: The sum of an add. JavaScript rounds it beyond 2^53.}
        found: {type: boolean}
        value: {type: string}
        value_base64: {type: string, contentEncoding: base64}
        version: {$ref: "#/components/schemas/Version"}
        expires: {type: [string, "null"], format: date-time}
        previous:
          type: [object, "null"]
          required: [version]
          properties:
            value: {type: string}
            value_base64: {type: string, contentEncoding: base64}
            version: {$ref: "#/components/schemas/Version"}
