version: v2
clean: true
inputs:
  - directory: ../../../api
    paths:
      - ../../../api/kv/v1/kv.proto
      - ../../../api/kv/v1/keyspace.proto
plugins:
  - local: protoc-gen-es
    out: generated/grpc
    opt: [target=ts, import_extension=js]
