openapi: 3.1.0
info:
  title: Tenure REST API
  version: 0.9.0
  summary: A strongly consistent store for the small data that your services must agree on.
  license:
    name: Apache-2.0
    identifier: Apache-2.0
  description: |
    Tenure stores keys and values with their history, and supports counters and multi-key transactions. Every response
    is linearizable unless you ask for weaker consistency. An acknowledged write has been flushed to disk.

    ## Values
    What you PUT is what you GET, byte for byte, with the content type it was given. A value stored without a content
    type (or with `application/x-www-form-urlencoded`, the default of `curl -d`) is served as
    `text/plain; charset=utf-8` when the bytes are UTF-8 and as `application/octet-stream` otherwise.

    JSON responses that contain keys and values (`format=json`, lists, history, transactions) write a key as `key` when
    it is UTF-8 and as `key_base64` when it is not, never both. In the same way, a value is either `value` or
    `value_base64`. Base64 here is the standard alphabet with padding.

    ## Keys in paths
    The rest of the path after `/v1/kv/`, `/v1/history/`, `/v1/counters/` or `/v1/ratelimits/` is the key,
    percent-decoded to bytes. Slashes need no encoding, and `/` and `%2F` mean the same byte. With
    `key_encoding=base64url` the rest of the path is the base64url form of the key (no padding), for keys that a proxy
    or an HTTP client would rewrite.

    ## Revisions
    Every write that changes something gets the store's next revision, a plain integer that can be compared and that
    never goes back. An entry's `mod_revision` is also its `ETag`. Under `/v1`, the `Tenure-Revision` header gives the
    revision that a response reflects.

    ## Namespaces
    A namespace is a separate store with its own keys, revisions, history, leases, claims and limits. Select one with
    `ns=<name>`, the `Tenure-Namespace` header, the port or the host name. If none of these selects one, the request
    uses the token's namespace, or else `default`. If they disagree, the request is rejected. Members, settings and the
    users of `default` belong to the whole cluster, and the root user of `default` has full access to every namespace.

    Each namespace is stored in one Raft group. Any member responds for any namespace, and relays the request if it has
    no voting replica of that group. `Tenure-Served-By`, `Tenure-Leader` and `Tenure-Term` then describe the member that
    served the request, and that group.

    ## Conditions
    `If-Match: "<revision>"`, `If-Match: *` (must exist) and `If-None-Match: *` (must not exist) are checked atomically
    with the write. `cas=<revision>` and `cas=0` do the same without a header. A failed condition returns 412 with the
    current entry. Only the operations that list these headers check them. Any other refuses them with 400, and none
    accepts `If-Unmodified-Since`. A GET is answered in full if its `If-None-Match` has only tags that are not revisions,
    as a cache sends them.

    ## Guards
    A guard makes the keys below a prefix accept only writes that carry the fence of one lock, semaphore or election. It
    is the key `_tenure/guards/<prefix>`, with a value such as `deploy`, `sem:builders` or `election:scheduler`. Put
    that key to set the guard, and delete it to remove the guard. Both need permission to write that key and the prefix.
    Guards belong to a namespace. A malformed value, or a prefix below `_tenure/`, gets 400.

    A write needs the fence of every guard that covers one of its keys. Send it in `Tenure-Fence`. A transaction may
    instead compare `{"lock":…,"token":…}`, or the create revision of the holder's key, as etcd's clients do. A write
    without the fence gets 428 `fence-required`, and one with a stale `Tenure-Fence` gets 412 `fenced`. This includes
    dry runs, changes of a key's TTL, and range deletes that overlap the prefix. Guarded keys are still deleted when
    their lease expires or is revoked, and a restore is not checked.

    ## Schemas and secrets
    The key `_tenure/schemas/<scope>` holds a JSON Schema for a prefix that ends in `/`, or for one key. A write or dry run
    that adds a violation gets 422 `schema-violation`, and so does setting a schema that the keys do not match. A
    schema that cannot be used gets 400. The end of a lease and a restore are not checked.

    The key `_tenure/secrets/<pattern>` marks the keys that match as secret, and so does `writeOnly` in a schema. Responses
    have their real values unless you send `Tenure-Secrets: mask`. To change either kind of key, you need permission to
    write it, and to read and write the keys that it is about.

    If your right to a key is only `read-masked`, its secret versions have `"secret":true` and neither a value nor a size,
    whatever `Tenure-Secrets` says. You get 403 for a read of that one key, and for a comparison with its value. A transaction
    that can write needs `read` to compare any value, to return previous values, to add, and to get or list in a branch
    that also writes. A dry run or a plan is checked against its schemas without the secrets' stored values. A revert
    or an undo that would bring back a secret gets 403.

    ## Errors
    Every error under `/v1` is an RFC 9457 problem document. `code` is the stable name for programs to check. `applied`
    says whether the request changed the store. `no` means that it did not. `unknown` (with 504 `outcome-unknown` and
    500 `internal`) means that it may have, so a retry is safe only with the original `Idempotency-Key`. `retryable`
    says whether the same request can succeed later. All errors have the schema `Problem`. Each response's description
    lists its codes and the fields that are always present. Its `x-tenure-refinements` give the same information as JSON
    Schema.

    An unknown query parameter or JSON field is never ignored. It returns 400 with the closest known name.

    ## Idempotency
    A write sent with `Idempotency-Key` is performed at most once. A retry within ten minutes returns the original
    response with `Idempotency-Replayed: true`. Using the same key for a different request returns 422
    `idempotency-key-reused`. If the original response was larger than 4 KiB, only its outcome and revision are
    replayed.

    The operations that honour the header list it among their parameters. Imports, registrations and many
    administrative calls, such as changes to members and groups, refuse it with 400. Some calls that are safe to
    repeat ignore it.

    ## Parameters
    A flag without a value is true. Durations are `500ms`, `30s`, `5m`, `24h`, `1h 30m`, or a number of seconds. Times in
    responses are RFC 3339 in UTC.

    The schemas show the usual form of each parameter. The server also accepts what generated clients send:
    - A parameter set to its default is treated as omitted. If the query has the default and the body has another value,
      or the reverse, the other value is used.
    - `null` for an optional body or field is treated as omitted. There are two exceptions: `value_json: null` without
      another form of the value stores `null`, and `null` for a namespace's limit removes the limit.
    - A boolean in a query may be `true` or `false` in any letter case, or `1` or `0`.
    - An empty boolean in a query is `true`. But `all`, `force`, `leased`, `remove` and a restore's consents return 400
      if they are empty, like every parameter that selects the target of a write, an identity or a condition.
    - A whole number may be written as `5.0` or `1e+06`, and a number of seconds as `15.0`.

    Any parameter that takes a revision also accepts a time, regardless of its declared type: `2026-12-17T09:00Z`, or
    `2h` for two hours ago. The response gives the revision that the time resolved to.

    ## HEAD
    HEAD works wherever GET does, and returns the same status and headers without a body. Streams (`/v1/watch` and
    `/v1/snapshot`) do not support it.

    ## Compatibility
    Changes to `/v1` are always additive. The schemas below describe exactly what this release sends. Clients must
    ignore response fields that they do not recognize.
servers:
  - url: http://127.0.0.1:2379
    description: A member with default settings
security:
  - {}
  - token: []
  - password: []
tags:
  - name: keys
    description: One key, or a range of keys.
  - name: history
    description: Earlier versions of a key.
  - name: watch
    description: Changes as they happen.
  - name: counters
    description: Keys that hold a decimal 64-bit integer.
  - name: leases
    description: Expiry for one key, or for many keys that share a lease.
  - name: services
    description: Service discovery, as a view of the keys below `services/`.
  - name: ratelimits
    description: Rate limits shared by all clients.
  - name: locks
    description: Mutual exclusion with a first-come, first-served queue and fencing tokens.
  - name: semaphores
    description: Locks that allow a limited number of holders at a time.
  - name: elections
    description: Leader election. The leader can publish a value, such as its address.
  - name: transactions
    description: Multiple comparisons and operations, applied atomically at one revision.
  - name: cluster
    description: Cluster status and membership changes.
  - name: groups
    description: Raft groups, which spread namespaces over the members.
  - name: namespaces
    description: Separate stores for teams and environments.
  - name: users
    description: Authentication, users, roles and tokens.
  - name: maintenance
    description: A member's status, data and settings.
  - name: operations
    description: Health, metrics and this document.

# Client generators restrict how this document is written. `tests/system/generators.sh` runs three of them.
# - The media type that a generated client should use comes first.
# - A property that must be absent is `{ not: {} }`, not `false`. A constant boolean is an `enum`, not a `const`.
# - An object's choice between its own properties is a `oneOf` inside `allOf`. Otherwise the object loses its type.
# - Schemas, responses and parameters never share a name.
paths:
  /v1/kv/{key}:
    parameters:
      - $ref: '#/components/parameters/Key'
      - $ref: '#/components/parameters/KeyEncoding'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    put:
      operationId: kvPut
      tags: [keys]
      summary: Store a value
      description: |
        The request body is the value. If you give a condition, the write happens only if the condition holds at that
        moment.

        To keep a key alive, repeat the same put with `ttl` and `renew`. It restarts the TTL without a new revision, and
        writes the key again if it has expired or changed.
      x-curl: |
        curl -X PUT localhost:2379/v1/kv/app/db/host -d db1.internal   # → 201 {"key":"app/db/host","revision":…,"version":1,"created":true}
        curl -X PUT localhost:2379/v1/kv/app/db/host -d db2.internal   # → 200 {"key":"app/db/host","revision":…,"version":2,"created":false}
        curl --json '{"pool":5}' -X PUT localhost:2379/v1/kv/app/db/opts   # → 201
        curl -X PUT 'localhost:2379/v1/kv/jobs/1?cas=0' -d mine   # → 201
        curl -X PUT -H 'If-None-Match: *' localhost:2379/v1/kv/jobs/1 -d mine   # → 412 {…"code":"precondition-failed"…}
        curl -X PUT -H 'If-Match: "1000000"' localhost:2379/v1/kv/jobs/1 -d next   # → 412
        curl -X PUT -H 'Idempotency-Key: 8f14e45f' 'localhost:2379/v1/kv/jobs/2?cas=0' -d mine   # → 201
        curl -X PUT -H 'Idempotency-Key: 8f14e45f' 'localhost:2379/v1/kv/jobs/2?cas=0' -d mine   # → 201
        curl -X PUT 'localhost:2379/v1/kv/sessions/ann?ttl=30s' -d here   # → 201 {…"lease":…"expires_at":…}
        curl -X PUT 'localhost:2379/v1/kv/sessions/ann?ttl=30s&renew' -d here   # → 200 {…"version":1,"created":false…}
        curl -X PUT 'localhost:2379/v1/kv/sessions/ann?renew' -d here   # → 400 {…"parameter":"renew"…}
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/Ttl'
        - $ref: '#/components/parameters/LeaseParameter'
        - $ref: '#/components/parameters/KeepTtl'
        - name: renew
          in: query
          description: |
            If the key already has this value and content type, only restart or set its TTL. The response is then 200
            with the key's existing revision and version, and watchers get no event. Otherwise this is an ordinary put,
            as it also is for a key on a shared lease, and for a caller who may not read the key. Requires `ttl`. Cannot
            be combined with `cas`, `prev`, `If-Match` or `If-None-Match`. An `Idempotency-Key` has no effect on a
            renewal.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/Cas'
        - $ref: '#/components/parameters/Prev'
        - $ref: '#/components/parameters/IfMatch'
        - $ref: '#/components/parameters/IfNoneMatchWrite'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureMessage'
        - $ref: '#/components/parameters/TenureSecrets'
      requestBody:
        description: |
          The value, from 0 to 1572864 bytes. It is stored unchanged with its content type, which can be any type.
        required: false
        content:
          application/octet-stream:
            schema: { type: string, format: binary }
          text/plain:
            schema: { type: string }
            examples:
              host: { value: db1.internal }
          # Any JSON. With a schema here, even an empty one, every put of the Python client fails.
          application/json: {}
      responses:
        '200':
          description: The key existed and has the new value. With `renew`, it may have had that value already.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            ETag: { $ref: '#/components/headers/ETag' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: '#/components/schemas/PutResult'
                  - $ref: '#/components/schemas/OutcomeOnly'
              examples:
                updated: { value: { key: app/db/host, revision: 8, version: 2, created: false } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '201':
          description: The key did not exist and has been created.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            ETag: { $ref: '#/components/headers/ETag' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Location: { $ref: '#/components/headers/Location' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/PutResult' }
              examples:
                created: { value: { key: app/db/host, revision: 7, version: 1, created: true } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/LeaseNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/InMaintenance' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    get:
      operationId: kvGet
      tags: [keys]
      summary: Read a value
      description: |
        Returns the value with its stored content type. With `format=json`, returns the whole entry.

        With `wait`, the call blocks until the key exists. If you also send `If-None-Match: "<revision>"`, it blocks
        until the key's revision changes or the key is deleted instead. If the wait times out, the response is 304 or
        404. You can combine this with curl's `--etag-save` and `--etag-compare` to watch a configuration key.

        A 404 includes the `revision` at which the key did not exist.
      x-curl: |
        curl localhost:2379/v1/kv/app/db/host   # → 200 db2.internal
        curl 'localhost:2379/v1/kv/app/db/host?format=json'   # → 200 {"key":"app/db/host","value":"db2.internal","create_revision":…,"mod_revision":…,"version":2}
        curl localhost:2379/v1/kv/app/db/opts   # → 200 {"pool":5}
        curl localhost:2379/v1/kv/app/none   # → 404 {…"code":"key-not-found"…}
        curl 'localhost:2379/v1/kv/app/none?wait=100ms'   # → 404
        curl 'localhost:2379/v1/kv/app/db/host?consistency=stale&max_staleness=5s'   # → 200 db2.internal
        curl 'localhost:2379/v1/kv/YXBwL2RiL2hvc3Q?key_encoding=base64url'   # → 200 db2.internal
      parameters:
        - $ref: '#/components/parameters/RevisionParameter'
        - $ref: '#/components/parameters/At'
        - name: format
          in: query
          description: "`raw` returns only the value. `json` returns the entry with its metadata."
          schema: { type: string, enum: [raw, json], default: raw }
          example: raw
        - name: wait
          in: query
          description: |
            Block up to this long for a change. The wait is capped at ten minutes, and `Tenure-Wait-Ms` reports the
            value used. Cannot be combined with `revision`.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 100ms
        - $ref: '#/components/parameters/IfMatchRead'
        - name: If-None-Match
          in: header
          description: |
            The revision that you already have, as `"<revision>"`. If it is still current, the response is 304. Also
            accepts a list, `*` and the empty tag `""` (which matches nothing).
          schema: { type: string, maxLength: 1024 }
          example: '"7"'
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
        - $ref: '#/components/parameters/TenureSecrets'
      responses:
        '200':
          description: |
            The value with its stored content type; with `format=json` the entry, as `application/json`.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            ETag: { $ref: '#/components/headers/ETag' }
            Tenure-Read-Revision: { $ref: '#/components/headers/Tenure-Read-Revision' }
            Tenure-Create-Revision: { $ref: '#/components/headers/Tenure-Create-Revision' }
            Tenure-Version: { $ref: '#/components/headers/Tenure-Version' }
            Tenure-Lease: { $ref: '#/components/headers/Tenure-Lease' }
            Tenure-Ttl-Ms: { $ref: '#/components/headers/Tenure-Ttl-Ms' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Tenure-Wait-Ms: { $ref: '#/components/headers/Tenure-Wait-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
            Content-Security-Policy: { $ref: '#/components/headers/Content-Security-Policy' }
            Cross-Origin-Resource-Policy: { $ref: '#/components/headers/Cross-Origin-Resource-Policy' }
          content:
            application/octet-stream:
              schema: { type: string, format: binary }
            application/json:
              schema:
                description: With `format=json`, the entry. Otherwise, any value that was stored as JSON.
                anyOf:
                  - $ref: '#/components/schemas/Entry'
                  - {}
              examples:
                entry:
                  summary: With format=json
                  value: { key: app/db/host, value: db2.internal, create_revision: 7, mod_revision: 8, version: 2 }
            '*/*':
              schema: {}
        '304': { $ref: '#/components/responses/NotModified' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/KeyNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '410': { $ref: '#/components/responses/Compacted' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    head:
      operationId: kvHead
      tags: [keys]
      summary: Check whether a key exists
      description: Returns the headers of `kvGet` without the value. Does not support `wait`.
      x-curl: |
        curl -I localhost:2379/v1/kv/app/db/host   # → 200 HTTP/1.1 200 OK…
        curl -I localhost:2379/v1/kv/app/none   # → 404
      parameters:
        - $ref: '#/components/parameters/RevisionParameter'
        - $ref: '#/components/parameters/At'
        - name: format
          in: query
          description: Selects the content type, as in `kvGet`.
          schema: { type: string, enum: [raw, json], default: raw }
          example: raw
        - $ref: '#/components/parameters/IfMatchRead'
        - name: If-None-Match
          in: header
          description: The revision that you already have, as in `kvGet`.
          schema: { type: string, maxLength: 1024 }
          example: '"1"'
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: The key exists.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            ETag: { $ref: '#/components/headers/ETag' }
            Tenure-Read-Revision: { $ref: '#/components/headers/Tenure-Read-Revision' }
            Tenure-Create-Revision: { $ref: '#/components/headers/Tenure-Create-Revision' }
            Tenure-Version: { $ref: '#/components/headers/Tenure-Version' }
            Tenure-Lease: { $ref: '#/components/headers/Tenure-Lease' }
            Tenure-Ttl-Ms: { $ref: '#/components/headers/Tenure-Ttl-Ms' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
            Content-Security-Policy: { $ref: '#/components/headers/Content-Security-Policy' }
            Cross-Origin-Resource-Policy: { $ref: '#/components/headers/Cross-Origin-Resource-Policy' }
          content:
            application/octet-stream:
              schema: { type: string, format: binary }
            '*/*':
              schema: {}
        '304': { $ref: '#/components/responses/NotModified' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/KeyNotFoundHead' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '410': { $ref: '#/components/responses/Compacted' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    patch:
      operationId: kvPatch
      tags: [keys]
      summary: Merge into a JSON value
      description: |
        Atomically applies an RFC 7396 merge patch to a JSON value. Fields in the patch replace those in the value, and
        `null` removes a field. The key must exist. It keeps its TTL or lease, unless you give another or `keep_ttl=false`.
      x-curl: |
        curl -X PATCH -H 'Content-Type: application/merge-patch+json' localhost:2379/v1/kv/app/db/opts -d '{"tls":true}'   # → 200 {"key":"app/db/opts",…"version":2,"created":false}
        curl localhost:2379/v1/kv/app/db/opts   # → 200 {"pool":5,"tls":true}
        curl -X PATCH -H 'Content-Type: application/merge-patch+json' localhost:2379/v1/kv/app/db/host -d '{}'   # → 409 {…"code":"not-json"…}
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/Ttl'
        - $ref: '#/components/parameters/LeaseParameter'
        - $ref: '#/components/parameters/KeepTtl'
        - $ref: '#/components/parameters/Cas'
        - $ref: '#/components/parameters/Prev'
        - $ref: '#/components/parameters/IfMatch'
        - $ref: '#/components/parameters/IfNoneMatchWrite'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureMessage'
        - $ref: '#/components/parameters/TenureSecrets'
      requestBody:
        description: The patch.
        required: true
        content:
          application/merge-patch+json:
            schema: {}
            examples:
              tls: { value: { tls: true } }
      responses:
        '200':
          description: The value has been patched.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            ETag: { $ref: '#/components/headers/ETag' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: '#/components/schemas/PutResult'
                  - $ref: '#/components/schemas/OutcomeOnly'
              examples:
                patched: { value: { key: app/db/opts, revision: 12, version: 2, created: false } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/KeyOrLeaseNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/NotJson' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    delete:
      operationId: kvDelete
      tags: [keys]
      summary: Delete a key
      description: |
        Deleting a key that does not exist is not an error. It returns 200 with `deleted: 0` and does not change the
        store's revision. Any condition is checked first.
      x-curl: |
        curl -X DELETE localhost:2379/v1/kv/jobs/2   # → 200 {"deleted":1,"revision":…}
        curl -X DELETE localhost:2379/v1/kv/jobs/2   # → 200 {"deleted":0,"revision":…}
        curl -X DELETE 'localhost:2379/v1/kv/jobs/1?prev'   # → 200 {"deleted":1,"revision":…,"previous":[{"key":"jobs/1","value":"mine",…}]}
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/Cas'
        - $ref: '#/components/parameters/Prev'
        - $ref: '#/components/parameters/IfMatch'
        - $ref: '#/components/parameters/IfNoneMatchWrite'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureMessage'
        - $ref: '#/components/parameters/TenureSecrets'
      responses:
        '200':
          description: The key was deleted or did not exist.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: '#/components/schemas/DeleteResult'
                  - $ref: '#/components/schemas/OutcomeOnly'
              examples:
                deleted: { value: { deleted: 1, revision: 13 } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }

  /v1/kv:
    parameters:
      - name: prefix
        in: query
        description: |
          Select the keys with this prefix. An empty prefix lists all keys. To delete all keys, use `all`.
        schema: { type: string, maxLength: 4096 }
        example: app/
      - name: start
        in: query
        description: The first key of the range. Requires `end`. Cannot be combined with `prefix`.
        schema: { type: string, maxLength: 4096 }
      - name: end
        in: query
        description: The first key after the range. Requires `start`.
        schema: { type: string, minLength: 1, maxLength: 4096 }
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: kvList
      tags: [keys]
      summary: List keys
      description: |
        Returns a page of entries in key order, all read at one revision. A page ends at `limit` entries or at 4 MiB. In
        that case `more` is true, and `next` is the `cursor` for the next page, which is also in the `Link` header. All
        pages are read at the revision of the first page. If that revision has been compacted, the response is 410 and
        you must restart the listing.

        With `delimiter`, keys that continue past the delimiter are grouped into `prefixes`, like folders. With
        `Accept: application/x-ndjson`, the whole range is returned in key order, one entry per line. NDJSON cannot be
        combined with `sort`, `delimiter`, `count` or `count_only`.

        With `match`, only keys that match the pattern are listed. A page then also ends after skipping 10000 keys or 4
        MiB of key names, so it can be short or empty while `more` is true. Follow `next` until `more` is false. A
        search requires permission to read the whole range.
      x-curl: |
        curl 'localhost:2379/v1/kv?prefix=app/'   # → 200 {"revision":…,"items":[{"key":"app/db/host",…},{"key":"app/db/opts",…}],"more":false}
        curl 'localhost:2379/v1/kv?prefix=app/&keys_only'   # → 200
        curl 'localhost:2379/v1/kv?prefix=app/&count_only'   # → 200 {"revision":…,…"count":2…}
        curl 'localhost:2379/v1/kv?prefix=app/&delimiter=/&keys_only'   # → 200 {…"prefixes":["app/db/"]…}
        curl 'localhost:2379/v1/kv?prefix=app/&match=*host*&keys_only'   # → 200 {"revision":…,"items":[{"key":"app/db/host",…}],"more":false}
        curl -i 'localhost:2379/v1/kv?prefix=app/&limit=1'   # → 200 …rel="next"…
        curl -H 'Accept: application/x-ndjson' 'localhost:2379/v1/kv?prefix=app/'   # → 200 {"key":"app/db/host",…
      parameters:
        - name: limit
          in: query
          description: Maximum number of entries per page, capped at 10000. With NDJSON, the maximum in total.
          schema: { type: integer, minimum: 1, default: 1000 }
          example: 2
        - name: cursor
          in: query
          description: The `next` value from the previous page. Keep the other parameters the same.
          schema: { type: string, minLength: 1, maxLength: 5600 }
        - name: keys_only
          in: query
          description: Omit values, and report their length in `size`.
          schema: { type: boolean, default: false }
        - name: match
          in: query
          description: |
            Only keys that match this pattern of at most 127 bytes. The whole key must match, including its prefix, and
            case matters. `*` matches any text, including `/`, and `?` matches one character. A backslash makes the next
            character literal. Cannot be combined with `count`, `count_only`, a `sort` other than `key`, or NDJSON.
          schema: { type: string, minLength: 1, maxLength: 127 }
        - name: count_only
          in: query
          description: Return only the number of keys in the range.
          schema: { type: boolean, default: false }
        - name: count
          in: query
          description: Also return the number of keys in the whole range.
          schema: { type: boolean, default: false }
        - name: delimiter
          in: query
          description: Group keys that are identical up to and including the first delimiter after the prefix.
          schema: { type: string, minLength: 1, maxLength: 256 }
          example: /
        - $ref: '#/components/parameters/RevisionParameter'
        - $ref: '#/components/parameters/At'
        - name: modified_after
          in: query
          description: Only entries whose `mod_revision` is greater than this.
          schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
        - name: order
          in: query
          description: The sort direction.
          schema: { type: string, enum: [asc, desc], default: asc }
        - name: sort
          in: query
          description: |
            The field to sort by. Any field other than `key` returns a single page and cannot be combined with `cursor`.
          schema: { type: string, enum: [key, create, mod, version], default: key }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
        - $ref: '#/components/parameters/TenureSecrets'
      responses:
        '200':
          description: "One page, or the whole range with `Accept: application/x-ndjson`."
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Tenure-Count: { $ref: '#/components/headers/Tenure-Count' }
            Link: { $ref: '#/components/headers/Link' }
            X-Accel-Buffering: { $ref: '#/components/headers/X-Accel-Buffering' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ListResult' }
              examples:
                page:
                  value:
                    revision: 9
                    items:
                      - { key: app/db/host, value: db2.internal, create_revision: 7, mod_revision: 8, version: 2 }
                    more: false
            application/x-ndjson:
              schema:
                description: |
                  One entry per line. If the listing fails partway, the last line is a problem document.
                anyOf:
                  - $ref: '#/components/schemas/Entry'
                  - $ref: '#/components/schemas/ProblemLine'
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '410': { $ref: '#/components/responses/Compacted' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    delete:
      operationId: kvDeleteRange
      tags: [keys]
      summary: Delete a range of keys
      description: |
        Requires exactly one of a non-empty `prefix`, `start` with `end`, or `all`. All keys are deleted at one
        revision. With `dry_run`, the call only counts the keys and lists the first ones.
      x-curl: |
        curl -X PUT localhost:2379/v1/kv/tmp/a -d 1   # → 201
        curl -X DELETE 'localhost:2379/v1/kv?prefix=tmp/&dry_run'   # → 200 {"deleted":1,"revision":…}
        curl -X DELETE 'localhost:2379/v1/kv?prefix=tmp/'   # → 200 {"deleted":1,"revision":…}
        curl -X DELETE 'localhost:2379/v1/kv?prefix='   # → 400 {…"code":"range-required"…}
        curl -X DELETE 'localhost:2379/v1/kv?prefx=tmp/'   # → 400 {…"code":"invalid-parameter"…}
      parameters:
        - $ref: '#/components/parameters/TenureFence'
        - name: all
          in: query
          description: Every key. Cannot be combined with `prefix` or `start`.
          schema: { type: boolean, default: false }
        - name: dry_run
          in: query
          description: Count the keys without deleting them.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/Prev'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureMessage'
      responses:
        '200':
          description: The range is now empty. With `dry_run`, nothing has changed.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: '#/components/schemas/DeleteResult'
                  - $ref: '#/components/schemas/OutcomeOnly'
              examples:
                deleted: { value: { deleted: 1, revision: 15 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '412': { $ref: '#/components/responses/Fenced' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }

  /v1/ttl/{key}:
    parameters:
      - $ref: '#/components/parameters/Key'
      - $ref: '#/components/parameters/KeyEncoding'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: ttlGet
      tags: [leases]
      summary: Get a key's remaining TTL
      description: |
        Returns the TTL of the key, or of the lease that it is attached to. `ttl_ms` is null if the key never expires.
      x-curl: |
        curl -X PUT 'localhost:2379/v1/kv/presence/ann?ttl=60s' -d online   # → 201 {"key":"presence/ann",…"lease":…"expires_at":…}
        curl localhost:2379/v1/ttl/presence/ann   # → 200 {"key":"presence/ann","ttl_ms":60000,"remaining_ms":…"lease":…}
        curl localhost:2379/v1/ttl/none   # → 404 {…"code":"key-not-found"…}
      parameters:
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: The remaining time.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/KeyTtl' }
              examples:
                expiring: { value: { key: presence/ann, ttl_ms: 60000, remaining_ms: 41380, expires_at: '2026-11-21T08:00:41.380Z', lease: 6b1e0d3c2f4a5968 } }
                lasting: { value: { key: app/db/host, ttl_ms: null } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/KeyNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    put:
      operationId: ttlPut
      tags: [leases]
      summary: Set or renew a TTL
      description: |
        Sets or restarts a key's TTL. This creates no revision and no watch event, so it works as a heartbeat. A key
        attached to an explicitly granted lease is rejected: renew that lease instead.
      x-curl: |
        curl -X PUT 'localhost:2379/v1/ttl/presence/ann?ttl=90s'   # → 200 {"key":"presence/ann","ttl_ms":90000,"remaining_ms":90000,…}
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/TenureFence'
        - name: ttl
          in: query
          description: The time to live from now on, 1s to 8760h, in steps of 100 ms.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 90s
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The field, if it is not given as a query parameter.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/TtlSet' }
            examples:
              heartbeat: { value: { ttl: 30s } }
      responses:
        '200':
          description: The TTL has started.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/KeyTtl' }
              examples:
                begun: { value: { key: presence/ann, ttl_ms: 90000, remaining_ms: 90000, expires_at: '2026-11-21T08:01:30.000Z', lease: 6b1e0d3c2f4a5968 } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/KeyNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/SharedLease' }
        '412': { $ref: '#/components/responses/Fenced' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    delete:
      operationId: ttlDelete
      tags: [leases]
      summary: Remove a key's TTL
      description: |
        Removes the key's TTL, or detaches the key from its lease. The key then exists until it is deleted.
      x-curl: |
        curl -X DELETE localhost:2379/v1/ttl/presence/ann   # → 200 {"key":"presence/ann","ttl_ms":null}
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureMessage'
      responses:
        '200':
          description: The key no longer expires.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/KeyTtl' }
              examples:
                lasting: { value: { key: presence/ann, ttl_ms: null } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/KeyNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '412': { $ref: '#/components/responses/Fenced' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/leases:
    parameters:
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    post:
      operationId: leaseGrant
      tags: [leases]
      summary: Grant a lease
      description: |
        A lease (or session) is a TTL shared by many keys. It lasts as long as you renew it. When it expires or is
        revoked, its keys are deleted. To attach a key, put it with `?lease=`.

        A lease lasts at least its TTL from the time you sent the last acknowledged renewal. After a leader change it
        can last one TTL longer (about a minute longer for TTLs above a minute).

        Pass the fields as JSON or, except for `metadata`, as query parameters.
      x-curl: |
        curl -X POST 'localhost:2379/v1/leases?ttl=60s&name=worker-1&id=a1'   # → 201 {"id":"00000000000000a1","name":"worker-1","ttl_ms":60000,"remaining_ms":60000}
        curl -X PUT 'localhost:2379/v1/kv/services/web/10.0.0.7:8080?lease=a1' -d '{"v":"1.4"}'   # → 201 {…"lease":"00000000000000a1"…}
        curl --json '{"ttl":"60s","id":"a2","name":"worker-2","metadata":{"zone":"b"}}' localhost:2379/v1/leases   # → 201 {…"metadata":{"zone":"b"}…}
        curl -X POST 'localhost:2379/v1/leases?ttl=60s&id=a1'   # → 409 {…"code":"lease-exists"…}
        curl -X POST 'localhost:2379/v1/leases?ttl=10ms'   # → 400 {…"code":"bad-ttl"…}
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/TenureFence'
        - name: ttl
          in: query
          description: The time to live, 1s to 8760h, in steps of 100 ms. Required, here or in the body.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 15s
        - name: name
          in: query
          description: A human-readable name for the lease.
          schema: { type: string, minLength: 1, maxLength: 256 }
        - name: id
          in: query
          description: The lease's id. The default is a random id.
          schema: { $ref: '#/components/schemas/LeaseIdGiven' }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/LeaseCreate' }
            examples:
              worker: { value: { ttl: 15s, name: worker-1, metadata: { zone: b } } }
      responses:
        '200': { $ref: '#/components/responses/DryRunOnly' }
        '201':
          description: The lease is granted.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Location: { $ref: '#/components/headers/LeaseLocation' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Lease' }
              examples:
                granted: { value: { id: '00000000000000a1', name: worker-1, ttl_ms: 60000, remaining_ms: 60000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/LeaseExists' }
        '412': { $ref: '#/components/responses/Fenced' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    get:
      operationId: leaseList
      tags: [leases]
      summary: List leases
      description: |
        Lists leases in id order, except those created implicitly by a put with `ttl`. A page can be shorter than
        `limit` and still have a `next`.
      x-curl: |
        curl 'localhost:2379/v1/leases?prefix=worker-'   # → 200 {"items":[{"id":"00000000000000a1",…"more":false}
      parameters:
        - name: prefix
          in: query
          description: Only leases whose name starts with this prefix.
          schema: { type: string, maxLength: 256 }
          example: worker-
        - name: limit
          in: query
          description: Maximum number of leases per page, capped at 10000.
          schema: { type: integer, minimum: 1, default: 1000 }
        - name: cursor
          in: query
          description: The `next` value from the previous page.
          schema: { type: string }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: One page.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Link: { $ref: '#/components/headers/Link' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/LeaseListResult' }
              examples:
                page: { value: { items: [{ id: '00000000000000a1', name: worker-1, ttl_ms: 60000, remaining_ms: 60000 }], more: false } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
  /v1/leases/{id}:
    parameters:
      - $ref: '#/components/parameters/LeaseIdParameter'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: leaseGet
      tags: [leases]
      summary: Read a lease
      description: |
        Returns the lease and its remaining time. With `keys`, also returns up to 10000 attached keys.
      x-curl: |
        curl 'localhost:2379/v1/leases/a1?keys'   # → 200 {"id":"00000000000000a1","name":"worker-1","ttl_ms":60000,"remaining_ms":…"keys":[{"key":"services/web/10.0.0.7:8080"}]}
      parameters:
        - name: keys
          in: query
          description: Also list the keys that are attached.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: The lease.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Lease' }
              examples:
                lease: { value: { id: '00000000000000a1', name: worker-1, ttl_ms: 60000, remaining_ms: 60000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/LeaseNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    delete:
      operationId: leaseRevoke
      tags: [leases]
      summary: Revoke a lease
      description: |
        Revokes the lease immediately and deletes its keys. Watchers see the reason `lease_revoked`.
      x-curl: |
        curl -X DELETE localhost:2379/v1/leases/a2   # → 200 {"deleted":0,"revision":…}
        curl -X DELETE localhost:2379/v1/leases/a2   # → 404 {…"code":"lease-not-found"…}
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureMessage'
      responses:
        '200':
          description: The lease was revoked. `deleted` is the number of keys deleted with it.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/DeleteResult' }
              examples:
                revoked: { value: { deleted: 1, revision: 21 } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/LeaseNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '412': { $ref: '#/components/responses/Fenced' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/leases/{id}/keepalive:
    parameters:
      - $ref: '#/components/parameters/LeaseIdParameter'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    post:
      operationId: leaseKeepalive
      tags: [leases]
      summary: Renew a lease
      description: |
        Resets the lease to its full TTL. A 404 means that the lease has expired or was revoked and its keys are
        deleted, so stop any work that depends on it. Measure the TTL from when you sent the request, not from when the
        response arrived.
      x-curl: |
        curl -X POST localhost:2379/v1/leases/a1/keepalive   # → 200 {"id":"00000000000000a1","ttl_ms":60000}
      responses:
        '200':
          description: The lease was reset to its full TTL.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/LeaseKept' }
              examples:
                kept: { value: { id: '00000000000000a1', ttl_ms: 60000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/LeaseNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/leases/{id}/hold:
    parameters:
      - $ref: '#/components/parameters/LeaseIdParameter'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    post:
      operationId: leaseHold
      tags: [leases]
      summary: Hold a lease while connected
      description: |
        Renews the lease while the connection is open, and streams one JSON object per line: `renewed` at each renewal,
        `heartbeat` after 5 s without another line, and finally `ended` with a `code`. The code is `lease-not-found` if
        the lease has expired or was revoked. It is `shutting-down` if this member is stopping, in which case the lease
        remains valid and you can hold it on another member.

        If the connection closes first, the lease is revoked, unless `revoke_on_disconnect=false`. A client that
        disappears without closing the connection is detected when it has acknowledged nothing for the TTL or 15 s,
        whichever is shorter.

        On HTTP/2 the member pings the client before each renewal, and renews only if it responds. On HTTP/1.1 a paused
        client looks the same as an idle one, so it keeps its lease. The same is true behind a proxy, which responds to
        the pings itself. To avoid that, pass `renew=false` and call `leaseKeepalive` yourself: a paused process then
        loses its lease after the TTL, and a killed one at once.

        Pass the fields as JSON or as query parameters.
      x-curl: |
        curl -N -X POST localhost:2379/v1/leases/7f/hold   # → 404 {…"code":"lease-not-found"…}
        curl -X POST 'localhost:2379/v1/leases?ttl=1s&id=d1'   # → 201
        curl -N -X POST 'localhost:2379/v1/leases/d1/hold?renew=false'   # → 200 {"type":"renewed",…{"type":"ended","code":"lease-not-found"}
      parameters:
        - name: revoke_on_disconnect
          in: query
          description: Revoke the lease when the connection closes.
          schema: { type: boolean, default: true }
        - name: unless_renewed
          in: query
          description: |
            Keep the lease if it has been renewed, through any member, since the stream went silent. If the client's
            host closes the connection, as after a kill, the lease is revoked 1.5 s later. Only a renewal in that time
            keeps it, and none in the first 0.2 s. So renew once, about 0.7 s after the stream has ended. A reset is
            like a close, but any renewal since the stream opened keeps the lease. If the connection times out, or this
            member was paused, the lease is left to its TTL.

            Keep a silent stream open, and go on renewing at your usual pace. A member that sends no
            `Tenure-On-Disconnect` needs more: renew every half second while its stream is silent, and for 7 s after it
            broke.
          schema: { type: boolean, default: false }
        - name: renew
          in: query
          description: |
            With `false`, the member renews the lease only once, at the start. After that first `renewed` line, the stream
            has only `heartbeat` and `ended`. A disconnect still revokes the lease.
          schema: { type: boolean, default: true }
        - name: every
          in: query
          description: Time between renewals, from 100ms to half the TTL. The default is a third of the TTL.
          schema: { $ref: '#/components/schemas/Duration' }
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/LeaseHold' }
            examples:
              stays: { value: { revoke_on_disconnect: false, every: 5s } }
      responses:
        '200':
          description: The lease was renewed, and the stream follows.
          headers:
            Tenure-Client-Address: { $ref: '#/components/headers/Tenure-Client-Address' }
            Tenure-On-Disconnect:
              description: What the member does with the lease when this connection ends.
              schema: { type: string, enum: [keep, revoke, revoke-unless-renewed] }
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            X-Accel-Buffering: { $ref: '#/components/headers/X-Accel-Buffering' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/x-ndjson:
              schema: { $ref: '#/components/schemas/HoldLine' }
              examples:
                renewed: { value: { type: renewed, id: '00000000000000a1', ttl_ms: 60000 } }
                ended: { value: { type: ended, code: lease-not-found } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/LeaseNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/locks:
    parameters:
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: lockList
      tags: [locks]
      summary: List locks
      description: |
        Lists the locks that have claims, in name order, with their queues.
      x-curl: |
        curl 'localhost:2379/v1/locks?prefix=dep'   # → 200 {"items":[…],"more":false}
      parameters:
        - name: prefix
          in: query
          description: Only names with this prefix.
          schema: { type: string, maxLength: 256 }
        - name: limit
          in: query
          description: Maximum number of names per page, at most 10000.
          schema: { type: integer, format: int64, minimum: 1, default: 1000 }
        - name: cursor
          in: query
          description: The `next` value from the previous page.
          schema: { type: string }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: One page of results.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Link: { $ref: '#/components/headers/Link' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/LockList' }
              examples:
                none: { value: { items: [], more: false } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
  /v1/locks/{name}:
    parameters:
      - $ref: '#/components/parameters/ClaimName'
      - $ref: '#/components/parameters/NameEncoding'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: lockGet
      tags: [locks]
      summary: Get a lock's holder and queue
      description: |
        Returns the holder and the waiting claims, in queue order. A lock without claims is free.
      x-curl: |
        curl localhost:2379/v1/locks/deploy   # → 200 {"name":"deploy",…
      parameters:
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: The queue.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/LockState' }
              examples:
                free: { value: { name: deploy, held: false, waiters: [], revision: 20 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    post:
      operationId: lockAcquire
      tags: [locks]
      summary: Acquire a lock
      description: |
        Returns the claim once it holds the lock, either immediately or within `wait`. While the call waits, the member
        renews the new lease. If the connection closes first, the claim leaves the queue. After you acquire the lock,
        renew the lease within `ttl_ms` or you lose the lock. Waiting claims are served in order, and `token` increases
        with every acquisition. Send it in `Tenure-Fence` with the writes that the lock protects.

        With an `Idempotency-Key`, the claim outlives a broken connection until its lease expires or is revoked. Retry
        the request to find and renew the same claim, and release it with DELETE. A retry after the claim has ended gets
        404. `owner` is only a label, and never identifies a claim. To acquire and renew a lock in a loop,
        `lockClaimPut` is simpler.

        The claims are keys below `_tenure/locks/`, in the layout of etcd's concurrency package, so a lock is mutually
        exclusive across etcd and REST clients. Pass the fields as JSON or as query parameters of the same names.
      x-curl: |
        curl -X POST 'localhost:2379/v1/locks/deploy?ttl=30s&owner=ci-42'   # → 200 {"name":"deploy","kind":"lock","state":"held","position":0,"token":…"owner":"ci-42"…}
        curl -X POST 'localhost:2379/v1/locks/deploy?owner=ci-43'   # → 409 {…"code":"lock-held"…"owner":"ci-42"…"waiting":0…}
        curl -X POST 'localhost:2379/v1/locks/deploy?owner=ci-43&wait=100ms'   # → 409
        curl --json '{"owner":"ci-44","enqueue":true,"metadata":{"run":7}}' localhost:2379/v1/locks/deploy   # → 202 {…"state":"waiting","position":1…}
        curl localhost:2379/v1/locks/deploy   # → 200 {"name":"deploy","held":true,"holder":…"waiters":[…]…}
        curl -X PUT -H 'Tenure-Fence: deploy=1' localhost:2379/v1/kv/release -d v2   # → 412 {…"code":"fenced"…}
        curl -X POST -H 'Idempotency-Key: 5d41402a' 'localhost:2379/v1/locks/report?wait=5s'   # → 200 {…"state":"held"…}
        curl -i -X POST -H 'Idempotency-Key: 5d41402a' 'localhost:2379/v1/locks/report?wait=5s'   # → 200 …idempotency-replayed: true…"state":"held"…
      parameters:
        - name: ttl
          in: query
          description: |
            The TTL of a new lease, 1s to 365 days. The default is 30s for locks and semaphores, and 15s for elections.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - name: wait
          in: query
          description: How long to wait for the claim to be held, at most 10m. The default, 0, does not wait.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: owner
          in: query
          description: The label that others see for the claim. It becomes the name of the new lease.
          schema: { type: string, minLength: 1, maxLength: 256 }
        - name: lease
          in: query
          description: |
            Use this lease instead of creating one. Another request with the same lease returns the same claim.
          schema: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        - name: enqueue
          in: query
          description: |
            Join the queue and return immediately, with 202 if other claims are ahead. You must then renew the lease and
            poll the claim yourself.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/LockAcquire' }
            examples:
              try: { value: { ttl: 30s, owner: ci-42 } }
      responses:
        '200':
          description: The claim is held.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Claim' }
              examples:
                held: { value: { name: deploy, kind: lock, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, owner: ci-42, ttl_ms: 30000, remaining_ms: 30000 } }
        '202':
          description: With `enqueue`, the claim is waiting.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Claim' }
              examples:
                waiting: { value: { name: deploy, kind: lock, state: waiting, position: 1, token: 19, lease: 3f9a5b0c1d2e4f60, owner: ci-42, ttl_ms: 30000, remaining_ms: 30000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimLost' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/LockHeld' }
        '412': { $ref: '#/components/responses/Fenced' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    delete:
      operationId: lockBreak
      tags: [locks]
      summary: Force-release a lock
      description: |
        Deletes the holder's claim, regardless of who owns it. The next claim in the queue acquires the lock. Only
        fences stop the previous holder from continuing to write.
      x-curl: |
        curl -X DELETE localhost:2379/v1/locks/deploy   # → 200 {"broken":[{…"owner":"ci-42"…
      parameters:
        - $ref: '#/components/parameters/BrokenToken'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      responses:
        '200':
          description: The holders' claims were deleted.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Broken' }
              examples:
                broken: { value: { broken: [{ name: deploy, kind: lock, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, owner: ci-42, ttl_ms: 30000, remaining_ms: 30000 }], revision: 24 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '412': { $ref: '#/components/responses/Fenced' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/locks/{name}/hold:
    parameters:
      - $ref: '#/components/parameters/ClaimName'
      - $ref: '#/components/parameters/NameEncoding'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    post:
      operationId: lockHold
      tags: [locks]
      summary: Hold a lock while connected
      description: |
        Streams the claim's current state, first while it waits and then while it is held. A line is sent on every
        change, and at least every 5 s. Closing the connection releases the claim. A last line with the `type` `problem`
        says that the claim was lost, that `wait` ran out, or that the member is shutting down.

        Unless you pass `lease`, the member renews the claim's lease, and sends a `held` line only right after a
        renewal. If the stream is silent for the TTL, treat the claim as lost. On HTTP/2 the member pings the client
        before each renewal, and renews only if it responds. On HTTP/1.1 a paused client looks the same as an idle one,
        so it keeps its claim. The same is true behind a proxy, which responds to the pings itself. `lockClaimPut` does
        not have this limitation.

        A member that shuts down ends the stream with the problem `shutting-down`. It withdraws a waiting claim, and
        leaves a held one in place. Continue on another member with `PUT …/claims/<lease>?ttl=…&token=…`.

        With an `Idempotency-Key`, the claim outlives a broken connection until its lease expires or is revoked. Retry
        the request to find and renew the same claim, and release it with DELETE. A retry after the claim has ended gets
        404.
      x-curl: |
        curl -X POST 'localhost:2379/v1/locks/other?ttl=60s'   # → 200
        curl -N -X POST 'localhost:2379/v1/locks/other/hold?owner=me&wait=0s'   # → 409
      parameters:
        - name: ttl
          in: query
          description: |
            The TTL of a new lease, 1s to 365 days. The default is 30s for locks and semaphores, and 15s for elections.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - name: wait
          in: query
          description: |
            How long to wait for the claim to be held, at most 10m. By default, the call waits as long as the connection
            is open.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: owner
          in: query
          description: The label that others see for the claim. It becomes the name of the new lease.
          schema: { type: string, minLength: 1, maxLength: 256 }
        - name: lease
          in: query
          description: |
            Use this lease instead of creating one. Another request with the same lease returns the same claim.
          schema: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/LockAcquire' }
            examples:
              me: { value: { owner: me } }
      responses:
        '200':
          description: A stream of the claim's states, one per line.
          headers:
            Tenure-Client-Address: { $ref: '#/components/headers/Tenure-Client-Address' }
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            X-Accel-Buffering: { $ref: '#/components/headers/X-Accel-Buffering' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/x-ndjson:
              schema: { $ref: '#/components/schemas/ClaimLine' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimLost' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/LockHeld' }
        '412': { $ref: '#/components/responses/Fenced' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
  /v1/locks/{name}/claims/{lease}:
    parameters:
      - $ref: '#/components/parameters/ClaimName'
      - $ref: '#/components/parameters/NameEncoding'
      - $ref: '#/components/parameters/ClaimLease'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: lockClaimGet
      tags: [locks]
      summary: Get a claim
      description: |
        Returns the claim. With `wait`, the call blocks until the claim is held or the wait times out, and then returns
        its current state.
      x-curl: |
        curl -X POST 'localhost:2379/v1/leases?ttl=60s&name=worker&id=c1'   # → 201
        curl -X POST 'localhost:2379/v1/locks/nightly?lease=c1'   # → 200
        curl 'localhost:2379/v1/locks/nightly/claims/c1?wait=1s'   # → 200 {…"state":"held"…}
      parameters:
        - name: wait
          in: query
          description: How long to wait for the claim to be held, at most 10m.
          schema: { $ref: '#/components/schemas/Duration' }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: The claim.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Claim' }
              examples:
                held: { value: { name: deploy, kind: lock, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, owner: ci-42, ttl_ms: 30000, remaining_ms: 30000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    put:
      operationId: lockClaimPut
      tags: [locks]
      summary: Acquire or renew a lock
      description: |
        Repeat this call to acquire a lock and keep it. You choose the claim's id, so the call is safe to repeat on any
        member. Every running program needs a unique id.

        **Without `token`,** the call creates the claim or finds it, renews its lease, and waits up to `wait` for the
        lock. The member keeps renewing while it waits. The response is 200 if the claim is held, and 202 if it is still
        waiting. A waiting claim keeps its place in the queue, even after a disconnect: call again within the TTL, or
        DELETE it. If the claim is deleted during the wait, the response is 409 `claim-lost`.

        **With `token`,** the call only renews. It never creates a claim, and never waits. If the claim with that token
        is not held, the response is 409 `claim-lost`: somebody else may have held the lock, so stop the work. Pass the
        token with every call after the first 200.

        A held claim is safe until `waited_ms` + `ttl_ms` after the time that you sent the request. Send its `fence` as
        `Tenure-Fence` with your writes. A guard on their prefix rejects the writes that lack it.

        This call takes no `Tenure-Fence` itself (400). An `Idempotency-Key` is accepted and has no effect.
      x-curl: |
        curl -X PUT 'localhost:2379/v1/locks/migrate/claims/worker-7?ttl=60s&wait=60s' | tee claim.json   # → 200 {"id":"worker-7",…"state":"held",…"token":…"fence":"migrate=…","waited_ms":0}
        curl -X PUT 'localhost:2379/v1/locks/migrate/claims/worker-8?ttl=60s&wait=100ms'   # → 202 {"id":"worker-8",…"state":"waiting","position":1,"lease":…}
        curl -X PUT "localhost:2379/v1/locks/migrate/claims/worker-7?ttl=60s&token=$(grep -o 'migrate=[0-9]*' claim.json | cut -d= -f2)"   # → 200 {…"state":"held"…}
        curl -X PUT localhost:2379/v1/kv/_tenure/guards/schema/ -d migrate   # → 201
        curl -X PUT localhost:2379/v1/kv/schema/version -d 2   # → 428 {…"code":"fence-required"…}
        curl -X PUT -H "Tenure-Fence: $(grep -o 'migrate=[0-9]*' claim.json)" localhost:2379/v1/kv/schema/version -d 2   # → 201
        curl -X DELETE localhost:2379/v1/locks/migrate/claims/worker-7   # → 200 {"released":true,…
        curl -X PUT "localhost:2379/v1/locks/migrate/claims/worker-7?ttl=60s&token=$(grep -o 'migrate=[0-9]*' claim.json | cut -d= -f2)"   # → 409 {…"code":"claim-lost"…}
        curl -X DELETE localhost:2379/v1/kv/_tenure/guards/schema/   # → 200
      parameters:
        - name: ttl
          in: query
          description: |
            The TTL of a new lease, 1s to 365 days. The default is 30s. An existing lease keeps its TTL, and asking for
            a longer one returns 400.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - $ref: '#/components/parameters/ClaimPutWait'
        - $ref: '#/components/parameters/ClaimPutToken'
        - $ref: '#/components/parameters/ClaimPutOnce'
        - $ref: '#/components/parameters/ClaimPutOwner'
      requestBody:
        description: The fields, if they are not given as query parameters. `metadata` can only be given here.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/LockClaimPut' }
            examples:
              wait: { value: { ttl: 30s, wait: 60s, metadata: { run: 7 } } }
      responses:
        '200':
          description: The claim is held.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ClaimStatus' }
              examples:
                held: { value: { id: worker-7, name: deploy, kind: lock, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, owner: worker-7, ttl_ms: 30000, fence: 'deploy=19', waited_ms: 0 } }
        '202':
          description: The claim is still waiting. Call again within its TTL, or DELETE it.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ClaimStatus' }
              examples:
                waiting: { value: { id: worker-7, name: deploy, kind: lock, state: waiting, position: 1, lease: 3f9a5b0c1d2e4f60, owner: worker-7, ttl_ms: 30000, waited_ms: 60000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/ClaimNotHeld' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    delete:
      operationId: lockRelease
      tags: [locks]
      summary: Release a lock
      description: |
        Deletes the claim, whether it is held or waiting. A lease that was created for the claim is revoked too, unless
        a claim created by PUT still uses it. A lease that you granted yourself remains valid.
      x-curl: |
        curl -X DELETE localhost:2379/v1/locks/nightly/claims/c1   # → 200 {"released":true,…
        curl -X DELETE localhost:2379/v1/locks/nightly/claims/c1   # → 404 {…"code":"claim-not-found"…}
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      responses:
        '200':
          description: The claim was deleted.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Released' }
              examples:
                released: { value: { released: true, revision: 25 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '412': { $ref: '#/components/responses/Fenced' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }

  /v1/semaphores:
    parameters:
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: semaphoreList
      tags: [semaphores]
      summary: List semaphores
      description: |
        Lists the semaphores that have a limit, in name order, with their queues.
      x-curl: |
        curl 'localhost:2379/v1/semaphores?prefix=bui'   # → 200 {"items":[…],"more":false}
      parameters:
        - name: prefix
          in: query
          description: Only names with this prefix.
          schema: { type: string, maxLength: 256 }
        - name: limit
          in: query
          description: Maximum number of names per page, at most 10000.
          schema: { type: integer, format: int64, minimum: 1, default: 1000 }
        - name: cursor
          in: query
          description: The `next` value from the previous page.
          schema: { type: string }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: One page of results.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Link: { $ref: '#/components/headers/Link' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/SemaphoreList' }
              examples:
                none: { value: { items: [], more: false } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
  /v1/semaphores/{name}:
    parameters:
      - $ref: '#/components/parameters/ClaimName'
      - $ref: '#/components/parameters/NameEncoding'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: semaphoreGet
      tags: [semaphores]
      summary: Get a semaphore's holders and queue
      description: |
        Returns the limit, the holders with their permits, and the waiting claims in queue order.
      x-curl: |
        curl localhost:2379/v1/semaphores/builders   # → 200 {"name":"builders",…
      parameters:
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: The queue.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/SemaphoreState' }
              examples:
                free: { value: { name: builders, limit: 3, used: 0, holders: [], waiters: [], revision: 20 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    post:
      operationId: semaphoreAcquire
      tags: [semaphores]
      summary: Acquire semaphore permits
      description: |
        Works like a lock, but up to `limit` permits can be held at a time. The first caller sets the limit, which lasts
        until `semaphoreBreak` leaves the semaphore without claims. Claims are served strictly in order, so a claim for
        many permits blocks those behind it until enough are free. `Idempotency-Key` works as for `lockAcquire`.
      x-curl: |
        curl -X POST 'localhost:2379/v1/semaphores/builders?limit=3&ttl=60s'   # → 200 {…"state":"held"…"permits":1…}
        curl -X POST 'localhost:2379/v1/semaphores/builders?permits=3'   # → 409 {…"code":"lock-held"…}
        curl -X POST 'localhost:2379/v1/semaphores/builders?limit=4'   # → 409 {…"code":"limit-mismatch"…"limit":3}
      parameters:
        - name: ttl
          in: query
          description: |
            The TTL of a new lease, 1s to 365 days. The default is 30s for locks and semaphores, and 15s for elections.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - name: wait
          in: query
          description: How long to wait for the claim to be held, at most 10m. The default, 0, does not wait.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: owner
          in: query
          description: The label that others see for the claim. It becomes the name of the new lease.
          schema: { type: string, minLength: 1, maxLength: 256 }
        - name: lease
          in: query
          description: |
            Use this lease instead of creating one. Another request with the same lease returns the same claim.
          schema: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        - name: enqueue
          in: query
          description: |
            Join the queue and return immediately, with 202 if other claims are ahead. You must then renew the lease and
            poll the claim yourself.
          schema: { type: boolean, default: false }
        - name: limit
          in: query
          description: |
            The total number of permits. The first caller sets it. Later callers must omit it or pass the same value.
          schema: { type: integer, format: int64, minimum: 1 }
        - name: permits
          in: query
          description: The number of permits to acquire.
          schema: { type: integer, format: int64, minimum: 1, default: 1 }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/SemaphoreAcquire' }
            examples:
              one: { value: { limit: 3, ttl: 60s } }
      responses:
        '200':
          description: The claim is held.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Claim' }
              examples:
                held: { value: { name: builders, kind: semaphore, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, permits: 1, ttl_ms: 30000, remaining_ms: 30000 } }
        '202':
          description: With `enqueue`, the claim is waiting.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Claim' }
              examples:
                waiting: { value: { name: builders, kind: semaphore, state: waiting, position: 1, token: 19, lease: 3f9a5b0c1d2e4f60, permits: 1, ttl_ms: 30000, remaining_ms: 30000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimLost' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/SemaphoreHeld' }
        '412': { $ref: '#/components/responses/Fenced' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    delete:
      operationId: semaphoreBreak
      tags: [semaphores]
      summary: Force-release all permits
      description: |
        Deletes the claims of all holders. If no claims remain, the semaphore's limit is cleared too.
      x-curl: |
        curl -X DELETE localhost:2379/v1/semaphores/builders   # → 200 {"broken":[…
      parameters:
        - $ref: '#/components/parameters/BrokenToken'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      responses:
        '200':
          description: The holders' claims were deleted.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Broken' }
              examples:
                broken: { value: { broken: [{ name: builders, kind: semaphore, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, permits: 1, ttl_ms: 30000, remaining_ms: 30000 }], revision: 24 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '412': { $ref: '#/components/responses/Fenced' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/semaphores/{name}/hold:
    parameters:
      - $ref: '#/components/parameters/ClaimName'
      - $ref: '#/components/parameters/NameEncoding'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    post:
      operationId: semaphoreHold
      tags: [semaphores]
      summary: Hold permits while connected
      description: |
        Streams the claim's current state, first while it waits and then while it is held. A line is sent on every
        change, and at least every 5 s. Closing the connection releases the claim. A last line with the `type` `problem`
        says that the claim was lost, that `wait` ran out, or that the member is shutting down.

        Unless you pass `lease`, the member renews the claim's lease, and sends a `held` line only right after a
        renewal. If the stream is silent for the TTL, treat the claim as lost. On HTTP/2 the member pings the client
        before each renewal, and renews only if it responds. On HTTP/1.1 a paused client looks the same as an idle one,
        so it keeps its claim. The same is true behind a proxy, which responds to the pings itself. `semaphoreClaimPut`
        does not have this limitation.

        A member that shuts down ends the stream with the problem `shutting-down`. It withdraws a waiting claim, and
        leaves a held one in place. Continue on another member with `PUT …/claims/<lease>?ttl=…&token=…`.

        With an `Idempotency-Key`, the claim outlives a broken connection until its lease expires or is revoked. Retry
        the request to find and renew the same claim, and release it with DELETE. A retry after the claim has ended gets
        404.
      x-curl: |
        curl -X POST 'localhost:2379/v1/semaphores/one?limit=1&ttl=60s'   # → 200
        curl -N -X POST 'localhost:2379/v1/semaphores/one/hold?wait=0s'   # → 409
      parameters:
        - name: ttl
          in: query
          description: |
            The TTL of a new lease, 1s to 365 days. The default is 30s for locks and semaphores, and 15s for elections.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - name: wait
          in: query
          description: |
            How long to wait for the claim to be held, at most 10m. By default, the call waits as long as the connection
            is open.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: owner
          in: query
          description: The label that others see for the claim. It becomes the name of the new lease.
          schema: { type: string, minLength: 1, maxLength: 256 }
        - name: lease
          in: query
          description: |
            Use this lease instead of creating one. Another request with the same lease returns the same claim.
          schema: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        - name: limit
          in: query
          description: |
            The total number of permits. The first caller sets it. Later callers must omit it or pass the same value.
          schema: { type: integer, format: int64, minimum: 1 }
        - name: permits
          in: query
          description: The number of permits to acquire.
          schema: { type: integer, format: int64, minimum: 1, default: 1 }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/SemaphoreAcquire' }
            examples:
              one: { value: { limit: 3 } }
      responses:
        '200':
          description: A stream of the claim's states, one per line.
          headers:
            Tenure-Client-Address: { $ref: '#/components/headers/Tenure-Client-Address' }
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            X-Accel-Buffering: { $ref: '#/components/headers/X-Accel-Buffering' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/x-ndjson:
              schema: { $ref: '#/components/schemas/ClaimLine' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimLost' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/SemaphoreHeld' }
        '412': { $ref: '#/components/responses/Fenced' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
  /v1/semaphores/{name}/claims/{lease}:
    parameters:
      - $ref: '#/components/parameters/ClaimName'
      - $ref: '#/components/parameters/NameEncoding'
      - $ref: '#/components/parameters/ClaimLease'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: semaphoreClaimGet
      tags: [semaphores]
      summary: Get a claim
      description: |
        Returns the claim. With `wait`, the call blocks until the claim is held or the wait times out, and then returns
        its current state.
      x-curl: |
        curl -X POST 'localhost:2379/v1/semaphores/nightly?limit=2&lease=c1'   # → 200
        curl 'localhost:2379/v1/semaphores/nightly/claims/c1?wait=1s'   # → 200 {…"state":"held"…}
      parameters:
        - name: wait
          in: query
          description: How long to wait for the claim to be held, at most 10m.
          schema: { $ref: '#/components/schemas/Duration' }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: The claim.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Claim' }
              examples:
                held: { value: { name: builders, kind: semaphore, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, permits: 1, ttl_ms: 30000, remaining_ms: 30000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    put:
      operationId: semaphoreClaimPut
      tags: [semaphores]
      summary: Acquire or renew semaphore permits
      description: |
        Repeat this call to acquire permits and keep them. It works like `lockClaimPut`, with `limit` and `permits` as
        in `semaphoreAcquire`. An existing claim keeps its number of permits: to get more, release it first.
      x-curl: |
        curl -X PUT 'localhost:2379/v1/semaphores/uploads/claims/worker-7?limit=3&permits=2&ttl=60s'   # → 200 {…"state":"held",…"permits":2,…"fence":"sem:uploads=…}
        curl --json '{"permits":2,"wait":"100ms"}' -X PUT localhost:2379/v1/semaphores/uploads/claims/worker-8   # → 202 {…"state":"waiting"…}
        curl -X PUT 'localhost:2379/v1/semaphores/uploads/claims/worker-9?limit=4'   # → 409 {…"code":"limit-mismatch"…}
        curl -X PUT 'localhost:2379/v1/semaphores/uploads/claims/worker-9?token=1'   # → 409 {…"code":"claim-lost"…}
      parameters:
        - name: ttl
          in: query
          description: |
            The TTL of a new lease, 1s to 365 days. The default is 30s. An existing lease keeps its TTL, and asking for
            a longer one returns 400.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - $ref: '#/components/parameters/ClaimPutWait'
        - $ref: '#/components/parameters/ClaimPutToken'
        - $ref: '#/components/parameters/ClaimPutOnce'
        - $ref: '#/components/parameters/ClaimPutOwner'
        - name: limit
          in: query
          description: |
            The total number of permits. The first caller sets it. Later callers must omit it or pass the same value.
          schema: { type: integer, format: int64, minimum: 1 }
        - name: permits
          in: query
          description: The number of permits to acquire. Asking for more than an existing claim has gets 400.
          schema: { type: integer, format: int64, minimum: 1, default: 1 }
      requestBody:
        description: The fields, if they are not given as query parameters. `metadata` can only be given here.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/SemaphoreClaimPut' }
            examples:
              wait: { value: { limit: 3, ttl: 30s, wait: 60s } }
      responses:
        '200':
          description: The claim is held.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ClaimStatus' }
              examples:
                held: { value: { id: worker-7, name: builders, kind: semaphore, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, owner: worker-7, permits: 1, ttl_ms: 30000, fence: 'sem:builders=19', waited_ms: 0 } }
        '202':
          description: The claim is still waiting. Call again within its TTL, or DELETE it.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ClaimStatus' }
              examples:
                waiting: { value: { id: worker-7, name: builders, kind: semaphore, state: waiting, position: 1, lease: 3f9a5b0c1d2e4f60, owner: worker-7, permits: 1, ttl_ms: 30000, waited_ms: 60000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/SemaphoreClaimConflict' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    delete:
      operationId: semaphoreRelease
      tags: [semaphores]
      summary: Release permits
      description: |
        Deletes the claim, whether it is held or waiting. A lease that was created for the claim is revoked too, unless
        a claim created by PUT still uses it. A lease that you granted yourself remains valid.
      x-curl: |
        curl -X DELETE localhost:2379/v1/semaphores/nightly/claims/c1   # → 200 {"released":true,…
        curl -X DELETE localhost:2379/v1/semaphores/nightly/claims/c1   # → 404 {…"code":"claim-not-found"…}
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      responses:
        '200':
          description: The claim was deleted.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Released' }
              examples:
                released: { value: { released: true, revision: 25 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '412': { $ref: '#/components/responses/Fenced' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }

  /v1/elections:
    parameters:
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: electionList
      tags: [elections]
      summary: List elections
      description: |
        Lists the elections that have candidates, in name order.
      x-curl: |
        curl 'localhost:2379/v1/elections?prefix=sch'   # → 200 {"items":[…],"more":false}
      parameters:
        - name: prefix
          in: query
          description: Only names with this prefix.
          schema: { type: string, maxLength: 256 }
        - name: limit
          in: query
          description: Maximum number of names per page, at most 10000.
          schema: { type: integer, format: int64, minimum: 1, default: 1000 }
        - name: cursor
          in: query
          description: The `next` value from the previous page.
          schema: { type: string }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: One page of results.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Link: { $ref: '#/components/headers/Link' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ElectionList' }
              examples:
                none: { value: { items: [], more: false } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
  /v1/elections/{name}:
    parameters:
      - $ref: '#/components/parameters/ClaimName'
      - $ref: '#/components/parameters/NameEncoding'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: electionGet
      tags: [elections]
      summary: Get an election's leader
      description: |
        Returns the leader and the other candidates, in queue order. The ETag is the leader's token. With `wait` and
        `If-None-Match`, the call blocks until the leader changes or the election becomes vacant. If the wait times out,
        the response is 304.
      x-curl: |
        curl localhost:2379/v1/elections/scheduler   # → 200 {"name":"scheduler",…
      parameters:
        - name: wait
          in: query
          description: How long to wait for a leader change, at most 10m.
          schema: { $ref: '#/components/schemas/Duration' }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
        - $ref: '#/components/parameters/LeaderTag'
      responses:
        '200':
          description: The queue.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            ETag: { $ref: '#/components/headers/LeaderETag' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ElectionState' }
              examples:
                free: { value: { name: scheduler, leader: null, candidates: [], revision: 20 } }
        '304': { $ref: '#/components/responses/SameLeader' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    post:
      operationId: electionCampaign
      tags: [elections]
      summary: Campaign in an election
      description: |
        Works like a lock: the first candidate is the leader until it resigns or its lease expires or is revoked.
        `value` is what the leader publishes to others, such as its address. `Idempotency-Key` works as for
        `lockAcquire`.
      x-curl: |
        curl -X POST 'localhost:2379/v1/elections/scheduler?value=node-1:9000&ttl=15s'   # → 200 {…"state":"held"…"value":"node-1:9000"…}
        curl -X POST 'localhost:2379/v1/elections/scheduler?value=node-2:9000'   # → 409 {…"code":"leader-exists"…}
      parameters:
        - name: ttl
          in: query
          description: |
            The TTL of a new lease, 1s to 365 days. The default is 30s for locks and semaphores, and 15s for elections.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - name: wait
          in: query
          description: How long to wait for the claim to be held, at most 10m. The default, 0, does not wait.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: owner
          in: query
          description: The label that others see for the claim. It becomes the name of the new lease.
          schema: { type: string, minLength: 1, maxLength: 256 }
        - name: lease
          in: query
          description: |
            Use this lease instead of creating one. Another request with the same lease returns the same claim.
          schema: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        - name: enqueue
          in: query
          description: |
            Join the queue and return immediately, with 202 if other claims are ahead. You must then renew the lease and
            poll the claim yourself.
          schema: { type: boolean, default: false }
        - name: value
          in: query
          description: The value that the candidate publishes as leader, at most 4096 bytes.
          schema: { type: string, maxLength: 4096 }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Campaign' }
            examples:
              node: { value: { value: "node-1:9000", ttl: 15s } }
      responses:
        '200':
          description: The claim is held.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Claim' }
              examples:
                held: { value: { name: scheduler, kind: election, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, value: n1, ttl_ms: 30000, remaining_ms: 30000 } }
        '202':
          description: With `enqueue`, the claim is waiting.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Claim' }
              examples:
                waiting: { value: { name: scheduler, kind: election, state: waiting, position: 1, token: 19, lease: 3f9a5b0c1d2e4f60, value: n1, ttl_ms: 30000, remaining_ms: 30000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimLost' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/LeaderExists' }
        '412': { $ref: '#/components/responses/Fenced' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    delete:
      operationId: electionBreak
      tags: [elections]
      summary: Remove the leader
      description: |
        Deletes the leader's claim, regardless of who owns it. The next candidate becomes the leader. Only fences stop
        the previous leader from continuing to write.
      x-curl: |
        curl -X DELETE localhost:2379/v1/elections/unused   # → 404 {…"code":"claim-not-found"…
      parameters:
        - $ref: '#/components/parameters/BrokenToken'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      responses:
        '200':
          description: The leader's claim was deleted.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Broken' }
              examples:
                broken: { value: { broken: [{ name: scheduler, kind: election, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, value: n1, ttl_ms: 30000, remaining_ms: 30000 }], revision: 24 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '412': { $ref: '#/components/responses/Fenced' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/elections/{name}/hold:
    parameters:
      - $ref: '#/components/parameters/ClaimName'
      - $ref: '#/components/parameters/NameEncoding'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    post:
      operationId: electionHold
      tags: [elections]
      summary: Lead while connected
      description: |
        Streams the claim's current state, first while it waits and then while it is held. A line is sent on every
        change, and at least every 5 s. Closing the connection releases the claim. A last line with the `type` `problem`
        says that the claim was lost, that `wait` ran out, or that the member is shutting down.

        Unless you pass `lease`, the member renews the claim's lease, and sends a `held` line only right after a
        renewal. If the stream is silent for the TTL, treat the claim as lost. On HTTP/2 the member pings the client
        before each renewal, and renews only if it responds. On HTTP/1.1 a paused client looks the same as an idle one,
        so it keeps its claim. The same is true behind a proxy, which responds to the pings itself. `electionProclaim`
        with `ttl` does not have this limitation.

        A member that shuts down ends the stream with the problem `shutting-down`. It withdraws a waiting claim, and
        leaves a held one in place. Continue on another member with `PUT …/claims/<lease>?ttl=…&token=…`.

        With an `Idempotency-Key`, the claim outlives a broken connection until its lease expires or is revoked. Retry
        the request to find and renew the same claim, and release it with DELETE. A retry after the claim has ended gets
        404.
      x-curl: |
        curl -N -X POST 'localhost:2379/v1/elections/scheduler/hold?value=node-3:9000&wait=0s'   # → 409
      parameters:
        - name: ttl
          in: query
          description: |
            The TTL of a new lease, 1s to 365 days. The default is 30s for locks and semaphores, and 15s for elections.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - name: wait
          in: query
          description: |
            How long to wait for the claim to be held, at most 10m. By default, the call waits as long as the connection
            is open.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: owner
          in: query
          description: The label that others see for the claim. It becomes the name of the new lease.
          schema: { type: string, minLength: 1, maxLength: 256 }
        - name: lease
          in: query
          description: |
            Use this lease instead of creating one. Another request with the same lease returns the same claim.
          schema: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        - name: value
          in: query
          description: The value that the candidate publishes as leader, at most 4096 bytes.
          schema: { type: string, maxLength: 4096 }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Campaign' }
            examples:
              node: { value: { value: "node-1:9000" } }
      responses:
        '200':
          description: A stream of the claim's states, one per line.
          headers:
            Tenure-Client-Address: { $ref: '#/components/headers/Tenure-Client-Address' }
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            X-Accel-Buffering: { $ref: '#/components/headers/X-Accel-Buffering' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/x-ndjson:
              schema: { $ref: '#/components/schemas/ClaimLine' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimLost' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/LeaderExists' }
        '412': { $ref: '#/components/responses/Fenced' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
  /v1/elections/{name}/observe:
    parameters:
      - $ref: '#/components/parameters/ClaimName'
      - $ref: '#/components/parameters/NameEncoding'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: electionObserve
      tags: [elections]
      summary: Watch an election's leader
      description: |
        Streams the current leader, then each new leader and each new value that a leader publishes. `vacant` means that
        there is no leader. Short-lived leaders may be skipped, but the latest one never is. The format is JSON lines,
        or server-sent events with `Accept: text/event-stream`. A resumed stream starts with the current leader again.
        A member that is cut off from the cluster sends no bookmarks.
      x-curl: |
        curl -N 'localhost:2379/v1/elections/scheduler/observe?bookmarks=1ms'   # → 400 {…"parameter":"bookmarks"…
      parameters:
        - name: bookmarks
          in: query
          description: "How often to send the current revision while nothing changes: 1s to 5m, or `off`."
          schema: { type: string, default: 5s }
        - name: format
          in: query
          description: The format of the stream. Overrides `Accept`.
          schema: { type: string, enum: [ndjson, sse] }
        - name: Last-Event-ID
          in: header
          description: |
            The `id` of the last event that you received. The current leader is always sent again. With
            `consistency=stale`, that leader is never older than this event.
          schema: { type: string }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: A stream of the current leader and later changes.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            X-Accel-Buffering: { $ref: '#/components/headers/X-Accel-Buffering' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/x-ndjson:
              schema: { $ref: '#/components/schemas/LeaderLine' }
            text/event-stream:
              schema: { $ref: '#/components/schemas/LeaderLine' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
  /v1/elections/{name}/claims/{lease}:
    parameters:
      - $ref: '#/components/parameters/ClaimName'
      - $ref: '#/components/parameters/NameEncoding'
      - $ref: '#/components/parameters/ClaimLease'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: electionClaimGet
      tags: [elections]
      summary: Get a claim
      description: |
        Returns the claim. With `wait`, the call blocks until the claim is held or the wait times out, and then returns
        its current state.
      x-curl: |
        curl -X POST 'localhost:2379/v1/elections/nightly?value=a&lease=c1'   # → 200
        curl 'localhost:2379/v1/elections/nightly/claims/c1?wait=1s'   # → 200 {…"state":"held"…}
      parameters:
        - name: wait
          in: query
          description: How long to wait for the claim to be held, at most 10m.
          schema: { $ref: '#/components/schemas/Duration' }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: The claim.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Claim' }
              examples:
                held: { value: { name: scheduler, kind: election, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, value: n1, ttl_ms: 30000, remaining_ms: 30000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    put:
      operationId: electionProclaim
      tags: [elections]
      summary: Publish a value, or campaign and renew
      description: |
        `ttl` in the query decides what this call does. In both cases the body is the value, or with the content type
        `application/json` an object with `value` or `value_base64`.

        **Without `ttl`,** the leader publishes a new value, and its token stays the same. A claim that does not lead
        gets 409 `not-leader`, and one that does not exist gets 404. `wait`, `token`, `owner`, `metadata`, and `value`
        in the query are not accepted.

        **With `ttl`,** repeat this call to become and remain the leader. It works like `lockClaimPut`: 200 if the claim
        leads, 202 if it is still waiting, and 409 `claim-lost` if it has ended. A value replaces the candidate's value,
        even in a renewal with `token`. Without a value, an existing candidate keeps the one it has. The call then takes
        no `Tenure-Fence` (400), and an `Idempotency-Key` has no effect.
      x-curl: |
        curl -X PUT localhost:2379/v1/elections/nightly/claims/c1 -d b   # → 200 {…"value":"b"…}
        curl -X PUT 'localhost:2379/v1/elections/indexer/claims/node-1?ttl=60s&wait=60s' -d node-1:9000   # → 200 {"id":"node-1",…"state":"held",…"value":"node-1:9000",…"fence":"election:indexer=…}
        curl -X PUT 'localhost:2379/v1/elections/indexer/claims/node-2?ttl=60s&value=node-2:9000'   # → 202 {"id":"node-2",…"state":"waiting"…}
        curl -X PUT 'localhost:2379/v1/elections/indexer/claims/node-2?ttl=60s&token=1'   # → 409 {…"code":"claim-lost"…}
      parameters:
        - name: ttl
          in: query
          description: |
            Campaign or renew, instead of only publishing a value. This is the TTL of a new lease, 1s to 365 days. An
            existing lease keeps its TTL, and asking for a longer one gets 400.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 15s
        - $ref: '#/components/parameters/ClaimPutWait'
        - $ref: '#/components/parameters/ClaimPutToken'
        - $ref: '#/components/parameters/ClaimPutOnce'
        - $ref: '#/components/parameters/ClaimPutOwner'
        - name: value
          in: query
          description: With `ttl`, the candidate's value, if it is not in the body. At most 4096 bytes.
          schema: { type: string, maxLength: 4096 }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The value, at most 4096 bytes, or a JSON object with the fields.
        required: false
        content:
          text/plain:
            schema: { type: string, maxLength: 4096 }
            examples:
              b: { value: b }
          application/octet-stream:
            schema: { type: string, format: binary, maxLength: 4096 }
          application/json:
            schema: { $ref: '#/components/schemas/ElectionClaimPut' }
            examples:
              node: { value: { value: 'node-1:9000' } }
      responses:
        '200':
          description: |
            The claim leads. With `ttl`, the response is also a `ClaimStatus`, so it has `id`, `fence` and `waited_ms`.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Claim' }
              examples:
                held: { value: { name: scheduler, kind: election, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, value: n1, ttl_ms: 30000, remaining_ms: 30000 } }
                renewed: { value: { id: worker-7, name: scheduler, kind: election, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, owner: worker-7, value: n1, ttl_ms: 30000, fence: 'election:scheduler=19', waited_ms: 0 } }
        '202':
          description: With `ttl`, the claim is still waiting. Call again within its TTL, or DELETE it.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ClaimStatus' }
              examples:
                waiting: { value: { id: worker-7, name: scheduler, kind: election, state: waiting, position: 1, lease: 3f9a5b0c1d2e4f60, owner: worker-7, value: n1, ttl_ms: 30000, waited_ms: 60000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/NotLeader' }
        '412': { $ref: '#/components/responses/Fenced' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    delete:
      operationId: electionResign
      tags: [elections]
      summary: Resign
      description: |
        Deletes the claim, whether it is held or waiting. A lease that was created for the claim is revoked too, unless
        a claim created by PUT still uses it. A lease that you granted yourself remains valid.
      x-curl: |
        curl -X DELETE localhost:2379/v1/elections/nightly/claims/c1   # → 200 {"released":true,…
        curl -X DELETE localhost:2379/v1/elections/nightly/claims/c1   # → 404 {…"code":"claim-not-found"…}
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      responses:
        '200':
          description: The claim was deleted.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Released' }
              examples:
                released: { value: { released: true, revision: 25 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/ClaimNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '412': { $ref: '#/components/responses/Fenced' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }

  /v1/import:
    post:
      operationId: kvImport
      tags: [keys]
      summary: Import entries
      description: |
        Accepts one entry per line, in the format that `kvList` returns with `Accept: application/x-ndjson`. Revisions
        in the input are ignored. Entries are written in batches, in input order. Each batch is atomic, but the import
        as a whole is not: after an error, the entries already imported remain. To allow for escaping, a line can be six
        times the maximum request size. Long lines count toward `admission-bytes` and may be rejected with `throttled`.
      x-curl: |
        printf '%s\n' '{"key":"imported/a","value":"1"}' '{"key":"imported/b","value":"2"}' | curl -X POST -H 'Content-Type: application/x-ndjson' --data-binary @- localhost:2379/v1/import   # → 200 {"imported":2,"skipped":0,"revision":…}
        printf '%s\n' '{"key":"imported/a","value":"3"}' | curl -X POST -H 'Content-Type: application/x-ndjson' --data-binary @- 'localhost:2379/v1/import?on_conflict=fail'   # → 409 {…"code":"key-exists"…"line":1…}
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/TenureFence'
        - name: on_conflict
          in: query
          description: What to do with an entry whose key exists.
          schema: { type: string, enum: [overwrite, skip, fail], default: overwrite }
          example: skip
        - name: prefix
          in: query
          description: A prefix to add to every key.
          schema: { type: string, minLength: 1, maxLength: 4096 }
          example: restored/
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: One entry per line. The format is the same with `application/octet-stream`.
        required: true
        content:
          application/x-ndjson:
            schema: { $ref: '#/components/schemas/ImportEntry' }
            examples:
              two:
                value: |
                  {"key":"imported/a","value":"1"}
                  {"key":"imported/b","value":"2"}
          application/octet-stream:
            schema: { type: string, format: binary }
      responses:
        '200':
          description: Every line has been imported or skipped.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ImportResult' }
              examples:
                imported: { value: { imported: 2, skipped: 0, revision: 17 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/LeaseNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/KeyExists' }
        '412': { $ref: '#/components/responses/Fenced' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }

  /v1/history/{key}:
    get:
      operationId: historyGet
      tags: [history]
      summary: List the versions of a key
      description: |
        Returns a key's versions, including deletes, from the newest back to the last compaction. To get the next page,
        set `before` to `next_before`.
      x-curl: |
        curl 'localhost:2379/v1/history/app/db/host?limit=5'   # → 200 {…"items":[{"type":"put",…"value":"db2.internal"…},{"type":"put",…"value":"db1.internal"…}],"more":false…}
        curl 'localhost:2379/v1/history/jobs/1?keys_only'   # → 200 {…"items":[{"type":"delete",…"reason":"deleted"…},…
        curl localhost:2379/v1/history/app/none   # → 404 {…"code":"key-not-found"…}
      parameters:
        - $ref: '#/components/parameters/Key'
        - $ref: '#/components/parameters/KeyEncoding'
        - name: limit
          in: query
          description: Maximum number of versions per page, capped at 1000.
          schema: { type: integer, minimum: 1, default: 100 }
          example: 5
        - name: before
          in: query
          description: Only versions before this revision or time.
          schema: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
        - name: keys_only
          in: query
          description: Omit values, and report their length in `size`.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/TenureSecrets'
      responses:
        '200':
          description: A page of versions.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/HistoryResult' }
              examples:
                two:
                  value:
                    revision: 17
                    key: app/db/host
                    compacted_before: 0
                    items:
                      - { type: put, revision: 8, version: 2, value: db2.internal }
                      - { type: put, revision: 7, version: 1, value: db1.internal }
                    more: false
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/KeyNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/log:
    get:
      operationId: logGet
      tags: [history]
      summary: List changes, newest first
      description: |
        Returns every change to the selected keys, with its time and user, back to the last compaction. Changes to other
        keys do not add to the cost of the request.
      x-curl: |
        curl 'localhost:2379/v1/log?prefix=app/db/&limit=2'   # → 200 {…"items":[{"key":"app/db/opts",…"at":…},…
        curl 'localhost:2379/v1/log?key=app/db/host&since=2h'   # → 200 {…"items":[{"key":"app/db/host",…
        curl 'localhost:2379/v1/log?key=app/db/host&before=1h'   # → 200 {…"items":[],"more":false}
      parameters:
        - name: key
          in: query
          description: Only this key.
          schema: { type: string, minLength: 1, maxLength: 4096 }
        - name: prefix
          in: query
          description: Only keys with this prefix. Without `key`, `prefix`, `start` or `end`, all keys are selected.
          schema: { type: string }
          example: app/
        - name: start
          in: query
          description: The first key of a range. Requires `end`.
          schema: { type: string }
        - name: end
          in: query
          description: The first key after the range. Requires `start`.
          schema: { type: string, minLength: 1 }
        - name: since
          in: query
          description: Only changes after this revision or time.
          schema: { $ref: '#/components/schemas/Point' }
        - name: until
          in: query
          description: Only changes up to and including this revision or time. Cannot be combined with `before`.
          schema: { $ref: '#/components/schemas/Point' }
        - name: before
          in: query
          description: Only changes before this revision or time.
          schema: { $ref: '#/components/schemas/Point' }
        - name: limit
          in: query
          description: Maximum number of changes per page, capped at 1000.
          schema: { type: integer, minimum: 1, default: 100 }
        - name: cursor
          in: query
          description: The `next` value from the previous page. Keep the other parameters the same.
          schema: { type: string }
        - name: keys_only
          in: query
          description: Omit values, and report their length in `size`.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/TenureSecrets'
      responses:
        '200':
          description: A page of changes.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/LogResult' }
              examples:
                one:
                  value:
                    revision: 17
                    compacted_before: 0
                    items:
                      - { key: app/db/host, type: put, revision: 8, version: 2, value: db2, at: '2026-12-17T08:31:10.002Z', by: ann }
                    more: false
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/diff:
    get:
      operationId: diffGet
      tags: [history]
      summary: Compare two revisions or times
      description: |
        Returns the keys whose value or content type differs between the two points, with both states and the latest
        change in between. A key that was changed and then changed back is not listed.
      x-curl: |
        curl 'localhost:2379/v1/diff?prefix=app/db/&from=1'   # → 200 {"from":{"revision":1},"to":{…},"items":[{"key":"app/db/host","change":"added","after":{"value":…
        curl 'localhost:2379/v1/diff?prefix=app/&from=2020-12-17T09:00Z&to=1h&keys_only'   # → 200 {"from":{"revision":1},"to":{"revision":1},"items":[],…
      parameters:
        - name: key
          in: query
          description: Only this key.
          schema: { type: string, minLength: 1, maxLength: 4096 }
        - name: prefix
          in: query
          description: Only keys with this prefix. Without `key`, `prefix`, `start` or `end`, all keys are selected.
          schema: { type: string }
          example: app/
        - name: start
          in: query
          description: The first key of a range. Requires `end`.
          schema: { type: string }
        - name: end
          in: query
          description: The first key after the range. Requires `start`.
          schema: { type: string, minLength: 1 }
        - name: from
          in: query
          required: true
          description: The revision or time to compare from. One that has been compacted returns 410.
          schema: { $ref: '#/components/schemas/Point' }
          example: 1h
        - name: to
          in: query
          description: |
            The revision or time to compare to. It can be earlier than `from`. The default is the latest revision.
          schema: { $ref: '#/components/schemas/Point' }
        - name: limit
          in: query
          description: Maximum number of differences per page, capped at 10000.
          schema: { type: integer, minimum: 1, default: 1000 }
        - name: cursor
          in: query
          description: The `next` value from the previous page. Keep the other parameters the same.
          schema: { type: string }
        - name: keys_only
          in: query
          description: Omit values, and report their length in `size`.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/TenureSecrets'
      responses:
        '200':
          description: A page of differences, in key order.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/DiffResult' }
              examples:
                one:
                  value:
                    from: { revision: 7, at: '2026-12-17T08:00:00.000Z' }
                    to: { revision: 17 }
                    items:
                      - { key: app/db/host, change: changed, before: { value: db1 }, after: { value: db2 }, revision: 8, at: '2026-12-17T08:31:10.002Z', by: ann }
                    more: false
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '410': { $ref: '#/components/responses/Compacted' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/revert:
    post:
      operationId: revert
      tags: [history]
      summary: Revert keys to an earlier state
      description: |
        Reverts up to 10000 keys and 8 MiB, all at one revision. The whole request fails with 412 if a selected key has
        changed since this request read it, or since `unchanged_since`. Keys attached to leases, such as those of locks
        and services, are skipped unless you pass `leased`. If a secret differs, you must set `include_secrets`, unless
        `key` or `prefix` is exactly its name. A secret value that comes back is marked again if its mark was removed.

        Run it with `dry_run` first to see every difference. Then pass the `unchanged_since` from that response, so that
        exactly those changes are applied. You can also pass the parameters in a JSON body. Requires exactly one of
        `key`, a non-empty `prefix`, `start` with `end`, or `all`.
      x-curl: |
        curl -X PUT localhost:2379/v1/kv/conf/a -d good   # → 201
        curl -X PUT localhost:2379/v1/kv/conf/a -d bad   # → 200
        curl -X POST 'localhost:2379/v1/revert?prefix=conf/&to=1&dry_run'   # → 200 {"unchanged_since":…"dry_run":true,…
        curl --json '{"prefix":"conf/","to":1}' localhost:2379/v1/revert   # → 200 {…"revision":…
        curl -X POST 'localhost:2379/v1/revert?to=1h'   # → 400 {…"code":"range-required"…}
      parameters:
        - $ref: '#/components/parameters/TenureFence'
        - name: key
          in: query
          description: Revert this key.
          schema: { type: string, minLength: 1, maxLength: 4096 }
        - name: prefix
          in: query
          description: Revert every key with this prefix.
          schema: { type: string, minLength: 1 }
        - name: start
          in: query
          description: The first key of a range. Requires `end`.
          schema: { type: string }
        - name: end
          in: query
          description: The first key after the range. Requires `start`.
          schema: { type: string, minLength: 1 }
        - name: all
          in: query
          description: Revert all keys.
          schema: { type: boolean, default: false }
        - name: to
          in: query
          description: The revision or time to revert to. One before the history returns 410.
          schema: { $ref: '#/components/schemas/Point' }
          example: 1h
        - name: unchanged_since
          in: query
          description: Fail if a selected key has changed since this revision.
          schema: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
        - name: leased
          in: query
          description: Also revert keys that are attached to leases. Restored keys have no lease.
          schema: { type: boolean, default: false }
        - name: include_secrets
          in: query
          description: |
            Whether to write and delete secret keys. If you omit it and a secret differs, you get 400. A dry run gets that only
            if nothing else differs.
          schema: { type: boolean }
        - name: dry_run
          in: query
          description: Show what would change without changing anything.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/TenureMessage'
        - $ref: '#/components/parameters/TenureSecrets'
      requestBody:
        description: The parameters, if they are not in the query.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Revert' }
            examples:
              yesterday: { value: { prefix: app/, to: 24h } }
      responses:
        '200':
          description: The keys were reverted. With `dry_run`, nothing has changed.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/RevertResult' }
              examples:
                done: { value: { revision: 18, to: { revision: 7 }, written: 1, deleted: 0, left_alone: 2 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/InMaintenance' }
        '410': { $ref: '#/components/responses/Compacted' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }

  /v1/apply:
    post:
      operationId: apply
      tags: [history]
      summary: Make a prefix equal to a list of keys
      description: |
        Writes the `items` that differ and deletes the other keys under `prefix`, all at one revision or not at all. If
        nothing differs, there is no revision and no event. Keys attached to leases are left alone, and so are secrets
        that are not among the items. Up to 10000 keys and 8 MiB can change, and the body can have 16 MiB. It needs the
        rights to read and write the whole prefix.

        Run it with `dry_run` first to see the plan. Then add the `unchanged_since` from that response, so that the request
        fails with 412 if the prefix has changed meanwhile.
      x-curl: |
        curl --json '{"prefix":"conf/","items":[{"key":"conf/pool","value":"25"}]}' 'localhost:2379/v1/apply?dry_run'   # → 200 {…"unchanged_since":…
        curl --json '{"prefix":"conf/","items":[{"key":"conf/pool","value":"25"}]}' localhost:2379/v1/apply   # → 200 {…"written":1,…
      parameters:
        - $ref: '#/components/parameters/TenureFence'
        - name: plan_only
          in: query
          description: Like `dry_run`, but checks neither guards nor the right to write. It needs only the right to read.
          schema: { type: boolean, default: false }
        - name: dry_run
          in: query
          description: Show the plan, and check that it would be accepted, without changing anything.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/TenureMessage'
        - $ref: '#/components/parameters/TenureSecrets'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Apply' }
            examples:
              one: { value: { prefix: shop/, items: [{ key: shop/db/pool, value: '25' }] } }
      responses:
        '200':
          description: The prefix equals the items. With `dry_run` or `plan_only`, nothing has changed.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ChangeResult' }
              examples:
                done: { value: { unchanged: 41, excluded: 0, revision: 18, written: 2, deleted: 1, left_alone: 0 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/InMaintenance' }
        '410': { $ref: '#/components/responses/Compacted' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }

  /v1/undo:
    post:
      operationId: undo
      tags: [history]
      summary: Reverse the changes of one revision
      description: |
        Gives the keys that a revision changed their earlier values, at one new revision. It fails with 412 if one of them has
        changed since. It includes secrets, skips keys attached to leases as `revert` does, and keeps the secret marks that were
        written together with values. It needs the rights to read and write only those keys. Requires `revision`, `prefix`, or both.
      x-curl: |
        curl -X PUT localhost:2379/v1/kv/oops/a -d bad   # → 201
        curl -X POST 'localhost:2379/v1/undo?prefix=oops/'   # → 200 {"undoes":{"revision":…"deleted":1,…
      parameters:
        - $ref: '#/components/parameters/TenureFence'
        - name: revision
          in: query
          description: The revision to reverse.
          schema: { type: integer, format: int64, minimum: 2, maximum: 9007199254740991 }
        - name: prefix
          in: query
          description: |
            Alone, it selects the newest revision that changed this prefix or its schema, and all of that revision is
            reversed. With `revision`, only the changes under this prefix are.
          schema: { type: string }
        - name: include_secrets
          in: query
          description: Set it to false to leave secret keys as they are, and so undo only a part of the revision.
          schema: { type: boolean, default: true }
        - name: dry_run
          in: query
          description: Show the plan, and check that it would be accepted, without changing anything.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/TenureMessage'
        - $ref: '#/components/parameters/TenureSecrets'
      requestBody:
        description: The parameters, if they are not in the query.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Undo' }
            examples:
              one: { value: { revision: 18 } }
      responses:
        '200':
          description: The revision was reversed. With `dry_run`, nothing has changed.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ChangeResult' }
              examples:
                done: { value: { undoes: { revision: 18 }, revision: 19, written: 2, deleted: 1, left_alone: 0 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/InMaintenance' }
        '410': { $ref: '#/components/responses/Compacted' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }

  /v1/schemas:
    get:
      operationId: schemaList
      tags: [keys]
      summary: List schemas, or describe a key
      description: |
        Lists the schemas that you may read. With `key`, it lists those that cover the key, with what they say about it, and
        needs only the right to read that key. A schema itself is read and written as the key `_tenure/schemas/<scope>`.
      x-curl: |
        curl -X PUT localhost:2379/v1/kv/_tenure/schemas/checked/pool --json '{"type":"integer"}'   # → 201
        curl -X PUT localhost:2379/v1/kv/checked/pool -d twenty   # → 422 {…"code":"schema-violation"…}
        curl 'localhost:2379/v1/schemas?key=checked/pool'   # → 200 {…"types":["integer"]…}
      parameters:
        - name: key
          in: query
          description: The key to describe. It need not exist.
          schema: { type: string, minLength: 1 }
        - name: check
          in: query
          description: Also check the stored keys against each schema.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The schemas, in the order of their scopes.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/SchemaList' }
              examples:
                one:
                  value:
                    revision: 7
                    secret: false
                    items: [{ scope: shop/, revision: 5, field: { description: Connections per process, types: [integer] } }]
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/watch:
    get:
      operationId: watch
      tags: [watch]
      summary: Watch for changes
      description: |
        Streams every change to the keys selected by `key`, `prefix`, and `start` with `end`. One stream can have up to
        64 targets. Without a target, it watches all keys. Keys below `_tenure/` are visible only to a target that
        starts with `_tenure/`.

        Events arrive in revision order, exactly once and without gaps. A slow reader is served from history at its own
        pace. If the events it needs have been compacted, the stream reports that with `problem`, or with `reset` and a
        fresh listing. Any member can serve a watch from its applied state. A member that has not reached `after` yet
        waits until it has. If it knows no leader, its response has `Tenure-Staleness-Ms`.

        **Formats.** With `Accept: text/event-stream`, the response is server-sent events, where `event` is the `type`
        of the object in `data`. Otherwise it is NDJSON, one object per line. With `wait`, the call is a long poll: it
        returns one JSON response with the first available changes, or with none if the wait times out. In both cases,
        set `after` to the response's `revision` in the next call.

        **Resuming.** A line with `partial: true` is followed by more events of the same revision. You can resume after
        any other event, `bookmark` or `synced`: pass its `revision` as `after` or `Last-Event-ID`. Server-sent events
        have an `id` at exactly these points, so a browser's `EventSource` resumes automatically.

        **Another store.** If `Tenure-Store` differs from that of your last stream, your revision means nothing here, so
        start over. The member notices that itself if the cluster has not reached your revision. With `initial` or
        `on_compacted=resync`, it then sends `reset`. Otherwise a stream refuses `Last-Event-ID`, and waits for `after`.
        A long poll returns 410. With `initial` it has no `reset`: if its `revision` is below your `after`, replace your
        state with its events.

        **Initial state.** With `initial`, the stream starts with the current entries as `put` events with
        `initial: true`, in key order and all read at one revision. In a stream, all but the last are `partial`: if it
        breaks there, start over. Then it sends `synced`, followed by later changes.
        If you also give a resume point, the stream continues from there instead, and starts over only if that point has
        been compacted. It then sends `reset` and a fresh listing: discard everything that you received before.

        **Liveness.** Every five seconds, a `bookmark` reports the stream's revision. After ten seconds of silence,
        treat the connection as lost. (A stream stays silent while it waits for this member to reach `after`.) A client
        that reads nothing for a minute is disconnected. A member closes its streams when it shuts down, so resume on
        another member. A stream that gets no buffer for ten seconds ends with `throttled`, and can resume. If one
        revision replaces more data than fits in the member's memory, a stream with `prev` ends with `memory-full`:
        raise the memory limit, or resume without `prev`.

        A member that is cut off from the cluster sends no bookmarks, and goes on once it is back. Within 12 seconds,
        it answers a long poll with 503, and ends a browser's server-sent events with `problem`.
      x-curl: |
        curl -N 'localhost:2379/v1/watch?prefix=app/&initial&timeout=200ms'   # → 200 {"type":"put",…"initial":true}…{"type":"synced",…
        curl -N -H 'Accept: text/event-stream' 'localhost:2379/v1/watch?key=app/db/host&after=1&timeout=200ms'   # → 200 retry: 1000…event: put…id: 2…data: {"type":"put","revision":2,"key":"app/db/host","value":"db1.internal",…
        curl -N 'localhost:2379/v1/watch?prefix=jobs/&after=1&types=delete&prev&timeout=200ms'   # → 200 {"type":"delete",…"reason":"deleted"…
        curl 'localhost:2379/v1/watch?prefix=app/&prefix=jobs/&after=1&values=false&limit=1&wait=30s'   # → 200 {"revision":2,"events":[{"type":"put",…],"more":true}
        curl 'localhost:2379/v1/watch?key=app/none&wait=100ms'   # → 200 {"revision":…,"events":[],"more":false}
      parameters:
        - name: key
          in: query
          description: A key to watch. Can be repeated.
          schema: { type: array, items: { type: string, minLength: 1, maxLength: 4096 }, maxItems: 64 }
        - name: prefix
          in: query
          description: Watch every key with this prefix. Can be repeated. An empty prefix matches all keys.
          schema: { type: array, items: { type: string }, maxItems: 64 }
        - name: start
          in: query
          description: The first key of a range to watch. Requires `end`.
          schema: { type: string }
        - name: end
          in: query
          description: The first key after the range. Requires `start`.
          schema: { type: string, minLength: 1 }
        - name: after
          in: query
          description: |
            Send the events after this revision or time. By default, the watch starts now. If later changes have been
            compacted, it returns 410.
          schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
          example: 42
        - name: Last-Event-ID
          in: header
          description: Works like `after`, and overrides it. Browsers send it automatically.
          schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
        - name: initial
          in: query
          description: Send the current state first, then the changes.
          schema: { type: boolean, default: false }
        - name: types
          in: query
          description: A comma-separated list of the event types to send.
          schema: { type: string, enum: [put, delete, 'put,delete', 'delete,put'] }
        - name: values
          in: query
          description: If `false`, omit values and report their length in `size`.
          schema: { type: boolean, default: true }
        - name: prev
          in: query
          description: |
            Include the entry before each event as `previous`. It is absent for a `put` that created its key. For a
            `delete`, or a `put` with `created: false`, it is absent only if that version has been compacted.
          schema: { type: boolean, default: false }
        - name: bookmarks
          in: query
          description: "How often the stream reports its revision: 1s to 5m, or `off`."
          schema: { type: string, default: 5s }
          example: 10s
        - name: wait
          in: query
          description: |
            Long poll: return at the first changes, or after this long. The wait is capped at ten minutes, and
            `Tenure-Wait-Ms` reports the value used. With `initial` set, the current state is returned immediately if it
            fits in one response. Cannot be combined with `on_compacted`, `format`, or a `bookmarks` other than its
            default.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: limit
          in: query
          description: |
            With `wait`, the maximum number of events per response, capped at 10000. A revision is never split, so the
            last one can exceed the limit. Without `wait`, only the default is accepted.
          schema: { type: integer, minimum: 1, default: 1000 }
        - name: on_compacted
          in: query
          description: |
            What to do if the next events have been compacted. `fail` returns 410, or ends a running stream with
            `problem`. `resync` sends `reset` and lists the state again. The default is `resync` with `initial`, and
            `fail` otherwise.
          schema: { type: string, enum: [fail, resync] }
        - name: format
          in: query
          description: The format of the stream. Overrides `Accept`.
          schema: { type: string, enum: [sse, ndjson] }
        - $ref: '#/components/parameters/MinRevision'
        - name: timeout
          in: query
          description: End the stream cleanly after this long, for proxies that would cut it. No limit by default.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 100ms
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: |
            The stream, or the response to a long poll. For a stream, `Tenure-Revision` is the starting point, and its
            events have later revisions.
          headers:
            Tenure-Store: { $ref: '#/components/headers/Tenure-Store' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Wait-Ms: { $ref: '#/components/headers/Tenure-Wait-Ms' }
            X-Accel-Buffering: { $ref: '#/components/headers/X-Accel-Buffering' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/WatchPoll' }
              examples:
                one:
                  value:
                    revision: 43
                    events:
                      - { type: delete, revision: 43, key: presence/ann, reason: expired }
                    more: false
            application/x-ndjson:
              schema: { $ref: '#/components/schemas/WatchEvent' }
            text/event-stream:
              schema:
                description: One object in the `data` of each event.
                anyOf:
                  - $ref: '#/components/schemas/WatchEvent'
                  - type: string
              examples:
                put:
                  value: { type: put, revision: 42, key: app/db/host, value: db2, version: 2, create_revision: 7, created: false }
                expired:
                  value: { type: delete, revision: 43, key: presence/ann, reason: expired }
                bookmark:
                  value: { type: bookmark, revision: 60, confirmed_ms: 5012 }
                reset:
                  value: { type: reset, revision: 90 }
                compacted:
                  value:
                    type: problem
                    code: compacted
                    status: 410
                    detail: revision 43 has been compacted, the oldest readable one is 88
                    retryable: false
                    compacted_revision: 88
                    revision: 90
                    request_id: 01KAJ5J0Q1T3H7V9XKZC2M4N6P
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '410': { $ref: '#/components/responses/Compacted' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/counters/{key}:
    parameters:
      - $ref: '#/components/parameters/Key'
      - $ref: '#/components/parameters/KeyEncoding'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: counterGet
      tags: [counters]
      summary: Read a counter
      description: A counter that does not exist reads as 0 with `exists` false.
      x-curl: |
        curl localhost:2379/v1/counters/none   # → 200 {"key":"none","value":0,…"exists":false…}
      parameters:
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: The counter.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Counter' }
              examples:
                missing: { value: { key: none, value: 0, exists: false, revision: 17 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '409': { $ref: '#/components/responses/NotACounter' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    post:
      operationId: counterAdd
      tags: [counters]
      summary: Add to a counter
      description: |
        Adds atomically, by default 1. Pass the fields as JSON or as query parameters of the same names. A counter is an
        ordinary key that holds a decimal 64-bit integer: `kvGet` reads it and `kvPut` sets it.
      x-curl: |
        curl -X POST localhost:2379/v1/counters/hits   # → 200 {"key":"hits","value":1,"previous":0,…}
        curl -X POST 'localhost:2379/v1/counters/hits?add=41'   # → 200 {"key":"hits","value":42,"previous":1,…}
        curl localhost:2379/v1/kv/hits   # → 200 42
        curl --json '{"add":-1,"initial":1,"min":0}' localhost:2379/v1/counters/stock/42   # → 200 {"key":"stock/42","value":0,…}
        curl -X POST 'localhost:2379/v1/counters/stock/42?add=-1&min=0'   # → 409 {…"code":"out-of-range"…"current":0…}
        curl -X POST 'localhost:2379/v1/counters/stock/42?add=-1&min=0&on_limit=clamp'   # → 200 {…"clamped":true…}
        curl -X POST localhost:2379/v1/counters/app/db/host   # → 409 {…"code":"not-a-counter"…}
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/TenureFence'
        - name: add
          in: query
          description: The amount to add. Use a negative number to subtract.
          schema: { type: integer, format: int64, default: 1 }
          example: 1
        - name: initial
          in: query
          description: The value before the addition if the key does not exist.
          schema: { type: integer, format: int64, default: 0 }
        - name: min
          in: query
          description: The minimum allowed result.
          schema: { type: integer, format: int64 }
        - name: max
          in: query
          description: The maximum allowed result.
          schema: { type: integer, format: int64 }
        - name: on_limit
          in: query
          description: |
            What to do if the result is out of bounds. `fail` rejects the request, and `clamp` stores the bound instead.
          schema: { type: string, enum: [fail, clamp], default: fail }
        - name: ttl
          in: query
          description: |
            Delete the counter this long after its last addition, 1s to 8760h. If omitted, any existing TTL is
            unchanged.
          schema: { $ref: '#/components/schemas/Duration' }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/CounterAdd' }
            examples:
              sell: { value: { add: -1, initial: 1, min: 0 } }
      responses:
        '200':
          description: The counter after the addition.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: '#/components/schemas/Counter'
                  - $ref: '#/components/schemas/OutcomeOnly'
              examples:
                first: { value: { key: hits, value: 1, previous: 0, revision: 18, clamped: false } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/CounterConflict' }
        '412': { $ref: '#/components/responses/Fenced' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }

  /v1/services/{name}/{instance}:
    parameters:
      - $ref: '#/components/parameters/ServiceName'
      - $ref: '#/components/parameters/ServiceInstanceName'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    put:
      operationId: instanceRegister
      tags: [services]
      summary: Register an instance, or renew it
      description: |
        Stores the key `services/NAME/INSTANCE` with a TTL. Repeat the request to stay registered: that makes no
        revision and wakes no watcher. You need the rights to read and to write the key. An instance may have 64 KiB.

        The name is taken if the key has another address, has no TTL, or belongs to a program that holds a lease for it,
        such as `tenure register`.
      x-curl: |
        curl -X PUT 'localhost:2379/v1/services/api/1?ttl=15s' -d 10.0.0.7:8080   # → 201 {"name":"api","instance":"1",…"created":true…}
        curl -X PUT 'localhost:2379/v1/services/api/1?ttl=15s' -d 10.0.0.7:8080   # → 200 {…"created":false…}
        curl -X PUT 'localhost:2379/v1/services/api/1?ttl=15s' -d 10.0.0.8:8080   # → 409 {…"code":"name-taken"…}
        curl -X PUT 'localhost:2379/v1/services/api/2?ttl=1h' --json '{"address":"10.0.0.8:8080","meta":{"tags":"blue"}}'   # → 201
      parameters:
        - name: ttl
          in: query
          required: true
          description: How long the instance stays registered without another request, 1s to 8760h.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 15s
        - $ref: '#/components/parameters/IfMatch'
        - $ref: '#/components/parameters/IfNoneMatchWrite'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The instance as JSON, or just its address.
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/RegisterRequest' }
            examples:
              tagged: { value: { address: '10.0.0.8:8080', meta: { tags: blue } } }
          text/plain:
            schema: { type: string }
      responses:
        '200':
          description: The instance was registered already, and its TTL has started again.
          headers:
            ETag: { $ref: '#/components/headers/ETag' }
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/RegisterResult' }
              examples:
                api: { value: { name: api, instance: '1', revision: 41, created: false, ttl_ms: 15000 } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '201':
          description: The instance is registered.
          headers:
            ETag: { $ref: '#/components/headers/ETag' }
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/RegisterResult' }
              examples:
                api: { value: { name: api, instance: '1', revision: 41, created: true, ttl_ms: 15000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/RegisterConflict' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    delete:
      operationId: instanceDeregister
      tags: [services]
      summary: Deregister an instance
      description: |
        An instance that deregisters itself should send its registration's `ETag` in `If-Match`, because a successor may
        have taken the name. A program that is still running registers again. To keep it out, use `maintenanceStart`.

        If the instance has lost contact, this records that it must no longer be used as a fallback.
      x-curl: |
        curl -X DELETE localhost:2379/v1/services/api/1   # → 200 {"deleted":…}
      parameters:
        - $ref: '#/components/parameters/IfMatch'
        - $ref: '#/components/parameters/IfNoneMatchWrite'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      responses:
        '200':
          description: The instance was removed, or was not registered.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: '#/components/schemas/DeleteResult'
                  - $ref: '#/components/schemas/OutcomeOnly'
              examples:
                deleted: { value: { deleted: 1, revision: 43 } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }

  /v1/services/{name}/{instance}/maintenance:
    parameters:
      - $ref: '#/components/parameters/ServiceName'
      - $ref: '#/components/parameters/ServiceInstanceName'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    put:
      operationId: maintenanceStart
      tags: [services]
      summary: Take an instance out
      description: |
        Removes the instance, and stores your reason in the key `_tenure/maintenance/NAME/INSTANCE`. While that key
        exists, every write of the instance's key is refused with `in-maintenance`. You need the rights to read and
        to write the instance's key. An instance without a TTL is refused, because nothing would register it again.

        Conditions are about the maintenance. Its revision is the `revision` of this response.
      x-curl: |
        curl -X PUT localhost:2379/v1/services/api/1/maintenance -d 'new disk'   # → 200 {"deleted":0,…}
        curl -X PUT 'localhost:2379/v1/services/api/1?ttl=15s' -d 10.0.0.7:8080   # → 409 {…"code":"in-maintenance"…}
      parameters:
        - $ref: '#/components/parameters/IfMatch'
        - $ref: '#/components/parameters/IfNoneMatchWrite'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The reason, as UTF-8 text of at most 1024 bytes.
        required: false
        content:
          text/plain:
            schema: { type: string }
          application/octet-stream:
            schema: { type: string, format: binary }
      responses:
        '200':
          description: The instance is in maintenance. `deleted` is 0 if it was not registered.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: '#/components/schemas/DeleteResult'
                  - $ref: '#/components/schemas/OutcomeOnly'
              examples:
                deleted: { value: { deleted: 1, revision: 43 } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    delete:
      operationId: maintenanceEnd
      tags: [services]
      summary: Let an instance register again
      description: |
        If the instance had a lease that is still alive, its key is written again. Conditions are about the maintenance.
      x-curl: |
        curl -X DELETE localhost:2379/v1/services/api/1/maintenance   # → 200 {"deleted":1,…}
      parameters:
        - $ref: '#/components/parameters/IfMatch'
        - $ref: '#/components/parameters/IfNoneMatchWrite'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      responses:
        '200':
          description: The instance may register. `deleted` is 0 if it was not in maintenance.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: '#/components/schemas/DeleteResult'
                  - $ref: '#/components/schemas/OutcomeOnly'
              examples:
                deleted: { value: { deleted: 1, revision: 43 } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }

  /v1/services:
    parameters:
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: serviceList
      tags: [services]
      summary: List the services
      description: Counts the instances of each service that has one. You need the right to read `services/`.
      x-curl: |
        curl localhost:2379/v1/services   # → 200 {"revision":…{"name":"api","instances":1}…}
      parameters:
        - $ref: '#/components/parameters/ServiceTag'
        - $ref: '#/components/parameters/ServiceAbsent'
        - $ref: '#/components/parameters/ServiceFormat'
        - $ref: '#/components/parameters/ServiceAfter'
        - $ref: '#/components/parameters/ServiceWait'
        - $ref: '#/components/parameters/ServiceRevision'
        - $ref: '#/components/parameters/TenureSecrets'
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: The services, or with `format=prometheus` the instances of all.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: '#/components/schemas/ServiceCounts'
                  - $ref: '#/components/schemas/PrometheusTargets'
              examples:
                one: { value: { revision: 41, items: [{ name: api, instances: 2 }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '410': { $ref: '#/components/responses/Compacted' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
        '507': { $ref: '#/components/responses/StorageFull' }

  /v1/services/{name}:
    parameters:
      - $ref: '#/components/parameters/ServiceName'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: serviceGet
      tags: [services]
      summary: List a service's instances
      description: |
        Returns all instances at one revision, as `tenure discover -o json` does. A service without instances has an
        empty list. To follow it, pass the last response's `revision` as `after`. You need the right to read
        `services/NAME/`.
      x-curl: |
        curl 'localhost:2379/v1/services/api?tag=blue'   # → 200 {"revision":…"address":"10.0.0.8:8080"…}
        curl 'localhost:2379/v1/services/api?after=1&wait=30s'   # → 200
        curl 'localhost:2379/v1/services/api?absent'   # → 200 {…"absent":[…"reason":"deregistered"…}
        curl 'localhost:2379/v1/services/api?format=prometheus'   # → 200 [{"targets":["10.0.0.8:8080"],…}]
      parameters:
        - $ref: '#/components/parameters/ServiceTag'
        - $ref: '#/components/parameters/ServiceAbsent'
        - $ref: '#/components/parameters/ServiceFormat'
        - $ref: '#/components/parameters/ServiceAfter'
        - $ref: '#/components/parameters/ServiceWait'
        - $ref: '#/components/parameters/ServiceRevision'
        - $ref: '#/components/parameters/TenureSecrets'
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: The instances.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema:
                oneOf:
                  - $ref: '#/components/schemas/ServiceInstances'
                  - $ref: '#/components/schemas/PrometheusTargets'
              examples:
                one:
                  value:
                    revision: 41
                    items: [{ name: api, instance: '1', address: '10.0.0.7:8080', host: 10.0.0.7, port: 8080, meta: {} }]
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '410': { $ref: '#/components/responses/Compacted' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
        '507': { $ref: '#/components/responses/StorageFull' }

  /v1/ratelimits/{key}:
    parameters:
      - $ref: '#/components/parameters/Key'
      - $ref: '#/components/parameters/KeyEncoding'
      - $ref: '#/components/parameters/NamespaceParameter'
      - $ref: '#/components/parameters/Timeout'
      - $ref: '#/components/parameters/Pretty'
      - $ref: '#/components/parameters/RequestId'
    get:
      operationId: rateGet
      tags: [ratelimits]
      summary: Check a rate limit
      description: |
        Returns what a request for one permit would return, without taking the permit. Rate limits use the store's
        clock, so this call is processed like a write.
      x-curl: |
        curl 'localhost:2379/v1/ratelimits/user:7?limit=100&per=1m'   # → 200 {"allowed":true,"limit":100,"remaining":100,"retry_after_ms":0,"reset_ms":0}
      parameters:
        - name: limit
          in: query
          description: The number of permits refilled in each `per` period.
          schema: { type: integer, format: int64, minimum: 1 }
          example: 100
        - name: per
          in: query
          description: The period in which `limit` permits are refilled, at most 365 days.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 1m
        - name: burst
          in: query
          description: The maximum number of permits available at once. The default is `limit`.
          schema: { type: integer, format: int64, minimum: 1 }
      responses:
        '200':
          description: The current state of the rate limit.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/RateLimit' }
              examples:
                full: { value: { allowed: true, limit: 100, remaining: 100, retry_after_ms: 0, reset_ms: 0 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    post:
      operationId: rateTake
      tags: [ratelimits]
      summary: Take permits from a rate limit
      description: |
        Takes `cost` permits if they are available. Permits refill one at a time, at intervals of `per` divided by
        `limit`, up to a maximum of `burst`. Send the policy with every request, as JSON or as query parameters of the
        same names. If you change the policy, used permits refill at the old or the new rate, whichever is faster.

        A denial is not an error: the response has `allowed: false` and says when to retry. With `strict`, a denial
        returns 429 `rate-limited` with the same fields.
      x-curl: |
        curl -X POST 'localhost:2379/v1/ratelimits/user:7?limit=100&per=1m'   # → 200 {"allowed":true,"limit":100,"remaining":99,…}
        curl --json '{"limit":2,"per":"1h","cost":2}' localhost:2379/v1/ratelimits/mail   # → 200 {"allowed":true,"limit":2,"remaining":0,…}
        curl -X POST 'localhost:2379/v1/ratelimits/mail?limit=2&per=1h'   # → 200 {"allowed":false,…}
        curl -X POST 'localhost:2379/v1/ratelimits/mail?limit=2&per=1h&strict'   # → 429 {…"code":"rate-limited"…}
        curl -X POST 'localhost:2379/v1/ratelimits/mail?limit=2&per=1h&cost=3'   # → 400 {…"code":"cost-over-burst"…}
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - name: limit
          in: query
          description: The number of permits refilled in each `per` period.
          schema: { type: integer, format: int64, minimum: 1 }
          example: 100
        - name: per
          in: query
          description: The period in which `limit` permits are refilled, at most 365 days.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 1m
        - name: burst
          in: query
          description: The maximum number of permits available at once. The default is `limit`.
          schema: { type: integer, format: int64, minimum: 1 }
        - name: cost
          in: query
          description: The number of permits to take.
          schema: { type: integer, format: int64, minimum: 1, default: 1 }
        - name: strict
          in: query
          description: Return 429 if there are not enough permits.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/RateTake' }
            examples:
              mail: { value: { limit: 2, per: 1h, cost: 2 } }
      responses:
        '200':
          description: Whether the permits were taken, and how many remain.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/RateLimit' }
              examples:
                taken: { value: { allowed: true, limit: 100, remaining: 99, retry_after_ms: 0, reset_ms: 600 } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '412': { $ref: '#/components/responses/Fenced' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/RateLimited' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    delete:
      operationId: rateReset
      tags: [ratelimits]
      summary: Reset a rate limit
      description: |
        Refills all permits. `deleted` is 0 if none had been taken.
      x-curl: |
        curl -X DELETE localhost:2379/v1/ratelimits/mail   # → 200 {"deleted":1,…
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/TenureMessage'
      responses:
        '200':
          description: All permits are available.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/DeleteResult' }
              examples:
                reset: { value: { deleted: 1, revision: 20 } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '412': { $ref: '#/components/responses/Fenced' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }

  /v1/txn:
    post:
      operationId: txn
      tags: [transactions]
      summary: Compare and write several keys atomically
      description: |
        If every comparison in `if` holds, the operations in `then` run. Otherwise, those in `else` run. Everything
        happens atomically at one revision. Without `if`, `then` always runs. A transaction can have at most 128
        comparisons, and 128 operations per branch, unless `max-txn-ops` is higher. A branch can write each key only once.

        Taking the `else` branch is not an error. `succeeded` says which branch ran, and `failed_if` lists the
        comparisons that failed. With `strict`, the response is 412 `txn-not-succeeded` with the same fields. An `add`
        that exceeds its bounds aborts the whole transaction with 409 `out-of-range`, and nothing is applied.
      x-curl: |
        curl --json '{"if":[{"key":"a","exists":false}],"then":[{"put":{"key":"a","value":"1"}},{"put":{"key":"b","value":"2"}}]}' localhost:2379/v1/txn   # → 200 {"succeeded":true,"revision":…,"results":[{"put":…},{"put":…}]}
        curl --json '{"if":[{"key":"a","exists":false}],"then":[],"else":[{"get":{"key":"a"}}]}' localhost:2379/v1/txn   # → 200 {"succeeded":false,"failed_if":[0],…"results":[{"get":…}]}
        curl --json '{"if":[{"key":"a","value":"0"}],"then":[{"delete":{"key":"a"}}]}' 'localhost:2379/v1/txn?strict'   # → 412 {…"code":"txn-not-succeeded"…}
        curl --json '{"then":[{"add":{"key":"hits","by":1,"max":1}}]}' localhost:2379/v1/txn   # → 409 {…"code":"out-of-range"…}
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/TenureFence'
        - name: strict
          in: query
          description: Return 412 if a comparison fails.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The comparisons and both branches.
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Txn' }
            examples:
              both:
                value:
                  if:
                    - { key: a, exists: false }
                  then:
                    - put: { key: a, value: '1' }
                    - put: { key: b, value: '2' }
                  else:
                    - get: { key: a }
      responses:
        '200':
          description: One of the two branches ran.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Idempotency-Replayed: { $ref: '#/components/headers/Idempotency-Replayed' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/TxnResult' }
              examples:
                succeeded:
                  value:
                    succeeded: true
                    revision: 21
                    results:
                      - put: { key: a, revision: 21, version: 1, created: true }
                      - put: { key: b, revision: 21, version: 1, created: true }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/LeaseNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/CounterConflict' }
        '412': { $ref: '#/components/responses/TxnNotSucceeded' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '414': { $ref: '#/components/responses/KeyTooLong' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '422': { $ref: '#/components/responses/IdempotencyKeyReused' }
        '428': { $ref: '#/components/responses/FenceRequired' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }

  /v1/compact:
    post:
      operationId: compact
      tags: [maintenance]
      summary: Compact history
      description: |
        Discards every version that was superseded at or before the chosen revision. Current values are kept. Reads
        below that revision then return 410. Members also compact automatically. Pass exactly one of the three fields,
        as JSON or as a query parameter. With authentication on, you need permission to write every key, or a rule to
        write exactly the key `_tenure/compact`.
      x-curl: |
        curl -X POST 'localhost:2379/v1/compact?keep_revisions=10000'   # → 200 {"compacted_revision":…
        curl --json '{"keep":"24h"}' localhost:2379/v1/compact   # → 200 {"compacted_revision":…
      parameters:
        - $ref: '#/components/parameters/TenureFence'
        - name: revision
          in: query
          description: Discard the versions that were superseded at or before this revision or time.
          schema: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
        - name: keep_revisions
          in: query
          description: Keep this many of the newest revisions.
          schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
          example: 10000
        - name: keep
          in: query
          description: Keep the history that is newer than this duration.
          schema: { $ref: '#/components/schemas/Duration' }
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/TenureMessage'
      requestBody:
        description: The field, if it is not given as a query parameter.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Compact' }
            examples:
              day: { value: { keep: 24h } }
      responses:
        '200':
          description: History at and below `compacted_revision` is gone.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/CompactResult' }
              examples:
                nothing: { value: { compacted_revision: 0 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '410': { $ref: '#/components/responses/Compacted' }
        '412': { $ref: '#/components/responses/Fenced' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }

  /v1/erase:
    post:
      operationId: eraseStart
      tags: [maintenance]
      summary: Erase compacted history from all members' files
      description: |
        Has every member remove from its files the values that are compacted in any namespace, and the deleted
        namespaces. It does not compact: call `POST /v1/compact` first. Members also delete their lost replicas of groups
        that are ready. Backups are not changed.

        The members work in the background. The data is gone once `GET /v1/erase` shows the state `done`, with this
        `id` or a greater one. It is safe to repeat this request. With authentication on, it needs the cluster's
        role `root`.
      x-curl: |
        curl -X POST localhost:2379/v1/erase   # → 202 …"state":"running"…
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '202':
          description: The members that could be reached have begun.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Erasure' }
              examples:
                one: { value: { id: 57, state: running, members: [{ name: n1, state: running, step: catching up, problems: [], deleted_replicas: [] }], backups: [] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
    get:
      operationId: eraseGet
      tags: [maintenance]
      summary: Get the progress of the newest erasure
      description: |
        Asks every member how far it is. A member forgets an erasure when it restarts, and then counts as `incomplete`.
        With authentication on, this requires the cluster's role `root`.
      x-curl: |
        curl localhost:2379/v1/erase   # → 200 {"id":…
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The progress. The status is 200 even if a member could not erase.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Erasure' }
              examples:
                one: { value: { id: 57, state: done, members: [{ name: n1, state: done, problems: [], deleted_replicas: [] }], backups: ['s3://backups/tenure'] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/cluster:
    get:
      operationId: clusterGet
      tags: [cluster]
      summary: Get the cluster and its members
      description: |
        Returns this member's view of the cluster. It asks the other members for their state, but responds even if they
        are unreachable. `tolerates` is the number of additional voters that can fail without losing quorum.
      x-curl: |
        curl localhost:2379/v1/cluster   # → 200 {"id":…"quorum":1,"tolerates":0,"healthy":true…
      parameters:
        - $ref: '#/components/parameters/UserNamespace'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The cluster.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Cluster' }
              examples:
                one: { value: { id: '1fcde0157b60bbcc', name: tenure, revision: 2, term: 1, leader: n1, members: [{ id: '0007a1c633f97b01', name: n1, role: voter, state: leader, peer_url: 'http://127.0.0.1:2380', client_url: 'http://127.0.0.1:2379', version: 0.1.0, applied_index: 12, match_index: 12, lag_entries: 0, last_contact_ms: 0, db_bytes: 67115008 }], quorum: 1, tolerates: 0, healthy: true, version: 0.1.0 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
  /v1/cluster/status:
    get:
      operationId: clusterStatusGet
      tags: [cluster]
      summary: Get the status of every member
      description: |
        Returns each member's `GET /v1/status`. The member that you ask collects this over the peer ports, and needs no
        leader. A member that is down or takes longer than 2 s has a `problem` instead. With authentication on,
        any user of the cluster can call this, but a namespace's own users cannot.
      x-curl: |
        curl localhost:2379/v1/cluster/status   # → 200 {"members":[{"name":…"status":{…
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The members, by name.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ClusterStatus' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/cluster/metrics:
    get:
      operationId: clusterMetricsGet
      tags: [cluster]
      summary: Get the last hour of every member's metrics
      description: |
        Each member samples itself at wall-clock multiples of 5 s, and keeps the last hour in memory until it restarts.
        A member that is down or takes longer than 2 s has a `problem` instead. Like `/metrics`, this needs no login
        and no leader. The members' responses are cached for a second.
      x-curl: |
        curl localhost:2379/v1/cluster/metrics   # → 200 {"interval_ms":5000,"members":[…
        curl 'localhost:2379/v1/cluster/metrics?after_ms=-1'   # → 400
      parameters:
        - name: after_ms
          in: query
          description: Leave out the samples up to and including this time, in milliseconds since 1970.
          schema: { type: integer, format: int64, minimum: 0 }
          example: 1797774420000
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The members, by name.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/ClusterMetrics' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }

  /v1/cluster/members:
    get:
      operationId: memberList
      tags: [cluster]
      summary: List members
      description: |
        Lists voters and learners.
      x-curl: |
        curl localhost:2379/v1/cluster/members   # → 200 {"members":[…
      parameters:
        - $ref: '#/components/parameters/UserNamespace'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The members.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/MemberList' }
              examples:
                one: { value: { members: [{ id: '0007a1c633f97b01', name: n1, role: voter, state: leader, peer_url: 'http://127.0.0.1:2380', client_url: 'http://127.0.0.1:2379', version: 0.1.0, applied_index: 12, match_index: 12, lag_entries: 0, last_contact_ms: 0, db_bytes: 67115008 }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
    post:
      operationId: memberAdd
      tags: [cluster]
      summary: Add a member
      description: |
        Adds the member as a learner, which does not vote or count toward quorum. Run the command in `join` on the new
        member's host. A member can also join with `--join` without being added first.
      x-curl: |
        curl -X POST 'localhost:2379/v1/cluster/members?name=n4&peer_url=http://10.0.0.4:2380'   # → 201 {"id":…"role":"learner"…
      parameters:
        - name: name
          in: query
          description: Name of the member, unique in the cluster.
          schema: { type: string, minLength: 1, maxLength: 256 }
          example: n4
        - name: peer_url
          in: query
          description: The URL that other members use to reach this member.
          schema: { $ref: '#/components/schemas/MemberUrl' }
          example: 'http://10.0.0.4:2380'
        - name: client_url
          in: query
          description: The URL that clients use to reach this member.
          schema: { $ref: '#/components/schemas/MemberUrl' }
          example: 'http://10.0.0.4:2379'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/MemberAdd' }
            examples:
              fields: { value: { name: n4, peer_url: 'http://10.0.0.4:2380' } }
      responses:
        '201':
          description: The member was added.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            Location: { $ref: '#/components/headers/MemberLocation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/MemberAdded' }
              examples:
                one: { value: { id: '0007a1c633f97b04', name: n4, role: learner, state: unreachable, peer_url: 'http://10.0.0.4:2380', client_url: '', version: null, applied_index: null, match_index: null, lag_entries: 13, last_contact_ms: null, db_bytes: null, join: 'tenure serve --name n4 --listen-peer 0.0.0.0:2380 --advertise-peer http://10.0.0.4:2380 --join http://127.0.0.1:2380 --join-token AQAHocYz…' } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/MemberConflict' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/cluster/members/{id}:
    parameters:
      - $ref: '#/components/parameters/MemberId'
      - $ref: '#/components/parameters/NameEncoding'
    get:
      operationId: memberGet
      tags: [cluster]
      summary: Get a member
      description: |
        Looks up a member by name or id.
      x-curl: |
        curl localhost:2379/v1/cluster/members/n1   # → 200 {"id":…
      parameters:
        - $ref: '#/components/parameters/UserNamespace'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The member.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Member' }
              examples:
                one: { value: { id: '0007a1c633f97b01', name: n1, role: voter, state: leader, peer_url: 'http://127.0.0.1:2380', client_url: 'http://127.0.0.1:2379', version: 0.1.0, applied_index: 12, match_index: 12, lag_entries: 0, last_contact_ms: 0, db_bytes: 67115008 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/MemberNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
    patch:
      operationId: memberPatch
      tags: [cluster]
      summary: Change a member's name or URLs
      description: |
        Updates the cluster's record of the member, without contacting the member itself. Requires at least one field.
      x-curl: |
        curl -X PATCH 'localhost:2379/v1/cluster/members/n4?peer_url=http://10.0.0.5:2380'   # → 200 {"id":…
      parameters:
        - name: name
          in: query
          description: Name of the member, unique in the cluster.
          schema: { type: string, minLength: 1, maxLength: 256 }
          example: n4
        - name: peer_url
          in: query
          description: The URL that other members use to reach this member.
          schema: { $ref: '#/components/schemas/MemberUrl' }
          example: 'http://10.0.0.4:2380'
        - name: client_url
          in: query
          description: The URL that clients use to reach this member.
          schema: { $ref: '#/components/schemas/MemberUrl' }
          example: 'http://10.0.0.4:2379'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/MemberPatch' }
            examples:
              fields: { value: { peer_url: 'http://10.0.0.5:2380' } }
      responses:
        '200':
          description: The member was updated.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Member' }
              examples:
                one: { value: { id: '0007a1c633f97b04', name: n4, role: learner, state: unreachable, peer_url: 'http://10.0.0.4:2380', client_url: '', version: null, applied_index: null, match_index: null, lag_entries: 13, last_contact_ms: null, db_bytes: null } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/MemberNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/MemberConflict' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
    delete:
      operationId: memberRemove
      tags: [cluster]
      summary: Remove a member
      description: |
        Removes a member. If it is the leader, it transfers leadership first. The request is rejected if a majority of
        the remaining voters is not reachable. The member's id is never reused, and its host can rejoin only with an
        empty data directory.

        A member that holds a replica of a group above 0 gets 409 `member-holds-replica`. Move those groups first.
      x-curl: |
        curl -X DELETE localhost:2379/v1/cluster/members/n4   # → 200 {"id":…
      parameters:
        - name: force
          in: query
          description: Remove the member even if too few of the others are reachable, or if it holds a replica.
          schema: { type: boolean, default: false }
          example: false
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The member was removed. The body is its last state.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Member' }
              examples:
                one: { value: { id: '0007a1c633f97b04', name: n4, role: learner, state: unreachable, peer_url: 'http://10.0.0.4:2380', client_url: '', version: null, applied_index: null, match_index: null, lag_entries: 13, last_contact_ms: null, db_bytes: null } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/MemberNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '409': { $ref: '#/components/responses/MemberConflict' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/cluster/members/{id}/promote:
    parameters:
      - $ref: '#/components/parameters/MemberId'
      - $ref: '#/components/parameters/NameEncoding'
    post:
      operationId: memberPromote
      tags: [cluster]
      summary: Promote a learner to voter
      description: |
        Waits until the learner is at most `max_lag` entries behind, then promotes it. An unreachable learner fails
        immediately with 409 `learner-behind`, and `detail` gives the reason. Promoting a voter has no effect.
      x-curl: |
        curl -X POST 'localhost:2379/v1/cluster/members/n1/promote?wait=60s'   # → 200 {"id":…"role":"voter"…
      parameters:
        - name: wait
          in: query
          description: How long the learner may take to catch up; at most 600s.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 60s
        - name: max_lag
          in: query
          description: The maximum number of log entries that the learner may be behind the leader.
          schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991, default: 1000 }
          example: 1000
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/MemberPromote' }
            examples:
              fields: { value: { wait: 60s } }
      responses:
        '200':
          description: The member is a voter.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Member' }
              examples:
                one: { value: { id: '0007a1c633f97b01', name: n1, role: voter, state: leader, peer_url: 'http://127.0.0.1:2380', client_url: 'http://127.0.0.1:2379', version: 0.1.0, applied_index: 12, match_index: 12, lag_entries: 0, last_contact_ms: 0, db_bytes: 67115008 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/MemberNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/MemberConflict' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/cluster/members/{id}/replace:
    parameters:
      - $ref: '#/components/parameters/MemberId'
      - $ref: '#/components/parameters/NameEncoding'
    post:
      operationId: memberReplace
      tags: [cluster]
      summary: Replace a voter
      description: |
        Adds the new member as a learner if necessary, waits for it to catch up, and swaps it with the old one in a
        single change, so the number of voters never drops. Call this with `prepare` first, start the new member with
        the command in `join`, and then call it again without `prepare`.

        Without a body, `name` or `peer_url`, the new member takes over the old one's name and addresses, which is
        useful after losing a disk. The old member must not be running, and is named `NAME-replaced` until the swap.

        The new member also takes the old one's place in its groups. If the old one is a group's only member, the
        response is 409 `member-holds-replica`. In a cluster with groups you can also replace a learner, whose successor
        stays one. The groups may still be `changing` when the response arrives.
      x-curl: |
        curl --json '{"name":"n5","peer_url":"http://10.0.0.5:2380","wait":"1s"}' localhost:2379/v1/cluster/members/n4/replace   # → 404 {…"code":"member-not-found"…
      parameters:
        - name: prepare
          in: query
          description: Only add the learner. The response has `replaces`, and `join` unless it has joined already.
          schema: { type: boolean, default: false }
        - name: name
          in: query
          description: Name of the member, unique in the cluster.
          schema: { type: string, minLength: 1, maxLength: 256 }
          example: n4
        - name: peer_url
          in: query
          description: The URL that other members use to reach this member.
          schema: { $ref: '#/components/schemas/MemberUrl' }
          example: 'http://10.0.0.4:2380'
        - name: client_url
          in: query
          description: The URL that clients use to reach this member.
          schema: { $ref: '#/components/schemas/MemberUrl' }
          example: 'http://10.0.0.4:2379'
        - name: wait
          in: query
          description: How long the learner may take to catch up; at most 600s.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 60s
        - name: max_lag
          in: query
          description: The maximum number of log entries that the learner may be behind the leader.
          schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991, default: 1000 }
          example: 1000
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/MemberReplace' }
            examples:
              fields: { value: { name: n5, peer_url: 'http://10.0.0.5:2380', wait: 60s } }
      responses:
        '200':
          description: The new member, which is now a voter.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Member' }
              examples:
                one: { value: { id: '0007a1c633f97b01', name: n1, role: voter, state: leader, peer_url: 'http://127.0.0.1:2380', client_url: 'http://127.0.0.1:2379', version: 0.1.0, applied_index: 12, match_index: 12, lag_entries: 0, last_contact_ms: 0, db_bytes: 67115008 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/MemberNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/MemberConflict' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/cluster/members/{id}/drain:
    parameters:
      - $ref: '#/components/parameters/MemberId'
      - $ref: '#/components/parameters/NameEncoding'
    post:
      operationId: memberDrain
      tags: [cluster]
      summary: Drain a member
      description: |
        Has autopilot hand the member's vote, replicas and leaders over to the others. It responds at once. The drain is
        complete when `GET /v1/autopilot` shows the member as `drained`. It is safe to repeat this request.
      x-curl: |
        curl -X POST localhost:2379/v1/cluster/members/n1/drain   # → 409 {…"code":"cannot-drain"…
      parameters:
        - name: remove
          in: query
          description: Also remove the member from the cluster once it is drained and has stopped.
          schema: { type: boolean, default: false }
          example: true
        - name: force
          in: query
          description: Drain the member even if fewer than three others remain.
          schema: { type: boolean, default: false }
          example: true
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/MemberDrain' }
            examples:
              fields: { value: { remove: true } }
      responses:
        '200':
          description: The drain has begun.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Autopilot' }
              examples:
                one: { value: { state: 'on', voters: 5, groups: 1, replicas: 3, dead_after_ms: 600000, stable_after_ms: 60000, bandwidth: 67108864, waiting: [], members: [{ id: '0007a1c633f97b01', name: n1, zone: null, role: voter, health: stable, drain: null, groups: [1], leads: [0, 1] }], managed_groups: [1], steps: [{ time: '2026-12-29T08:15:00.000Z', action: add-group, text: add Raft group 1 on n1, reason: 'autopilot manages too few groups (current: 0, target: 1)' }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/MemberNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/DrainConflict' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
    delete:
      operationId: memberDrainCancel
      tags: [cluster]
      summary: Cancel a member's drain
      description: |
        Lets the member get its share again. It has no effect on a member that is not being drained.
      x-curl: |
        curl -X DELETE localhost:2379/v1/cluster/members/n1/drain   # → 200 {"state":"off"…
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The member is not being drained.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Autopilot' }
              examples:
                one: { value: { state: 'on', voters: 5, groups: 1, replicas: 3, dead_after_ms: 600000, stable_after_ms: 60000, bandwidth: 67108864, waiting: [], members: [{ id: '0007a1c633f97b01', name: n1, zone: null, role: voter, health: stable, drain: null, groups: [1], leads: [0, 1] }], managed_groups: [1], steps: [{ time: '2026-12-29T08:15:00.000Z', action: add-group, text: add Raft group 1 on n1, reason: 'autopilot manages too few groups (current: 0, target: 1)' }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/MemberNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/cluster/leader:
    post:
      operationId: leaderMove
      tags: [cluster]
      summary: Transfer leadership
      description: |
        Transfers leadership to the voter that you name, or to the most up-to-date one. Requests that arrive during the
        transfer wait briefly. If the voter does not take over within an election timeout, the leader stays the same and
        the response is 504 `timeout`.
      x-curl: |
        curl -X POST 'localhost:2379/v1/cluster/leader?to=n1'   # → 200 {"leader":"n1"}
      parameters:
        - name: to
          in: query
          description: The name or id of the new leader. The default is the most up-to-date voter.
          schema: { type: string, minLength: 1 }
          example: n1
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/LeaderMove' }
            examples:
              fields: { value: { to: n1 } }
      responses:
        '200':
          description: Leadership was transferred.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/LeaderMoved' }
              examples:
                one: { value: { leader: n1 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/MemberNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/MemberConflict' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }

  /v1/autopilot:
    get:
      operationId: autopilotGet
      tags: [cluster]
      summary: Get autopilot's settings, plan and latest steps
      description: |
        The leader of group 0 answers. While autopilot is off or paused, `next` is the step that it would take.
      x-curl: |
        curl localhost:2379/v1/autopilot   # → 200 {"state":"off"…
      parameters:
        - $ref: '#/components/parameters/UserNamespace'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: Autopilot's status.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Autopilot' }
              examples:
                one: { value: { state: 'on', voters: 5, groups: 1, replicas: 3, dead_after_ms: 600000, stable_after_ms: 60000, bandwidth: 67108864, waiting: [], members: [{ id: '0007a1c633f97b01', name: n1, zone: null, role: voter, health: stable, drain: null, groups: [1], leads: [0, 1] }], managed_groups: [1], steps: [{ time: '2026-12-29T08:15:00.000Z', action: add-group, text: add Raft group 1 on n1, reason: 'autopilot manages too few groups (current: 0, target: 1)' }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
    patch:
      operationId: autopilotPatch
      tags: [cluster]
      summary: Turn autopilot on or off, pause it, or change its settings
      description: |
        Fields that you leave out keep their values.
      x-curl: |
        curl -X PATCH --json '{"dead_after":"30m"}' localhost:2379/v1/autopilot   # → 200 {"state":"off"…"dead_after_ms":1800000…
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/AutopilotPatch' }
            examples:
              fields: { value: { state: 'on', groups: 12, dead_after: 30m } }
      responses:
        '200':
          description: The settings were changed.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Autopilot' }
              examples:
                one: { value: { state: 'on', voters: 5, groups: 1, replicas: 3, dead_after_ms: 600000, stable_after_ms: 60000, bandwidth: 67108864, waiting: [], members: [{ id: '0007a1c633f97b01', name: n1, zone: null, role: voter, health: stable, drain: null, groups: [1], leads: [0, 1] }], managed_groups: [1], steps: [{ time: '2026-12-29T08:15:00.000Z', action: add-group, text: add Raft group 1 on n1, reason: 'autopilot manages too few groups (current: 0, target: 1)' }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/groups:
    get:
      operationId: groupList
      tags: [groups]
      summary: List groups
      description: |
        Returns this member's view of the groups and their replicas. It responds even if there is no leader.
      x-curl: |
        curl localhost:2379/v1/groups   # → 200 {"groups":[{"id":0,"state":"ready"…
      parameters:
        - $ref: '#/components/parameters/UserNamespace'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The groups, starting with group 0.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/GroupList' }
              examples:
                one: { value: { groups: [{ id: 0, state: ready, leader: n1, namespaces: 1, members: [n1], replicas: [{ id: '0007a1c633f97b01', member: n1, role: voter, state: leader, applied_index: 12 }] }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
    post:
      operationId: groupAdd
      tags: [groups]
      summary: Add a group
      description: |
        Starts a new Raft group on the members that you name, and responds once it is ready or `wait` is over. Check
        `state`: a group that is still `forming` continues by itself. Each request adds another group, so list the
        groups before you retry one. A group cannot be removed.

        Once a group has formed, new namespaces go to the groups above 0 unless they name a group. **Backups of the
        whole cluster do not contain those namespaces.** Download each one with `/v1/snapshot?ns=NAME`.

        A cluster has at most 64 groups, and a member is in at most 8 besides group 0.
      x-curl: |
        curl --json '{"members":["n4","n5","n6"]}' localhost:2379/v1/groups   # → 404 {…"code":"member-not-found"…
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/GroupPlacement' }
            examples:
              fields: { value: { members: [n4, n5, n6], wait: 30s } }
      responses:
        '201':
          description: The group was added. It is `ready`, or still `forming`.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            Location: { $ref: '#/components/headers/GroupLocation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Group' }
              examples:
                one: { value: { id: 1, state: ready, leader: n4, namespaces: 0, members: [n4], replicas: [{ id: '0020000000000001', member: n4, role: voter, state: leader, applied_index: 12 }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/MemberNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/groups/{id}:
    parameters:
      - $ref: '#/components/parameters/GroupId'
    get:
      operationId: groupGet
      tags: [groups]
      summary: Get a group
      description: |
        Returns this member's view of the group and its replicas.
      x-curl: |
        curl localhost:2379/v1/groups/0   # → 200 {"id":0,"state":"ready"…
      parameters:
        - $ref: '#/components/parameters/UserNamespace'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The group.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Group' }
              examples:
                one: { value: { id: 1, state: ready, leader: n4, namespaces: 0, members: [n4], replicas: [{ id: '0020000000000001', member: n4, role: voter, state: leader, applied_index: 12 }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/GroupNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
    patch:
      operationId: groupPatch
      tags: [groups]
      summary: Change a group's members
      description: |
        Moves the group to the members that you name, and responds once it is ready or `wait` is over. Check `state`: a
        group that is not `ready` yet continues by itself. The group keeps serving during the change. Group 0 runs on
        all members, and cannot be changed here.
      x-curl: |
        curl -X PATCH --json '{"members":["n1"]}' localhost:2379/v1/groups/2   # → 404 {…"code":"group-not-found"…
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/GroupPlacement' }
            examples:
              fields: { value: { members: [n4, n5, n7], wait: 30s } }
      responses:
        '200':
          description: The change was accepted. It is complete if the group is `ready`.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Group' }
              examples:
                one: { value: { id: 1, state: ready, leader: n4, namespaces: 0, members: [n4], replicas: [{ id: '0020000000000001', member: n4, role: voter, state: leader, applied_index: 12 }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/GroupOrMemberNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
    delete:
      operationId: groupDelete
      tags: [groups]
      summary: Remove a group
      description: |
        Removes a group that has no namespaces. Its members delete their replicas, and its id is not used again.
      x-curl: |
        curl -X DELETE localhost:2379/v1/groups/2   # → 404 {…"code":"group-not-found"…
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The group was removed.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/DeleteResult' }
              examples:
                one: { value: { deleted: 1, revision: 21 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/GroupNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/groups/{id}/leader:
    parameters:
      - $ref: '#/components/parameters/GroupId'
    post:
      operationId: groupLeaderMove
      tags: [groups]
      summary: Transfer a group's leadership
      description: |
        Transfers the group's leadership to the member that you name, which must have a voting replica of the group.
        For group 0, this is the same as `/v1/cluster/leader`.
      x-curl: |
        curl -X POST 'localhost:2379/v1/groups/0/leader?to=n1'   # → 200 {"leader":"n1"}
      parameters:
        - name: to
          in: query
          description: The name or id of the member that should lead. The default is the most up-to-date voter.
          schema: { type: string, minLength: 1 }
          example: n1
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/LeaderMove' }
            examples:
              fields: { value: { to: n1 } }
      responses:
        '200':
          description: Leadership was transferred.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/LeaderMoved' }
              examples:
                one: { value: { leader: n1 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/GroupOrMemberNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/MemberConflict' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/auth:
    get:
      operationId: authGet
      tags: [users]
      summary: Check whether authentication is on
      description: |
        While authentication is off, every request has full access.
      x-curl: |
        curl localhost:2379/v1/auth   # → 200 {"enabled":false}
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: Whether authentication is on.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/AuthState' }
              examples:
                one: { value: { enabled: false } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    put:
      operationId: authPut
      tags: [users]
      summary: Turn authentication on or off
      description: |
        Turning authentication on requires a user `root` with the role `root`. That user must have a password, or this
        request must present its certificate.
      x-curl: |
        curl -X PUT --json '{"enabled":true}' localhost:2379/v1/auth   # → 409 {…"code":"root-needed"…
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/AuthState' }
            examples:
              one: { value: { enabled: true } }
      responses:
        '200':
          description: Authentication is now on or off, as requested.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/AuthState' }
              examples:
                one: { value: { enabled: true } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/RootNeeded' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/auth/login:
    get:
      operationId: authWays
      tags: [users]
      summary: List login methods
      description: |
        You can log in with a password if authentication is on. If the cluster has an identity provider, you can also
        use a token from it, and the response names the issuer and client.
      x-curl: |
        curl localhost:2379/v1/auth/login   # → 200 {"password":false,"oidc":null}
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The available login methods.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/LoginWays' }
              examples:
                one: { value: { password: true, oidc: { issuer: 'https://id.example.com', client_id: tenure } } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
    post:
      operationId: authLogin
      tags: [users]
      summary: Log in with a password
      description: |
        Returns a token that is valid until `expires_at`, or longer if it is still in use then. With `cookie`, a browser
        stores the token where scripts cannot read it.
      x-curl: |
        curl --json '{"user":"ann","password":"s3cret"}' localhost:2379/v1/auth/login   # → 409 {…"code":"auth-off"…
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Login' }
            examples:
              one: { value: { user: ann, password: s3cret, ttl: 12h } }
      responses:
        '200':
          description: "The token. Send it as `Authorization: Bearer <token>`."
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            Set-Cookie:
              description: With `cookie`, the token for a browser.
              schema: { type: string }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/LoginResult' }
              examples:
                one: { value: { token: m3JXlq0yv0pZ, expires_at: '2026-01-01T20:00:00.000Z' } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/AuthOff' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/auth/oidc:
    post:
      operationId: authOidc
      tags: [users]
      summary: Log in with the identity provider
      description: |
        The member runs the provider's device flow for you. Send `{}`, and show `verification_uri` and `user_code` to
        the user. Then send `device_code` every `interval_ms`, to any member, until the response is no longer 202. After
        `slow-down`, wait five seconds longer each time. If the provider cannot be reached, the response is 503
        `not-ready`.
      x-curl: |
        curl --json '{}' localhost:2379/v1/auth/oidc   # → 409 {…"code":"auth-off"…
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/OidcLogin' }
            examples:
              one: { value: { device_code: GmRhmhcxhwAz, cookie: true } }
      responses:
        '200':
          description: "The provider's token. Send it as `Authorization: Bearer <token>`."
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            Set-Cookie:
              description: With `cookie`, the token for a browser.
              schema: { type: string }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/LoginResult' }
              examples:
                one: { value: { token: eyJhbGciOi, expires_at: '2026-01-01T20:00:00.000Z' } }
        '202':
          description: The user has not confirmed yet.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/OidcChallenge' }
              examples:
                one: { value: { state: pending, device_code: GmRhmhcxhwAz, user_code: WDJB-MJHT, verification_uri: 'https://id.example.com/device', interval_ms: 5000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/AuthOff' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
  /v1/auth/logout:
    post:
      operationId: authLogout
      tags: [users]
      summary: Log out
      description: |
        Revokes the login token that was sent with this request. A named token, a signed token, a password and a
        certificate stay valid, and `ended` is then false. To revoke a named token, use `DELETE /v1/tokens/{id}`.
      x-curl: |
        curl -X POST localhost:2379/v1/auth/logout   # → 200 {"ended":false}
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: Whether a token was revoked.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            Set-Cookie:
              description: Clears the browser's token.
              schema: { type: string }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/LogoutResult' }
              examples:
                one: { value: { ended: true } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/auth/whoami:
    get:
      operationId: authWhoami
      tags: [users]
      summary: Get the current user
      description: |
        Returns the user that you are logged in as. There is no user while authentication is off. With
        `consistency=stale`, a member without a quorum answers too.
      x-curl: |
        curl localhost:2379/v1/auth/whoami   # → 200 {"user":null,"roles":[],"via":null,"namespace":"default",…}
      parameters:
        - name: cookie
          in: query
          description: Also store this request's token in a browser cookie that scripts cannot read.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The user, their roles and how they authenticated.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Whoami' }
              examples:
                one: { value: { user: ann, roles: [app], via: token, namespace: default } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
  /v1/auth/check:
    post:
      operationId: authCheck
      tags: [users]
      summary: Check a permission
      description: |
        Checks whether you may perform an action. An administrator can check any user. Specify the action and its target
        as in a role's rule.
      x-curl: |
        curl --json '{"action":"read","prefix":"app/"}' localhost:2379/v1/auth/check   # → 200 {"allowed":true,"because":"authentication is off"}
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/AuthCheck' }
            examples:
              one: { value: { action: read, prefix: app/, user: ann } }
      responses:
        '200':
          description: Whether the action is allowed, and why.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Verdict' }
              examples:
                one: { value: { allowed: true, because: allowed by the role app } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/UserNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
  /v1/auth/who:
    post:
      operationId: authWho
      tags: [users]
      summary: List who has a permission
      description: |
        Lists the roles that grant all or part of a permission, with their users and the identity provider's claims.
        Requires root, except that `on-call` and `operator` may ask about `operate`. Name the action and its target as
        for `authCheck`, without `user`.
      x-curl: |
        curl --json '{"action":"read","prefix":"payroll/"}' localhost:2379/v1/auth/who   # → 200 {"grants":[…
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/AuthCheck' }
            examples:
              one: { value: { action: read, prefix: payroll/ } }
      responses:
        '200':
          description: The roles, by name.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/GrantList' }
              examples:
                one: { value: { grants: [{ role: hr, namespace: default, covers: all, users: [ann], oidc_claims: ['groups=hr'] }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
  /v1/users:
    get:
      operationId: userList
      tags: [users]
      summary: List users
      description: |
        Lists all users with their roles.
      x-curl: |
        curl localhost:2379/v1/users   # → 200 {"users":[]}
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The users.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/UserList' }
              examples:
                one: { value: { users: [{ name: ann, roles: [app], has_password: true }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    post:
      operationId: userAdd
      tags: [users]
      summary: Create a user
      description: |
        A user without a password authenticates with a certificate issued to their name, or with a named token. You can
        assign the roles that you created with `/v1/roles` and the built-in roles `root`, `reader`, `backup`, `on-call`
        and `operator` (which is effectively root). An empty password is rejected: for a user without one, leave the
        field out. A name that looks like an existing one is rejected.
      x-curl: |
        curl --json '{"name":"ann","password":"s3cret","roles":["reader"]}' localhost:2379/v1/users   # → 201 {"name":"ann",…
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/UserAdd' }
            examples:
              one: { value: { name: ann, password: s3cret, roles: [app] } }
      responses:
        '200': { $ref: '#/components/responses/DryRunOnly' }
        '201':
          description: The user was created.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            Location: { $ref: '#/components/headers/AccountLocation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/User' }
              examples:
                one: { value: { name: ann, roles: [app], has_password: true } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/UserOrRoleNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/AccountExists' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
  /v1/users/{name}:
    parameters:
      - name: name
        in: path
        required: true
        description: The user's name.
        schema: { type: string, minLength: 1 }
        example: ann
      - $ref: '#/components/parameters/NameEncoding'
    get:
      operationId: userGet
      tags: [users]
      summary: Get a user
      description: |
        Administrators can read any user. Other users can read only themselves.
      x-curl: |
        curl localhost:2379/v1/users/ann   # → 200 {"name":"ann","roles":["reader"],"has_password":true}
      parameters:
        - name: details
          in: query
          description: Add the user's `rules` and `holdings`.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The user.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/User' }
              examples:
                one: { value: { name: ann, roles: [app], has_password: true } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/UserNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    patch:
      operationId: userPatch
      tags: [users]
      summary: Change a user's password or roles
      description: |
        Applies both changes atomically. `roles` replaces the user's roles. A new password revokes all of the user's
        tokens. Any user can change their own password, either by passing `current_password` or by authenticating the
        request with it. An empty password is rejected. To remove a password, send `no_password`.
      x-curl: |
        curl -X PATCH --json '{"roles":["reader","backup"]}' localhost:2379/v1/users/ann   # → 200
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/UserPatch' }
            examples:
              one: { value: { roles: [app] } }
      responses:
        '200':
          description: The updated user.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/User' }
              examples:
                one: { value: { name: ann, roles: [app], has_password: true } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/UserOrRoleNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/RootNeeded' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    delete:
      operationId: userDelete
      tags: [users]
      summary: Delete a user
      description: |
        Also revokes the user's tokens. Leases and claims last until they expire. `holdings` lists all of these.
      x-curl: |
        curl -X DELETE localhost:2379/v1/users/ann   # → 200 {"deleted":1,…
      parameters:
        - name: all
          in: query
          description: |
            Also revoke the user's leases, with their keys and claims. This also works after the user was deleted.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The deletion succeeded.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/DeleteResult' }
              examples:
                one: { value: { deleted: 1, revision: 21 } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/UserNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '409': { $ref: '#/components/responses/RootNeeded' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/roles:
    get:
      operationId: roleList
      tags: [users]
      summary: List roles
      description: |
        Lists all roles, including the built-in ones.
      x-curl: |
        curl localhost:2379/v1/roles   # → 200 {"roles":[…
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The roles and their rules.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/RoleList' }
              examples:
                one: { value: { roles: [{ name: app, rules: [{ actions: [read, write], prefix: app/ }, { actions: [lock], locks: 'deploy*' }], builtin: false }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    post:
      operationId: roleAdd
      tags: [users]
      summary: Create a role
      description: |
        Each rule grants an action on keys, or on locks, semaphores or elections by name. In those names, a trailing `*`
        matches any suffix.
      x-curl: |
        curl --json '{"name":"app","rules":[{"actions":["read","write"],"prefix":"app/"},{"actions":["lock"],"locks":"deploy*"}]}' localhost:2379/v1/roles   # → 201 {"name":"app",…
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/RoleAdd' }
            examples:
              one: { value: { name: app, rules: [{ actions: [read, write], prefix: app/ }] } }
      responses:
        '200': { $ref: '#/components/responses/DryRunOnly' }
        '201':
          description: The role was created.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            Location: { $ref: '#/components/headers/AccountLocation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Role' }
              examples:
                one: { value: { name: app, rules: [{ actions: [read, write], prefix: app/ }, { actions: [lock], locks: 'deploy*' }], builtin: false } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/AccountExists' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
  /v1/roles/{name}:
    parameters:
      - name: name
        in: path
        required: true
        description: The role's name.
        schema: { type: string, minLength: 1 }
        example: app
      - $ref: '#/components/parameters/NameEncoding'
    get:
      operationId: roleGet
      tags: [users]
      summary: Get a role
      description: |
        Administrators can read any role. Other users can read the roles that they have.
      x-curl: |
        curl localhost:2379/v1/roles/app   # → 200 {"name":"app","rules":[{"actions":["lock"],"locks":"deploy*"},{"actions":["read","write"],"prefix":"app/"}],"builtin":false}
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The role.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Role' }
              examples:
                one: { value: { name: app, rules: [{ actions: [read, write], prefix: app/ }, { actions: [lock], locks: 'deploy*' }], builtin: false } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/RoleNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    put:
      operationId: rolePut
      tags: [users]
      summary: Create a role or replace its rules
      description: |
        The new permissions apply to the role's users immediately. Open streams lose access to anything that is no
        longer permitted. A request without `rules` is rejected if the role has some. To remove them all, send
        `"rules": []`.
      x-curl: |
        curl -X PUT --json '{"rules":[{"actions":["read"],"prefix":"app/"}]}' localhost:2379/v1/roles/app   # → 200
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/RolePut' }
            examples:
              one: { value: { rules: [{ actions: [read, write], prefix: app/ }, { actions: [lock], locks: 'deploy*' }] } }
      responses:
        '200':
          description: The updated role.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Role' }
              examples:
                one: { value: { name: app, rules: [{ actions: [read, write], prefix: app/ }, { actions: [lock], locks: 'deploy*' }], builtin: false } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '201':
          description: The role was created.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Role' }
              examples:
                one: { value: { name: app, rules: [{ actions: [read, write], prefix: app/ }, { actions: [lock], locks: 'deploy*' }], builtin: false } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/AccountExists' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    patch:
      operationId: rolePatch
      tags: [users]
      summary: Grant or revoke permissions, or rename a role
      description: |
        Applies all changes atomically. To revoke a permission, specify it exactly as it was granted, or the response is
        400. A renamed role keeps its users, but rules in `oidc-roles` are not changed.
      x-curl: |
        curl -X PATCH --json '{"grant":[{"actions":["take"],"locks":"deploy"}]}' localhost:2379/v1/roles/app   # → 200
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/RolePatch' }
            examples:
              one: { value: { grant: [{ actions: [take], locks: deploy }] } }
      responses:
        '200':
          description: The updated role.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Role' }
              examples:
                one: { value: { name: app, rules: [{ actions: [take], locks: deploy }], builtin: false } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/RoleNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/AccountExists' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    delete:
      operationId: roleDelete
      tags: [users]
      summary: Delete a role
      description: |
        Also removes the role from its users and guests.
      x-curl: |
        curl -X DELETE localhost:2379/v1/roles/app   # → 200 {"deleted":1,…
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The deletion succeeded.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/DeleteResult' }
              examples:
                one: { value: { deleted: 1, revision: 21 } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/RoleNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '409': { $ref: '#/components/responses/AccountExists' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/guests:
    get:
      operationId: guestList
      tags: [users]
      summary: List guests
      description: |
        A guest is a user of the cluster who has roles in a namespace. `default` has none, so the request must name another
        namespace.
      x-curl: |
        curl 'localhost:2379/v1/guests?ns=nowhere'   # → 404 {…"code":"namespace-not-found"…
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The guests.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/GuestList' }
              examples:
                one: { value: { guests: [{ name: ann, roles: [reader] }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
  /v1/guests/{name}:
    parameters:
      - name: name
        in: path
        required: true
        description: The name of the cluster's user.
        schema: { type: string, minLength: 1 }
        example: ann
      - $ref: '#/components/parameters/NameEncoding'
    get:
      operationId: guestGet
      tags: [users]
      summary: Get a guest
      description: |
        Returns a guest's roles in the namespace, and what they allow.
      x-curl: |
        curl 'localhost:2379/v1/guests/ann?ns=nowhere'   # → 404 {…"code":"namespace-not-found"…
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The guest.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Guest' }
              examples:
                one: { value: { name: ann, roles: [reader], rules: [{ actions: [read], all: true }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/UserNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    put:
      operationId: guestPut
      tags: [users]
      summary: Give a user of the cluster roles in a namespace
      description: |
        Replaces the roles that the user has in the namespace. The change is in effect on every member when it is answered.
      x-curl: |
        curl -X PUT --json '{"roles":["reader"]}' 'localhost:2379/v1/guests/ann?ns=nowhere'   # → 404 {…"code":"namespace-not-found"…
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/GuestPut' }
            examples:
              one: { value: { roles: [reader] } }
      responses:
        '200':
          description: The guest.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Guest' }
              examples:
                one: { value: { name: ann, roles: [reader] } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/UserOrRoleNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
    delete:
      operationId: guestDelete
      tags: [users]
      summary: Remove a guest
      description: |
        Takes away all of the user's roles in the namespace. The account stays. Leases and claims that the guest holds there
        last until they expire. `holdings` lists them.
      x-curl: |
        curl -X DELETE 'localhost:2379/v1/guests/ann?ns=nowhere'   # → 404 {…"code":"namespace-not-found"…
      parameters:
        - name: all
          in: query
          description: |
            Also revoke the guest's leases, with their keys and claims. This also works after the guest was removed.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The deletion succeeded.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/DeleteResult' }
              examples:
                one: { value: { deleted: 1, revision: 21 } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/UserNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/tokens:
    get:
      operationId: tokenList
      tags: [users]
      summary: List named tokens
      description: |
        `last_used_at` is accurate to within an hour.
      x-curl: |
        curl localhost:2379/v1/tokens   # → 200 {"tokens":[]}
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The tokens, without their secrets.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/NamedTokenList' }
              examples:
                one: { value: { tokens: [{ id: 3f9a5b0c1d2e4f60, name: ci, user: ci, created_at: '2026-01-01T08:00:00.000Z', expires_at: '2026-04-01T08:00:00.000Z', last_used_at: null }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    post:
      operationId: tokenAdd
      tags: [users]
      summary: Create a token for a program
      description: |
        The token authenticates as `user`. With `roles` instead, it authenticates as a new user named after the token.
        It is valid until its `ttl` expires, it is revoked, or the user's password changes. The secret appears only in
        this response.
      x-curl: |
        curl --json '{"name":"ci","roles":["reader"],"ttl":"90d"}' localhost:2379/v1/tokens   # → 201 {…"token":"tnr_…
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/NamedTokenAdd' }
            examples:
              one: { value: { name: ci, roles: [reader], ttl: 90d } }
      responses:
        '200': { $ref: '#/components/responses/DryRunOnly' }
        '201':
          description: "The token. Send it as `Authorization: Bearer <token>`."
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            Location: { $ref: '#/components/headers/AccountLocation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/NamedTokenAdded' }
              examples:
                one: { value: { id: 3f9a5b0c1d2e4f60, name: ci, user: ci, created_at: '2026-01-01T08:00:00.000Z', expires_at: '2026-04-01T08:00:00.000Z', last_used_at: null, token: tnr_m3JXlq0yv0pZ } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/UserOrRoleNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/AccountExists' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
  /v1/tokens/{id}:
    parameters:
      - name: id
        in: path
        required: true
        description: |
          The token's id, as the token list and the audit log show it. It is the first 16 hex digits of the SHA-256 of the
          token's text.
        schema: { type: string, minLength: 1 }
        example: 3f9a5b0c1d2e4f60
    delete:
      operationId: tokenDelete
      tags: [users]
      summary: Revoke a token
      description: |
        Revokes a named token or a login token. Takes effect immediately on every member.
      x-curl: |
        curl -X DELETE localhost:2379/v1/tokens/3f9a5b0c1d2e4f60   # → 404 {…"code":"token-not-found"…
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The token was revoked.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/DeleteResult' }
              examples:
                one: { value: { deleted: 1, revision: 21 } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/TokenNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }

  /v1/namespaces:
    get:
      operationId: namespaceList
      tags: [namespaces]
      summary: List namespaces
      description: |
        Lists all namespaces with their usage and limits.
      x-curl: |
        curl localhost:2379/v1/namespaces   # → 200 {"namespaces":[{"name":"default"…
      parameters:
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The namespaces, always including `default`.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/NamespaceList' }
              examples:
                one: { value: { namespaces: [{ name: team-a, revision: 21, compacted_revision: 0, keys: 12, bytes: 1630, leases: 1, max_keys: 1000, max_bytes: 2147483648, max_leases: null, max_history: 7d, max_requests: 500, max_watches: null, hosts: [etcd.team-a.example], group: 0 }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    post:
      operationId: namespaceAdd
      tags: [namespaces]
      summary: Create a namespace
      description: |
        A new namespace is empty and at revision 1.

        The namespace is stored in `group` until you move it. After 504 `outcome-unknown`, the cluster may still
        finish creating it.
      x-curl: |
        curl --json '{"name":"team-a","max_keys":1000}' localhost:2379/v1/namespaces   # → 201 {"name":"team-a"…
        curl -X PUT -d v 'localhost:2379/v1/kv/app/x?ns=team-a'   # → 201
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/NamespaceAdd' }
            examples:
              one: { value: { name: team-a, max_keys: 1000, max_history: 7d, hosts: [etcd.team-a.example] } }
      responses:
        '200': { $ref: '#/components/responses/DryRunOnly' }
        '201':
          description: The namespace was created.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            Location: { $ref: '#/components/headers/AccountLocation' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Namespace' }
              examples:
                one: { value: { name: team-a, revision: 21, compacted_revision: 0, keys: 12, bytes: 1630, leases: 1, max_keys: 1000, max_bytes: 2147483648, max_leases: null, max_history: 7d, max_requests: 500, max_watches: null, hosts: [etcd.team-a.example], group: 0, members: [{ name: n1, client_url: 'http://127.0.0.1:2379' }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/NamespaceExists' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }
  /v1/namespaces/{name}:
    parameters:
      - name: name
        in: path
        required: true
        description: The namespace's name.
        schema: { $ref: '#/components/schemas/NamespaceName' }
        example: default
    get:
      operationId: namespaceGet
      tags: [namespaces]
      summary: Get a namespace
      description: |
        Returns the namespace's usage and limits.
      x-curl: |
        curl localhost:2379/v1/namespaces/default   # → 200 {"name":"default"…
      parameters:
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The namespace.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Namespace' }
              examples:
                one: { value: { name: team-a, revision: 21, compacted_revision: 0, keys: 12, bytes: 1630, leases: 1, max_keys: 1000, max_bytes: 2147483648, max_leases: null, max_history: 7d, max_requests: 500, max_watches: null, hosts: [etcd.team-a.example], group: 0, members: [{ name: n1, client_url: 'http://127.0.0.1:2379' }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
    patch:
      operationId: namespacePatch
      tags: [namespaces]
      summary: Change a namespace's limits
      description: |
        Setting a limit below current usage deletes nothing, but writes that would increase usage are rejected.
      x-curl: |
        curl -X PATCH --json '{"max_keys":null}' localhost:2379/v1/namespaces/team-a   # → 200 {"name":"team-a"…
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/NamespaceLimits' }
            examples:
              one: { value: { max_keys: null, max_leases: 100 } }
      responses:
        '200':
          description: The updated namespace.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Namespace' }
              examples:
                one: { value: { name: team-a, revision: 21, compacted_revision: 0, keys: 12, bytes: 1630, leases: 1, max_keys: 1000, max_bytes: 2147483648, max_leases: null, max_history: 7d, max_requests: 500, max_watches: null, hosts: [etcd.team-a.example], group: 0, members: [{ name: n1, client_url: 'http://127.0.0.1:2379' }] } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
    delete:
      operationId: namespaceDelete
      tags: [namespaces]
      summary: Delete a namespace
      description: |
        Permanently deletes the namespace with all its data and tokens. It becomes unreadable immediately, and its disk
        space is freed gradually.
      x-curl: |
        curl -X DELETE 'localhost:2379/v1/namespaces/team-a?confirm=team-a'   # → 200 {"deleted":1,…
      parameters:
        - name: confirm
          in: query
          description: Repeat the namespace's name to confirm. Without it, the response only says what would be lost.
          schema: { type: string }
          example: team-a
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The deletion succeeded.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/DeleteResult' }
              examples:
                one: { value: { deleted: 1, revision: 21 } }
            application/vnd.tenure.dry-run+json:
              schema: { $ref: '#/components/schemas/DryRun' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
  /v1/namespaces/{name}/move:
    parameters:
      - name: name
        in: path
        required: true
        description: The namespace's name.
        schema: { $ref: '#/components/schemas/NamespaceName' }
        example: team-a
    post:
      operationId: namespaceMove
      tags: [namespaces]
      summary: Move a namespace to another group
      description: |
        Moves the namespace with its revisions, history, leases, locks, users and idempotency keys, and responds once
        `group` serves it. Its requests wait while its data is copied. One namespace moves at a time.

        The cluster finishes or undoes a move by itself, even if you disconnect. It is safe to repeat this request: it
        waits for the same move, and does nothing if the namespace is in `group` already.
      x-curl: |
        curl --json '{"group":0}' localhost:2379/v1/namespaces/nowhere/move   # → 404 {…"code":"namespace-not-found"…
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: '#/components/schemas/MoveRequest' }
            examples:
              fields: { value: { group: 2, max_pause: 30s } }
      responses:
        '200':
          description: The namespace is in the group.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Namespace' }
              examples:
                one: { value: { name: team-a, revision: 21, compacted_revision: 0, keys: 12, bytes: 1630, leases: 1, max_keys: null, max_bytes: 2147483648, max_leases: null, max_history: null, max_requests: null, max_watches: null, hosts: [], group: 2, members: [{ name: n4, client_url: 'http://10.0.0.4:2379' }] } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '409': { $ref: '#/components/responses/MoveConflict' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }

  /v1/status:
    get:
      operationId: statusGet
      tags: [maintenance]
      summary: Get this member's status
      description: |
        Returns the status of the member that receives the request. Needs no leader. In a namespace, revisions and
        counts refer to that namespace. A member that has not caught up, and so cannot check credentials, answers
        anybody who names no namespace.
      x-curl: |
        curl 'localhost:2379/v1/status?pretty'   # → 200
      parameters:
        - name: vitals
          in: query
          description: Also return `vitals`. This has no effect in a namespace other than `default`.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/UserNamespace'
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The status.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Status' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/top:
    get:
      operationId: topGet
      tags: [maintenance]
      summary: Sample this member's current requests
      description: |
        Counts requests for a period. Returns the operations and their latencies, the busiest keys, prefixes and
        clients, and the watches whose readers are falling behind. It covers only this member, and counting runs only
        during a call. The counts use a fixed amount of memory, and each reports its accuracy. The response contains
        keys, so it requires the role `root` when authentication is on. Needs no leader.
      x-curl: |
        curl 'localhost:2379/v1/top?for=100ms'   # → 200 {"member":…
        curl 'localhost:2379/v1/top?for=100ms&sizes'   # → 200
        curl 'localhost:2379/v1/top?for=1h'   # → 400
      parameters:
        - name: for
          in: query
          description: How long to count, from 10ms to 60s. The default is 2s.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 2s
        - name: sizes
          in: query
          description: |
            Also total the keys and bytes below each prefix. This runs in the background, and the response has the
            latest totals.
          schema: { type: boolean }
          example: true
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The counts for the period.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Top' }
              examples:
                busy:
                  value:
                    member: n1
                    for_ms: 2001
                    requests: 41
                    operations:
                      - { api: rest, operation: kvPut, requests: 40, failed: 0, latency_us: [[447, 31], [511, 9]] }
                      - { api: grpc, operation: Range, requests: 1, failed: 0, latency_us: [[95, 1]] }
                    keys: { missed_max: 0, items: [{ key: app/hits, requests: 41, excess: 0, writes: 40 }] }
                    prefixes: { missed_max: 0, items: [{ prefix: app/, requests: 41, excess: 0, writes: 40 }] }
                    clients: { missed_max: 0, items: [{ user: ann, address: 10.0.0.9, requests: 41, excess: 0, writes: 40 }] }
                    watches: [{ behind: 4711, from_history: true, address: 10.0.0.7, 'on': [{ prefix: app/ }] }]
                    sizes: [{ prefix: app/, keys: 3, bytes: 512 }]
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/doctor:
    get:
      operationId: doctorGet
      tags: [maintenance]
      summary: Diagnose cluster problems
      description: |
        Runs the checks of `tenure doctor`, and returns the same document as `tenure doctor -o json`. The member that
        you ask checks all members twice, a second apart, over the peer ports. It needs no leader and changes nothing.
        Findings quote settings, so with authentication on this requires the role `on-call`, `operator` or `root`.

        It does not test client addresses. A member that is cut off reports `no-quorum`, so confirm that with
        `tenure doctor`.
      x-curl: |
        curl localhost:2379/v1/doctor   # → 200 …"check":"single"…
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The findings. The status is 200 even if the cluster is not healthy.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/DoctorReport' }
              examples:
                one:
                  value:
                    cluster: '1fcde0157b60bbcc'
                    leader: n1
                    members: [{ name: n1, examined: true }]
                    healthy: true
                    findings:
                      - level: note
                        check: single
                        members: []
                        problem: 'the cluster has only one voting member, so it is unavailable whenever that member is down'
                        advice: add two members so that the cluster survives the loss of one
                        command: 'tenure member add NAME http://HOST:2380'
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/audit:
    get:
      operationId: auditList
      tags: [maintenance]
      summary: Get recent audit log lines from all members
      description: |
        Each member that runs with `audit-log` keeps its last 1,000 lines, at most 1 MiB, in memory until it restarts.
        Successful monitoring requests, such as this one, are only in the log itself. With authentication on, the cluster's
        root sees all lines. In a namespace other than `default`, its root sees the lines of that namespace. Needs no leader.
      x-curl: |
        curl 'localhost:2379/v1/audit?limit=20'   # → 200 {"members":[…"items":[…
        curl 'localhost:2379/v1/audit?limit=0'   # → 400
      parameters:
        - name: limit
          in: query
          description: The maximum number of lines to return.
          schema: { type: integer, minimum: 1, maximum: 1000, default: 200 }
          example: 20
        - $ref: '#/components/parameters/UserNamespace'
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The lines, newest first.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/AuditList' }
              examples:
                one:
                  value:
                    members: [{ name: n1, enabled: true }, { name: n2, problem: n2 did not answer within 2 s }]
                    items:
                      - { time: '2026-12-20T13:47:04.349Z', member: n1, user: ann, by: password, address: 10.0.0.9, api: rest, operation: kvDelete, 'on': [{ key: app/db/host }], revision: 812, result: done, status: '200' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/hash:
    get:
      operationId: hashGet
      tags: [maintenance]
      summary: Get a hash of this member's data
      description: |
        A hash over the current state of this member. Members that have applied the same log have the
        same hash.
      x-curl: |
        curl localhost:2379/v1/hash   # → 200 {"hash":"…","revision":…}
      parameters:
        - name: revision
          in: query
          description: |
            The revision that this member must be at. If the member is behind, the call waits. Only the newest state has
            a hash, so an older revision returns 400, or 410 if it is compacted. To compare members, leave this out and
            compare the responses that have the same `applied_index`.
          schema: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The hash.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Hash' }
              examples:
                hash:
                  value: { hash: 5f0c1d9a7be2484409f3f6c15f0c1d9a, revision: 21, compacted_revision: 0, applied_index: 30 }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '410': { $ref: '#/components/responses/Compacted' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/config:
    get:
      operationId: configGet
      tags: [maintenance]
      summary: Get the current settings
      description: Lists every setting of this member with its value and source. Secrets are masked.
      x-curl: |
        curl 'localhost:2379/v1/config?pretty'   # → 200
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The settings.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Config' }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/log-level:
    put:
      operationId: logLevelPut
      tags: [maintenance]
      summary: Change the log level
      description: |
        Changes this member's log level. With `for` (at most 24h), the level reverts automatically. Pass the fields as
        JSON or as query parameters.
      x-curl: |
        curl -X PUT 'localhost:2379/v1/log-level?level=debug&for=1s'   # → 200
      parameters:
        - name: level
          in: query
          description: The new log level.
          schema: { type: string, enum: [error, warn, info, debug, trace] }
          example: info
        - name: for
          in: query
          description: How long to keep the new level.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 1s
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        description: The fields, if they are not given as query parameters.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/LogLevel' }
            examples:
              second: { value: { level: info, for: 1s } }
      responses:
        '200':
          description: The level is in effect.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/LogLevelResult' }
              examples:
                set: { value: { level: info, previous: info, for_ms: 1000 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '413': { $ref: '#/components/responses/TooLarge' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }

  /v1/snapshot:
    get:
      operationId: snapshotGet
      tags: [maintenance]
      summary: Download a backup
      description: |
        Returns one file with all namespaces and their history. Each group is read at one moment, and the request fails
        with 503 if one of them has no leader. With `ns`, the file contains only that namespace, as a standalone store.
        The last 32 bytes are the SHA-256 of everything before them, so a truncated download can be detected. Writes
        continue during the download.
      x-curl: |
        curl -o "${TMPDIR:-/tmp}/backup.snap" localhost:2379/v1/snapshot   # → 200
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - name: skip_other_groups
          in: query
          description: Leave out the data of the namespaces that are not in group 0.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The backup.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Content-Disposition: { $ref: '#/components/headers/Content-Disposition' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/octet-stream:
              schema: { type: string, format: binary }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/restore:
    post:
      operationId: restore
      tags: [maintenance]
      summary: Replace all data with a backup
      description: |
        Replaces all data with the backup. With `ns`, replaces only that namespace, using the backup's only store or the
        one with the same name. A backup of this whole cluster must have that namespace. A majority of the voters
        test-load the backup before anything changes. Then all members switch to it at the same log position. A large
        backup can take minutes.

        Without `ns`, a backup is rejected with 400 if it has the data of a namespace that is now outside group 0:
        `tenure snapshot restore` sends each group its part.

        Accounts, tokens, guards, schemas, secret marks, maintenance, claims, keys on leases and instances with a TTL stay
        as they are. A plain key with a TTL of its own is data, and comes back. A namespace that has never been used gets
        the backup's accounts and leases, and so does a new cluster without data.

        Restores through different members may overlap. A member that is running one answers another with 429.

        The new revision is higher than both the store's and the backup's, and all older revisions are treated as
        compacted. Watches and comparisons that use an older revision get 410 (or a `reset`), so no client waits on
        history that no longer exists. Idempotency keys are dropped. Members and settings are kept.

        A restore that needs a further consent gets 412, and `parameter` names it. The backup of one namespace never
        replaces a cluster that has data.

        After 504 `outcome-unknown`, check `/v1/status`. If the revision has not increased, retry the request.
      x-curl: |
        curl -X POST -H 'Content-Type: application/octet-stream' --data-binary @/dev/null 'localhost:2379/v1/restore'   # → 412
        curl -X POST -H 'Content-Type: application/octet-stream' --data-binary 'no backup' 'localhost:2379/v1/restore?confirm=tenure'   # → 400
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - name: confirm
          in: query
          description: |
            The cluster's name or id from `/v1/cluster`, or the namespace's name. Nothing is restored without it.
            Another cluster's backup replaces data only if this is the id.
          schema: { type: string }
          example: tenure
        - name: with_accounts
          in: query
          description: |
            Also bring back the backup's users, roles and passwords, and revoke all tokens.
          schema: { type: boolean, default: false }
        - name: delete_namespaces
          in: query
          description: Let a backup from below feature level 9 delete the namespaces that it lacks.
          schema: { type: boolean, default: false }
        - name: without_auth
          in: query
          description: |
            Allow a restore that turns authentication off, or puts another cluster's protected data into an open one.
            Anyone whom the cluster serves then has full access. Without this parameter, such a restore is rejected with
            400. So is one that would lock out other hosts, because the member lacks `allow-open-access`.
          schema: { type: boolean, default: false }
        - name: keep_leases
          in: query
          description: |
            With `true`, the backup's keys on leases and its instances come back too, each with its full TTL, unless a
            running program has that name. With `false`, none of the backup's keys with a lease or a TTL comes back.
            Below feature level 10, a restore replaces the running ones, so it needs this parameter if there are any.
          schema: { type: boolean }
        - name: lost_namespace
          in: query
          description: |
            Restore only this namespace, whose group must be `lost`. It goes to group 0, and its revision jumps by
            1,000,000,000. `confirm` is the cluster's name or id.
          schema: { type: string }
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: { type: string, format: binary }
      responses:
        '200':
          description: The backup was restored on all reachable members.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema:
                type: object
                required: [revision]
                additionalProperties: false
                properties:
                  revision:
                    description: The store's new revision. Older revisions are compacted.
                    $ref: '#/components/schemas/Revision'
                  backup_time:
                    description: The time of the last write in the backup.
                    type: string
                    format: date-time
                  left_out:
                    description: The items in the backup that were not restored.
                    type: object
                    required: [leases, keys, claims]
                    additionalProperties: false
                    properties:
                      leases: { type: integer, minimum: 0 }
                      keys: { type: integer, minimum: 0, description: Keys with a lease or a TTL. }
                      claims: { type: integer, minimum: 0, description: 'Claims on locks, semaphores and elections.' }
                  restored_accounts:
                    description: The namespaces that got the backup's users and roles, and have no tokens.
                    type: array
                    items: { type: string }
                  kept_rules:
                    description: The guards and schemas that stay as they are, and differ from the backup's.
                    type: array
                    items:
                      type: object
                      required: [namespace, kind, prefix, change]
                      additionalProperties: false
                      properties:
                        namespace: { type: string }
                        kind: { type: string, enum: [guard, schema] }
                        prefix: { type: string }
                        change:
                          description: What has happened to the rule since the backup.
                          type: string
                          enum: [added, changed, removed]
                  missing_members:
                    description: Voters that did not receive the backup. They fetch it when they reconnect.
                    type: array
                    items: { type: string }
              examples:
                restored:
                  value:
                    revision: 90213
                    backup_time: '2026-12-18T09:14:59.000Z'
                    left_out: { leases: 0, keys: 0, claims: 1 }
                    restored_accounts: []
                    kept_rules: [{ namespace: default, kind: guard, prefix: app/, change: added }]
                    missing_members: []
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '408': { $ref: '#/components/responses/RequestTimeout' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '415': { $ref: '#/components/responses/UnsupportedMediaType' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/OutcomeUnknown' }
        '507': { $ref: '#/components/responses/StorageFull' }

  /v1/backups:
    get:
      operationId: backupsGet
      tags: [maintenance]
      summary: Show the continuous backups
      description: |
        Returns what can be restored from this member's `--backup-to`, with the leader's backup alarm. The listing may
        be five seconds old. It needs permission to download a backup.
      x-curl: |
        curl localhost:2379/v1/backups   # → 200
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The state of the backups.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/BackupStatus' }
              examples:
                enabled:
                  value:
                    enabled: true
                    location: 's3://backups/tenure'
                    encrypted: true
                    timeline: 1
                    restorable: { from: '2026-12-18T09:00:00.000Z', to: '2026-12-18T09:14:59.000Z' }
                    periods: [{ from: '2026-12-18T09:00:00.000Z', to: '2026-12-18T09:14:59.000Z' }]
                    groups: []
                    images: [{ at: '2026-12-18T09:00:00.000Z', bytes: 1048576, verified: true }]
                disabled:
                  value: { enabled: false }
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }

  /v1/backups/dry-run:
    post:
      operationId: backupsDryRun
      tags: [maintenance]
      summary: Show what a restore of keys would change
      description: |
        Rebuilds the state at a point in time from the continuous backups and compares its keys with the current ones.
        It changes nothing, and needs permission to download a backup. It may take two minutes; `timeout` covers only
        the read of the current state. A namespace's root may preview that namespace, and so learns the backup's
        location, its size and the key file's path.

        400: the backups do not cover that time, or the namespace did not exist then. 412: this member has no backups,
        or cannot rebuild them because they are too large, damaged or encrypted with another key; `hint` says what to
        run instead. 429: another dry run is running on this member. 503: the backup location is unreachable.
      x-curl: |
        curl -X POST 'localhost:2379/v1/backups/dry-run?at=2h&prefix=app/'   # → 412
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - name: at
          in: query
          description: |
            An RFC 3339 time, or a duration such as `2h` for two hours ago. The default is the latest state, which is
            refused if this member's backups lack a write that is over ten seconds old.
          schema: { type: string, minLength: 2 }
          example: '2026-12-18T09:14:59Z'
        - name: prefix
          in: query
          description: Compare only the keys with this prefix.
          schema: { type: string, minLength: 1 }
          example: app/
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/TenureSecrets'
      responses:
        '200':
          description: What the restore would change.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/RestoreDryRun' }
              examples:
                changed:
                  value:
                    at: '2026-12-18T09:14:58.120Z'
                    revision: 812
                    written: 1
                    deleted: 0
                    unchanged: 200
                    left_alone: 0
                    more: false
                    changes: [{ key: app/color, type: put, value: blue, current: red }]
                    command: 'tenure restore --from s3://backups/tenure --cluster 5f0c1d2e3a4b6978 --at 2026-12-18T09:14:59.000Z --confirm tenure --prefix app/'
        '400': { $ref: '#/components/responses/BadRequest' }
        '401': { $ref: '#/components/responses/Unauthenticated' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '406': { $ref: '#/components/responses/NotAcceptable' }
        '412': { $ref: '#/components/responses/PreconditionFailed' }
        '429': { $ref: '#/components/responses/Throttled' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/Unavailable' }
        '504': { $ref: '#/components/responses/ReadTimeout' }
        '507': { $ref: '#/components/responses/StorageFull' }

  /livez:
    get:
      operationId: livez
      tags: [operations]
      summary: Check liveness
      description: Returns 200 as long as the process can respond. If this check fails, restart the process.
      x-curl: |
        curl localhost:2379/livez   # → 200 ok
        curl 'localhost:2379/livez?verbose'   # → 200
      parameters:
        - $ref: '#/components/parameters/Verbose'
        - $ref: '#/components/parameters/ExcludeChecks'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: Alive.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
          content:
            text/plain:
              schema: { type: string }
              examples:
                ok: { value: ok }
        '400': { $ref: '#/components/responses/BadRequest' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/NotLive' }

  /livez/{id}:
    get:
      operationId: livezCheck
      tags: [operations]
      summary: Run one `/livez` check
      description: Use a check name from the `verbose` output, or etcd's name for the check.
      x-curl: |
        curl localhost:2379/livez/ping   # → 200 ok
      parameters:
        - $ref: '#/components/parameters/CheckName'
        - $ref: '#/components/parameters/Verbose'
        - $ref: '#/components/parameters/ExcludeChecks'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: |
            The check passed, or it failed but the member can still serve requests. In that case, the body says what is
            wrong.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
          content:
            text/plain:
              schema: { type: string }
              examples:
                ok: { value: ok }
        '400': { $ref: '#/components/responses/BadRequest' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NoSuchRoute' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/NotLive' }

  /readyz:
    get:
      operationId: readyz
      tags: [operations]
      summary: Check readiness
      description: |
        Returns 200 if there is a leader, this member has caught up with it, a linearizable read succeeds, the disk
        responds and no corruption was found. After a restart, its replicas of other groups must have caught up too.
        `verbose` lists the checks, as in Kubernetes and etcd. A line with `[!]` warns about a problem that does not stop
        the member from serving requests, such as a failed snapshot.
      x-curl: |
        curl localhost:2379/readyz   # → 200 ok
        curl 'localhost:2379/readyz?verbose'   # → 200 [+]…
      parameters:
        - $ref: '#/components/parameters/Verbose'
        - $ref: '#/components/parameters/ExcludeChecks'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: Ready.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
          content:
            text/plain:
              schema: { type: string }
              examples:
                ok: { value: ok }
        '400': { $ref: '#/components/responses/BadRequest' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/NotLive' }

  /readyz/{id}:
    get:
      operationId: readyzCheck
      tags: [operations]
      summary: Run one `/readyz` check
      description: Use a check name from the `verbose` output, or etcd's name for the check.
      x-curl: |
        curl localhost:2379/readyz/leader   # → 200 ok
        curl localhost:2379/readyz/linearizable_read   # → 200 ok
      parameters:
        - $ref: '#/components/parameters/CheckName'
        - $ref: '#/components/parameters/Verbose'
        - $ref: '#/components/parameters/ExcludeChecks'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: |
            The check passed, or it failed but the member can still serve requests. In that case, the body says what is
            wrong.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
          content:
            text/plain:
              schema: { type: string }
              examples:
                ok: { value: ok }
        '400': { $ref: '#/components/responses/BadRequest' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NoSuchRoute' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503': { $ref: '#/components/responses/NotLive' }

  /health:
    get:
      operationId: health
      tags: [operations]
      summary: Check health in etcd's format
      description: For existing etcd monitoring. `serializable` checks only this member and needs no leader.
      x-curl: |
        curl localhost:2379/health   # → 200 {"health":"true","reason":""}
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - name: serializable
          in: query
          description: Check this member alone.
          schema: { type: boolean, default: false }
        - name: exclude
          in: query
          description: Alarms to ignore, by their etcd names. Separate them with commas or repeat the parameter.
          schema: { type: string, maxLength: 256 }
          example: NOSPACE
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: Healthy.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Health' }
              examples:
                healthy: { value: { health: 'true', reason: '' } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }
        '503':
          description: Not healthy.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Health' }

  /version:
    get:
      operationId: version
      tags: [operations]
      summary: Get version numbers
      description: Returns the fields of etcd's `/version`, and Tenure's own version.
      x-curl: |
        curl localhost:2379/version   # → 200 {…"tenure":"…"…}
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The versions.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
          content:
            application/json:
              schema: { $ref: '#/components/schemas/Version' }
              examples:
                version: { value: { etcdserver: 3.6.0, etcdcluster: 3.6.0, storage: 3.6.0, tenure: 0.1.0 } }
        '400': { $ref: '#/components/responses/BadRequest' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }

  /metrics:
    get:
      operationId: metrics
      tags: [operations]
      summary: Get Prometheus metrics
      description: |
        Returns the Prometheus text format, or OpenMetrics if `Accept` prefers it. Names start with `tenure_`. Metrics
        that etcd also has start with `etcd_`, `grpc_server_` or `process_`. A request for a namespace returns a small
        set of metrics about that namespace only.
      x-curl: |
        curl localhost:2379/metrics   # → 200 # HELP tenure_…
        curl -H 'Accept: application/openmetrics-text' localhost:2379/metrics   # → 200 # HELP tenure_…# EOF
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The metrics.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
          content:
            text/plain:
              schema: { type: string }
            application/openmetrics-text:
              schema: { type: string }
        '400': { $ref: '#/components/responses/BadRequest' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '404': { $ref: '#/components/responses/NamespaceNotFound' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }

  /openapi.yaml:
    get:
      operationId: openapiYaml
      tags: [operations]
      summary: Get this document as YAML
      description: The document that this release was built with, as YAML.
      x-curl: |
        curl localhost:2379/openapi.yaml   # → 200 openapi: 3.1.0…
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The document.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
          content:
            application/yaml:
              schema:
                type: object
                required: [openapi, info, paths]
        '400': { $ref: '#/components/responses/BadRequest' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }

  /openapi.json:
    get:
      operationId: openapiJson
      tags: [operations]
      summary: Get this document as JSON
      description: The same document as JSON.
      x-curl: |
        curl localhost:2379/openapi.json   # → 200 {…"openapi":…"3.1.0"…
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The document.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
          content:
            application/json:
              schema:
                type: object
                required: [openapi, info, paths]
        '400': { $ref: '#/components/responses/BadRequest' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }

  /:
    get:
      operationId: root
      tags: [operations]
      summary: Get a cheat sheet
      description: Returns a text page with this member's address, leader and revision, and example commands.
      x-curl: |
        curl localhost:2379/   # → 200 …/v1/kv/…
      parameters:
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The cheat sheet.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
          content:
            text/plain:
              schema: { type: string }
        '400': { $ref: '#/components/responses/BadRequest' }
        '403': { $ref: '#/components/responses/Forbidden' }
        '405': { $ref: '#/components/responses/MethodNotAllowed' }
        '431': { $ref: '#/components/responses/HeadTooLarge' }
        '500': { $ref: '#/components/responses/Internal' }

components:
  securitySchemes:
    token:
      description: |
        Required only while authentication is on. Get a token from `POST /v1/auth/login` or `/v1/tokens` on any member.
        It is valid on every member.
      type: http
      scheme: bearer
    password:
      description: A user name and password, sent with every request.
      type: http
      scheme: basic
  parameters:
    Key:
      name: key
      in: path
      required: true
      description: |
        The key, 1 to 4096 bytes after decoding. You can percent-encode any byte. `/` needs no encoding, because this
        parameter takes the whole rest of the path.
      x-tenure-wildcard: true
      schema: { type: string, minLength: 1, maxLength: 4096 }
      example: app/db/host
    KeyEncoding:
      name: key_encoding
      in: query
      description: How the key is encoded in the path.
      schema: { type: string, enum: [percent, base64url], default: percent }
      example: percent
    UserNamespace:
      name: Tenure-User-Namespace
      in: header
      description: The namespace of your account. It is tried if the cluster does not know your password or certificate.
      schema: { type: string }
      example: team-b
    ServiceName:
      name: name
      in: path
      required: true
      description: The service's name.
      schema: { type: string, pattern: '^[A-Za-z0-9._:-]{1,200}$' }
      example: api
    ServiceInstanceName:
      name: instance
      in: path
      required: true
      description: The instance's name within its service.
      schema: { type: string, pattern: '^[A-Za-z0-9._:-]{1,200}$' }
      example: '1'
    ServiceTag:
      name: tag
      in: query
      description: |
        Only instances that have this among the comma-separated `tags` of their `meta`, in any letter case. To require
        several, repeat it or separate them with commas.
      schema: { type: array, items: { type: string } }
    ServiceAbsent:
      name: absent
      in: query
      description: |
        Also list the instances that are absent, with the reason. With `format=prometheus`, that is the label
        `__meta_tenure_absent`.
      schema: { type: boolean, default: false }
    ServiceFormat:
      name: format
      in: query
      description: '`prometheus` gives the form that `http_sd_configs` reads.'
      schema: { type: string, enum: [json, prometheus], default: json }
    ServiceAfter:
      name: after
      in: query
      description: |
        With `wait`: respond once an instance has changed after this revision, even one without the `tag`. If the
        history does not have the revision, as after a compaction or a restore, the response comes at once.
      schema: { $ref: '#/components/schemas/Revision' }
    ServiceWait:
      name: wait
      in: query
      description: How long to wait for a change after the revision `after`. You then get the list anyway.
      schema: { $ref: '#/components/schemas/Duration' }
    ServiceRevision:
      name: revision
      in: query
      description: List them as they were at this revision.
      schema: { $ref: '#/components/schemas/Revision' }
    NameEncoding:
      name: name_encoding
      in: query
      description: |
        How the name is encoded in the path. Use `base64url` for a name with a slash, which a proxy may decode.
      schema: { type: string, enum: [percent, base64url], default: percent }
      example: percent
    NamespaceParameter:
      name: ns
      in: query
      description: |
        The namespace to use. By default, it comes from the header, the port, the host name or the token, or else is
        `default`.
      schema: { $ref: '#/components/schemas/NamespaceName' }
      example: default
    Timeout:
      name: timeout
      in: query
      description: The request timeout, 1ms to 60s. Any `wait` is added to it.
      schema: { $ref: '#/components/schemas/Duration' }
      example: 5s
    Pretty:
      name: pretty
      in: query
      description: Indent JSON responses.
      schema: { type: boolean, default: false }
    RevisionParameter:
      name: revision
      in: query
      description: |
        Read at this revision or time. 0, like omitting it, means the latest revision. A time that has been compacted
        returns 410, and before the first write the store is empty. `Tenure-Read-Revision`, or a list's `revision`, reports
        the revision used.
      schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
    At:
      name: at
      in: query
      description: An alias for `revision`.
      schema: { $ref: '#/components/schemas/Point' }
      example: 2h
    DryRunParameter:
      name: dry_run
      in: query
      description: Change nothing. Returns 200 with what would change, or the error that the request would get.
      schema: { type: boolean, default: false }
    BrokenToken:
      name: token
      in: query
      description: Delete only the holder's claim that has this token, and not a later one. A semaphore then keeps its limit.
      schema: { type: integer, format: int64, minimum: 1 }
    Consistency:
      name: consistency
      in: query
      description: |
        `linearizable` reflects every write that was acknowledged before this request was sent. `stale` (or
        `serializable`, as etcd calls it) responds immediately from this member's applied state. That works
        without a quorum too. The permissions are those of that state, so they may be as old as the data.
      schema: { type: string, enum: [linearizable, stale, serializable], default: linearizable }
      example: linearizable
    MaxStaleness:
      name: max_staleness
      in: query
      description: |
        Applies only to `stale` reads. If this member has not heard from a leader for longer than this, the leader
        serves the read instead. Without a leader, the response is 503 `too-stale`.
      schema: { $ref: '#/components/schemas/Duration' }
    MinRevision:
      name: min_revision
      in: query
      description: |
        Wait, within `timeout`, until this member has applied this revision. Pass the highest `Tenure-Revision` that you
        have seen, so that your reads never go back in time and always include your own writes.
      schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
    MemberId:
      name: id
      in: path
      required: true
      description: The member's name, or its id in hex.
      schema: { type: string, minLength: 1 }
      example: n1
    GroupId:
      name: id
      in: path
      required: true
      description: The group's number.
      schema: { type: integer, minimum: 0 }
      example: 0
    LeaseIdParameter:
      name: id
      in: path
      required: true
      description: The lease's id, 1 to 16 hexadecimal digits.
      schema: { $ref: '#/components/schemas/LeaseIdGiven' }
      example: a1
    Ttl:
      name: ttl
      in: query
      description: |
        Delete the key after this time, 1s to 8760h, in steps of 100 ms. A key never expires early. A write without
        `ttl`, `lease` or `keep_ttl` removes the key's existing TTL or lease.
      schema: { $ref: '#/components/schemas/Duration' }
    LeaseParameter:
      name: lease
      in: query
      description: Attach the key to this lease. Cannot be combined with `ttl` or `keep_ttl`.
      schema: { $ref: '#/components/schemas/LeaseIdGiven' }
    KeepTtl:
      name: keep_ttl
      in: query
      description: Keep the key's existing TTL or lease. By default, a patch keeps it and a put does not.
      schema: { type: boolean }
    Cas:
      name: cas
      in: query
      description: |
        Compare and set: write only if the key is at this revision. 0 means only if the key does not exist. Equivalent
        to `If-Match` and `If-None-Match`. If you give more than one condition, all must hold.
      schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
    Prev:
      name: prev
      in: query
      description: Also return the previous data.
      schema: { type: boolean, default: false }
    IfMatch:
      name: If-Match
      in: header
      description: '`"<revision>"`: write only if the key is at this revision. `*`: only if it exists.'
      schema: { type: string, pattern: '^(\*|(W/)?"[0-9]{1,16}")$' }
    IfMatchRead:
      name: If-Match
      in: header
      description: |
        Return the value only if the key is at one of these revisions, each written as `"<revision>"`. Otherwise the
        response is 412.
      schema: { type: string, maxLength: 1024 }
      example: '*'
    IfNoneMatchWrite:
      name: If-None-Match
      in: header
      description: '`*`: write only if the key does not exist. `"<revision>"`: only if it is not at this revision.'
      schema: { type: string, pattern: '^(\*|(W/)?"[0-9]{1,16}")$' }
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: A unique name that you choose for this request, which makes it safe to retry.
      schema: { type: string, minLength: 1, maxLength: 255, pattern: '^[!-~]+$' }
    ClaimName:
      name: name
      in: path
      required: true
      description: |
        The name, 1 to 256 bytes of UTF-8 without control characters. It is one segment of the path, so encode a `/` in
        it as `%2F`.
      schema: { type: string, minLength: 1, maxLength: 256 }
      example: deploy
    ClaimLease:
      name: lease
      in: path
      required: true
      description: |
        The claim's id, 1 to 256 bytes of UTF-8 without control characters. A lease id (1 to 16 hexadecimal digits that
        form a positive 64-bit integer) names the claim of that lease. Any other text is hashed with the name to a lease
        id. Claims share a lease only if it was granted with `leaseGrant`. If the lease with this id was made for another
        claim, a new claim gets a separate one, which `lease` in the response gives. Both ids then name that claim.
      schema: { type: string, minLength: 1, maxLength: 256 }
      example: 3f9a5b0c1d2e4f60
    ClaimPutWait:
      name: wait
      in: query
      description: How long to wait until the claim is held, at most 10m. The default is 0. A call with `token` never waits.
      schema: { $ref: '#/components/schemas/Duration' }
    ClaimPutToken:
      name: token
      in: query
      description: |
        The token of the claim that you hold. The call then only renews that claim, and never creates one. With the
        token here and not in the body, the call is among the last that a limit refuses.
      schema: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
    ClaimPutOnce:
      name: once
      in: query
      description: |
        Do not create the claim again if one with this id has ended. The response is then 409 `claim-lost`, with
        `parameter` set to `once`. Use it with an id that you choose anew for each acquisition, so that a request which
        is delayed until after your release cannot take the lock again. The store remembers an ended claim until its
        history is compacted.
      schema: { type: boolean, default: false }
    ClaimPutOwner:
      name: owner
      in: query
      description: The label that others see, which is the name of the claim's new lease. The default is the claim's id.
      schema: { type: string, minLength: 1, maxLength: 256 }
    LeaderTag:
      name: If-None-Match
      in: header
      description: The ETag of the last leader that you saw.
      schema: { type: string, maxLength: 64 }
    TenureFence:
      name: Tenure-Fence
      in: header
      description: |
        `name=token`: write only if the claim with this fencing token holds the lock `name` at the moment of the write,
        and its lease is still valid. `sem:name=token` and `election:name=token` name the other kinds. For several
        fences, repeat the header or separate them with commas. All must hold. Percent-encode `,`, `%` and non-ASCII
        characters in a name. The `fence` of a held claim already has this form.
      schema: { type: string, minLength: 3, pattern: '^[!-~ ]+=[1-9][0-9]{0,15}$' }
      example: deploy=1234
    TenureMessage:
      name: Tenure-Message
      in: header
      description: |
        Why the write is made, in up to 1024 bytes of UTF-8. Percent-encode line breaks, and anything else that your client
        cannot send in a header. It is stored with the write's revision until that is compacted, and appears in the audit
        log.
      schema: { type: string, maxLength: 1024, pattern: '^[!-~]([ -~]*[!-~])?$' }
      example: Raise the pool size
    TenureSecrets:
      name: Tenure-Secrets
      in: header
      description: |
        `mask` replaces the value and size of each secret key with `"secret":true`. `mark` adds that field and keeps the
        value. Neither affects a raw value, or one that you ask for with `prev`. An NDJSON listing is
        marked by default.
      schema: { type: string, enum: [mask, mark] }
    RequestId:
      name: X-Request-Id
      in: header
      description: An id for this request in logs, echoed in the response. If omitted, the server generates one.
      schema: { type: string, minLength: 1, maxLength: 128, pattern: '^[!-~]+$' }
    Verbose:
      name: verbose
      in: query
      description: List every check.
      schema: { type: boolean, default: false }
    ExcludeChecks:
      name: exclude
      in: query
      description: |
        Checks to skip, by their names in the `verbose` output or in etcd. Separate them with commas or repeat the
        parameter. An unknown name produces a warning in the response.
      schema: { type: string, maxLength: 256 }
    CheckName:
      name: id
      in: path
      required: true
      description: The check's name.
      schema: { type: string, minLength: 1, maxLength: 64 }
      example: ping

  headers:
    Tenure-Revision:
      description: The store revision that the response reflects.
      required: true
      schema: { $ref: '#/components/schemas/Revision' }
    Tenure-Served-By:
      description: The name of the member that served the request.
      required: true
      schema: { type: string, minLength: 1 }
    Tenure-Leader:
      description: The name of the leader, if one is known.
      schema: { type: string, minLength: 1 }
    Tenure-Term:
      description: The Raft term. In a cluster with groups, a namespace adds a multiple of a billion, so that a move never lowers the term of writes and linearizable reads.
      required: true
      schema: { type: integer, format: int64, minimum: 0 }
    X-Request-Id:
      description: The request's id in logs.
      required: true
      schema: { type: string, minLength: 1 }
    ETag:
      description: |
        The entry's revision in quotes. It has the prefix `W/` if the response also includes the entry's remaining time.
      required: true
      schema: { type: string, pattern: '^(W/)?"[1-9][0-9]{0,15}"$' }
    LeaderETag:
      description: The leader's token in quotes. Absent if there is no leader.
      schema: { type: string, pattern: '^"[1-9][0-9]{0,15}"$' }
    Tenure-Read-Revision:
      description: The older revision that was read, if you requested one.
      schema: { $ref: '#/components/schemas/Revision' }
    Tenure-Create-Revision:
      description: The revision at which the key was created.
      required: true
      schema: { $ref: '#/components/schemas/Revision' }
    Tenure-Version:
      description: The key's version. It is 1 at creation and increases by one with every write.
      required: true
      schema: { type: integer, format: int64, minimum: 1 }
    Tenure-Lease:
      description: The lease that the key is attached to, if any.
      schema: { $ref: '#/components/schemas/LeaseId' }
    Tenure-Ttl-Ms:
      description: The TTL of the key's lease, in milliseconds.
      schema: { type: integer, format: int64, minimum: 1 }
    Tenure-Count:
      description: |
        How many entries an NDJSON listing has, unless it uses `modified_after` or `cursor`. Compare it with the lines
        that arrive: behind a proxy, a truncated stream can look complete.
      schema: { type: integer }
    Tenure-Store:
      description: Identifies the history that revisions belong to. A cluster or a namespace that is created anew has another.
      schema: { type: string }
    Tenure-Client-Address:
      description: |
        The address and port that the connection comes from. If they are not your socket's, a proxy or NAT is in between,
        and the connection can close while you are alive.
      schema: { type: string }
    Tenure-Staleness-Ms:
      description: On stale reads, the time since this member last confirmed that it was up to date.
      schema: { type: integer, format: int64, minimum: 0 }
    Tenure-Wait-Ms:
      description: On blocking reads, the wait limit that was used.
      schema: { type: integer, format: int64, minimum: 0, maximum: 600000 }
    Cache-Control:
      description: |
        Caches must revalidate, with `If-None-Match` if there is an `ETag`. Streams also forbid transformation.
        A key that is read with `Tenure-Secrets` is not stored.
      required: true
      schema: { type: string, enum: [no-cache, 'no-cache, no-transform', no-store] }
    X-Content-Type-Options:
      description: Sent with raw values. Stops browsers from guessing the content type.
      schema: { type: string, const: nosniff }
    Cross-Origin-Resource-Policy:
      description: Sent with a value that has a content type, so that a page of another origin cannot load it without CORS.
      schema: { type: string, enum: [same-origin] }
    Content-Security-Policy:
      description: Sent with raw values. Stops a stored page from running scripts or loading resources.
      schema: { type: string, const: "sandbox; default-src 'none'" }
    X-Accel-Buffering:
      description: Sent with streams. Tells proxies not to buffer the response.
      schema: { type: string, const: 'no' }
    Link:
      description: The next page, as `<...>; rel="next"`.
      schema: { type: string, pattern: '^<.+>; rel="next"$' }
    Idempotency-Replayed:
      description: The response was replayed from an earlier request with the same `Idempotency-Key`.
      schema: { type: string, const: 'true' }
    Retry-After:
      description: The number of seconds to wait before you retry.
      required: true
      schema: { type: integer, minimum: 0 }
    Location:
      description: The path of the created resource.
      required: true
      schema: { type: string, pattern: '^/v1/kv/.+' }
    MemberLocation:
      description: The path of the member.
      required: true
      schema: { type: string, pattern: '^/v1/cluster/members/[0-9a-f]{16}$' }
    GroupLocation:
      description: The path of the group.
      required: true
      schema: { type: string, pattern: '^/v1/groups/[0-9]+$' }
    AccountLocation:
      description: The path of the created resource.
      required: true
      schema: { type: string, pattern: '^/v1/(users|roles|tokens|namespaces)/' }
    LeaseLocation:
      description: The path of the lease.
      required: true
      schema: { type: string, pattern: '^/v1/leases/[0-9a-f]{16}(\?ns=.+)?$' }
    Content-Disposition:
      description: A file name for the download.
      required: true
      schema: { type: string, pattern: '^attachment; filename=".+"$' }
    Accept:
      description: The content types that this operation accepts.
      schema: { type: string, minLength: 1 }
    Accept-Patch:
      description: The content type that a patch must have.
      schema: { type: string, minLength: 1 }
    Accept-Encoding:
      description: The encodings accepted for a request body. Only unencoded bodies are accepted.
      schema: { type: string, minLength: 1 }
    Allow:
      description: The methods that this path supports.
      required: true
      schema: { type: string, minLength: 1 }

  responses:
    DryRunOnly:
      description: The result of a dry run.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        Cache-Control: { $ref: '#/components/headers/Cache-Control' }
      content:
        application/vnd.tenure.dry-run+json:
          schema: { $ref: '#/components/schemas/DryRun' }
          examples:
            lease: { value: { dry_run: true, succeeded: true, revision: 8, written: 0, deleted: 0, keys: [], watched: [] } }
    BadRequest:
      description: |
        The request is malformed or invalid.
        `code` is `invalid-parameter`, `invalid-body`, `empty-key`, `range-required`, `bad-cursor`,
        `revision-in-future`, `duplicate-key`, `bad-ttl`, `tls-required`, `cost-over-burst` or `bad-snapshot`.
        `invalid-parameter` always has `parameter`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 400 }
                code: { enum: [invalid-parameter, invalid-body, empty-key, range-required, bad-cursor, revision-in-future, duplicate-key, bad-ttl, tls-required, cost-over-burst, bad-snapshot] }
            - if: { properties: { code: { const: invalid-parameter } } }
              then: { required: [parameter] }
          examples:
            invalid-parameter:
              value:
                type: urn:tenure:problem:invalid-parameter
                code: invalid-parameter
                title: 'Invalid parameter'
                status: 400
                detail: 'unknown parameter ''prefx'''
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                parameter: prefx
                suggestion: prefix
    Unauthenticated:
      description: |
        Authentication is on, and the request has no credentials, or an invalid token or password.
        `code` is `unauthenticated`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        WWW-Authenticate:
          required: true
          schema: { const: Bearer }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 401 }
                code: { enum: [unauthenticated] }
          examples:
            unauthenticated:
              value:
                type: urn:tenure:problem:unauthenticated
                code: unauthenticated
                title: 'Not authenticated'
                status: 401
                detail: 'the token is unknown or has expired'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    Forbidden:
      description: |
        The user lacks permission, or a browser sent the request from another site. Or the client is on another host,
        and the member requires neither logins nor client certificates, and does not have `allow-open-access`.
        `code` is `forbidden`, `cross-site` or `loopback-only`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 403 }
                code: { enum: [forbidden, cross-site, loopback-only] }
          examples:
            forbidden:
              value:
                type: urn:tenure:problem:forbidden
                code: forbidden
                title: Forbidden
                status: 403
                detail: 'permission denied: you need the right to write app/db/host'
                action: write
                key: app/db/host
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
            cross-site:
              value:
                type: urn:tenure:problem:cross-site
                code: cross-site
                title: 'Refused for a browser'
                status: 403
                detail: 'a page from another origin may not change this store'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    KeyNotFound:
      description: |
        The key does not exist. `revision` is the revision at which it was looked up.
        `code` is `key-not-found` or `namespace-not-found`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 404 }
                code: { enum: [key-not-found, namespace-not-found] }
          examples:
            key-not-found:
              value:
                type: urn:tenure:problem:key-not-found
                code: key-not-found
                title: 'Key not found'
                status: 404
                detail: 'app/none does not exist'
                applied: 'no'
                retryable: false
                revision: 17
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    KeyNotFoundHead:
      description: The key or the namespace does not exist. A response to HEAD has no body.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
    MemberNotFound:
      description: |
        There is no such member.
        `code` is `member-not-found`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 404 }
                code: { enum: [member-not-found] }
          examples:
            member-not-found:
              value:
                type: urn:tenure:problem:member-not-found
                code: member-not-found
                title: 'Member not found'
                status: 404
                detail: 'member n9 does not exist'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    GroupNotFound:
      description: |
        There is no such group.
        `code` is `group-not-found`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 404 }
                code: { enum: [group-not-found] }
          examples:
            group-not-found:
              value:
                type: urn:tenure:problem:group-not-found
                code: group-not-found
                title: 'Group not found'
                status: 404
                detail: 'group 9 does not exist'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    GroupOrMemberNotFound:
      description: |
        There is no such group, or no such member.
        `code` is `group-not-found` or `member-not-found`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 404 }
                code: { enum: [group-not-found, member-not-found] }
          examples:
            group-not-found:
              value:
                type: urn:tenure:problem:group-not-found
                code: group-not-found
                title: 'Group not found'
                status: 404
                detail: 'group 9 does not exist'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    MoveConflict:
      description: |
        The namespace is still in its group. `code` is `change-in-progress` if another move is under way, or
        `move-undone` if the other group did not take the namespace in time, or could not have.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        Retry-After:
          description: The number of seconds to wait before you retry. Sent with `change-in-progress`.
          schema: { type: integer, minimum: 0 }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [change-in-progress, move-undone] }
          examples:
            move-undone:
              value:
                type: urn:tenure:problem:move-undone
                code: move-undone
                title: 'Move undone'
                status: 409
                detail: 'the move was undone, because group 2 did not take team-a in time; it stays in group 1'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    DrainConflict:
      description: |
        Autopilot is off, or too few members would remain. Nothing was changed. `code` is `cannot-drain`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [cannot-drain] }
          examples:
            cannot-drain:
              value:
                type: urn:tenure:problem:cannot-drain
                code: cannot-drain
                title: 'Member cannot be drained'
                status: 409
                detail: 'n1 is the last member: add another first'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    MemberConflict:
      description: |
        The cluster's current state does not allow this change. Nothing was changed.
        `code` is `member-exists`, `change-in-progress`, `learner-behind`, `would-lose-quorum`, `not-a-voter` or
        `member-holds-replica`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        Retry-After:
          description: |
            The number of seconds to wait before you retry. Sent with `learner-behind` and `change-in-progress`.
          schema: { type: integer, minimum: 0 }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [member-exists, change-in-progress, learner-behind, would-lose-quorum, not-a-voter, member-holds-replica] }
          examples:
            learner-behind:
              value:
                type: urn:tenure:problem:learner-behind
                code: learner-behind
                title: 'Learner behind'
                status: 409
                detail: 'the learner is 5000 entries behind'
                applied: 'no'
                retryable: true
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                lag_entries: 5000
    UserNotFound:
      description: |
        There is no such user.
        `code` is `user-not-found` or `namespace-not-found`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 404 }
                code: { enum: [user-not-found, namespace-not-found] }
          examples:
            user-not-found:
              value:
                type: urn:tenure:problem:user-not-found
                code: user-not-found
                title: 'User not found'
                status: 404
                detail: 'user ann does not exist'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    RoleNotFound:
      description: |
        There is no such role.
        `code` is `role-not-found` or `namespace-not-found`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 404 }
                code: { enum: [role-not-found, namespace-not-found] }
          examples:
            role-not-found:
              value:
                type: urn:tenure:problem:role-not-found
                code: role-not-found
                title: 'Role not found'
                status: 404
                detail: 'role app does not exist'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    UserOrRoleNotFound:
      description: |
        There is no such user, or no such role.
        `code` is `user-not-found`, `role-not-found` or `namespace-not-found`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 404 }
                code: { enum: [user-not-found, role-not-found, namespace-not-found] }
          examples:
            user-not-found:
              value:
                type: urn:tenure:problem:user-not-found
                code: user-not-found
                title: 'User not found'
                status: 404
                detail: 'user ann does not exist'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    TokenNotFound:
      description: |
        There is no such named token.
        `code` is `token-not-found` or `namespace-not-found`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 404 }
                code: { enum: [token-not-found, namespace-not-found] }
          examples:
            token-not-found:
              value:
                type: urn:tenure:problem:token-not-found
                code: token-not-found
                title: 'Token not found'
                status: 404
                detail: 'token 3f9a5b0c1d2e4f60 does not exist'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    NamespaceNotFound:
      description: |
        There is no such namespace.
        `code` is `namespace-not-found`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 404 }
                code: { enum: [namespace-not-found] }
          examples:
            namespace-not-found:
              value:
                type: urn:tenure:problem:namespace-not-found
                code: namespace-not-found
                title: 'Namespace not found'
                status: 404
                detail: 'namespace team-b does not exist'
                hint: 'list the namespaces with GET /v1/namespaces'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    NamespaceExists:
      description: |
        A namespace with this name already exists.
        `code` is `namespace-exists`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [namespace-exists] }
          examples:
            namespace-exists:
              value:
                type: urn:tenure:problem:namespace-exists
                code: namespace-exists
                title: 'Namespace exists'
                status: 409
                detail: 'namespace team-a already exists'
                hint: 'use PATCH to change its limits'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    AccountExists:
      description: |
        A user or role with this name already exists, or the role is built in and cannot be changed.
        `code` is `user-exists` or `role-exists`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [user-exists, role-exists] }
          examples:
            user-exists:
              value:
                type: urn:tenure:problem:user-exists
                code: user-exists
                title: 'User exists'
                status: 409
                detail: 'user ann already exists'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    RootNeeded:
      description: |
        Authentication requires a user `root` with the role `root`.
        `code` is `root-needed`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [root-needed] }
          examples:
            root-needed:
              value:
                type: urn:tenure:problem:root-needed
                code: root-needed
                title: 'Root needed'
                status: 409
                detail: 'user root does not exist'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    AuthOff:
      description: |
        You cannot log in while authentication is off.
        `code` is `auth-off`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [auth-off] }
          examples:
            auth-off:
              value:
                type: urn:tenure:problem:auth-off
                code: auth-off
                title: 'Authentication is off'
                status: 409
                detail: 'authentication is not enabled'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    LeaseNotFound:
      description: |
        There is no such lease. It may have expired or been revoked.
        `code` is `lease-not-found` or `namespace-not-found`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 404 }
                code: { enum: [lease-not-found, namespace-not-found] }
          examples:
            lease-not-found:
              value:
                type: urn:tenure:problem:lease-not-found
                code: lease-not-found
                title: 'Lease not found'
                status: 404
                detail: 'lease a2 not found'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    KeyOrLeaseNotFound:
      description: |
        The key, or the lease to attach it to, does not exist.
        `code` is `key-not-found`, `lease-not-found` or `namespace-not-found`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 404 }
                code: { enum: [key-not-found, lease-not-found, namespace-not-found] }
          examples:
            key-not-found:
              value:
                type: urn:tenure:problem:key-not-found
                code: key-not-found
                title: 'Key not found'
                status: 404
                detail: 'app/none does not exist'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    LeaseExists:
      description: |
        A lease with this id already exists.
        `code` is `lease-exists`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [lease-exists] }
          examples:
            lease-exists:
              value:
                type: urn:tenure:problem:lease-exists
                code: lease-exists
                title: 'Lease exists'
                status: 409
                detail: 'lease a1 already exists'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    SharedLease:
      description: |
        The key is attached to an explicitly granted lease.
        `code` is `shared-lease`. The problem always has `lease`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [shared-lease] }
              required: [lease]
          examples:
            shared-lease:
              value:
                type: urn:tenure:problem:shared-lease
                code: shared-lease
                title: 'Shared lease'
                status: 409
                detail: 'the key is attached to lease a1, which was granted separately'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                key: services/web/1
                lease: '00000000000000a1'
    RegisterConflict:
      description: |
        Another instance has the name, or an operator has taken the instance out.
        `code` is `name-taken` or `in-maintenance`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [name-taken, in-maintenance] }
          examples:
            name-taken:
              value:
                type: urn:tenure:problem:name-taken
                code: name-taken
                title: 'Name taken'
                status: 409
                detail: 'api/1 is already registered with another address'
                applied: 'no'
                retryable: false
                revision: 42
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
            in-maintenance:
              value:
                type: urn:tenure:problem:in-maintenance
                code: in-maintenance
                title: 'In maintenance'
                status: 409
                detail: 'services/api/1 is in maintenance'
                applied: 'no'
                retryable: false
                revision: 42
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    InMaintenance:
      description: |
        The key is that of a service instance which an operator has taken out.
        `code` is `in-maintenance`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [in-maintenance] }
          examples:
            in-maintenance:
              value:
                type: urn:tenure:problem:in-maintenance
                code: in-maintenance
                title: 'In maintenance'
                status: 409
                detail: 'services/api/1 is in maintenance'
                applied: 'no'
                retryable: false
                revision: 42
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    NoSuchRoute:
      description: |
        There is nothing at this path.
        `code` is `no-such-route`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 404 }
                code: { enum: [no-such-route] }
          examples:
            no-such-route:
              value:
                type: urn:tenure:problem:no-such-route
                code: no-such-route
                title: 'No such route'
                status: 404
                detail: 'there is nothing at /v1/keys'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    MethodNotAllowed:
      description: |
        The path does not support this method.
        `code` is `method-not-allowed`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        Allow: { $ref: '#/components/headers/Allow' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 405 }
                code: { enum: [method-not-allowed] }
          examples:
            method-not-allowed:
              value:
                type: urn:tenure:problem:method-not-allowed
                code: method-not-allowed
                title: 'Method not allowed'
                status: 405
                detail: '/v1/txn takes POST'
                hint: 'use POST'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    NotAcceptable:
      description: |
        The response is not available in any content type listed in `Accept`.
        `code` is `not-acceptable`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 406 }
                code: { enum: [not-acceptable] }
          examples:
            not-acceptable:
              value:
                type: urn:tenure:problem:not-acceptable
                code: not-acceptable
                title: 'Not acceptable'
                status: 406
                detail: 'a listing is application/json or application/x-ndjson'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    RequestTimeout:
      description: |
        The request body did not arrive in time.
        `code` is `request-timeout`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        Retry-After: { $ref: '#/components/headers/Retry-After' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 408 }
                code: { enum: [request-timeout] }
          examples:
            request-timeout:
              value:
                type: urn:tenure:problem:request-timeout
                code: request-timeout
                title: 'Request too slow'
                status: 408
                detail: 'the body did not arrive in time'
                applied: 'no'
                retryable: true
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    NotJson:
      description: |
        The stored value is not JSON and cannot be patched.
        `code` is `not-json`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [not-json] }
          examples:
            not-json:
              value:
                type: urn:tenure:problem:not-json
                code: not-json
                title: 'Not JSON'
                status: 409
                detail: 'the value of app/db/host is not JSON'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    NotACounter:
      description: |
        The stored value is not a decimal 64-bit integer.
        `code` is `not-a-counter`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [not-a-counter] }
          examples:
            not-a-counter:
              value:
                type: urn:tenure:problem:not-a-counter
                code: not-a-counter
                title: 'Not a counter'
                status: 409
                detail: 'the value of app/db/host is not a decimal int64'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    CounterConflict:
      description: |
        The result is out of bounds or overflows 64 bits, or the stored value is not a decimal 64-bit integer.
        `code` is `out-of-range`, `not-a-counter` or `overflow`. `out-of-range` always has `current`. It is
        `in-maintenance` for the key of a service instance that an operator has taken out.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [out-of-range, not-a-counter, overflow, in-maintenance] }
            - if: { properties: { code: { const: out-of-range } } }
              then: { required: [current] }
          examples:
            out-of-range:
              value:
                type: urn:tenure:problem:out-of-range
                code: out-of-range
                title: 'Out of range'
                status: 409
                detail: 'stock/42 is at 0, -1 more is below the minimum of 0'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                current: 0
                min: 0
    KeyExists:
      description: |
        With `on_conflict=fail`, a line's key already exists. The batches before that line's batch have been imported.
        `code` is `key-exists`, or `in-maintenance` for a service instance that an operator has taken out. The problem
        always has `line`, `imported` and `skipped`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [key-exists, in-maintenance] }
              required: [line, imported, skipped]
          examples:
            key-exists:
              value:
                type: urn:tenure:problem:key-exists
                code: key-exists
                title: 'Key exists'
                status: 409
                detail: 'imported/a exists'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                line: 1
                imported: 0
                skipped: 0
    LockHeld:
      description: |
        Another claim holds the lock. `holder` identifies it, and `waiting` is the number of other waiting claims.
        `code` is `lock-held`. The problem always has `holder`, `waiting` and `waited_ms`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [lock-held] }
              required: [holder, waiting, waited_ms]
          examples:
            lock-held:
              value:
                type: urn:tenure:problem:lock-held
                code: lock-held
                title: 'Lock held'
                status: 409
                detail: 'lock "deploy" is held by ci-42 (token 19, 12 s left); 2 waiting'
                hint: 'use `wait` to wait for it'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                holder: { name: deploy, kind: lock, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, owner: ci-42, ttl_ms: 30000, remaining_ms: 12000 }
                waiting: 2
                waited_ms: 0
    SemaphoreHeld:
      description: |
        There are not enough free permits, or the semaphore has a different limit.
        `code` is `lock-held` or `limit-mismatch`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [lock-held, limit-mismatch] }
          examples:
            limit-mismatch:
              value:
                type: urn:tenure:problem:limit-mismatch
                code: limit-mismatch
                title: 'Limit mismatch'
                status: 409
                detail: 'semaphore "builders" was created with a limit of 3; omit the limit, or give the same one'
                hint: 'the first caller set the limit: omit `limit`, or give the same value'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                semaphore: builders
                limit: 3
    LeaderExists:
      description: |
        Another candidate is the leader. `holder` identifies it, and `waiting` is the number of other waiting
        candidates.
        `code` is `leader-exists`. The problem always has `holder`, `waiting` and `waited_ms`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [leader-exists] }
              required: [holder, waiting, waited_ms]
          examples:
            leader-exists:
              value:
                type: urn:tenure:problem:leader-exists
                code: leader-exists
                title: 'Leader exists'
                status: 409
                detail: 'election "scheduler" is held by lease 3f9a5b0c1d2e4f60 (token 19, 12 s left); 0 waiting'
                hint: 'use `wait` to wait until you are elected'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                holder: { name: scheduler, kind: election, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, value: n1, ttl_ms: 30000, remaining_ms: 12000 }
                waiting: 0
                waited_ms: 0
    NotLeader:
      description: |
        Without `ttl`, `code` is `not-leader`: the claim is still waiting, or is no longer the leader. With `ttl`,
        `code` is `claim-lost`: the claim with this `token` is not the leader, or the claim ended while it waited.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [not-leader, claim-lost] }
          examples:
            not-leader:
              value:
                type: urn:tenure:problem:not-leader
                code: not-leader
                title: 'Not the leader'
                status: 409
                detail: 'the claim is not the leader of election "scheduler"'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                election: scheduler
    ClaimNotFound:
      description: |
        There is no such claim.
        `code` is `claim-not-found` or `namespace-not-found`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 404 }
                code: { enum: [claim-not-found, namespace-not-found] }
          examples:
            claim-not-found:
              value:
                type: urn:tenure:problem:claim-not-found
                code: claim-not-found
                title: 'Claim not found'
                status: 404
                detail: 'lock "deploy" has no such claim'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                lock: deploy
    ClaimLost:
      description: |
        The requested lease does not exist, or the claim or its lease ended during the wait.
        `code` is `lease-not-found`, `claim-not-found` or `namespace-not-found`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 404 }
                code: { enum: [lease-not-found, claim-not-found, namespace-not-found] }
          examples:
            lease-not-found:
              value:
                type: urn:tenure:problem:lease-not-found
                code: lease-not-found
                title: 'Lease not found'
                status: 404
                detail: 'lease 7f not found'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    ClaimNotHeld:
      description: |
        The claim with this `token` is not held, or the claim ended while it waited.
        `code` is `claim-lost`. The problem always has `lock`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [claim-lost] }
              required: [lock]
          examples:
            claim-lost:
              value:
                type: urn:tenure:problem:claim-lost
                code: claim-lost
                title: 'Claim lost'
                status: 409
                detail: 'the claim with token 19 no longer holds lock "deploy"'
                hint: 'another client may have held it in the meantime: stop the work, then acquire it again without `token`'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                lock: deploy
    SemaphoreClaimConflict:
      description: |
        The claim with this `token` is not held, the claim ended while it waited, or the semaphore has a different
        limit.
        `code` is `claim-lost` or `limit-mismatch`. The problem always has `semaphore`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [claim-lost, limit-mismatch] }
              required: [semaphore]
          examples:
            claim-lost:
              value:
                type: urn:tenure:problem:claim-lost
                code: claim-lost
                title: 'Claim lost'
                status: 409
                detail: 'the claim with token 19 no longer holds semaphore "builders"'
                hint: 'another client may have held it in the meantime: stop the work, then acquire it again without `token`'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                semaphore: builders
    Compacted:
      description: |
        The requested revision or time has been compacted, a revert asks for a time before the first write, or a long
        poll is ahead of the store.
        `code` is `compacted`. The problem always has `compacted_revision`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 410 }
                code: { enum: [compacted] }
              required: [compacted_revision]
          examples:
            compacted:
              value:
                type: urn:tenure:problem:compacted
                code: compacted
                title: Compacted
                status: 410
                detail: 'revision 3 has been compacted'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                compacted_revision: 10
    PreconditionFailed:
      description: |
        A condition or a fence failed. For a condition on a key, `current` is the current entry, if there is one.
        `code` is `precondition-failed` or `fenced`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 412 }
                code: { enum: [precondition-failed, fenced] }
          examples:
            precondition-failed:
              value:
                type: urn:tenure:problem:precondition-failed
                code: precondition-failed
                title: 'Precondition failed'
                status: 412
                detail: 'jobs/1 is at revision 10'
                hint: 'read the key again and retry with the new ETag'
                applied: 'no'
                retryable: false
                revision: 10
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                current: { key: jobs/1, value: mine, create_revision: 10, mod_revision: 10, version: 1 }
    TxnNotSucceeded:
      description: |
        With `strict`, a comparison failed and the `else` branch ran. Or a fence failed and nothing ran.
        `code` is `txn-not-succeeded` or `fenced`. `txn-not-succeeded` always has `succeeded`, `failed_if` and
        `results`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 412 }
                code: { enum: [txn-not-succeeded, fenced] }
            - if: { properties: { code: { const: txn-not-succeeded } } }
              then: { required: [succeeded, failed_if, results] }
          examples:
            txn-not-succeeded:
              value:
                type: urn:tenure:problem:txn-not-succeeded
                code: txn-not-succeeded
                title: 'Transaction not succeeded'
                status: 412
                detail: 'compare 0 does not hold'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                succeeded: false
                failed_if: [0]
                results: []
    Fenced:
      description: |
        A fence in `Tenure-Fence` is not valid. `holder` is the current holder, or null.
        `code` is `fenced`. The problem always has `token` and `holder`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 412 }
                code: { enum: [fenced] }
              required: [token, holder]
          examples:
            fenced:
              value:
                type: urn:tenure:problem:fenced
                code: fenced
                title: 'Fenced off'
                status: 412
                detail: 'the claim with token 12 does not hold lock "deploy"'
                hint: 'the claim is lost: stop the work that it guarded'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                lock: deploy
                token: 12
                holder: { token: 19, lease: 3f9a5b0c1d2e4f60 }
    FenceRequired:
      description: |
        A guard covers a key of this write, and the write does not carry the fence of the guard's claim.
        `code` is `fence-required`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 428 }
                code: { enum: [fence-required] }
          examples:
            fence-required:
              value:
                type: urn:tenure:problem:fence-required
                code: fence-required
                title: 'Fence required'
                status: 428
                detail: 'Tenure-Fence: keys below "schema/" accept only writes that carry the fence of lock "migrate"'
                hint: 'acquire the claim and send its `fence` in the Tenure-Fence header; `tenure guard` lists the guarded prefixes'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    KeyTooLong:
      description: |
        The key is longer than 4096 bytes. Only etcd's API and an import can create such a key.
        `code` is `key-too-long`. The problem always has `limit_bytes`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 414 }
                code: { enum: [key-too-long] }
              required: [limit_bytes]
          examples:
            key-too-long:
              value:
                type: urn:tenure:problem:key-too-long
                code: key-too-long
                title: 'Key too long'
                status: 414
                detail: 'the key is 5000 bytes long, the limit is 4096'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                limit_bytes: 4096
    TooLarge:
      description: |
        The request body, or a value that the request would produce, is too large.
        `code` is `too-large`. The problem always has `limit_bytes`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 413 }
                code: { enum: [too-large] }
              required: [limit_bytes]
          examples:
            too-large:
              value:
                type: urn:tenure:problem:too-large
                code: too-large
                title: 'Too large'
                status: 413
                detail: 'the body is longer than 1572864 bytes'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                limit_bytes: 1572864
    UnsupportedMediaType:
      description: |
        The request body has an unsupported content type, or has a Content-Encoding.
        `code` is `unsupported-media-type`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        Accept: { $ref: '#/components/headers/Accept' }
        Accept-Patch: { $ref: '#/components/headers/Accept-Patch' }
        Accept-Encoding: { $ref: '#/components/headers/Accept-Encoding' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 415 }
                code: { enum: [unsupported-media-type] }
          examples:
            unsupported-media-type:
              value:
                type: urn:tenure:problem:unsupported-media-type
                code: unsupported-media-type
                title: 'Unsupported media type'
                status: 415
                detail: 'PATCH takes application/merge-patch+json'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    IdempotencyKeyReused:
      description: |
        The write would add a violation of a schema, or the `Idempotency-Key` was already used for a different request.
        `code` is `schema-violation`, which always has `violations`, or `idempotency-key-reused`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 422 }
                code: { enum: [idempotency-key-reused, schema-violation] }
          examples:
            schema-violation:
              value:
                type: urn:tenure:problem:schema-violation
                code: schema-violation
                title: 'Schema violation'
                status: 422
                detail: 'shop/db/pool must be an integer, but is "twenty" (schema of shop/)'
                violations: [{ key: shop/db/pool, reason: 'must be an integer, but is "twenty"', scope: shop/ }]
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
            idempotency-key-reused:
              value:
                type: urn:tenure:problem:idempotency-key-reused
                code: idempotency-key-reused
                title: 'Idempotency key reused'
                status: 422
                detail: 'the idempotency key was used for another request'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    Throttled:
      description: |
        This member is overloaded.
        `code` is `throttled`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        Retry-After: { $ref: '#/components/headers/Retry-After' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 429 }
                code: { enum: [throttled] }
          examples:
            throttled:
              value:
                type: urn:tenure:problem:throttled
                code: throttled
                title: Throttled
                status: 429
                detail: 'too many bytes of requests and responses are in flight on this member'
                applied: 'no'
                retryable: true
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    RateLimited:
      description: |
        With `strict`, there are not enough permits. Or this member is overloaded (`throttled`).
        `code` is `rate-limited` or `throttled`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        Retry-After: { $ref: '#/components/headers/Retry-After' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 429 }
                code: { enum: [rate-limited, throttled] }
          examples:
            rate-limited:
              value:
                type: urn:tenure:problem:rate-limited
                code: rate-limited
                title: 'Rate limited'
                status: 429
                detail: '0 of 1 permits are left, try again in 600ms'
                applied: 'no'
                retryable: true
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                allowed: false
                limit: 100
                remaining: 0
                retry_after_ms: 600
                reset_ms: 60000
    Internal:
      description: |
        An internal server error occurred, or disk damage has destroyed every copy of a value that the request needs.
        `code` is `internal` or `value-lost`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 500 }
                code: { enum: [internal, value-lost] }
          examples:
            internal:
              value:
                type: urn:tenure:problem:internal
                code: internal
                title: 'Internal error'
                status: 500
                detail: 'this member has failed'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    Unavailable:
      description: |
        This member cannot serve the request now. Nothing has been written.
        `code` is `no-leader`, `too-stale`, `not-ready`, `shutting-down` or `disk-stalled`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        Retry-After: { $ref: '#/components/headers/Retry-After' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 503 }
                code: { enum: [no-leader, too-stale, not-ready, shutting-down, disk-stalled] }
          examples:
            no-leader:
              value:
                type: urn:tenure:problem:no-leader
                code: no-leader
                title: 'No leader'
                status: 503
                detail: 'no leader is known'
                applied: 'no'
                retryable: true
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    ReadTimeout:
      description: |
        The request timed out.
        `code` is `timeout` or `revision-not-reached`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        Retry-After: { $ref: '#/components/headers/Retry-After' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 504 }
                code: { enum: [timeout, revision-not-reached] }
          examples:
            timeout:
              value:
                type: urn:tenure:problem:timeout
                code: timeout
                title: 'Deadline passed'
                status: 504
                detail: 'the request timed out'
                applied: 'no'
                retryable: true
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    OutcomeUnknown:
      description: |
        The request timed out. With `outcome-unknown`, the write may have happened or may still happen. With `timeout`,
        it did not and will not happen.
        `code` is `outcome-unknown` or `timeout`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 504 }
                code: { enum: [outcome-unknown, timeout] }
          examples:
            outcome-unknown:
              value:
                type: urn:tenure:problem:outcome-unknown
                code: outcome-unknown
                title: 'Outcome unknown'
                status: 504
                detail: 'the deadline passed before the outcome was known'
                hint: 'the write may have been applied: retry it only with the same Idempotency-Key'
                applied: unknown
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    StorageFull:
      description: |
        The store has reached its quota, the namespace has reached a limit, or disk space or memory is nearly used up.
        Reads, deletes and compaction still work.
        `code` is `storage-full`, `limit-reached` or `memory-full`. The last also refuses a move, or a delete of more than
        1,000 keys, that would need more memory than a member has left.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 507 }
                code: { enum: [storage-full, limit-reached, memory-full] }
          examples:
            storage-full:
              value:
                type: urn:tenure:problem:storage-full
                code: storage-full
                title: 'Storage full'
                status: 507
                detail: 'this write would exceed the store''s quota of 2147483648 bytes: 2147483600 are used, 0 of them by history'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
            limit-reached:
              value:
                type: urn:tenure:problem:limit-reached
                code: limit-reached
                title: 'Limit reached'
                status: 507
                detail: 'namespace team-a: this request would exceed the limit on keys (1000 of 1000 in use)'
                hint: 'remove keys, or raise the limit with `tenure namespace set team-a --max-keys N`; reads and deletes still work'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                of: keys
                limit: 1000
                namespace: team-a
    HeadTooLarge:
      description: |
        The request line and headers are longer than 16 KiB, or there are more than 100 headers. The response has no
        body, and the connection is closed.
    SameLeader:
      description: The leader has not changed.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        ETag: { $ref: '#/components/headers/LeaderETag' }
        Cache-Control: { $ref: '#/components/headers/Cache-Control' }
    NotModified:
      description: The entry is still at the revision of `If-None-Match`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        ETag: { $ref: '#/components/headers/ETag' }
        Cache-Control: { $ref: '#/components/headers/Cache-Control' }
        Tenure-Read-Revision: { $ref: '#/components/headers/Tenure-Read-Revision' }
        Tenure-Create-Revision: { $ref: '#/components/headers/Tenure-Create-Revision' }
        Tenure-Version: { $ref: '#/components/headers/Tenure-Version' }
        Tenure-Lease: { $ref: '#/components/headers/Tenure-Lease' }
        Tenure-Ttl-Ms: { $ref: '#/components/headers/Tenure-Ttl-Ms' }
        Tenure-Staleness-Ms: { $ref: '#/components/headers/Tenure-Staleness-Ms' }
        Tenure-Wait-Ms: { $ref: '#/components/headers/Tenure-Wait-Ms' }
    NotLive:
      description: A check failed. The body says which one.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        Cache-Control: { $ref: '#/components/headers/Cache-Control' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
      content:
        text/plain:
          schema: { type: string }

  schemas:
    Point:
      description: |
        A revision, an RFC 3339 time (seconds are optional), or a duration such as `2h` for two hours ago.
      oneOf:
        - { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
        - { type: string, minLength: 2 }
    NamedRevision:
      type: object
      required: [revision]
      properties:
        revision: { $ref: '#/components/schemas/Revision' }
        at:
          description: When the revision was created, if known.
          type: string
          format: date-time
      additionalProperties: false
    DryRun:
      description: What a write would do.
      type: object
      required: [dry_run, succeeded, revision, written, deleted, keys, watched]
      properties:
        dry_run: { type: boolean, enum: [true] }
        succeeded:
          description: False if a transaction's conditions do not hold. The result then describes its `else` branch.
          type: boolean
        revision:
          description: The store's current revision, which a dry run does not change.
          $ref: '#/components/schemas/Revision'
        written: { type: integer, minimum: 0 }
        deleted: { type: integer, minimum: 0 }
        keys: { $ref: '#/components/schemas/TriedKeys' }
        watched: { $ref: '#/components/schemas/Watched' }
      additionalProperties: false
    TriedKeys:
      description: Up to 1000 of the affected keys.
      type: array
      maxItems: 1000
      items:
        type: object
        required: [change]
        properties:
          key: { type: string, minLength: 1 }
          key_base64: { $ref: '#/components/schemas/Base64' }
          change: { type: string, enum: [created, changed, deleted] }
        additionalProperties: false
        allOf:
          - oneOf:
              - required: [key]
              - required: [key_base64]
    Watched:
      description: The watches on all reachable members that would see changes to these keys.
      type: array
      items:
        description: The watchers of one key, prefix or range.
        type: object
        required: [watchers]
        properties:
          key: { type: string, minLength: 1 }
          key_base64: { $ref: '#/components/schemas/Base64' }
          prefix: { type: string }
          prefix_base64: { $ref: '#/components/schemas/Base64' }
          start: { type: string }
          start_base64: { $ref: '#/components/schemas/Base64' }
          end: { type: string }
          end_base64: { $ref: '#/components/schemas/Base64' }
          watchers: { type: integer, minimum: 1 }
        additionalProperties: false
    Revert:
      type: object
      required: [to]
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        prefix: { type: string, minLength: 1 }
        prefix_base64: { $ref: '#/components/schemas/Base64' }
        start: { type: string }
        start_base64: { $ref: '#/components/schemas/Base64' }
        end: { type: string, minLength: 1 }
        end_base64: { $ref: '#/components/schemas/Base64' }
        all: { type: boolean }
        to: { $ref: '#/components/schemas/Point' }
        unchanged_since: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
        exclude:
          description: |
            Keys that match one of these patterns are neither written nor deleted, and may have changed since
            `unchanged_since`. `*` is any text, and `?` one character.
          type: array
          maxItems: 256
          items: { type: string, minLength: 1, maxLength: 127 }
        leased: { type: boolean }
        include_secrets: { type: boolean }
        dry_run: { type: boolean }
      additionalProperties: false
    RevertResult:
      type: object
      required: [to, written, deleted, left_alone]
      properties:
        revision:
          description: The revision of the revert, or the store's current revision if nothing changed.
          $ref: '#/components/schemas/Revision'
        dry_run: { type: boolean, enum: [true] }
        unchanged_since:
          description: Fail if a selected key has changed since this revision.
          $ref: '#/components/schemas/Revision'
        to: { $ref: '#/components/schemas/NamedRevision' }
        written: { type: integer, minimum: 0 }
        deleted: { type: integer, minimum: 0 }
        left_alone:
          description: Keys that differ but were skipped because they are attached to leases.
          type: integer
          minimum: 0
        skipped_secrets: { $ref: '#/components/schemas/SkippedSecrets' }
        items:
          description: All changes. `before` is the state before the revert. After 8 MiB of those, it has only a `size`.
          type: array
          items: { $ref: '#/components/schemas/PlannedChange' }
        keys: { $ref: '#/components/schemas/TriedKeys' }
        watched: { $ref: '#/components/schemas/Watched' }
      additionalProperties: false
      if: { required: [dry_run] }
      then: { required: [unchanged_since, items, keys, watched], properties: { revision: { not: {} } } }
      else:
        required: [revision]
        properties: { items: { not: {} }, keys: { not: {} }, watched: { not: {} }, unchanged_since: { not: {} } }
    SkippedSecrets:
      description: The first 10000 keys that differ, but were skipped because they are secret. Absent if there are none.
      type: array
      items: { type: string }
    SecretValue:
      description: |
        The value is secret. Unless a rule makes the key secret already, the mark `_tenure/secrets/<key>` is written at
        the same revision. That needs the right to write the mark, and counts as one more operation or change.
      type: boolean
    RevisionMessage:
      description: The `Tenure-Message` of the write.
      type: string
    Apply:
      description: Requires either a non-empty `prefix` or `all`.
      type: object
      properties:
        prefix: { type: string, minLength: 1 }
        prefix_base64: { $ref: '#/components/schemas/Base64' }
        all:
          description: Make the whole namespace equal to the items.
          type: boolean
        items:
          type: array
          items: { $ref: '#/components/schemas/ApplyItem' }
        exclude:
          description: |
            Keys that match one of these patterns are neither written nor deleted, and may have changed since
            `unchanged_since`. `*` is any text, and `?` one character.
          type: array
          maxItems: 256
          items: { type: string, minLength: 1, maxLength: 127 }
        keep_extra:
          description: Keep the keys under `prefix` that are not among the items.
          type: boolean
        allow_empty:
          description: Accept a request without items.
          type: boolean
        leased:
          description: Also write and delete keys that are attached to leases. A key that is written keeps its lease.
          type: boolean
        include_secrets:
          description: |
            Also delete the secret keys that are not among the items, and write those whose item is `promoted`.
            `delete_prefix` with `keep_extra` implies it.
          type: boolean
        delete_prefix:
          description: Another prefix, whose keys are deleted at the same revision. This moves a tree.
          type: string
          minLength: 1
        delete_prefix_base64: { $ref: '#/components/schemas/Base64' }
        schema:
          description: The text of a JSON Schema that the prefix gets at the same revision. The prefix must end in `/`.
          type: string
        unchanged_since:
          description: Plan at this revision, and fail if a key under either prefix has changed since.
          type: integer
          format: int64
          minimum: 1
          maximum: 9007199254740991
      additionalProperties: false
    ApplyItem:
      description: |
        A whole key, including the prefix, and its value. Without `content_type`, a key with this value counts as
        unchanged, unless its stored content type is one with which `tenure apply` marks a single value:
        `text/plain; type=string`, or `application/yaml` for null, a boolean or a number.

        An item with `secret` and no value stands for one that you could read only masked. It can be planned, but not
        applied.
      type: object
      properties:
        key: { type: string, minLength: 1, maxLength: 4096 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        value: { type: string }
        value_base64: { $ref: '#/components/schemas/Base64' }
        value_json: { description: A JSON value to store as it is written. }
        content_type: { type: string }
        secret: { $ref: '#/components/schemas/SecretValue' }
        expires:
          description: The key has a TTL or a lease in its source. It needs no value, and the stored key is left alone.
          type: boolean
        promoted:
          description: |
            The value comes from another environment. If the key is secret there or here, it is skipped, unless `prefix` is
            exactly its name, or you pass `include_secrets`.
          type: boolean
      additionalProperties: false
    Undo:
      type: object
      properties:
        revision: { type: integer, format: int64, minimum: 2, maximum: 9007199254740991 }
        prefix: { type: string }
        prefix_base64: { $ref: '#/components/schemas/Base64' }
        include_secrets: { type: boolean }
      additionalProperties: false
    ChangeResult:
      type: object
      required: [revision, written, deleted, left_alone]
      properties:
        revision:
          description: The revision of the change, or the store's current revision if nothing changed.
          $ref: '#/components/schemas/Revision'
        dry_run: { type: boolean, enum: [true] }
        unchanged_since:
          description: The revision at which the plan of an apply was made.
          $ref: '#/components/schemas/Revision'
        undoes: { $ref: '#/components/schemas/UndoneRevision' }
        written: { type: integer, minimum: 0 }
        deleted: { type: integer, minimum: 0 }
        unchanged: { type: integer, minimum: 0 }
        excluded: { type: integer, minimum: 0 }
        blocked_keys:
          description: Items that were not written, because the key has a lease on only one side.
          type: array
          items: { type: string }
        missing_secrets:
          description: Those of `skipped_secrets` that have a `promoted` item, and do not exist here.
          type: array
          items: { type: string }
        unused_exclude:
          description: The patterns of `exclude` that match no stored key and no item.
          type: array
          items: { type: string }
        left_alone:
          description: Keys that differ but were skipped because they are attached to leases.
          type: integer
          minimum: 0
        skipped_secrets: { $ref: '#/components/schemas/SkippedSecrets' }
        items:
          description: The plan, in a dry run. After 8 MiB of earlier values, `before` has only their `size`.
          type: array
          items: { $ref: '#/components/schemas/PlannedChange' }
        keys: { $ref: '#/components/schemas/TriedKeys' }
        watched: { $ref: '#/components/schemas/Watched' }
      additionalProperties: false
    UndoneRevision:
      type: object
      required: [revision]
      properties:
        revision: { $ref: '#/components/schemas/Revision' }
        message: { $ref: '#/components/schemas/RevisionMessage' }
      additionalProperties: false
    PlannedChange:
      type: object
      required: [change]
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        change: { type: string, enum: [added, removed, changed] }
        before: { $ref: '#/components/schemas/State' }
        after: { $ref: '#/components/schemas/State' }
        compared:
          description: One of the two values is masked for you, so the key may already have the new one.
          type: boolean
          enum: [false]
        revision:
          description: The revision that last wrote or deleted the key. The fields below describe that write too.
          $ref: '#/components/schemas/Revision'
        at: { type: string, format: date-time }
        by: { type: string }
        by_namespace: { $ref: '#/components/schemas/AuthorNamespace' }
        message: { $ref: '#/components/schemas/RevisionMessage' }
      additionalProperties: false
    DiffResult:
      type: object
      required: [from, to, items, more]
      properties:
        from: { $ref: '#/components/schemas/NamedRevision' }
        to: { $ref: '#/components/schemas/NamedRevision' }
        items:
          type: array
          items: { $ref: '#/components/schemas/Difference' }
        more: { type: boolean }
        next:
          description: The `cursor` of the next page.
          type: string
      additionalProperties: false
      if: { properties: { more: { type: boolean, enum: [true] } } }
      then: { required: [next] }
    Difference:
      type: object
      required: [change, revision]
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        change: { type: string, enum: [added, removed, changed] }
        before: { $ref: '#/components/schemas/State' }
        after: { $ref: '#/components/schemas/State' }
        revision:
          description: The revision of the key's latest change between the two points.
          $ref: '#/components/schemas/Revision'
        at: { type: string, format: date-time }
        by: { type: string }
        by_namespace: { $ref: '#/components/schemas/AuthorNamespace' }
        message: { $ref: '#/components/schemas/RevisionMessage' }
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
    SecretMark:
      description: |
        Present if the key is secret, and you sent `Tenure-Secrets` or may read it only masked. A masked entry has neither a
        value nor a size.
      type: boolean
    Violation:
      type: object
      required: [key, reason, scope]
      properties:
        key:
          description: The key or folder. Bytes that are not UTF-8 are replaced.
          type: string
        path:
          description: A JSON Pointer into the key's value. `*` stands for a name that may not be shown.
          type: string
        reason:
          description: For people. It quotes a value only if you may read it, and it is not secret.
          type: string
        scope:
          description: The prefix or key whose schema is violated.
          type: string
      additionalProperties: false
    SchemaList:
      type: object
      required: [revision, items]
      properties:
        revision: { $ref: '#/components/schemas/Revision' }
        secret:
          description: With `key`, whether that key is secret.
          type: boolean
        marked:
          description: |
            With `key`, whether a pattern or a schema marks that key. `secret` can be true without it, because a stored
            value stays secret after its pattern is removed.
          type: boolean
        items:
          type: array
          items: { $ref: '#/components/schemas/SchemaInfo' }
      additionalProperties: false
    SchemaInfo:
      type: object
      required: [revision]
      properties:
        scope: { type: string, minLength: 1 }
        scope_base64: { $ref: '#/components/schemas/Base64' }
        revision:
          description: The revision at which the schema was set.
          $ref: '#/components/schemas/Revision'
        valid:
          description: With `check`, whether the stored keys match. A required key may have expired, or not be written yet.
          type: boolean
        field: { $ref: '#/components/schemas/FieldDescription' }
      additionalProperties: false
    FieldDescription:
      description: What a schema says about `key`, over all its alternatives.
      type: object
      properties:
        title: { type: string }
        description: { type: string }
        types: { type: array, items: { type: string } }
        allowed:
          description: The values of `enum` and `const`.
          type: array
          items: {}
        default:
          description: Left out for a secret key.
        settings:
          description: The names that the schema knows below the key.
          type: array
          items: { type: string }
      additionalProperties: false
    State:
      type: object
      properties:
        value: { type: string }
        value_base64: { $ref: '#/components/schemas/Base64' }
        secret: { $ref: '#/components/schemas/SecretMark' }
        size: { type: integer, minimum: 0 }
        content_type: { type: string }
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [value]
            - required: [value_base64]
            - required: [size]
            - { required: [secret], not: { anyOf: [{ required: [value] }, { required: [value_base64] }] } }
    LogResult:
      type: object
      required: [revision, compacted_before, items, more]
      properties:
        revision: { $ref: '#/components/schemas/Revision' }
        compacted_before:
          description: History at and below this revision has been compacted.
          $ref: '#/components/schemas/Revision'
        shortened:
          description: On the first page, if `since` is before the history, so that earlier changes may be missing.
          type: boolean
          enum: [true]
        items:
          type: array
          items: { $ref: '#/components/schemas/LoggedChange' }
        more: { type: boolean }
        next:
          description: The `cursor` of the next page.
          type: string
      additionalProperties: false
      if: { properties: { more: { type: boolean, enum: [true] } } }
      then: { required: [next] }
    Revision:
      description: A revision of the store. 0 is the store before its first write.
      type: integer
      format: int64
      minimum: 0
      maximum: 9007199254740991
    Duration:
      description: '`500ms`, `30s`, `5m`, `24h`, `7d`, longer units such as `90sec` or `2weeks`, a sequence such as `1h30m` or `1h 30m`, or a number of seconds, such as `0.5`.'
      type: string
      pattern: '^([0-9]{1,9}(\.[0-9]+)?|([0-9]{1,9}(\.[0-9]+)? ?(ms|s|secs?|seconds?|m|mins?|minutes?|h|hrs?|hours?|d|days?|w|weeks?) ?)+)$'
    DurationOrSeconds:
      description: The same as `Duration`, except that seconds can also be a JSON number. Members accept a fraction too.
      oneOf:
        - $ref: '#/components/schemas/Duration'
        - { type: integer, minimum: 0, maximum: 999999999 }
    LeaseId:
      description: A lease's id, as it appears in responses.
      type: string
      pattern: '^[0-7][0-9a-f]{15}$'
    LeaseIdGiven:
      description: A lease's id in hexadecimal; leading zeros may be left out.
      type: string
      pattern: '^[0-9a-fA-F]{1,16}$'
    Base64:
      description: Bytes that are not UTF-8, in standard base64 with padding.
      type: string
      pattern: '^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$'

    Entry:
      description: |
        A key with its value and metadata. It has exactly one of `key` and `key_base64`, and one of `value` and
        `value_base64`. With `keys_only`, it has `size` instead of a value.
      type: object
      required: [create_revision, mod_revision, version]
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        value: { type: string }
        value_base64: { $ref: '#/components/schemas/Base64' }
        secret: { $ref: '#/components/schemas/SecretMark' }
        size:
          description: The value's length in bytes, if the value is omitted.
          type: integer
          minimum: 0
        content_type:
          description: The content type that was stored with the value, if any.
          type: string
        create_revision: { $ref: '#/components/schemas/Revision' }
        mod_revision: { $ref: '#/components/schemas/Revision' }
        version:
          description: The key's version. It is 1 at creation and increases by one with every write.
          type: integer
          format: int64
          minimum: 1
        lease:
          description: The lease that the key is attached to.
          $ref: '#/components/schemas/LeaseId'
        ttl_ms:
          description: |
            The TTL of the key's lease. Present in responses to `kvGet` and `kvList`, and in the results of `txn`.
          type: integer
          format: int64
          minimum: 1
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
        - oneOf:
            - required: [value]
            - required: [value_base64]
            - required: [size]
            - { required: [secret], not: { anyOf: [{ required: [value] }, { required: [value_base64] }] } }

    PutResult:
      type: object
      required: [revision, version, created]
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        revision:
          description: The revision of the write, which is also the key's `mod_revision`.
          $ref: '#/components/schemas/Revision'
        version: { type: integer, format: int64, minimum: 1 }
        created:
          description: The key did not exist before.
          type: boolean
        lease:
          description: The lease that the key is attached to.
          $ref: '#/components/schemas/LeaseId'
        expires_at:
          description: When the key expires unless it is renewed, by this member's clock. Absent in transactions.
          type: string
          format: date-time
        previous:
          description: With `prev`, the previous entry. Absent if the key did not exist.
          $ref: '#/components/schemas/Entry'
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
    OutcomeOnly:
      description: |
        The response to a retry with an `Idempotency-Key` whose original response was too large to keep. The request was
        performed at this revision.
      type: object
      required: [revision, outcome_only]
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        revision: { $ref: '#/components/schemas/Revision' }
        outcome_only: { type: boolean, enum: [true] }
      additionalProperties: false

    RegisterRequest:
      type: object
      required: [address]
      properties:
        address:
          description: '`[SCHEME://]HOST:PORT[/PATH]`. For http and https the port is optional.'
          type: string
        node:
          description: The host that it runs on.
          type: string
        meta: { type: object }
      additionalProperties: false
    RegisterResult:
      type: object
      required: [name, instance, revision, created, ttl_ms]
      properties:
        name: { type: string }
        instance: { type: string }
        revision: { $ref: '#/components/schemas/Revision' }
        created: { type: boolean }
        ttl_ms: { type: integer, minimum: 1000 }
      additionalProperties: false
    ServiceInstance:
      type: object
      required: [name, instance, meta]
      properties:
        name: { type: string }
        instance: { type: string }
        address:
          description: As it was registered. It is missing if the instance has none, or its value is masked.
          type: string
        host: { type: string }
        port: { type: integer, minimum: 1, maximum: 65535 }
        node: { type: string }
        meta: { type: object }
        oversized:
          description: The value was written as a plain key and exceeds 64 KiB, so `node` is left out and `meta` is empty.
          type: boolean
        secret:
          description: The value is masked, so the instance has only its name.
          type: boolean
      additionalProperties: false
    AbsentInstance:
      type: object
      required: [name, instance, meta, reason, ago_ms]
      properties:
        name: { type: string }
        instance: { type: string }
        address:
          description: As it was registered. It is missing if the instance has none, or its value is masked.
          type: string
        host: { type: string }
        port: { type: integer, minimum: 1, maximum: 65535 }
        node: { type: string }
        meta: { type: object }
        oversized:
          description: The value was written as a plain key and exceeds 64 KiB, so `node` is left out and `meta` is empty.
          type: boolean
        secret:
          description: The value is masked, so the instance has only its name.
          type: boolean
        reason:
          description: An instance that has lost contact with the store may still be running.
          type: string
          enum: [deregistered, check-failed, maintenance, lost-contact]
        deleted:
          description: With `deregistered`, that a request has deleted the instance, and when. Otherwise its lease was revoked.
          type: string
          enum: [while-registered, after-lost-contact]
        message:
          description: The check's message, the operator's reason, or the message of the deletion.
          type: string
        at: { type: string, format: date-time }
        ago_ms: { type: integer, format: int64, minimum: 0 }
        by: { type: string }
        by_namespace: { $ref: '#/components/schemas/AuthorNamespace' }
      additionalProperties: false
    ServiceCount:
      type: object
      required: [name, instances]
      properties:
        name: { type: string }
        instances: { type: integer, minimum: 1 }
      additionalProperties: false
    ServiceCounts:
      type: object
      required: [revision, items]
      properties:
        revision: { $ref: '#/components/schemas/Revision' }
        items:
          type: array
          items: { $ref: '#/components/schemas/ServiceCount' }
        absent:
          description: With `absent`, those in maintenance or with a failing check, and those that left within a day.
          type: array
          items: { $ref: '#/components/schemas/AbsentInstance' }
        more_absent:
          description: With `absent`, whether there were too many to list.
          type: boolean
      additionalProperties: false
    ServiceInstances:
      type: object
      required: [revision, items]
      properties:
        revision: { $ref: '#/components/schemas/Revision' }
        items:
          type: array
          items: { $ref: '#/components/schemas/ServiceInstance' }
        absent:
          description: With `absent`, those in maintenance or with a failing check, and those that left within a day.
          type: array
          items: { $ref: '#/components/schemas/AbsentInstance' }
        more_absent:
          description: With `absent`, whether there were too many to list.
          type: boolean
      additionalProperties: false
    PrometheusTargets:
      type: array
      items:
        type: object
        required: [targets, labels]
        properties:
          targets: { type: array, items: { type: string } }
          labels: { type: object, additionalProperties: { type: string } }
        additionalProperties: false

    DeleteResult:
      type: object
      required: [deleted, revision]
      properties:
        deleted:
          description: The number of keys that were deleted, or with `dry_run` would be deleted.
          type: integer
          minimum: 0
        revision: { $ref: '#/components/schemas/Revision' }
        previous:
          description: With `prev`, the deleted entries.
          type: array
          items: { $ref: '#/components/schemas/Entry' }
        dry_run:
          description: This was a dry run, so nothing was deleted.
          type: boolean
          enum: [true]
        keys: { $ref: '#/components/schemas/TriedKeys' }
        watched: { $ref: '#/components/schemas/Watched' }
        holdings: { $ref: '#/components/schemas/Holdings' }
      additionalProperties: false

    ListResult:
      description: With `count_only`, just `revision` and `count`.
      type: object
      required: [revision]
      properties:
        revision:
          description: The revision at which this page and all later pages are read.
          $ref: '#/components/schemas/Revision'
        items:
          type: array
          items: { $ref: '#/components/schemas/Entry' }
        prefixes:
          description: With `delimiter`, the groups. Bytes that are not UTF-8 are shown as U+FFFD.
          type: array
          items: { type: string, minLength: 1 }
        count:
          description: With `count` or `count_only`, the number of keys in the whole range.
          type: integer
          minimum: 0
        more:
          description: The range has more entries than this page. With `match`, it may be that none of them matches.
          type: boolean
        next:
          description: The `cursor` of the next page; absent with a `sort` other than `key`.
          type: string
          minLength: 1
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [items, more]
            - required: [count]
              properties: { items: { not: {} }, more: { not: {} }, prefixes: { not: {} }, next: { not: {} } }
      if: { properties: { more: { type: boolean, enum: [false] } } }
      then: { not: { required: [next] } }
    ProblemLine:
      type: object
      required: [type, problem]
      properties:
        type: { const: problem }
        problem: { $ref: '#/components/schemas/Problem' }
      additionalProperties: false

    ImportEntry:
      description: |
        Requires exactly one of `key` and `key_base64`, and exactly one of the three forms of the value. An entry is
        attached to its `lease` if a client has granted that lease in this store. Otherwise, `ttl_ms` becomes the key's
        own TTL. An entry with an unknown lease and no `ttl_ms` is rejected with 404 `lease-not-found`. The revisions
        and version of an exported entry are ignored. An entry with `secret` and no value was exported masked, and is
        skipped.
      type: object
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        value: { type: string }
        value_base64: { $ref: '#/components/schemas/Base64' }
        value_json:
          description: Any JSON, stored as it is written here, with the content type `application/json`.
        content_type: { $ref: '#/components/schemas/MediaType' }
        create_revision: { $ref: '#/components/schemas/Revision' }
        mod_revision: { $ref: '#/components/schemas/Revision' }
        version: { type: integer, format: int64, minimum: 1 }
        lease: { $ref: '#/components/schemas/LeaseId' }
        ttl_ms: { type: integer, format: int64, minimum: 1000, maximum: 31536000000 }
        secret: { $ref: '#/components/schemas/SecretValue' }
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
        - anyOf:
            - required: [secret]
            - oneOf:
                - required: [value]
                - required: [value_base64]
                - required: [value_json]
    ImportResult:
      type: object
      required: [imported, skipped, revision]
      properties:
        imported: { type: integer, minimum: 0 }
        skipped: { type: integer, minimum: 0 }
        skipped_secrets:
          description: The first 100 entries that were skipped because their value is masked. Absent if there are none.
          type: array
          items: { type: string }
        revision: { $ref: '#/components/schemas/Revision' }
        dry_run:
          description: This was a dry run, so nothing was stored.
          type: boolean
          enum: [true]
      additionalProperties: false

    HistoryResult:
      type: object
      required: [revision, compacted_before, items, more]
      properties:
        revision: { $ref: '#/components/schemas/Revision' }
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        compacted_before:
          description: History at and below this revision has been compacted.
          $ref: '#/components/schemas/Revision'
        items:
          type: array
          items: { $ref: '#/components/schemas/HistoryItem' }
        more:
          description: There are older versions.
          type: boolean
        next_before:
          description: The `before` of the next page.
          $ref: '#/components/schemas/Revision'
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
      if: { properties: { more: { type: boolean, enum: [true] } } }
      then: { required: [next_before] }
    WatchEvent:
      description: One message in a watch stream. Clients must ignore anything that they do not recognize.
      type: object
      required: [type, revision]
      properties:
        type: { type: string, enum: [put, delete, bookmark, synced, reset, problem] }
        revision:
          description: |
            For a change, its revision. For an initial entry, its `mod_revision`. For a progress marker, the revision
            that the stream has reached.
          allOf: [ { $ref: '#/components/schemas/Revision' } ]
        confirmed_ms:
          description: |
            In a bookmark: the stream has delivered every write that was acknowledged up to this many milliseconds after
            you sent the request. It is missing while the stream catches up, and starts again at 0 if the namespace
            moves.
          type: integer
          format: int64
          minimum: 0
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        value: { type: string }
        value_base64: { $ref: '#/components/schemas/Base64' }
        secret: { $ref: '#/components/schemas/SecretMark' }
        size: { type: integer, minimum: 0 }
        content_type: { type: string }
        version: { type: integer, format: int64, minimum: 1 }
        create_revision: { $ref: '#/components/schemas/Revision' }
        created:
          description: True if the key did not exist before.
          type: boolean
        lease: { type: string, pattern: '^[0-9a-f]{16}$' }
        previous:
          description: The previous entry, if you requested it and it has not been compacted.
          allOf: [ { $ref: '#/components/schemas/Entry' } ]
        reason:
          description: Why the key was deleted.
          type: string
          enum: [deleted, expired, lease_revoked]
        message:
          description: |
            With `lease_revoked`, the revoke's message, if it has one. It begins with `lost-contact: ` if a member
            revoked the lease because its connection broke, so that its holder may still be running.
          type: string
        at:
          description: |
            The time of the change, by the leader's clock, which may have been set back. Absent for changes stored by
            releases before 0.2.
          type: string
          format: date-time
        by:
          description: The user who made the change, if any.
          type: string
        by_namespace: { $ref: '#/components/schemas/AuthorNamespace' }
        initial:
          description: The event is part of the stream's initial state.
          type: boolean
          enum: [true]
        partial:
          description: More events of the same revision, or more entries of the initial state, follow.
          type: boolean
          enum: [true]
        code: { type: string }
        status: { type: integer }
        detail: { type: string }
        retryable: { type: boolean }
        compacted_revision: { $ref: '#/components/schemas/Revision' }
        request_id: { type: string }
      additionalProperties: false
      allOf:
        - if: { properties: { type: { enum: [put, delete] } } }
          then:
            oneOf:
              - required: [key]
              - required: [key_base64]
          else:
            properties:
              key: { not: {} }
              key_base64: { not: {} }
              initial: { not: {} }
              partial: { not: {} }
              previous: { not: {} }
              at: { not: {} }
              by: { not: {} }
        - if: { properties: { type: { const: put } } }
          then:
            required: [version, create_revision, created]
            properties: { reason: { not: {} } }
            oneOf:
              - required: [value]
              - required: [value_base64]
              - required: [size]
              - { required: [secret], not: { anyOf: [{ required: [value] }, { required: [value_base64] }] } }
          else:
            properties:
              value: { not: {} }
              value_base64: { not: {} }
              secret: { not: {} }
              size: { not: {} }
              content_type: { not: {} }
              version: { not: {} }
              create_revision: { not: {} }
              created: { not: {} }
              lease: { not: {} }
              initial: { not: {} }
        - if: { properties: { type: { const: delete } } }
          then:
            required: [reason]
        - if: { properties: { type: { const: problem } } }
          then:
            required: [code, detail, retryable, request_id]
          else:
            properties:
              code: { not: {} }
              status: { not: {} }
              detail: { not: {} }
              retryable: { not: {} }
              compacted_revision: { not: {} }
              request_id: { not: {} }

    WatchPoll:
      type: object
      required: [revision, events, more]
      properties:
        revision:
          description: All changes up to this revision have been returned. Pass it as `after` in the next poll.
          allOf: [ { $ref: '#/components/schemas/Revision' } ]
        events:
          type: array
          items: { $ref: '#/components/schemas/WatchEvent' }
        more:
          description: More changes are already available.
          type: boolean
      additionalProperties: false

    HistoryItem:
      type: object
      required: [type, revision, version]
      properties:
        type: { type: string, enum: [put, delete] }
        revision: { $ref: '#/components/schemas/Revision' }
        version:
          description: 0 for a delete.
          type: integer
          format: int64
          minimum: 0
        value: { type: string }
        value_base64: { $ref: '#/components/schemas/Base64' }
        secret: { $ref: '#/components/schemas/SecretMark' }
        size: { type: integer, minimum: 0 }
        content_type: { type: string }
        reason:
          description: Why the key was deleted.
          type: string
          enum: [deleted, expired, lease_revoked]
        at:
          description: |
            The time of the change, by the leader's clock, which may have been set back. Absent for changes stored by
            releases before 0.2.
          type: string
          format: date-time
        by:
          description: The user who made the change, if any.
          type: string
        by_namespace: { $ref: '#/components/schemas/AuthorNamespace' }
        message: { $ref: '#/components/schemas/RevisionMessage' }
      additionalProperties: false
      if: { properties: { type: { const: put } } }
      then:
        properties: { reason: { not: {} }, version: { minimum: 1 } }
        oneOf:
          - required: [value]
          - required: [value_base64]
          - required: [size]
          - { required: [secret], not: { anyOf: [{ required: [value] }, { required: [value_base64] }] } }
      else:
        required: [reason]
        properties:
          value: { not: {} }
          value_base64: { not: {} }
          size: { not: {} }
          content_type: { not: {} }
          version: { const: 0 }

    LoggedChange:
      type: object
      required: [type, revision, version]
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        type: { type: string, enum: [put, delete] }
        revision: { $ref: '#/components/schemas/Revision' }
        version:
          description: 0 for a delete.
          type: integer
          format: int64
          minimum: 0
        value: { type: string }
        value_base64: { $ref: '#/components/schemas/Base64' }
        secret: { $ref: '#/components/schemas/SecretMark' }
        size: { type: integer, minimum: 0 }
        content_type: { type: string }
        reason:
          description: Why the key was deleted.
          type: string
          enum: [deleted, expired, lease_revoked]
        at:
          description: |
            The time of the change, by the leader's clock, which may have been set back. Absent for changes stored by
            releases before 0.2.
          type: string
          format: date-time
        by:
          description: The user who made the change, if any.
          type: string
        by_namespace: { $ref: '#/components/schemas/AuthorNamespace' }
        message: { $ref: '#/components/schemas/RevisionMessage' }
      additionalProperties: false
      if: { properties: { type: { const: put } } }
      then:
        properties: { reason: { not: {} }, version: { minimum: 1 } }
        oneOf:
          - required: [value]
          - required: [value_base64]
          - required: [size]
          - { required: [secret], not: { anyOf: [{ required: [value] }, { required: [value_base64] }] } }
      else:
        required: [reason]
        properties:
          value: { not: {} }
          value_base64: { not: {} }
          size: { not: {} }
          content_type: { not: {} }
          version: { const: 0 }

    KeyTtl:
      type: object
      required: [ttl_ms]
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        ttl_ms:
          description: Null if the key never expires. The fields below are then omitted.
          type: [integer, 'null']
          minimum: 1
        remaining_ms: { type: integer, format: int64, minimum: 0 }
        expires_at:
          description: When the key expires, by this member's clock.
          type: string
          format: date-time
        lease: { $ref: '#/components/schemas/LeaseId' }
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
    TtlSet:
      type: object
      properties:
        ttl: { $ref: '#/components/schemas/DurationOrSeconds' }
      additionalProperties: false
    LeaseCreate:
      type: object
      properties:
        ttl: { $ref: '#/components/schemas/DurationOrSeconds' }
        name: { type: string, minLength: 1, maxLength: 256 }
        metadata:
          description: Any JSON to store with the lease, at most 4096 bytes.
          type: object
        id: { $ref: '#/components/schemas/LeaseIdGiven' }
      additionalProperties: false
    LeaseHold:
      type: object
      properties:
        revoke_on_disconnect: { type: boolean, default: true }
        unless_renewed: { type: boolean, default: false }
        renew: { type: boolean, default: true }
        every: { $ref: '#/components/schemas/DurationOrSeconds' }
      additionalProperties: false
    Lease:
      type: object
      required: [id, ttl_ms, remaining_ms]
      properties:
        id: { $ref: '#/components/schemas/LeaseId' }
        name: { type: string, minLength: 1 }
        metadata: { type: object }
        ttl_ms: { type: integer, format: int64, minimum: 1 }
        remaining_ms: { type: integer, format: int64, minimum: 0 }
        keys:
          description: With `keys`, the first 10,000 attached keys.
          type: array
          items: { $ref: '#/components/schemas/KeyName' }
      additionalProperties: false
    KeyName:
      type: object
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
    LeaseListResult:
      type: object
      required: [items, more]
      properties:
        items:
          type: array
          items: { $ref: '#/components/schemas/Lease' }
        read_only:
          description: The ids of the listed leases that you may not renew or revoke.
          type: array
          items: { $ref: '#/components/schemas/LeaseId' }
        more: { type: boolean }
        next:
          description: The `cursor` of the next page.
          type: string
      additionalProperties: false
    LeaseKept:
      type: object
      required: [id, ttl_ms]
      properties:
        id: { $ref: '#/components/schemas/LeaseId' }
        ttl_ms: { type: integer, format: int64, minimum: 1 }
      additionalProperties: false
    HoldLine:
      type: object
      required: [type]
      properties:
        type: { type: string, enum: [renewed, heartbeat, ended] }
        id: { $ref: '#/components/schemas/LeaseId' }
        ttl_ms: { type: integer, format: int64, minimum: 1 }
        code:
          description: Why the stream ended.
          type: string
          enum: [lease-not-found, forbidden, shutting-down]
      additionalProperties: false
    CounterAdd:
      type: object
      properties:
        add: { type: integer, format: int64, minimum: -9223372036854775808, maximum: 9223372036854775807, default: 1 }
        initial: { type: integer, format: int64, minimum: -9223372036854775808, maximum: 9223372036854775807, default: 0 }
        min: { type: integer, format: int64, minimum: -9223372036854775808, maximum: 9223372036854775807 }
        max: { type: integer, format: int64, minimum: -9223372036854775808, maximum: 9223372036854775807 }
        on_limit: { type: string, enum: [fail, clamp], default: fail }
        ttl: { $ref: '#/components/schemas/DurationOrSeconds' }
      additionalProperties: false
    Counter:
      type: object
      required: [value, revision]
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        value: { type: integer, format: int64 }
        revision:
          description: The key's revision. If you read a counter that does not exist, the store's revision.
          $ref: '#/components/schemas/Revision'
        exists:
          description: For a read, whether the key exists.
          type: boolean
        previous:
          description: For an addition, the previous value.
          type: integer
          format: int64
        clamped:
          description: For an addition, whether the value was clamped to a bound.
          type: boolean
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
        - oneOf:
            - required: [exists]
            - required: [previous, clamped]

    Txn:
      type: object
      properties:
        if:
          description: All of these must hold.
          type: array
          items: { $ref: '#/components/schemas/Compare' }
        then:
          type: array
          items: { $ref: '#/components/schemas/Operation' }
        else:
          type: array
          items: { $ref: '#/components/schemas/Operation' }
      additionalProperties: false
    Compare:
      description: |
        Compares one key, or every key of a range, with one target. A key that does not exist has no value, and its
        revisions and version are 0. A range comparison holds if it holds for each of its keys; `exists: false` on a
        range means that it is empty.
      type: object
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        prefix: { type: string, maxLength: 4096 }
        prefix_base64: { $ref: '#/components/schemas/Base64' }
        start: { type: string, maxLength: 4096 }
        start_base64: { $ref: '#/components/schemas/Base64' }
        end: { type: string, minLength: 1, maxLength: 4096 }
        end_base64: { $ref: '#/components/schemas/Base64' }
        exists: { type: boolean }
        value: { $ref: '#/components/schemas/TextTest' }
        value_base64: { $ref: '#/components/schemas/TextTest' }
        revision: { $ref: '#/components/schemas/NumberTest' }
        create_revision: { $ref: '#/components/schemas/NumberTest' }
        version: { $ref: '#/components/schemas/NumberTest' }
        lease:
          description: A lease's id in hexadecimal. `"0"` means no lease.
          $ref: '#/components/schemas/TextTest'
        lock:
          description: |
            With `token`, checks that the claim with this fencing token holds the lock and that its lease is still
            valid. Use it instead of a key and a target. `semaphore` and `election` work the same way.
          type: string
          minLength: 1
          maxLength: 256
        semaphore: { type: string, minLength: 1, maxLength: 256 }
        election: { type: string, minLength: 1, maxLength: 256 }
        token: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [lock, token]
            - required: [semaphore, token]
            - required: [election, token]
            - required: [key]
            - required: [key_base64]
            - required: [prefix]
            - required: [prefix_base64]
            - allOf: [{ $ref: '#/components/schemas/Span' }]
        - oneOf:
            - required: [token]
            - required: [exists]
            - required: [value]
            - required: [value_base64]
            - required: [revision]
            - required: [create_revision]
            - required: [version]
            - required: [lease]
    Span:
      description: The start and end of a range, each as text or in base64.
      type: object
      allOf:
        - oneOf:
            - required: [start]
            - required: [start_base64]
        - oneOf:
            - required: [end]
            - required: [end_base64]
    NumberTest:
      description: A number tests for equality. An object specifies another comparison.
      oneOf:
        - { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
        - type: object
          minProperties: 1
          maxProperties: 1
          additionalProperties: false
          properties:
            eq: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
            ne: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
            lt: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
            lte: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
            gt: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
            gte: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
    TextTest:
      description: A string tests for equality. An object specifies another comparison, in byte order.
      oneOf:
        - { type: string }
        - type: object
          minProperties: 1
          maxProperties: 1
          additionalProperties: false
          properties:
            eq: { type: string }
            ne: { type: string }
            lt: { type: string }
            lte: { type: string }
            gt: { type: string }
            gte: { type: string }
    Operation:
      description: Exactly one of the five operations.
      type: object
      minProperties: 1
      maxProperties: 1
      additionalProperties: false
      properties:
        put: { $ref: '#/components/schemas/PutOperation' }
        delete: { $ref: '#/components/schemas/DeleteOperation' }
        get: { $ref: '#/components/schemas/GetOperation' }
        list: { $ref: '#/components/schemas/ListOperation' }
        add: { $ref: '#/components/schemas/AddOperation' }
    PutOperation:
      type: object
      properties:
        key: { type: string, minLength: 1, maxLength: 4096 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        value: { type: string }
        value_base64: { $ref: '#/components/schemas/Base64' }
        value_json:
          description: Any JSON, stored as it is written here, with the content type `application/json`.
        content_type: { $ref: '#/components/schemas/MediaType' }
        prev: { type: boolean, default: false }
        ttl: { $ref: '#/components/schemas/DurationOrSeconds' }
        lease: { $ref: '#/components/schemas/LeaseIdGiven' }
        keep_ttl: { type: boolean }
        secret: { $ref: '#/components/schemas/SecretValue' }
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
        - oneOf:
            - required: [value]
            - required: [value_base64]
            - required: [value_json]
    DeleteOperation:
      type: object
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        prefix: { type: string, minLength: 1, maxLength: 4096 }
        prefix_base64: { $ref: '#/components/schemas/Base64' }
        start: { type: string, maxLength: 4096 }
        start_base64: { $ref: '#/components/schemas/Base64' }
        end: { type: string, minLength: 1, maxLength: 4096 }
        end_base64: { $ref: '#/components/schemas/Base64' }
        prev: { type: boolean, default: false }
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
            - required: [prefix]
            - required: [prefix_base64]
            - allOf: [{ $ref: '#/components/schemas/Span' }]
    GetOperation:
      type: object
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
    ListOperation:
      description: Lists a range, or all keys if no range is given.
      type: object
      properties:
        prefix: { type: string, maxLength: 4096 }
        prefix_base64: { $ref: '#/components/schemas/Base64' }
        start: { type: string, maxLength: 4096 }
        start_base64: { $ref: '#/components/schemas/Base64' }
        end: { type: string, minLength: 1, maxLength: 4096 }
        end_base64: { $ref: '#/components/schemas/Base64' }
        limit: { type: integer, minimum: 1, default: 1000 }
        keys_only: { type: boolean, default: false }
        count_only: { type: boolean, default: false }
        order: { type: string, enum: [asc, desc], default: asc }
        sort: { type: string, enum: [key, create, mod, version], default: key }
      additionalProperties: false
      allOf:
        - oneOf:
            - properties:
                prefix: { not: {} }
                prefix_base64: { not: {} }
                start: { not: {} }
                start_base64: { not: {} }
                end: { not: {} }
                end_base64: { not: {} }
            - required: [prefix]
            - required: [prefix_base64]
            - allOf: [{ $ref: '#/components/schemas/Span' }]
    AddOperation:
      type: object
      properties:
        key: { type: string, minLength: 1, maxLength: 4096 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        by: { type: integer, format: int64, minimum: -9223372036854775808, maximum: 9223372036854775807, default: 1 }
        initial: { type: integer, format: int64, minimum: -9223372036854775808, maximum: 9223372036854775807, default: 0 }
        min: { type: integer, format: int64, minimum: -9223372036854775808, maximum: 9223372036854775807 }
        max: { type: integer, format: int64, minimum: -9223372036854775808, maximum: 9223372036854775807 }
        on_limit: { type: string, enum: [fail, clamp], default: fail }
        ttl: { $ref: '#/components/schemas/DurationOrSeconds' }
        lease: { $ref: '#/components/schemas/LeaseIdGiven' }
        keep_ttl: { type: boolean }
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
    TxnResult:
      type: object
      required: [succeeded, revision, results]
      properties:
        succeeded:
          description: The comparisons held and `then` ran.
          type: boolean
        failed_if:
          description: The indexes of the comparisons that failed.
          type: array
          items: { type: integer, minimum: 0, maximum: 127 }
        revision: { $ref: '#/components/schemas/Revision' }
        results:
          description: One result for each operation in the branch that ran, in order.
          type: array
          items: { $ref: '#/components/schemas/OperationResult' }
        outcome_only:
          description: |
            The response to a retry with an `Idempotency-Key` whose original response was too large to keep. The results
            and failed comparisons are omitted.
          type: boolean
          enum: [true]
      additionalProperties: false
      if: { properties: { succeeded: { type: boolean, enum: [false] } } }
      then: { required: [failed_if] }
      else: { not: { required: [failed_if] } }
    OperationResult:
      type: object
      minProperties: 1
      maxProperties: 1
      additionalProperties: false
      properties:
        put: { $ref: '#/components/schemas/PutResult' }
        delete: { $ref: '#/components/schemas/DeleteResult' }
        get:
          description: The entry, or null if there is none.
          oneOf:
            - $ref: '#/components/schemas/Entry'
            - type: 'null'
        list: { $ref: '#/components/schemas/TxnListResult' }
        add: { $ref: '#/components/schemas/Counter' }
    TxnListResult:
      description: |
        A listing inside a transaction. It has no further pages. If the listings of a branch would exceed 4 MiB in
        total, it ends early with `more`, but each listing returns at least one entry. With `count_only`, it has no
        items.
      type: object
      required: [revision, count, more]
      properties:
        revision: { $ref: '#/components/schemas/Revision' }
        items:
          type: array
          items: { $ref: '#/components/schemas/Entry' }
        count:
          description: The number of keys in the range.
          type: integer
          minimum: 0
        more:
          description: The range has more keys than are listed.
          type: boolean
      additionalProperties: false

    Compact:
      type: object
      minProperties: 1
      maxProperties: 1
      properties:
        revision: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
        keep_revisions: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
        keep: { $ref: '#/components/schemas/DurationOrSeconds' }
      additionalProperties: false
    CompactResult:
      type: object
      required: [compacted_revision]
      properties:
        compacted_revision: { $ref: '#/components/schemas/Revision' }
      additionalProperties: false

    Erasure:
      type: object
      required: [id, state, members, backups]
      properties:
        id:
          description: The newest erasure that a member knows of, or 0. A later one has a greater id.
          type: integer
          format: int64
          minimum: 0
        state:
          description: It is `running` while any member is, and `done` only if all members are.
          type: string
          enum: [running, done, incomplete]
        members:
          type: array
          items: { $ref: '#/components/schemas/MemberErasure' }
        backups:
          description: The locations of the continuous backups, which still hold the data.
          type: array
          items: { type: string }
      additionalProperties: false

    MemberErasure:
      type: object
      required: [name, state, problems, deleted_replicas]
      properties:
        name: { type: string }
        state: { type: string, enum: [running, done, incomplete, unreachable] }
        step:
          description: What a running member is doing. The wording may change.
          type: string
        problems:
          description: Why the member may still hold the data.
          type: array
          items: { type: string }
        deleted_replicas:
          description: The directories of the lost replicas that the member has deleted.
          type: array
          items: { type: string }
      additionalProperties: false

    Cluster:
      type: object
      required: [id, name, revision, term, leader, members, quorum, tolerates, healthy, version]
      properties:
        id:
          description: The cluster's id in hex.
          type: string
          pattern: '^[0-9a-f]{1,16}$'
        name: { type: string, minLength: 1 }
        revision: { $ref: '#/components/schemas/Revision' }
        term: { type: integer, minimum: 0 }
        leader:
          description: The leader's name, or null if none is known.
          type: [string, 'null']
        members: { type: array, items: { $ref: '#/components/schemas/Member' } }
        quorum: { type: integer, minimum: 1 }
        tolerates: { type: integer, minimum: 0 }
        healthy:
          description: There is a leader, and every member is reachable.
          type: boolean
        version: { type: string, minLength: 1 }
      additionalProperties: false
    MemberUrl:
      type: string
      pattern: '^https?://(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]+):[0-9]+$'
    Member:
      type: object
      required: [id, name, role, state, peer_url, client_url, version, applied_index, match_index, lag_entries, last_contact_ms, db_bytes]
      properties:
        id:
          description: The member's id in hex.
          type: string
          pattern: '^[0-9a-f]{1,16}$'
        name: { type: string, minLength: 1 }
        role: { type: string, enum: [voter, learner] }
        state:
          description: "`candidate` while there is no leader."
          type: string
          enum: [leader, follower, candidate, unreachable]
        peer_url: { type: string }
        client_url: { type: string }
        version: { type: [string, 'null'] }
        applied_index:
          description: The last log entry that the member has applied. Null if the member did not report it.
          type: [integer, 'null']
          minimum: 0
        match_index:
          description: The last log entry known to match the leader's log. Null if no leader reported it.
          type: [integer, 'null']
          minimum: 0
        lag_entries:
          description: The number of log entries that the member is behind. Null if no leader knows it.
          type: [integer, 'null']
          minimum: 0
        last_contact_ms:
          description: |
            The time since the leader last heard from the member. Null if it never has, or if no leader reported it.
          type: [integer, 'null']
          minimum: 0
        db_bytes:
          description: The size of the member's data directory in bytes. Null if the member did not report it.
          type: [integer, 'null']
          minimum: 0
      additionalProperties: false
    MemberList:
      type: object
      required: [members]
      properties:
        members: { type: array, items: { $ref: '#/components/schemas/Member' } }
      additionalProperties: false
    MemberAdded:
      type: object
      required: [id, name, role, state, peer_url, client_url, version, applied_index, match_index, lag_entries, last_contact_ms, db_bytes, join]
      properties:
        id:
          description: The member's id in hex.
          type: string
          pattern: '^[0-9a-f]{1,16}$'
        name: { type: string, minLength: 1 }
        role: { type: string, enum: [voter, learner] }
        state:
          description: "`candidate` while there is no leader."
          type: string
          enum: [leader, follower, candidate, unreachable]
        peer_url: { type: string }
        client_url: { type: string }
        version: { type: [string, 'null'] }
        applied_index:
          description: The last log entry that the member has applied. Null if the member did not report it.
          type: [integer, 'null']
          minimum: 0
        match_index:
          description: The last log entry known to match the leader's log. Null if no leader reported it.
          type: [integer, 'null']
          minimum: 0
        lag_entries:
          description: The number of log entries that the member is behind. Null if no leader knows it.
          type: [integer, 'null']
          minimum: 0
        last_contact_ms:
          description: |
            The time since the leader last heard from the member. Null if it never has, or if no leader reported it.
          type: [integer, 'null']
          minimum: 0
        db_bytes:
          description: The size of the member's data directory in bytes. Null if the member did not report it.
          type: [integer, 'null']
          minimum: 0
        replaces:
          description: The id of the voter that this learner will replace.
          type: string
        join:
          description: |
            The command to run on the new member's host. It contains a single-use token for this member, valid for one
            day.
          type: string
          minLength: 1
      additionalProperties: false
    MemberAdd:
      type: object
      properties:
        name: { type: string, minLength: 1, maxLength: 256 }
        peer_url: { $ref: '#/components/schemas/MemberUrl' }
        client_url: { $ref: '#/components/schemas/MemberUrl' }
      additionalProperties: false
    MemberPatch:
      type: object
      properties:
        name: { type: string, minLength: 1, maxLength: 256 }
        peer_url: { $ref: '#/components/schemas/MemberUrl' }
        client_url: { $ref: '#/components/schemas/MemberUrl' }
      additionalProperties: false
    MemberPromote:
      type: object
      properties:
        wait: { $ref: '#/components/schemas/DurationOrSeconds' }
        max_lag: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
      additionalProperties: false
    MemberReplace:
      type: object
      properties:
        name: { type: string, minLength: 1, maxLength: 256 }
        peer_url: { $ref: '#/components/schemas/MemberUrl' }
        client_url: { $ref: '#/components/schemas/MemberUrl' }
        wait: { $ref: '#/components/schemas/DurationOrSeconds' }
        max_lag: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
      additionalProperties: false
    MemberDrain:
      type: object
      properties:
        remove: { type: boolean }
        force: { type: boolean }
      additionalProperties: false
    AutopilotPatch:
      type: object
      properties:
        state: { type: string, enum: ['on', paused, 'off'] }
        voters:
          description: Learners are promoted until group 0 has this many voters.
          type: integer
          enum: [3, 5]
        groups:
          description: The number of groups that autopilot places.
          type: integer
          minimum: 0
          maximum: 64
        replicas:
          description: The number of replicas in each of those groups.
          type: integer
          enum: [3, 5]
        dead_after: { $ref: '#/components/schemas/DurationOrSeconds' }
        stable_after: { $ref: '#/components/schemas/DurationOrSeconds' }
        bandwidth:
          description: The bytes per second that are sent to a new replica. At least 1 MiB, or 0 for no limit.
          type: integer
          format: int64
          minimum: 0
      additionalProperties: false
    Autopilot:
      type: object
      required: [state, voters, groups, replicas, dead_after_ms, stable_after_ms, bandwidth, waiting, members, managed_groups, steps]
      properties:
        state: { type: string, enum: ['on', paused, 'off'] }
        voters: { type: integer }
        groups: { type: integer }
        replicas: { type: integer }
        dead_after_ms:
          description: A member that has been down for this long is replaced.
          type: integer
          format: int64
        stable_after_ms:
          description: A member gets votes, replicas and leaders once it has been healthy for this long.
          type: integer
          format: int64
        bandwidth: { type: integer, format: int64 }
        next: { $ref: '#/components/schemas/AutopilotStep' }
        waiting:
          description: What holds up further steps. If it is empty and there is no `next`, autopilot has nothing to do.
          type: array
          items:
            type: object
            required: [text, needs_operator]
            properties:
              text: { type: string }
              needs_operator: { type: boolean }
        members:
          type: array
          items: { $ref: '#/components/schemas/AutopilotMember' }
        managed_groups:
          description: The groups that autopilot places. The others are on members that an operator has named.
          type: array
          items: { type: integer }
        steps:
          description: The latest 50 steps, newest first.
          type: array
          items: { $ref: '#/components/schemas/AutopilotStep' }
    AutopilotStep:
      type: object
      required: [action, text, reason]
      properties:
        time:
          description: When the step was taken. The next step has none.
          type: string
          format: date-time
        action:
          description: Such as `set-voters`, `replace-member`, `remove-member`, `add-group`, `place-group`, `remove-group` or `move-leader`.
          type: string
        text: { type: string }
        reason: { type: string }
    AutopilotMember:
      type: object
      required: [id, name, zone, role, health, drain, groups, leads]
      properties:
        id: { type: string }
        name: { type: string }
        zone: { type: [string, 'null'] }
        role: { type: string, enum: [voter, learner] }
        health: { type: string, enum: [stable, starting, unready, down, dead] }
        drain:
          description: Null, or one of `draining`, `drained` and `replaced`. The last is a member that has lost its disk.
          type: [string, 'null']
        groups:
          description: The groups other than 0 that the member holds or should hold.
          type: array
          items: { type: integer }
        leads:
          description: The groups that the member leads.
          type: array
          items: { type: integer }
    LeaderMove:
      type: object
      properties:
        to: { type: string, minLength: 1 }
      additionalProperties: false
    LeaderMoved:
      type: object
      required: [leader]
      properties:
        leader: { type: string, minLength: 1 }
      additionalProperties: false
    Group:
      description: A Raft log that runs on some of the members. Group 0 runs on all of them.
      type: object
      required: [id, state, leader, namespaces, members, replicas]
      properties:
        id: { type: integer, minimum: 0 }
        state:
          description: |
            `forming` until the group first has all its voters; it takes no namespaces until then. `changing` while
            `replicas` differs from `members`. `lost` once a majority of its voters have lost their files or were removed.
            Group 0 is always `ready`. A `ready` group can still lack a leader.
          type: string
          enum: [ready, forming, changing, lost]
        leader:
          description: The name of the member that leads the group, or null if none is known.
          type: [string, 'null']
        namespaces:
          description: The number of namespaces in the group. For group 0, it includes `default`.
          type: integer
          minimum: 0
        members:
          description: The names of the members that the group should run on.
          type: array
          items: { type: string }
        replicas:
          description: Where the group runs now.
          type: array
          items: { $ref: '#/components/schemas/Replica' }
        move: { $ref: '#/components/schemas/Move' }
      additionalProperties: false
    Move:
      description: A namespace that is moving. Both of its groups show it until the move is finished or undone.
      type: object
      required: [namespace, from, to, stage]
      properties:
        namespace:
          description: The namespace's name. It is null unless you have the role `root`.
          type: [string, 'null']
        from: { type: integer, minimum: 0 }
        to: { type: integer, minimum: 0 }
        stage:
          description: The namespace still serves while the move is `preparing`. Its requests wait during `copying`.
          type: string
          enum: [preparing, copying]
        sent_bytes:
          description: How much of `total_bytes` has been sent to the new group.
          type: integer
          minimum: 0
        total_bytes:
          description: The size of the namespace's image. It is absent until the image has been written.
          type: integer
          minimum: 0
      additionalProperties: false
    MoveRequest:
      type: object
      required: [group]
      properties:
        group:
          description: The group that should store the namespace.
          type: integer
          minimum: 0
        max_pause:
          description: The move is undone if copying takes longer than this. The default is 30s, and the maximum is 600s.
          $ref: '#/components/schemas/DurationOrSeconds'
      additionalProperties: false
    Replica:
      description: One member's copy of a group.
      type: object
      required: [id, member, role, state, applied_index]
      properties:
        id:
          description: The replica's id in hex. In group 0, it is the member's id.
          type: string
          pattern: '^[0-9a-f]{1,16}$'
        member: { type: string, minLength: 1 }
        role: { type: string, enum: [voter, learner] }
        state: { type: string, enum: [leader, follower, candidate, unreachable] }
        applied_index:
          description: The last entry of the group's log that the replica has applied. Null if it did not report it.
          type: [integer, 'null']
          minimum: 0
      additionalProperties: false
    GroupList:
      type: object
      required: [groups]
      properties:
        groups: { type: array, items: { $ref: '#/components/schemas/Group' } }
      additionalProperties: false
    GroupPlacement:
      type: object
      required: [members]
      properties:
        members:
          description: The names or ids of 1, 3 or 5 different members. They may be voters or learners of the cluster.
          type: array
          minItems: 1
          maxItems: 5
          items: { type: string, minLength: 1 }
        wait:
          description: How long to wait for the group to be ready. The default is 30s, and the maximum is 600s.
          $ref: '#/components/schemas/DurationOrSeconds'
      additionalProperties: false

    AuthState:
      type: object
      required: [enabled]
      properties:
        enabled: { type: boolean }
      additionalProperties: false
    Login:
      type: object
      required: [user, password]
      properties:
        user: { type: string, minLength: 1 }
        password: { type: string }
        ttl:
          description: The token's minimum lifetime, up to 30d. The default is 12h.
          $ref: '#/components/schemas/DurationOrSeconds'
        cookie:
          description: Also set a cookie.
          type: boolean
      additionalProperties: false
    LoginWays:
      type: object
      required: [password, oidc]
      properties:
        password: { type: boolean }
        oidc:
          type: [object, 'null']
          required: [issuer, client_id]
          properties:
            issuer: { type: string, format: uri }
            client_id: { type: string, minLength: 1 }
            scopes:
              description: The scopes to ask for, if `oidc-scopes` is set.
              type: array
              items: { type: string }
          additionalProperties: false
      additionalProperties: false
    LoginResult:
      type: object
      required: [token, expires_at]
      properties:
        token: { type: string, minLength: 1 }
        expires_at: { type: string, format: date-time }
      additionalProperties: false
    LogoutResult:
      type: object
      required: [ended]
      properties:
        ended: { type: boolean }
      additionalProperties: false
    Whoami:
      type: object
      required: [user, roles, via, namespace]
      properties:
        user: { type: [string, 'null'] }
        roles: { type: array, items: { type: string } }
        via: { enum: [token, cookie, password, mtls, null] }
        namespace: { $ref: '#/components/schemas/NamespaceName' }
        user_namespace:
          description: The namespace that the user's account belongs to.
          type: string
        namespace_color:
          description: The colour in which the console shows `namespace`.
          type: string
        secrets_revision:
          description: |
            The revision of the namespace's newest secret mark or schema. If it changes, a value that you show may have
            become secret.
          type: integer
          format: int64
        is_guest:
          description: The account belongs to the cluster, and `roles` are those that it was given in `namespace`.
          type: boolean
        namespace_roles: { $ref: '#/components/schemas/NamespaceRoles' }
        rules: { type: array, items: { $ref: '#/components/schemas/Rule' } }
      additionalProperties: false
    AuthCheck:
      description: |
        An action and its target, written as in a rule. `admin`, `operate`, `on-call` and `backup` have no target.
      type: object
      required: [action]
      properties:
        action: { enum: [read, read-masked, write, take, lock, admin, operate, on-call, backup] }
        user: { type: string, minLength: 1 }
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        prefix: { type: string }
        prefix_base64: { $ref: '#/components/schemas/Base64' }
        start: { type: string }
        start_base64: { $ref: '#/components/schemas/Base64' }
        end: { type: string }
        end_base64: { $ref: '#/components/schemas/Base64' }
        all: { type: boolean }
        locks: { type: string }
        semaphores: { type: string }
        elections: { type: string }
      additionalProperties: false
    Verdict:
      type: object
      required: [allowed, because]
      properties:
        allowed: { type: boolean }
        because: { type: string, minLength: 1 }
      additionalProperties: false
    User:
      type: object
      required: [name, roles, has_password]
      properties:
        name: { type: string, minLength: 1 }
        roles: { type: array, items: { type: string } }
        has_password: { type: boolean }
        last_login_at:
          description: When the user last authenticated in any way, to within an hour. Missing if that was never recorded.
          type: string
          format: date-time
        rules: { type: array, items: { $ref: '#/components/schemas/Rule' } }
        namespace_roles: { $ref: '#/components/schemas/NamespaceRoles' }
        holdings: { $ref: '#/components/schemas/Holdings' }
      additionalProperties: false
    NamespaceRoles:
      description: The roles that an account of the cluster has in each namespace. Missing if it has none.
      type: object
      additionalProperties: { type: array, items: { type: string } }
    Guest:
      type: object
      required: [name, roles]
      properties:
        name: { type: string, minLength: 1 }
        roles: { type: array, items: { type: string } }
        rules: { type: array, items: { $ref: '#/components/schemas/Rule' } }
      additionalProperties: false
    GuestList:
      type: object
      required: [guests]
      properties:
        guests: { type: array, items: { $ref: '#/components/schemas/Guest' } }
      additionalProperties: false
    GuestPut:
      type: object
      required: [roles]
      properties:
        roles: { type: array, minItems: 1, items: { type: string, minLength: 1 } }
      additionalProperties: false
    UserList:
      type: object
      required: [users]
      properties:
        users: { type: array, items: { $ref: '#/components/schemas/User' } }
      additionalProperties: false
    UserAdd:
      type: object
      required: [name]
      properties:
        name: { type: string, minLength: 1, maxLength: 256 }
        password: { type: string, minLength: 1 }
        roles: { type: array, items: { type: string } }
      additionalProperties: false
    UserPatch:
      type: object
      minProperties: 1
      properties:
        password: { type: string, minLength: 1 }
        no_password:
          description: Remove the password, which revokes the user's tokens. It needs the role `root`, and is rejected for the user root.
          type: boolean
        roles: { type: array, items: { type: string } }
        current_password: { type: string }
      additionalProperties: false
    Rule:
      description: |
        An action and its target. The target is one of `key`, `prefix`, `start` with or without `end`, `all`, `locks`,
        `semaphores` and `elections`. `read-masked` is `read` without the values of secrets; `read` on a key wins over it.
        `take` lets users view claims, and create and release their own. On keys, it
        covers the locks and elections of etcd's clients. `lock` also lets them release other users' claims. `admin`,
        `operate`, `on-call` and `backup` belong to built-in roles.
      type: object
      required: [actions]
      properties:
        actions: { type: array, minItems: 1, items: { enum: [read, read-masked, write, take, lock, admin, operate, on-call, backup] } }
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        prefix: { type: string }
        prefix_base64: { $ref: '#/components/schemas/Base64' }
        start: { type: string }
        start_base64: { $ref: '#/components/schemas/Base64' }
        end: { type: string }
        end_base64: { $ref: '#/components/schemas/Base64' }
        all: { type: boolean }
        locks: { type: string }
        semaphores: { type: string }
        elections: { type: string }
      additionalProperties: false
    Role:
      type: object
      required: [name, rules, builtin]
      properties:
        name: { type: string, minLength: 1 }
        rules: { type: array, items: { $ref: '#/components/schemas/Rule' } }
        builtin:
          description: The role is built in, and cannot be changed or deleted.
          type: boolean
      additionalProperties: false
    RoleList:
      type: object
      required: [roles]
      properties:
        roles: { type: array, items: { $ref: '#/components/schemas/Role' } }
      additionalProperties: false
    RoleAdd:
      type: object
      required: [name]
      properties:
        name: { type: string, minLength: 1, maxLength: 256 }
        rules: { type: array, items: { $ref: '#/components/schemas/Rule' } }
      additionalProperties: false
    AuthorNamespace:
      description: The namespace of the account in `by`, if that differs from the key's. It is `default` for a user of the cluster.
      type: string
    Holdings:
      description: A user's named tokens and leases, and the claims on those leases.
      type: object
      required: [tokens, leases, claims, more]
      properties:
        tokens: { type: array, items: { $ref: '#/components/schemas/NamedToken' } }
        leases: { type: array, items: { type: string } }
        claims:
          type: array
          items:
            type: object
            required: [kind, name]
            properties:
              kind: { enum: [lock, semaphore, election] }
              name: { type: string }
            additionalProperties: false
        more: { type: integer, minimum: 0, description: The number of leases and claims beyond 1000 each. }
      additionalProperties: false
    GrantList:
      type: object
      required: [grants]
      properties:
        grants:
          type: array
          items:
            type: object
            required: [role, namespace, covers]
            properties:
              role: { type: string }
              namespace: { type: string }
              covers:
                description: |
                  Whether the role covers all of the keys (`all`), some of them (`part`), or all of them through a
                  backup or an added member (`indirect`).
                enum: [all, part, indirect]
              users:
                description: |
                  If a namespace's root user makes the request, this and `oidc_claims` are omitted for the cluster's
                  roles.
                type: array
                items: { type: string }
              oidc_claims: { type: array, items: { type: string } }
              guests:
                description: The cluster's users who have the role in its namespace. Missing if there are none.
                type: array
                items: { type: string }
            additionalProperties: false
      additionalProperties: false
    OidcLogin:
      type: object
      properties:
        device_code: { type: string }
        cookie: { type: boolean, description: Also set a cookie. }
      additionalProperties: false
    OidcChallenge:
      description: Only the first response has fields other than `state`.
      type: object
      required: [state]
      properties:
        state: { enum: [pending, slow-down] }
        device_code: { type: string }
        user_code: { type: string }
        verification_uri: { type: string }
        interval_ms: { type: integer, minimum: 0 }
      additionalProperties: false
    RolePatch:
      type: object
      minProperties: 1
      properties:
        grant: { type: array, items: { $ref: '#/components/schemas/Rule' } }
        revoke: { type: array, items: { $ref: '#/components/schemas/Rule' } }
        name: { type: string, minLength: 1, maxLength: 256 }
      additionalProperties: false
    RolePut:
      type: object
      properties:
        rules: { type: array, items: { $ref: '#/components/schemas/Rule' } }
      additionalProperties: false
    NamedToken:
      type: object
      required: [id, name, user, created_at, expires_at, last_used_at]
      properties:
        id: { type: string, pattern: '^[0-9a-f]{16}$' }
        name: { type: string, minLength: 1 }
        user: { type: string, minLength: 1 }
        created_at: { type: string, format: date-time }
        expires_at: { type: [string, 'null'], format: date-time }
        last_used_at: { type: [string, 'null'], format: date-time }
      additionalProperties: false
    NamedTokenList:
      type: object
      required: [tokens]
      properties:
        tokens: { type: array, items: { $ref: '#/components/schemas/NamedToken' } }
      additionalProperties: false
    NamedTokenAdd:
      type: object
      required: [name]
      properties:
        name: { type: string, minLength: 1, maxLength: 256 }
        user: { type: string, minLength: 1 }
        roles: { type: array, items: { type: string } }
        ttl: { $ref: '#/components/schemas/DurationOrSeconds' }
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [user]
            - required: [roles]
    NamedTokenAdded:
      type: object
      required: [id, name, user, created_at, expires_at, last_used_at, token]
      properties:
        id: { type: string, pattern: '^[0-9a-f]{16}$' }
        name: { type: string, minLength: 1 }
        user: { type: string, minLength: 1 }
        created_at: { type: string, format: date-time }
        expires_at: { type: [string, 'null'], format: date-time }
        last_used_at: { type: [string, 'null'], format: date-time }
        token: { type: string, pattern: '^tnr_' }
      additionalProperties: false

    NamespaceName: { type: string, pattern: '^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$' }
    NamespaceHosts:
      description: |
        The host names, without ports, that clients use to reach the namespace. Each name belongs to one namespace.
      type: array
      maxItems: 16
      items: { type: string, pattern: '^[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*$', maxLength: 253 }
    NamespaceLimits:
      description: Omitted limits are unchanged. `null` removes a limit.
      type: object
      properties:
        max_keys: { type: [integer, 'null'], minimum: 1 }
        max_bytes:
          description: The namespace's quota. A new namespace starts with the quota of `default`.
          type: integer
          minimum: 1
        max_leases: { type: [integer, 'null'], minimum: 1 }
        max_history:
          description: How long to keep earlier versions. By default, the members' setting applies.
          oneOf:
            - { $ref: '#/components/schemas/DurationOrSeconds' }
            - { type: 'null' }
        max_requests:
          description: |
            The maximum number of requests per second on each member. Further requests get 429. Renewals, claims,
            releases and logins are counted apart, with a higher bound while the namespace has leases.
          type: [integer, 'null']
          minimum: 1
        max_watches:
          description: The maximum number of open watches on each member. Further watches get 429.
          type: [integer, 'null']
          minimum: 1
        hosts: { $ref: '#/components/schemas/NamespaceHosts' }
        color:
          description: The colour in which the console shows the namespace, or null for none.
          type: [string, 'null']
          enum: [red, orange, yellow, green, blue, purple, null]
      additionalProperties: false
    NamespaceAdd:
      type: object
      required: [name]
      properties:
        name: { $ref: '#/components/schemas/NamespaceName' }
        group:
          description: |
            The group that stores the namespace. It must exist and must not be `forming`. By default, the name's hash
            selects one of the groups above 0 that have formed, or group 0 if there are none.
          type: integer
          minimum: 0
        max_keys: { type: [integer, 'null'], minimum: 1 }
        max_bytes: { type: integer, minimum: 1 }
        max_leases: { type: [integer, 'null'], minimum: 1 }
        max_history:
          oneOf:
            - { $ref: '#/components/schemas/DurationOrSeconds' }
            - { type: 'null' }
        max_requests:
          description: |
            The maximum number of requests per second on each member. Further requests get 429. Renewals, claims,
            releases and logins are counted apart, with a higher bound while the namespace has leases.
          type: [integer, 'null']
          minimum: 1
        max_watches:
          description: The maximum number of open watches on each member. Further watches get 429.
          type: [integer, 'null']
          minimum: 1
        hosts: { $ref: '#/components/schemas/NamespaceHosts' }
        color:
          description: The colour in which the console shows the namespace, or null for none.
          type: [string, 'null']
          enum: [red, orange, yellow, green, blue, purple, null]
      additionalProperties: false
    Namespace:
      description: A namespace's usage and limits.
      type: object
      required: [name, revision, compacted_revision, keys, bytes, leases, max_keys, max_bytes, max_leases, max_history,
        max_requests, max_watches, hosts, group]
      properties:
        name: { $ref: '#/components/schemas/NamespaceName' }
        revision: { $ref: '#/components/schemas/Revision' }
        compacted_revision: { $ref: '#/components/schemas/Revision' }
        keys: { type: integer, minimum: 0 }
        bytes:
          description: The bytes that count toward the quota.
          type: integer
          minimum: 0
        leases: { type: integer, minimum: 0 }
        max_keys: { type: [integer, 'null'], minimum: 1 }
        max_bytes: { type: integer, minimum: 0 }
        max_leases: { type: [integer, 'null'], minimum: 1 }
        max_history: { type: [string, 'null'] }
        max_requests: { type: [integer, 'null'], minimum: 1 }
        max_watches: { type: [integer, 'null'], minimum: 1 }
        hosts: { $ref: '#/components/schemas/NamespaceHosts' }
        id:
          description: Tells this namespace from an earlier one of the same name. `default` has none.
          type: integer
          minimum: 1
        color:
          description: The colour in which the console shows the namespace.
          type: string
        stopped:
          description: Corruption was found in the namespace. It is read-only until you restore a backup.
          type: boolean
          enum: [true]
        group:
          description: The group that stores the namespace.
          type: integer
          minimum: 0
        suggested_group:
          description: |
            The group that a hash of the name selects today. It is given only for a namespace in group 0 other than
            `default`, and only if the cluster has other groups.
          type: integer
          minimum: 0
        members:
          description: The members that serve the namespace without relaying. Omitted in the list of namespaces.
          type: array
          items: { $ref: '#/components/schemas/NamespaceMember' }
        unavailable:
          description: No member of the group reported the usage, so `revision`, `keys`, `bytes` and `leases` are 0.
          type: boolean
          enum: [true]
      additionalProperties: false
    NamespaceMember:
      type: object
      required: [name, client_url]
      properties:
        name: { type: string, minLength: 1 }
        client_url: { type: string }
      additionalProperties: false
    NamespaceList:
      type: object
      required: [namespaces]
      properties:
        namespaces: { type: array, items: { $ref: '#/components/schemas/Namespace' } }
      additionalProperties: false

    Top:
      type: object
      required: [member, for_ms, requests, operations, keys, prefixes, clients, watches, sizes]
      properties:
        member: { type: string, minLength: 1 }
        for_ms:
          description: The length of the sampling period.
          type: integer
          minimum: 0
        requests:
          description: The number of requests that started and finished in that period, across all APIs.
          type: integer
          minimum: 0
        operations:
          description: The operations, most frequent first.
          type: array
          items:
            type: object
            required: [api, operation, requests, failed, latency_us]
            properties:
              api: { type: string, enum: [rest, grpc, gateway] }
              operation:
                description: An operation in this document, or an etcd method.
                type: string
              requests: { type: integer, minimum: 1 }
              failed:
                description: |
                  Requests that were throttled (429), failed on this member, or were abandoned. Client errors, such as a
                  missing key or permission, are not counted.
                type: integer
                minimum: 0
              latency_us:
                description: |
                  A histogram of the time until each response started, with buckets that are an eighth (12.5%) wide.
                  Each item is a bucket's upper bound in microseconds and its count. Blocking reads include their wait.
                type: array
                items:
                  type: array
                  items: { type: integer, minimum: 0 }
                  minItems: 2
                  maxItems: 2
            additionalProperties: false
        keys:
          description: The keys with the most requests. Keys longer than 256 bytes are truncated before counting.
          $ref: '#/components/schemas/TopCounts'
        prefixes:
          description: |
            The prefixes with the most requests. Each ends with a slash. Listings and watches are counted here.
          $ref: '#/components/schemas/TopCounts'
        clients:
          description: The clients with the most requests, by user and address.
          $ref: '#/components/schemas/TopCounts'
        watches:
          description: Watches whose readers had unread events for the whole period, slowest first.
          type: array
          items:
            type: object
            required: [behind, from_history, 'on']
            properties:
              behind:
                description: |
                  The number of revisions from the reader's first unread event to the store's latest revision.
                type: integer
                minimum: 0
              from_history:
                description: The watch's next events are no longer in memory.
                type: boolean
              namespace:
                description: The watch's namespace. Absent for `default`.
                type: string
              user: { type: string }
              address: { type: string }
              'on':
                description: The keys that are watched.
                type: array
                items: { $ref: '#/components/schemas/TopRange' }
            additionalProperties: false
        sizes:
          description: |
            The largest prefixes in the default namespace, ordered by bytes and including those with the most keys. Null
            if you did not request `sizes`, or the totals are not ready yet. A prefix is omitted if a longer one
            accounts for nearly all of it.
          type: [array, 'null']
          items:
            type: object
            required: [keys, bytes]
            properties:
              prefix: { type: string }
              prefix_base64: { $ref: '#/components/schemas/Base64' }
              keys: { type: integer, minimum: 1 }
              bytes:
                description: The size of the keys and their latest values.
                type: integer
                minimum: 0
            additionalProperties: false
      additionalProperties: false
    TopCounts:
      type: object
      required: [missed_max, items]
      properties:
        missed_max:
          description: The most requests that any unlisted item can have had.
          type: integer
          minimum: 0
        items:
          description: The operations, most frequent first.
          type: array
          items:
            type: object
            required: [requests, excess, writes]
            properties:
              namespace:
                description: The watch's namespace. Absent for `default`.
                type: string
              key: { type: string }
              key_base64: { $ref: '#/components/schemas/Base64' }
              prefix: { type: string }
              prefix_base64: { $ref: '#/components/schemas/Base64' }
              user: { type: string }
              address: { type: string }
              requests:
                description: The number of requests. It can be too high, but never too low.
                type: integer
                minimum: 1
              excess:
                description: The most by which `requests` can be too high.
                type: integer
                minimum: 0
              writes:
                description: The number of those requests that are known to be writes.
                type: integer
                minimum: 0
            additionalProperties: false
      additionalProperties: false
    TopRange:
      description: One key, all keys with a prefix, or a range that excludes its end.
      type: object
      properties:
        key: { type: string }
        key_base64: { $ref: '#/components/schemas/Base64' }
        prefix: { type: string }
        prefix_base64: { $ref: '#/components/schemas/Base64' }
        from: { type: string }
        from_base64: { $ref: '#/components/schemas/Base64' }
        to: { type: string }
        to_base64: { $ref: '#/components/schemas/Base64' }
      additionalProperties: false
    Status:
      type: object
      required: [name, id, cluster_id, version, etcd_version, leader, is_leader, learner, term, raft_index, applied_index, revision,
        compacted_revision, feature_level, feature_level_max, db_bytes, db_bytes_in_use, quota_bytes, keys, leases, watchers,
        uptime_ms, time, alarms]
      properties:
        name: { type: string, minLength: 1 }
        id:
          description: The member's id in hex.
          type: string
          pattern: '^[0-9a-f]{1,16}$'
        cluster_id:
          description: The cluster's id in hex.
          type: string
          pattern: '^[0-9a-f]{1,16}$'
        version: { type: string, minLength: 1 }
        etcd_version: { type: string, minLength: 1 }
        leader:
          description: The leader's name, or null if none is known.
          type: [string, 'null']
        is_leader: { type: boolean }
        learner: { type: boolean }
        term: { type: integer, format: int64, minimum: 0 }
        raft_index: { type: integer, format: int64, minimum: 0 }
        applied_index: { type: integer, format: int64, minimum: 0 }
        revision: { $ref: '#/components/schemas/Revision' }
        compacted_revision: { $ref: '#/components/schemas/Revision' }
        feature_level:
          description: |
            The feature level that all members operate at. It increases automatically once every member runs a release
            that supports the next level.
          type: integer
          minimum: 1
        feature_level_max:
          description: The highest feature level that this member's release supports.
          type: integer
          minimum: 1
        db_bytes:
          description: The size of the files in the data directory.
          type: integer
          format: int64
          minimum: 0
        db_bytes_in_use:
          description: The size of current values and retained history, as counted toward the quota.
          type: integer
          format: int64
          minimum: 0
        quota_bytes: { type: integer, format: int64, minimum: 0 }
        keys: { type: integer, format: int64, minimum: 0 }
        leases: { type: integer, format: int64, minimum: 0 }
        watchers: { type: integer, format: int64, minimum: 0 }
        uptime_ms: { type: integer, format: int64, minimum: 0 }
        disk_free_bytes:
          description: Free space on the data directory's disk. Absent while the disk is unresponsive.
          type: integer
          format: int64
          minimum: 0
        disk_total_bytes:
          description: The total size of the data directory's disk.
          type: integer
          format: int64
          minimum: 0
        time:
          description: The current time on this member's clock.
          type: string
          format: date-time
        alarms:
          type: array
          items: { type: string, enum: [storage-full, corrupt, clock-skew, slow-disk, snapshot-failed, certificate, namespace-stopped, backup-behind, split-restore, disk-low, wrong-cluster, memory-low, memory-full, values-damaged, autopilot-blocked, log-damaged, second-cluster, renewals-delayed, apply-stalled] }
        autopilot:
          description: Autopilot's state. It is left out while autopilot is off.
          type: string
          enum: ['on', paused]
        autopilot_blockers:
          description: What keeps autopilot from going on until an operator acts. Only the leader knows.
          type: array
          items: { type: string }
        missing:
          description: The voters that cannot be reached, while there is no quorum.
          type: array
          items: { type: string }
        backup_trouble:
          description: |
            What the alarm `backup-behind` is about: `settings` (this member's differ from the cluster's), `key`,
            `timeline` (a copy of the cluster writes to the same location), `location` (this member's is not the one that
            the leader writes to) or `upload`. More values may be added.
          type: string
        broken_links:
          description: |
            The members that this one cannot call, or be called by, although other members could. A member notices that
            while it leads a group.
          type: array
          items: { type: string }
        lost_keys:
          description: |
            Up to 100 keys whose current value is lost to disk damage. They are in the status of `default`, and need the
            role `on-call` or more.
          type: array
          items:
            type: object
            required: [namespace, mod_revision]
            properties:
              namespace: { type: string }
              key: { type: string }
              key_base64: { description: Replaces `key` if the key is not UTF-8., type: string }
              mod_revision: { description: The revision that wrote the lost value., type: integer, format: int64 }
        apply_stall:
          description: The committed log entry that this member has not got past for ten seconds, and what it waits for.
          type: string
        snapshot_failure:
          description: Why this member could not write its last snapshot. Its log grows until a snapshot succeeds.
          type: string
        certificates:
          description: The certificates that this member uses, if TLS is on.
          type: array
          items:
            type: object
            required: [usage, subject, not_after]
            properties:
              usage:
                description: |
                  Whether this is the member's own certificate or a CA certificate, and whether it is used with clients
                  or with other members.
                type: string
                enum: [server, client-ca, peer, peer-ca]
              subject: { type: string }
              not_after: { type: string, format: date-time }
            additionalProperties: false
        certificate_failure:
          description: Why updated certificate files could not be loaded. The previous certificates remain in use.
          type: string
        encryption:
          description: The encryption of this member's data directory. Absent if nothing there is encrypted.
          type: object
          required: [state]
          properties:
            state:
              description: |
                With `on`, all data is encrypted with the current key. With the others, files may be left from before a
                change: unencrypted ones (`turning-on`), ones with an earlier key (`changing-key`), or encrypted ones
                (`turning-off`).
              type: string
              enum: ["on", turning-on, changing-key, turning-off]
            old_file:
              description: One file that is left from before the change, as a path within the data directory.
              type: string
          additionalProperties: false
        vitals:
          description: What the member measures about itself for `tenure doctor`. Its fields may change with any release,
            so monitor `/metrics` instead.
          type: object
      additionalProperties: false
    BackupStatus:
      type: object
      required: [enabled]
      properties:
        enabled:
          description: Whether this member has `--backup-to`. If not, there is no other field.
          type: boolean
        location:
          description: A directory's absolute path, or a bucket's URL without credentials.
          type: string
        encrypted:
          description: Whether new backups are encrypted.
          type: boolean
        warning:
          description: The cause of the alarm `backup-behind`, or why the location cannot be listed.
          type: string
        timeline:
          description: The timeline that the cluster writes to. It changes if the location holds another history.
          type: integer
          format: int64
          minimum: 1
        periods:
          description: The periods in which all namespaces can be restored, oldest first. There is a gap between any two.
          type: array
          items: { $ref: '#/components/schemas/BackupPeriod' }
        groups:
          description: The periods of the namespaces that are in each group now. Empty if there is only group 0.
          type: array
          items:
            type: object
            required: [id, namespaces, periods]
            properties:
              id: { type: integer, format: int64, minimum: 0 }
              namespaces:
                description: Empty for group 0, which has all namespaces that no other group lists.
                type: array
                items: { type: string }
              periods:
                type: array
                items: { $ref: '#/components/schemas/BackupPeriod' }
            additionalProperties: false
        restorable:
          description: |
            From the start of the first of `periods` to the end of the last, so it may contain gaps. Absent if there is
            none. `to` is the present if every write is in the backup.
          type: object
          required: [from, to]
          properties:
            from: { type: string, format: date-time }
            to: { type: string, format: date-time }
          additionalProperties: false
        images:
          description: The newest images, newest first.
          type: array
          maxItems: 20
          items:
            type: object
            required: [at, bytes, verified]
            properties:
              at: { type: string, format: date-time }
              bytes: { type: integer, format: int64, minimum: 0 }
              verified: { type: boolean, description: Whether the image was read back and checked. }
            additionalProperties: false
      additionalProperties: false
    BackupPeriod:
      description: A span of time that includes both ends.
      type: object
      required: [from, to]
      properties:
        from: { type: string, format: date-time }
        to: { type: string, format: date-time }
      additionalProperties: false
    RestoreDryRun:
      type: object
      required: [at, revision, written, deleted, unchanged, left_alone, more, changes, command]
      properties:
        at:
          description: The time of the last write in the rebuilt state.
          type: string
          format: date-time
        revision:
          description: The revision of the rebuilt state.
          $ref: '#/components/schemas/Revision'
        written: { type: integer, format: int64, minimum: 0 }
        deleted: { type: integer, format: int64, minimum: 0 }
        unchanged: { type: integer, format: int64, minimum: 0 }
        left_alone:
          description: Keys that differ, but stay as they are because they have a lease or a TTL.
          type: integer
          format: int64
          minimum: 0
        skipped_secrets:
          description: Keys that differ, but stay as they are because they are secret, now or in the backup.
          type: integer
          format: int64
          minimum: 0
        more:
          description: Whether there are more changes than are listed.
          type: boolean
        changes:
          description: The first changes, in key order.
          type: array
          maxItems: 200
          items: { $ref: '#/components/schemas/RestoredKey' }
        command:
          description: The command line that makes these changes.
          type: string
      additionalProperties: false
    RestoredKey:
      description: '`value` is absent for a delete, and `current` if the key does not exist now.'
      type: object
      required: [type]
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        type: { type: string, enum: [put, delete] }
        value: { type: string }
        value_base64: { $ref: '#/components/schemas/Base64' }
        secret: { $ref: '#/components/schemas/SecretMark' }
        current: { type: string }
        current_base64: { $ref: '#/components/schemas/Base64' }
        truncated:
          description: Present if a value was cut at 4 KiB.
          type: boolean
      additionalProperties: false
    Hash:
      type: object
      required: [hash, revision, compacted_revision, applied_index]
      properties:
        hash: { type: string, pattern: '^[0-9a-f]{32}$' }
        revision: { $ref: '#/components/schemas/Revision' }
        compacted_revision: { $ref: '#/components/schemas/Revision' }
        applied_index:
          description: The log index at which the hash was computed.
          type: integer
          format: int64
          minimum: 0
      additionalProperties: false
    ClusterStatus:
      type: object
      required: [members]
      properties:
        members:
          type: array
          items: { $ref: '#/components/schemas/MemberStatus' }
      additionalProperties: false
    MemberStatus:
      type: object
      required: [name]
      properties:
        name: { type: string, minLength: 1 }
        problem:
          description: Why the member gave no report. The entry then has only this and the name.
          type: string
        status: { $ref: '#/components/schemas/Status' }
        memory_bytes:
          description: Resident memory; missing if the system does not report it.
          type: integer
          format: int64
          minimum: 0
      additionalProperties: false
    ClusterMetrics:
      type: object
      required: [interval_ms, members]
      properties:
        interval_ms: { type: integer, minimum: 1 }
        members:
          type: array
          items: { $ref: '#/components/schemas/MemberSamples' }
      additionalProperties: false
    MemberSamples:
      type: object
      required: [name]
      properties:
        name: { type: string, minLength: 1 }
        problem:
          description: Why the member gave no report. The entry then has only this and the name.
          type: string
        at_ms:
          description: The end of each sample's interval, in milliseconds since 1970, ascending. There are gaps where the member was paused.
          type: array
          items: { type: integer, format: int64, minimum: 0 }
        series:
          description: |
            One value for each of `at_ms`, or null if nothing was observed. Counts are events during the interval, not rates.

            - `reads`: Requests that only read, through REST and etcd's API. Health checks and monitoring are left out.
            - `writes`: Requests that may change something. Every transaction counts as one.
            - `errors`: Reads and writes that ended with a 5xx status or its gRPC equivalent.
            - `proposals`: Proposals from this member that were committed.
            - `read_p99_us`: The 99th percentile of the durations of reads.
            - `write_p99_us`: The 99th percentile of the durations of writes.
            - `fsync_p99_us`: The 99th percentile of the durations of log flushes.
            - `apply_p99_us`: The 99th percentile of the time to apply a log entry.
            - `watch_streams`: Open watches in all namespaces.
            - `keys`: Keys in the namespace `default`.
            - `leases`: Leases in the namespace `default`.
            - `data_bytes`: Values and history in the namespace `default`, as the quota counts them.
            - `disk_bytes`: The files in the data directory.
            - `memory_bytes`: Resident memory.
            - `cpu_ms`: Processor time that the member used.
          type: object
          additionalProperties:
            type: array
            items: { type: [integer, 'null'], format: int64, minimum: 0 }
      additionalProperties: false
    DoctorReport:
      type: object
      required: [cluster, leader, members, healthy, findings]
      properties:
        cluster:
          description: The cluster's id in hex.
          type: string
        leader: { type: [string, 'null'] }
        members:
          type: array
          items: { $ref: '#/components/schemas/DoctorMember' }
        healthy:
          description: True if every finding is only a note.
          type: boolean
        findings:
          description: The findings, most urgent first.
          type: array
          items: { $ref: '#/components/schemas/DoctorFinding' }
      additionalProperties: false
    DoctorMember:
      type: object
      required: [name, examined]
      properties:
        name: { type: string, minLength: 1 }
        examined: { type: boolean }
      additionalProperties: false
    DoctorFinding:
      type: object
      required: [level, check, members, problem, advice, command]
      properties:
        level: { type: string, enum: [now, soon, note] }
        check:
          description: The name of the check. It stays the same between releases.
          type: string
        members:
          description: The affected members. Empty if the finding concerns the whole cluster.
          type: array
          items: { type: string }
        problem: { type: string }
        advice: { type: string }
        command: { type: [string, 'null'] }
      additionalProperties: false
    AuditList:
      type: object
      required: [members, items]
      properties:
        members:
          type: array
          items: { $ref: '#/components/schemas/AuditMember' }
        items:
          type: array
          items: { $ref: '#/components/schemas/AuditLine' }
      additionalProperties: false
    AuditMember:
      type: object
      required: [name]
      properties:
        name: { type: string, minLength: 1 }
        problem:
          description: Why the member gave no report. The entry then has only this and the name.
          type: string
        enabled:
          description: Whether the member has an audit log.
          type: boolean
      additionalProperties: false
    AuditLine:
      description: A line as the member writes it to its audit log. The manual's page on access control lists its further fields.
      type: object
      required: [time, member, by, api, operation, result]
      properties:
        time: { type: string, format: date-time }
        member: { type: string }
        user: { type: string }
        by:
          description: How the caller authenticated, such as `password`, `token` or `nobody`.
          type: string
        address: { type: string }
        api: { type: string }
        operation: { type: string }
        namespace:
          description: Missing for `default`.
          type: string
        revision: { $ref: '#/components/schemas/Revision' }
        result: { type: string, enum: [done, refused, failed, unknown] }
        status: { type: string }
        request_id: { type: string }
      additionalProperties: true
    Config:
      type: object
      required: [settings]
      properties:
        settings:
          type: array
          items: { $ref: '#/components/schemas/Setting' }
        directory: { type: string, description: The directory in which the relative paths in the settings begin. }
      additionalProperties: false
    Setting:
      type: object
      required: [name, value, source]
      properties:
        name: { type: string, minLength: 1 }
        value: { type: [string, 'null'] }
        source: { type: string, enum: [flag, env, file, default] }
      additionalProperties: false
    MediaType:
      description: A media type, `type/subtype`, with parameters.
      type: string
      maxLength: 256
      pattern: '^[!#$%&''*+.^_`|~0-9A-Za-z-]+/[!#$%&''*+.^_`|~0-9A-Za-z-]+([ \t]*;[ \t]*([!#$%&''*+.^_`|~0-9A-Za-z-]+=([!#$%&''*+.^_`|~0-9A-Za-z-]+|"([ !#-\[\]-~\t]|\\[ -~\t])*"))?)*$'
      example: application/json
    LogLevel:
      type: object
      required: [level]
      properties:
        level: { type: string, enum: [error, warn, info, debug, trace] }
        for: { $ref: '#/components/schemas/DurationOrSeconds' }
      additionalProperties: false
    LogLevelResult:
      type: object
      required: [level, previous]
      properties:
        level: { type: string, enum: [error, warn, info, debug, trace] }
        previous:
          description: The previous log level.
          type: string
          minLength: 1
        for_ms: { type: integer, format: int64, minimum: 0 }
      additionalProperties: false
    Health:
      type: object
      required: [health, reason]
      properties:
        health: { type: string, enum: ['true', 'false'] }
        reason: { type: string }
      additionalProperties: false
    Version:
      type: object
      required: [etcdserver, etcdcluster, storage, tenure]
      properties:
        etcdserver: { type: string, minLength: 1 }
        etcdcluster: { type: string, minLength: 1 }
        storage: { type: string, minLength: 1 }
        tenure: { type: string, minLength: 1 }
      additionalProperties: false

    LockAcquire:
      description: A request to acquire a lock.
      type: object
      properties:
        ttl: { $ref: '#/components/schemas/DurationOrSeconds' }
        wait: { $ref: '#/components/schemas/DurationOrSeconds' }
        owner: { type: string, minLength: 1, maxLength: 256 }
        lease: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        metadata: { type: object }
        enqueue: { type: boolean }
      additionalProperties: false
    SemaphoreAcquire:
      description: A request to acquire semaphore permits.
      type: object
      properties:
        ttl: { $ref: '#/components/schemas/DurationOrSeconds' }
        wait: { $ref: '#/components/schemas/DurationOrSeconds' }
        owner: { type: string, minLength: 1, maxLength: 256 }
        lease: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        metadata: { type: object }
        enqueue: { type: boolean }
        limit: { type: integer, format: int64, minimum: 1 }
        permits: { type: integer, format: int64, minimum: 1 }
      additionalProperties: false
    Campaign:
      description: A request to campaign in an election.
      type: object
      properties:
        ttl: { $ref: '#/components/schemas/DurationOrSeconds' }
        wait: { $ref: '#/components/schemas/DurationOrSeconds' }
        owner: { type: string, minLength: 1, maxLength: 256 }
        lease: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        metadata: { type: object }
        enqueue: { type: boolean }
        value: { type: string, maxLength: 4096 }
        value_base64: { $ref: '#/components/schemas/Base64' }
      additionalProperties: false
    LockClaimPut:
      description: The fields of `lockClaimPut`. Only a new lease gets `ttl`, `owner` and `metadata`.
      type: object
      properties:
        ttl: { $ref: '#/components/schemas/DurationOrSeconds' }
        wait: { $ref: '#/components/schemas/DurationOrSeconds' }
        token: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
        once: { type: boolean, default: false }
        owner: { type: string, minLength: 1, maxLength: 256 }
        metadata: { type: object }
      additionalProperties: false
    SemaphoreClaimPut:
      description: The fields of `semaphoreClaimPut`. Only a new lease gets `ttl`, `owner` and `metadata`.
      type: object
      properties:
        ttl: { $ref: '#/components/schemas/DurationOrSeconds' }
        wait: { $ref: '#/components/schemas/DurationOrSeconds' }
        token: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
        once: { type: boolean, default: false }
        owner: { type: string, minLength: 1, maxLength: 256 }
        metadata: { type: object }
        limit: { type: integer, format: int64, minimum: 1 }
        permits: { type: integer, format: int64, minimum: 1 }
      additionalProperties: false
    ElectionClaimPut:
      description: The fields of `electionProclaim`. All but `value` and `value_base64` need `ttl` in the query.
      type: object
      properties:
        wait: { $ref: '#/components/schemas/DurationOrSeconds' }
        token: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
        once: { type: boolean, default: false }
        owner: { type: string, minLength: 1, maxLength: 256 }
        metadata: { type: object }
        value: { type: string, maxLength: 4096 }
        value_base64: { $ref: '#/components/schemas/Base64' }
      additionalProperties: false
    ClaimStatus:
      description: |
        The response to `PUT …/claims/{lease}`. Only a held claim has `token` and `fence`. It is safe until `waited_ms`
        + `ttl_ms` after the time that the request was sent.
      type: object
      required: [id, name, kind, state, position, lease, ttl_ms, waited_ms]
      properties:
        id:
          description: The claim's id, as it was given in the path.
          type: string
          minLength: 1
        name: { type: string, minLength: 1 }
        kind: { type: string, enum: [lock, semaphore, election] }
        state: { type: string, enum: [held, waiting] }
        position:
          description: The place in the queue. The first is 0.
          type: integer
          format: int64
          minimum: 0
        token:
          description: The fencing token. Pass it as `token` with every renewal.
          $ref: '#/components/schemas/Revision'
        fence:
          description: Send this, as it is, in the `Tenure-Fence` header of your writes.
          type: string
          minLength: 3
        lease: { $ref: '#/components/schemas/LeaseId' }
        owner:
          description: The name of the lease. It is absent only if the id names a lease that was granted without a name.
          type: string
          minLength: 1
        permits: { type: integer, format: int64, minimum: 1 }
        value: { type: string }
        value_base64: { $ref: '#/components/schemas/Base64' }
        metadata: { type: object }
        ttl_ms: { type: integer, format: int64, minimum: 0 }
        waited_ms:
          description: How long the call waited. For a held claim, `ttl_ms` counts from the end of that wait.
          type: integer
          format: int64
          minimum: 0
      additionalProperties: false
      if: { properties: { state: { const: held } } }
      then: { required: [token, fence] }
      else: { properties: { token: { not: {} }, fence: { not: {} } } }
    Claim:
      description: |
        A claim on a lock, semaphore or election. `token` is its fencing token; `position` 0 is first in the queue.
        `owner` and `metadata` are the name and the metadata of its lease. `remaining_ms` is absent if this member does
        not know it. Only `electionProclaim` with `ttl` sends `id`, `fence`, `waited_ms` and `warning`: see
        `ClaimStatus`.
      type: object
      required: [name, kind, state, position, token, lease, ttl_ms]
      properties:
        name: { type: string, minLength: 1 }
        kind: { type: string, enum: [lock, semaphore, election] }
        state: { type: string, enum: [held, waiting] }
        position: { type: integer, format: int64, minimum: 0 }
        token: { $ref: '#/components/schemas/Revision' }
        lease: { type: string, pattern: '^[0-9a-f]{16}$' }
        owner: { type: string, minLength: 1 }
        permits: { type: integer, format: int64, minimum: 1 }
        value: { type: string }
        value_base64: { $ref: '#/components/schemas/Base64' }
        metadata: { type: object }
        ttl_ms: { type: integer, format: int64, minimum: 0 }
        remaining_ms: { type: integer, format: int64, minimum: 0 }
        id: { type: string, minLength: 1 }
        fence: { type: string, minLength: 3 }
        waited_ms: { type: integer, format: int64, minimum: 0 }
        warning: { type: string }
      additionalProperties: false
    LockState:
      type: object
      required: [name, held, waiters, revision]
      properties:
        name: { type: string, minLength: 1 }
        held: { type: boolean }
        holder: { $ref: '#/components/schemas/Claim' }
        waiters:
          type: array
          items: { $ref: '#/components/schemas/Claim' }
        revision: { $ref: '#/components/schemas/Revision' }
      additionalProperties: false
    SemaphoreState:
      type: object
      required: [name, used, holders, waiters, revision]
      properties:
        name: { type: string, minLength: 1 }
        limit:
          description: Absent if no limit has been set.
          type: integer
          format: int64
          minimum: 1
        used: { type: integer, format: int64, minimum: 0 }
        holders:
          type: array
          items: { $ref: '#/components/schemas/Claim' }
        waiters:
          type: array
          items: { $ref: '#/components/schemas/Claim' }
        revision: { $ref: '#/components/schemas/Revision' }
      additionalProperties: false
    ElectionState:
      type: object
      required: [name, leader, candidates, revision]
      properties:
        name: { type: string, minLength: 1 }
        leader:
          oneOf:
            - { $ref: '#/components/schemas/Claim' }
            - { type: 'null' }
        candidates:
          description: The waiting candidates, in queue order.
          type: array
          items: { $ref: '#/components/schemas/Claim' }
        revision: { $ref: '#/components/schemas/Revision' }
      additionalProperties: false
    ClaimLine:
      description: One line of a `hold`, with the claim's current state. If the member ends the stream, the last line is a problem.
      oneOf:
        - { $ref: '#/components/schemas/Claim' }
        - { $ref: '#/components/schemas/ClaimProblem' }
    ClaimProblem:
      type: object
      required: [type, problem]
      properties:
        type: { type: string, const: problem }
        problem: { type: object }
      additionalProperties: false
    LeaderLine:
      description: One line of `observe`.
      oneOf:
        - type: object
          required: [type, revision, token, lease]
          properties:
            type: { type: string, const: leader }
            revision: { $ref: '#/components/schemas/Revision' }
            token: { $ref: '#/components/schemas/Revision' }
            value: { type: string }
            value_base64: { $ref: '#/components/schemas/Base64' }
            owner: { type: string }
            lease: { type: string, pattern: '^[0-9a-f]{16}$' }
          additionalProperties: false
        - type: object
          required: [type, revision]
          properties:
            type: { type: string, enum: [vacant, bookmark] }
            revision: { $ref: '#/components/schemas/Revision' }
          additionalProperties: false
        - { $ref: '#/components/schemas/ClaimProblem' }
    Released:
      type: object
      required: [released, revision]
      properties:
        released: { type: boolean, enum: [true] }
        revision: { $ref: '#/components/schemas/Revision' }
      additionalProperties: false
    Broken:
      type: object
      required: [broken, revision]
      properties:
        broken:
          description: The claims that were force-released.
          type: array
          items: { $ref: '#/components/schemas/Claim' }
        revision: { $ref: '#/components/schemas/Revision' }
      additionalProperties: false
    LockList:
      type: object
      required: [items, more]
      properties:
        items:
          type: array
          items: { $ref: '#/components/schemas/LockState' }
        more: { type: boolean }
        next:
          description: The cursor of the next page.
          type: string
      additionalProperties: false
    SemaphoreList:
      type: object
      required: [items, more]
      properties:
        items:
          type: array
          items: { $ref: '#/components/schemas/SemaphoreState' }
        more: { type: boolean }
        next:
          description: The cursor of the next page.
          type: string
      additionalProperties: false
    ElectionList:
      type: object
      required: [items, more]
      properties:
        items:
          type: array
          items: { $ref: '#/components/schemas/ElectionState' }
        more: { type: boolean }
        next:
          description: The cursor of the next page.
          type: string
      additionalProperties: false
    Holder:
      description: A held claim, identified by its fencing token and lease.
      type: object
      required: [token, lease]
      properties:
        token: { $ref: '#/components/schemas/Revision' }
        lease: { type: string, pattern: '^[0-9a-f]{16}$' }
      additionalProperties: false
    RateTake:
      description: A rate limit's policy, and the number of permits to take.
      type: object
      required: [limit, per]
      properties:
        limit: { type: integer, format: int64, minimum: 1 }
        per: { $ref: '#/components/schemas/DurationOrSeconds' }
        burst: { type: integer, format: int64, minimum: 1 }
        cost: { type: integer, format: int64, minimum: 1 }
        strict: { type: boolean }
      additionalProperties: false
    RateLimit:
      description: The state of a rate limit after you take permits or check it.
      type: object
      required: [allowed, limit, remaining, retry_after_ms, reset_ms]
      properties:
        allowed: { type: boolean }
        limit: { type: integer, format: int64, minimum: 1 }
        remaining:
          description: The number of permits left.
          type: integer
          minimum: 0
        retry_after_ms:
          description: The time until enough permits are available. 0 if the request was allowed.
          type: integer
          minimum: 0
        reset_ms:
          description: The time until all permits are refilled, if no more are taken.
          type: integer
          minimum: 0
      additionalProperties: false
    Problem:
      description: |
        An RFC 9457 problem document. The fields up to `request_id` are always present, except that `hint` is optional
        and reads have no `applied`. The remaining fields depend on `code`.
      type: object
      required: [type, code, title, status, detail, retryable, revision, request_id]
      properties:
        type: { type: string, pattern: '^urn:tenure:problem:[a-z]+(-[a-z]+)*$' }
        code:
          description: The stable name of the problem.
          type: string
          enum: [invalid-parameter, invalid-body, empty-key, key-too-long, range-required, bad-cursor, revision-in-future,
            duplicate-key, bad-ttl, tls-required, unauthenticated, forbidden, cross-site, loopback-only, key-not-found, lease-not-found, no-such-route, method-not-allowed, not-acceptable, request-timeout, not-json,
            not-a-counter, out-of-range, overflow, lease-exists, shared-lease, key-exists, compacted, precondition-failed, txn-not-succeeded, too-large,
            unsupported-media-type, idempotency-key-reused, throttled, internal, no-leader, too-stale, not-ready, shutting-down,
            disk-stalled, timeout, revision-not-reached, outcome-unknown, storage-full, fenced, cost-over-burst, rate-limited, lock-held, leader-exists, not-leader, limit-mismatch, claim-not-found,
            member-not-found, member-exists, change-in-progress, learner-behind, would-lose-quorum, not-a-voter, bad-snapshot, user-not-found, role-not-found, token-not-found, user-exists, role-exists,
            namespace-not-found, namespace-exists, limit-reached, root-needed, auth-off, claim-lost, fence-required,
            group-not-found, member-holds-replica, move-undone, schema-violation, memory-full, cannot-drain, value-lost,
            name-taken, in-maintenance]
        title: { type: string, minLength: 1 }
        status: { type: integer, minimum: 400, maximum: 599 }
        detail: { type: string, minLength: 1 }
        hint:
          description: What you can do to fix the problem.
          type: string
          minLength: 1
        applied:
          description: Whether the request changed the store. Present only for requests that can change it.
          type: string
          enum: ['no', unknown]
        retryable:
          description: The same request can succeed later.
          type: boolean
        revision:
          description: The store's revision when the error occurred.
          $ref: '#/components/schemas/Revision'
        request_id: { type: string, minLength: 1 }
        key:
          description: The affected key.
          type: string
        key_base64: { $ref: '#/components/schemas/Base64' }
        compacted_revision: { $ref: '#/components/schemas/Revision' }
        oldest_at:
          description: The oldest time that can be read (`compacted`, for a time). Absent if the history has no write.
          type: string
          format: date-time
        changed_at:
          description: The revision at which another request changed the key (`precondition-failed`).
          $ref: '#/components/schemas/Revision'
        violations:
          description: What does not match a schema (`schema-violation`).
          type: array
          maxItems: 100
          items: { $ref: '#/components/schemas/Violation' }
        more_violations:
          description: How many violations are not listed.
          type: integer
          minimum: 1
        lag_entries: { type: integer, minimum: 0 }
        lease: { $ref: '#/components/schemas/LeaseId' }
        action:
          description: |
            The action that the user lacks permission for (`forbidden`). `key` is the start of the affected range.
          type: string
          enum: [read, write, admin]
        parameter:
          description: The invalid parameter or field.
          type: string
        suggestion:
          description: The closest known name.
          type: string
        place:
          description: The location of the error in the body, such as `then[0].put`.
          type: string
        limit_bytes: { type: integer, minimum: 1 }
        limit_keys:
          description: The most keys that an apply, an undo or a revert can change, if it would change more.
          type: integer
          minimum: 1
        token_ended:
          description: Whether the request had a token that has expired, was revoked or is not accepted.
          type: boolean
        quota_bytes: { type: integer, minimum: 0 }
        line:
          description: The line number in the request body, starting at 1.
          type: integer
          minimum: 1
        imported:
          description: The number of entries that were imported before the failure.
          type: integer
          minimum: 0
        skipped:
          type: integer
          minimum: 0
        operation:
          description: The position of the operation in its branch.
          type: integer
          minimum: 0
        current:
          description: The current entry (`precondition-failed`), or the counter's value (`out-of-range`).
          oneOf:
            - $ref: '#/components/schemas/Entry'
            - { type: integer, format: int64 }
        lock:
          description: The name of the affected lock.
          type: string
        semaphore: { type: string }
        election: { type: string }
        token:
          description: The fencing token that was rejected.
          $ref: '#/components/schemas/Revision'
        holder:
          description: The current holder, or null if there is none.
          oneOf:
            # Generated clients take the first that fits, and every claim has the fields of a holder.
            - { $ref: '#/components/schemas/Claim' }
            - { $ref: '#/components/schemas/Holder' }
            - { type: 'null' }
        waiting: { type: integer, minimum: 0 }
        waited_ms: { type: integer, minimum: 0 }
        allowed: { type: boolean }
        limit: { type: integer, minimum: 1 }
        of:
          description: The resource whose limit was reached (`limit-reached`).
          enum: [keys, leases, namespaces]
        namespace:
          description: The namespace that is full, has reached a limit, or whose address does not serve this request.
          type: string
        remaining: { type: integer, minimum: 0 }
        retry_after_ms: { type: integer, minimum: 0 }
        reset_ms: { type: integer, minimum: 0 }
        min: { type: integer, format: int64 }
        max: { type: integer, format: int64 }
        succeeded: { type: boolean }
        failed_if:
          type: array
          items: { type: integer, minimum: 0, maximum: 127 }
        results:
          type: array
          items: { $ref: '#/components/schemas/OperationResult' }
      additionalProperties: false
      if:
        anyOf:
          - properties: { code: { const: outcome-unknown } }
          - properties: { imported: { minimum: 1 } }
            required: [imported]
      then: { properties: { applied: { const: unknown } } }
      else:
        if: { properties: { code: { const: internal } } }
        else: { properties: { applied: { const: 'no' } } }
