openapi: 3.1.0
info:
  title: Tenure REST API
  version: 0.3.0
  summary: A strongly consistent store for the small data a fleet must agree on.
  license:
    name: Apache-2.0
    identifier: Apache-2.0
  description: |
    Tenure keeps keys and values, every former version of them, counters and multi-key transactions.
    Every answer is linearizable unless the request asks for less, and a write that was answered has
    been flushed to disk.

    ## Values
    What you PUT is what you GET, byte for byte, with the content type it was given. A content type
    that was not declared (none, or the `application/x-www-form-urlencoded` that `curl -d` sends by
    itself) is served as `text/plain; charset=utf-8` when the bytes are UTF-8 and as
    `application/octet-stream` otherwise.

    JSON answers that contain keys and values (`format=json`, lists, history, transactions) write a
    key as `key` when it is UTF-8 and as `key_base64` when it is not, never both; values likewise as
    `value` or `value_base64`. Base64 here is the standard alphabet with padding.

    ## Keys in paths
    The rest of the path after `/v1/kv/`, `/v1/history/`, `/v1/counters/` or `/v1/ratelimits/` is the key,
    percent-decoded to bytes. `/` may be left as it is; `/` and `%2F` mean the same byte. With
    `key_encoding=base64url` the rest of the path is the base64url form of the key (no padding), for
    keys that a proxy or an HTTP client would rewrite.

    ## Revisions
    Every write that changes something gets the store's next revision, a plain integer that can be
    compared and that never goes back. An entry's `mod_revision` is also its `ETag`. Answers under
    `/v1` say in `Tenure-Revision` which revision they reflect.

    ## Namespaces
    A namespace is a store of its own: its keys, revisions, history, leases, claims and limits are no other's.
    `ns=<name>` says which one a request is for, and so may the header `Tenure-Namespace`, the port or the host name.
    Without any, it is that of the token, or else `default`; where they differ, the request is refused. Members and
    settings are the cluster's, and so are the users of `default`: its root may do anything in all namespaces.

    ## Conditions
    `If-Match: "<revision>"`, `If-Match: *` (must exist) and `If-None-Match: *` (must not exist) are
    checked atomically with the write. `cas=<revision>` and `cas=0` say the same without a header. A
    condition that does not hold is answered 412 with the current entry.

    ## Guards
    A guard makes the keys below a prefix accept only writes that carry the fence of one lock, semaphore or election.
    It is the key `_tenure/guards/<prefix>`, with a value such as `deploy`, `sem:builders` or `election:scheduler`.
    Put that key to set the guard, and delete it to remove the guard. Both need the right to write that key and the
    prefix. Guards belong to a namespace, and work once all members run release 0.3.0 or later. A malformed value, or a
    prefix below `_tenure/`, gets 400.

    A write needs the fence of every guard that covers one of its keys. Send it in `Tenure-Fence`. A transaction may
    instead compare `{"lock":…,"token":…}`, or the create revision of the holder's key, as etcd's clients do. A write
    without the fence gets 428 `fence-required`, and one with a stale `Tenure-Fence` gets 412 `fenced`. This includes
    dry runs, changes of a key's TTL, and range deletes that overlap the prefix. Guarded keys are still deleted when
    their lease expires or is revoked, and a restore is not checked.

    ## Errors
    Every error under `/v1` is an RFC 9457 problem document. `code` is the stable name to switch on.
    `applied` says whether the request changed the store: `no` is certain; `unknown` (with 504
    `outcome-unknown` and 500 `internal`) means it may have, and that it may be repeated safely only
    with the `Idempotency-Key` it was sent with. `retryable` says whether the same request can succeed later.
    All errors have the schema `Problem`. Each response's description names its codes and the members that are always
    there, and its `x-tenure-refinements` say the same as JSON Schema.

    A query parameter or JSON field that is not known is answered 400 with the nearest known name,
    never ignored.

    ## Idempotency
    A write sent with `Idempotency-Key` is performed at most once: a repetition within ten minutes is
    answered with the first answer and `Idempotency-Replayed: true`. The same key with another request
    is 422 `idempotency-key-reused`. Answers above 4 KiB are replayed by their outcome and revision only.

    ## Parameters
    A flag without a value is true. Durations are `500ms`, `30s`, `5m`, `24h`, or a number of seconds.
    Times in answers are RFC 3339 in UTC.

    The schemas show the usual form of each parameter. The server also accepts what generated clients send:
    - A parameter that has its default counts as left out. If the query has the default and the body has another value,
      or the reverse, the other value is used.
    - `null` for an optional body or field counts as left out. There are two exceptions: `value_json: null` without
      another form of the value stores `null`, and `null` for a namespace's limit removes the limit.
    - A boolean in a query may be `true` or `false` in any letter case, or `1` or `0`.
    - A whole number may be written as `5.0` or `1e+06`, and a number of seconds as `15.0`.

    Wherever a revision is asked for, a time does as well, whatever type the parameter has: `2026-12-17T09:00Z`, or
    `2h`, which is so long ago. Answers name the revision that it was.

    ## HEAD
    HEAD answers wherever GET does, with the same status and headers and no body; streams (`/v1/watch`
    and `/v1/snapshot`) have none.

    ## Compatibility
    `/v1` only ever grows: the schemas below say exactly what this release sends, and a client must
    ignore response members that it does not know.
servers:
  - url: http://127.0.0.1:2379
    description: A node with its default settings
security:
  - {}
  - token: []
  - password: []
tags:
  - name: keys
    description: One key, or a range of keys.
  - name: history
    description: Former versions of a key.
  - name: watch
    description: Changes as they happen.
  - name: counters
    description: Keys that hold a decimal 64-bit integer.
  - name: leases
    description: Time to live, of one key or of many that share a lease.
  - name: ratelimits
    description: How often something may happen, decided by one store for all.
  - name: locks
    description: One holder at a time, waiters in their order, a fencing token with every grant.
  - name: semaphores
    description: Up to a limit of holders at a time.
  - name: elections
    description: One leader at a time, which says who it is.
  - name: transactions
    description: Several compares and operations at one revision.
  - name: cluster
    description: The members, and changes of them.
  - name: namespaces
    description: Stores of their own for teams and environments.
  - name: users
    description: Who may do what, while authentication is on.
  - name: maintenance
    description: This member, its data and its settings.
  - name: operations
    description: Health, metrics and this document.

# Client generators restrict how this document is written. `scripts/generators.sh` runs three of them.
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
        The request body is the value. Without a condition the write always happens; with one it
        happens only if the condition holds at that moment.

        To keep a key alive, repeat the same put with `ttl` and `renew`. It restarts the TTL without a new revision,
        and writes the key again if it has expired or changed.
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
            If the key already has this value and content type, only restart or set its TTL. The answer is then 200 with
            the key's existing revision and version, and watchers get no event. Otherwise this is an ordinary put, as it
            also is for a key on a shared lease, and for a caller who may not read the key. Needs `ttl`. Not together
            with `cas`, `prev`, `If-Match` or `If-None-Match`. An `Idempotency-Key` has no effect on a renewal.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/Cas'
        - $ref: '#/components/parameters/Prev'
        - $ref: '#/components/parameters/IfMatch'
        - $ref: '#/components/parameters/IfNoneMatchWrite'
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        description: |
          The value, at most 1572864 bytes, stored as it is with its content type, which may be any. It may be empty.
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
        Answers the value itself, with the content type it was stored with, or with `format=json` the
        whole entry.

        `wait` makes the call block: with `If-None-Match: "<revision>"` until the key's revision is
        another one or the key is deleted, without it until the key exists. When `wait` has passed
        without that, the answer is 304 or 404. Curl's own `--etag-save` and `--etag-compare` make a
        configuration watcher of this.

        A 404 carries the `revision` at which the key did not exist.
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
          description: '`raw` answers the value itself, `json` the entry with its metadata.'
          schema: { type: string, enum: [raw, json], default: raw }
          example: raw
        - name: wait
          in: query
          description: |
            Block up to this long for a change. More than ten minutes counts as ten minutes; the wait
            that was used is in `Tenure-Wait-Ms`. Not together with `revision`.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 100ms
        - $ref: '#/components/parameters/IfMatchRead'
        - name: If-None-Match
          in: header
          description: |
            The revision that the caller has, as `"<revision>"`; if it is still the current one the
            answer is 304. A list, `*` and the empty tag `""` (which matches nothing) are understood.
          schema: { type: string, maxLength: 1024 }
          example: '"7"'
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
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
          content:
            application/octet-stream:
              schema: { type: string, format: binary }
            application/json:
              schema:
                description: An entry with `format=json`; without, any value that was stored as JSON.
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
      summary: Ask whether a key exists
      description: The headers of `kvGet` without the value. Cannot wait.
      x-curl: |
        curl -I localhost:2379/v1/kv/app/db/host   # → 200 HTTP/1.1 200 OK…
        curl -I localhost:2379/v1/kv/app/none   # → 404
      parameters:
        - $ref: '#/components/parameters/RevisionParameter'
        - $ref: '#/components/parameters/At'
        - name: format
          in: query
          description: As in `kvGet`; it decides the content type.
          schema: { type: string, enum: [raw, json], default: raw }
          example: raw
        - $ref: '#/components/parameters/IfMatchRead'
        - name: If-None-Match
          in: header
          description: As in `kvGet`.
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
        Applies an RFC 7396 merge patch to a value that is JSON, atomically: members of the patch
        replace those of the value, `null` removes. The key must exist.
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
        Deleting a key that does not exist is no error: the answer is 200 with `deleted: 0`, and the
        store's revision stays. A condition is checked first.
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
      responses:
        '200':
          description: The key is not there now.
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
          Every key that begins with this. Listing with an empty prefix lists everything; deleting
          everything needs `all`.
        schema: { type: string, maxLength: 4096 }
        example: app/
      - name: start
        in: query
        description: The first key of the range. Needs `end`, and not together with `prefix`.
        schema: { type: string, maxLength: 4096 }
      - name: end
        in: query
        description: The first key after the range. Needs `start`.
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
        A page of entries in key order, all read at one revision. A page ends at `limit` entries or at
        4 MiB; then `more` is true and `next` is the `cursor` of the next page, also given as a `Link`
        header. All pages of one listing are read at the revision of the first; if that has been
        compacted meanwhile the answer is 410 and the listing must be started again.

        With `delimiter` the keys that continue after it are grouped into `prefixes`, as folders would
        be. With `Accept: application/x-ndjson` the whole range is answered as one entry a line, by key;
        `sort`, `delimiter`, `count` and `count_only` do not go with it.

        With `match` only the keys that match a pattern are listed. Such a page also ends after it has
        skipped 10000 keys or 4 MiB of their names, so it can be short or empty while `more` is true.
        Follow `next` until `more` is false. A search needs the right to read the whole range.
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
          description: Entries in a page; more than 10000 counts as 10000. With NDJSON, entries altogether.
          schema: { type: integer, minimum: 1, default: 1000 }
          example: 2
        - name: cursor
          in: query
          description: The `next` of the page before. The other parameters must be as they were.
          schema: { type: string, minLength: 1, maxLength: 5600 }
        - name: keys_only
          in: query
          description: Leave values out; `size` says how long they are.
          schema: { type: boolean, default: false }
        - name: match
          in: query
          description: |
            Only keys that match this pattern of at most 127 bytes. The whole key must match, including
            its prefix, and case matters. `*` stands for any text, also with `/`, and `?` for one character.
            A backslash makes the next character literal. Not together with `count`, `count_only`, a `sort`
            other than `key`, or NDJSON.
          schema: { type: string, minLength: 1, maxLength: 127 }
        - name: count_only
          in: query
          description: Only count the keys of the range.
          schema: { type: boolean, default: false }
        - name: count
          in: query
          description: Also count the keys of the whole range.
          schema: { type: boolean, default: false }
        - name: delimiter
          in: query
          description: Group the keys by their part up to and including the first delimiter after the prefix.
          schema: { type: string, minLength: 1, maxLength: 256 }
          example: /
        - $ref: '#/components/parameters/RevisionParameter'
        - $ref: '#/components/parameters/At'
        - name: modified_after
          in: query
          description: Only entries whose `mod_revision` is greater.
          schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
        - name: order
          in: query
          description: The direction of the listing.
          schema: { type: string, enum: [asc, desc], default: asc }
        - name: sort
          in: query
          description: What to sort by. Anything but `key` gives a single page and takes no `cursor`.
          schema: { type: string, enum: [key, create, mod, version], default: key }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: One page, or with `Accept` of `application/x-ndjson` the whole range.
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
                  One entry a line. If the listing fails midway, the last line is the problem instead.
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
        Needs exactly one of a non-empty `prefix`, `start` with `end`, or `all`. All keys go at one
        revision. `dry_run` only counts what would go, and names the first of it.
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
          description: Every key. Not together with `prefix` or `start`.
          schema: { type: boolean, default: false }
        - name: dry_run
          in: query
          description: Count, but delete nothing.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/Prev'
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200':
          description: No key of the range is there now (with `dry_run`, nothing has changed).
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
      summary: Read the time a key has left
      description: |
        The TTL of the key, or of the lease that it is attached to. `ttl_ms` is null if it stays for ever.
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
          description: The time it has left.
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
      summary: Set or refresh a TTL
      description: |
        Gives a key a TTL, or starts the one it has again: a heartbeat that makes no revision and wakes no
        watcher. A key on a lease that was granted by itself is refused: that lease is to be kept alive.
      x-curl: |
        curl -X PUT 'localhost:2379/v1/ttl/presence/ann?ttl=90s'   # → 200 {"key":"presence/ann","ttl_ms":90000,"remaining_ms":90000,…}
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/TenureFence'
        - name: ttl
          in: query
          description: 'The time to live from now on, 1s to 8760h, counted in steps of 100 ms.'
          schema: { $ref: '#/components/schemas/Duration' }
          example: 90s
        - $ref: '#/components/parameters/IdempotencyKey'
      requestBody:
        description: The field, if it is not given as query parameter.
        required: false
        content:
          application/json:
            schema: { $ref: '#/components/schemas/TtlSet' }
            examples:
              heartbeat: { value: { ttl: 30s } }
      responses:
        '200':
          description: The TTL has begun.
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
      summary: Make a key stay
      description: |
        Takes the key off its TTL, or off the lease it is attached to: it stays until somebody deletes it.
      x-curl: |
        curl -X DELETE localhost:2379/v1/ttl/presence/ann   # → 200 {"key":"presence/ann","ttl_ms":null}
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200':
          description: The key stays.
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
        A lease, or session, is a time to live that many keys share: it lives on as long as it is kept alive,
        and when it ends, its keys go with it. Keys are attached with `?lease=` where they are put.

        A lease never ends before its TTL has passed since the last renewal that was answered was sent. After
        a change of leaders it may last one TTL longer (for TTLs above a minute, about a minute longer).

        The fields may be given as JSON or, but for `metadata`, as query parameters.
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
          description: 'The time to live, 1s to 8760h, counted in steps of 100 ms. Required, here or in the body.'
          schema: { $ref: '#/components/schemas/Duration' }
          example: 15s
        - name: name
          in: query
          description: What people call it.
          schema: { type: string, minLength: 1, maxLength: 256 }
        - name: id
          in: query
          description: Its id; a random one if it is left out.
          schema: { $ref: '#/components/schemas/LeaseIdGiven' }
        - $ref: '#/components/parameters/IdempotencyKey'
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
        By id. Those that puts with a `ttl` made for their keys are not among them. A page may be shorter than
        `limit` and still have a `next`.
      x-curl: |
        curl 'localhost:2379/v1/leases?prefix=worker-'   # → 200 {"items":[{"id":"00000000000000a1",…"more":false}
      parameters:
        - name: prefix
          in: query
          description: Only leases whose name begins so.
          schema: { type: string, maxLength: 256 }
          example: worker-
        - name: limit
          in: query
          description: At most so many. More than 10000 counts as 10000.
          schema: { type: integer, minimum: 1, default: 1000 }
        - name: cursor
          in: query
          description: The `next` of the page before.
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
        What it is and what it has left; with `keys` also the keys attached to it, at most 10000.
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
        Ends it at once and deletes its keys, which watchers are told as `lease_revoked`.
      x-curl: |
        curl -X DELETE localhost:2379/v1/leases/a2   # → 200 {"deleted":0,"revision":…}
        curl -X DELETE localhost:2379/v1/leases/a2   # → 404 {…"code":"lease-not-found"…}
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/TenureFence'
        - $ref: '#/components/parameters/IdempotencyKey'
      responses:
        '200':
          description: It has ended; `deleted` keys went with it.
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
        Gives the lease its whole TTL again. 404 means that it has ended, and its keys with it: whoever worked
        under it must stop. Count the time you have from when you sent this, not from the answer.
      x-curl: |
        curl -X POST localhost:2379/v1/leases/a1/keepalive   # → 200 {"id":"00000000000000a1","ttl_ms":60000}
      responses:
        '200':
          description: It has its whole TTL again.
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
        A stream, one JSON object per line, during which the server renews the lease: `renewed` at each
        renewal, `heartbeat` when nothing else was said for 5 s, and `ended` with a `code` at the end:
        `lease-not-found` if the lease has ended, `shutting-down` if this member stops, in which case the lease
        lives on and can be held elsewhere.

        When the connection ends first, the lease is revoked, unless `revoke_on_disconnect=false`. A client
        that vanishes without a word is noticed when its connection has acknowledged nothing for the TTL, or for
        15 s if that is less.

        On HTTP/2 the member pings the client before each renewal, and renews only if it answers. On HTTP/1.1 a frozen
        client cannot be told from a quiet one, so it keeps its lease. The same is true behind a proxy, which answers
        the pings itself. To avoid that, pass `renew=false` and call `leaseKeepalive` yourself: a stopped process then
        loses its lease after the TTL, and a killed one at once.

        The fields may be given as JSON or as query parameters.
      x-curl: |
        curl -N -X POST localhost:2379/v1/leases/7f/hold   # → 404 {…"code":"lease-not-found"…}
        curl -X POST 'localhost:2379/v1/leases?ttl=1s&id=d1'   # → 201
        curl -N -X POST 'localhost:2379/v1/leases/d1/hold?renew=false'   # → 200 {"type":"renewed",…{"type":"ended","code":"lease-not-found"}
      parameters:
        - name: revoke_on_disconnect
          in: query
          description: End the lease when the connection ends.
          schema: { type: boolean, default: true }
        - name: renew
          in: query
          description: |
            With `false`, the member renews the lease only once, at the start. After that first `renewed` line, the stream
            has only `heartbeat` and `ended`. A disconnect still revokes the lease.
          schema: { type: boolean, default: true }
        - name: every
          in: query
          description: Time between renewals, 100ms to half of the TTL; a third of it if this is left out.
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
        Locks that somebody claims, by name, with their queues.
      x-curl: |
        curl 'localhost:2379/v1/locks?prefix=dep'   # → 200 {"items":[…],"more":false}
      parameters:
        - name: prefix
          in: query
          description: Only names that begin with this.
          schema: { type: string, maxLength: 256 }
        - name: limit
          in: query
          description: Names of one page, at most 10000.
          schema: { type: integer, format: int64, minimum: 1, default: 1000 }
        - name: cursor
          in: query
          description: Where an earlier page ended.
          schema: { type: string }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: One page of them.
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
      summary: See who holds a lock
      description: |
        The holder and who waits, in their order. A lock that nobody claims is free.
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
        Answers with the claim once it holds: at once, or within `wait`. While the call waits, the server keeps
        the new lease alive; when the connection ends first, the claim leaves the queue. Afterwards the client
        renews the lease before `ttl_ms` has passed, or loses the lock. Waiters come in their order; `token` grows
        with every grant: send it as `Tenure-Fence` with the writes that the lock guards.

        With an `Idempotency-Key`, the claim outlives a broken connection until its lease ends. Repeat the request to
        find and renew the same claim, and release it with DELETE. A repetition after the claim has ended gets 404.
        `owner` is only a label, and never identifies a claim. A program that holds a lock in a loop is simpler with
        `lockClaimPut`.

        The claims are keys below `_tenure/locks/`, in the layout of etcd's concurrency package: its clients and
        these exclude each other. The fields may be given as JSON or as query parameters of the same names.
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
          description: Of a new lease, 1s to 365 days; 30s for locks and semaphores and 15s for elections if it is left out.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - name: wait
          in: query
          description: How long to wait for it, at most 10m. 0, the default, takes only what can be had at once.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: owner
          in: query
          description: What others see the claim as; the name of its new lease.
          schema: { type: string, minLength: 1, maxLength: 256 }
        - name: lease
          in: query
          description: Claim with this lease instead of a new one. The same lease asking again gets the same claim.
          schema: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        - name: enqueue
          in: query
          description: Queue and answer at once, 202 if others are before; the caller keeps the lease alive and asks for its claim.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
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
          description: The claim holds.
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
          description: 'With `enqueue`: the claim waits.'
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
      summary: Take a lock away
      description: |
        Deletes the holder's claim, whoever holds it; the next in the queue comes to hold. What the former holder
        still does is only stopped by fences.
      x-curl: |
        curl -X DELETE localhost:2379/v1/locks/deploy   # → 200 {"broken":[{…"owner":"ci-42"…
      parameters:
        - $ref: '#/components/parameters/TenureFence'
      responses:
        '200':
          description: They do not hold any more.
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
        A stream of lines, each with the claim's current state: first while it waits, then while it is held. A line comes
        with every change, and at least every 5 s. Closing the connection releases the claim. A last line with the `type`
        `problem` says that the claim was lost, that `wait` ran out, or that the member is shutting down.

        Unless you pass `lease`, the member renews the claim's lease, and sends a `held` line only right after a renewal.
        If the stream is silent for the TTL, treat the claim as lost. On HTTP/2 the member pings the client before each
        renewal, and renews only if it answers. On HTTP/1.1 a frozen client cannot be told from a quiet one, so it keeps
        its claim. The same is true behind a proxy, which answers the pings itself. `lockClaimPut` has no such limit.

        A member that shuts down ends the stream with the problem `shutting-down`. It withdraws a waiting claim, and
        leaves a held one in place. Continue on another member with `PUT …/claims/<lease>?ttl=…&token=…`.

        With an `Idempotency-Key`, the claim outlives a broken connection until its lease ends. Repeat the request to
        find and renew the same claim, and release it with DELETE. A repetition after the claim has ended gets 404.
      x-curl: |
        curl -X POST 'localhost:2379/v1/locks/other?ttl=60s'   # → 200
        curl -N -X POST 'localhost:2379/v1/locks/other/hold?owner=me&wait=0s'   # → 409
      parameters:
        - name: ttl
          in: query
          description: Of a new lease, 1s to 365 days; 30s for locks and semaphores and 15s for elections if it is left out.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - name: wait
          in: query
          description: How long to wait for it, at most 10m; without it, as long as the connection lives.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: owner
          in: query
          description: What others see the claim as; the name of its new lease.
          schema: { type: string, minLength: 1, maxLength: 256 }
        - name: lease
          in: query
          description: Claim with this lease instead of a new one. The same lease asking again gets the same claim.
          schema: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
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
          description: The claim, line by line.
          headers:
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
      summary: See one claim
      description: |
        With `wait`, a claim that waits is answered when it holds, or after `wait` as it stands then.
      x-curl: |
        curl -X POST 'localhost:2379/v1/leases?ttl=60s&name=worker&id=c1'   # → 201
        curl -X POST 'localhost:2379/v1/locks/nightly?lease=c1'   # → 200
        curl 'localhost:2379/v1/locks/nightly/claims/c1?wait=1s'   # → 200 {…"state":"held"…}
      parameters:
        - name: wait
          in: query
          description: Wait this long for the claim to hold, at most 10m.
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
        The one call that a program repeats to get a lock and keep it. You choose the claim's id, so the call is safe to
        repeat on any member. Every running program needs an id of its own.

        **Without `token`,** the call creates the claim or finds it, renews its lease, and waits up to `wait` for the
        lock. The member keeps renewing while it waits. The answer is 200 if the claim is held, and 202 if it is still
        waiting. A waiting claim keeps its place in the queue, even after a disconnect: call again within the TTL, or
        DELETE it. If the claim is deleted during the wait, the answer is 409 `claim-lost`.

        **With `token`,** the call only renews. It never creates a claim, and never waits. If the claim with that token
        is not held, the answer is 409 `claim-lost`: somebody else may have held the lock, so stop the work. Pass the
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
            The TTL of a new lease, 1s to 365 days; 30s if it is left out. An existing lease keeps its TTL, and asking for
            a longer one gets 400.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - $ref: '#/components/parameters/ClaimPutWait'
        - $ref: '#/components/parameters/ClaimPutToken'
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
        Deletes the claim, whether it is held or waiting. A lease that was made for the claim ends with it, unless a claim
        that was created by PUT still uses it. A lease that the caller granted lives on.
      x-curl: |
        curl -X DELETE localhost:2379/v1/locks/nightly/claims/c1   # → 200 {"released":true,…
        curl -X DELETE localhost:2379/v1/locks/nightly/claims/c1   # → 404 {…"code":"claim-not-found"…}
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
      responses:
        '200':
          description: The claim is gone.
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
        Semaphores whose limit is set, by name, with their queues.
      x-curl: |
        curl 'localhost:2379/v1/semaphores?prefix=bui'   # → 200 {"items":[…],"more":false}
      parameters:
        - name: prefix
          in: query
          description: Only names that begin with this.
          schema: { type: string, maxLength: 256 }
        - name: limit
          in: query
          description: Names of one page, at most 10000.
          schema: { type: integer, format: int64, minimum: 1, default: 1000 }
        - name: cursor
          in: query
          description: Where an earlier page ended.
          schema: { type: string }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: One page of them.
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
      summary: See who holds a semaphore
      description: |
        The limit, who holds how many permits, and who waits, in their order.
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
      summary: Acquire permits of a semaphore
      description: |
        As with a lock, but up to `limit` permits are held at a time. The first caller sets the limit, which is
        kept until `semaphoreBreak` finds nobody left. Nobody is passed by: a claim for many permits holds up
        those behind it until there are enough. `Idempotency-Key` works as for `lockAcquire`.
      x-curl: |
        curl -X POST 'localhost:2379/v1/semaphores/builders?limit=3&ttl=60s'   # → 200 {…"state":"held"…"permits":1…}
        curl -X POST 'localhost:2379/v1/semaphores/builders?permits=3'   # → 409 {…"code":"lock-held"…}
        curl -X POST 'localhost:2379/v1/semaphores/builders?limit=4'   # → 409 {…"code":"limit-mismatch"…"limit":3}
      parameters:
        - name: ttl
          in: query
          description: Of a new lease, 1s to 365 days; 30s for locks and semaphores and 15s for elections if it is left out.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - name: wait
          in: query
          description: How long to wait for it, at most 10m. 0, the default, takes only what can be had at once.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: owner
          in: query
          description: What others see the claim as; the name of its new lease.
          schema: { type: string, minLength: 1, maxLength: 256 }
        - name: lease
          in: query
          description: Claim with this lease instead of a new one. The same lease asking again gets the same claim.
          schema: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        - name: enqueue
          in: query
          description: Queue and answer at once, 202 if others are before; the caller keeps the lease alive and asks for its claim.
          schema: { type: boolean, default: false }
        - name: limit
          in: query
          description: How many permits there are. The first caller sets it; later ones leave it out or give the same.
          schema: { type: integer, format: int64, minimum: 1 }
        - name: permits
          in: query
          description: How many permits to take.
          schema: { type: integer, format: int64, minimum: 1, default: 1 }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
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
          description: The claim holds.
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
          description: 'With `enqueue`: the claim waits.'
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
      summary: Take all permits away
      description: |
        Deletes the claims of all who hold. A semaphore that nobody claims then forgets its limit.
      x-curl: |
        curl -X DELETE localhost:2379/v1/semaphores/builders   # → 200 {"broken":[…
      parameters:
        - $ref: '#/components/parameters/TenureFence'
      responses:
        '200':
          description: They do not hold any more.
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
        A stream of lines, each with the claim's current state: first while it waits, then while it is held. A line comes
        with every change, and at least every 5 s. Closing the connection releases the claim. A last line with the `type`
        `problem` says that the claim was lost, that `wait` ran out, or that the member is shutting down.

        Unless you pass `lease`, the member renews the claim's lease, and sends a `held` line only right after a renewal.
        If the stream is silent for the TTL, treat the claim as lost. On HTTP/2 the member pings the client before each
        renewal, and renews only if it answers. On HTTP/1.1 a frozen client cannot be told from a quiet one, so it keeps
        its claim. The same is true behind a proxy, which answers the pings itself. `semaphoreClaimPut` has no such limit.

        A member that shuts down ends the stream with the problem `shutting-down`. It withdraws a waiting claim, and
        leaves a held one in place. Continue on another member with `PUT …/claims/<lease>?ttl=…&token=…`.

        With an `Idempotency-Key`, the claim outlives a broken connection until its lease ends. Repeat the request to
        find and renew the same claim, and release it with DELETE. A repetition after the claim has ended gets 404.
      x-curl: |
        curl -X POST 'localhost:2379/v1/semaphores/one?limit=1&ttl=60s'   # → 200
        curl -N -X POST 'localhost:2379/v1/semaphores/one/hold?wait=0s'   # → 409
      parameters:
        - name: ttl
          in: query
          description: Of a new lease, 1s to 365 days; 30s for locks and semaphores and 15s for elections if it is left out.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - name: wait
          in: query
          description: How long to wait for it, at most 10m; without it, as long as the connection lives.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: owner
          in: query
          description: What others see the claim as; the name of its new lease.
          schema: { type: string, minLength: 1, maxLength: 256 }
        - name: lease
          in: query
          description: Claim with this lease instead of a new one. The same lease asking again gets the same claim.
          schema: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        - name: limit
          in: query
          description: How many permits there are. The first caller sets it; later ones leave it out or give the same.
          schema: { type: integer, format: int64, minimum: 1 }
        - name: permits
          in: query
          description: How many permits to take.
          schema: { type: integer, format: int64, minimum: 1, default: 1 }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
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
          description: The claim, line by line.
          headers:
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
      summary: See one claim
      description: |
        With `wait`, a claim that waits is answered when it holds, or after `wait` as it stands then.
      x-curl: |
        curl -X POST 'localhost:2379/v1/semaphores/nightly?limit=2&lease=c1'   # → 200
        curl 'localhost:2379/v1/semaphores/nightly/claims/c1?wait=1s'   # → 200 {…"state":"held"…}
      parameters:
        - name: wait
          in: query
          description: Wait this long for the claim to hold, at most 10m.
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
      summary: Acquire or renew permits of a semaphore
      description: |
        The one call that a program repeats to get permits and keep them. It works like `lockClaimPut`, with `limit` and
        `permits` as in `semaphoreAcquire`. An existing claim keeps its number of permits: to get more, release it first.
      x-curl: |
        curl -X PUT 'localhost:2379/v1/semaphores/uploads/claims/worker-7?limit=3&permits=2&ttl=60s'   # → 200 {…"state":"held",…"permits":2,…"fence":"sem:uploads=…}
        curl --json '{"permits":2,"wait":"100ms"}' -X PUT localhost:2379/v1/semaphores/uploads/claims/worker-8   # → 202 {…"state":"waiting"…}
        curl -X PUT 'localhost:2379/v1/semaphores/uploads/claims/worker-9?limit=4'   # → 409 {…"code":"limit-mismatch"…}
        curl -X PUT 'localhost:2379/v1/semaphores/uploads/claims/worker-9?token=1'   # → 409 {…"code":"claim-lost"…}
      parameters:
        - name: ttl
          in: query
          description: |
            The TTL of a new lease, 1s to 365 days; 30s if it is left out. An existing lease keeps its TTL, and asking for
            a longer one gets 400.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - $ref: '#/components/parameters/ClaimPutWait'
        - $ref: '#/components/parameters/ClaimPutToken'
        - $ref: '#/components/parameters/ClaimPutOwner'
        - name: limit
          in: query
          description: How many permits there are. The first caller sets it; later ones leave it out or give the same.
          schema: { type: integer, format: int64, minimum: 1 }
        - name: permits
          in: query
          description: How many permits to take. Asking for more than an existing claim has gets 400.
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
      summary: Give permits back
      description: |
        Deletes the claim, whether it is held or waiting. A lease that was made for the claim ends with it, unless a claim
        that was created by PUT still uses it. A lease that the caller granted lives on.
      x-curl: |
        curl -X DELETE localhost:2379/v1/semaphores/nightly/claims/c1   # → 200 {"released":true,…
        curl -X DELETE localhost:2379/v1/semaphores/nightly/claims/c1   # → 404 {…"code":"claim-not-found"…}
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
      responses:
        '200':
          description: The claim is gone.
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
        Elections with candidates, by name.
      x-curl: |
        curl 'localhost:2379/v1/elections?prefix=sch'   # → 200 {"items":[…],"more":false}
      parameters:
        - name: prefix
          in: query
          description: Only names that begin with this.
          schema: { type: string, maxLength: 256 }
        - name: limit
          in: query
          description: Names of one page, at most 10000.
          schema: { type: integer, format: int64, minimum: 1, default: 1000 }
        - name: cursor
          in: query
          description: Where an earlier page ended.
          schema: { type: string }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: One page of them.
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
      summary: See who leads
      description: |
        The leader and the other candidates, in their order. The ETag is the leader's token; with `wait`
        and `If-None-Match` the answer comes when another leads or nobody does, or, after `wait`, 304.
      x-curl: |
        curl localhost:2379/v1/elections/scheduler   # → 200 {"name":"scheduler",…
      parameters:
        - name: wait
          in: query
          description: Wait this long for another leader, at most 10m.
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
      summary: Stand for an election
      description: |
        As with a lock: the candidate that was first leads, until it resigns or its lease ends. `value` is what
        others find under the leader's name, such as its address. `Idempotency-Key` works as for `lockAcquire`.
      x-curl: |
        curl -X POST 'localhost:2379/v1/elections/scheduler?value=node-1:9000&ttl=15s'   # → 200 {…"state":"held"…"value":"node-1:9000"…}
        curl -X POST 'localhost:2379/v1/elections/scheduler?value=node-2:9000'   # → 409 {…"code":"leader-exists"…}
      parameters:
        - name: ttl
          in: query
          description: Of a new lease, 1s to 365 days; 30s for locks and semaphores and 15s for elections if it is left out.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - name: wait
          in: query
          description: How long to wait for it, at most 10m. 0, the default, takes only what can be had at once.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: owner
          in: query
          description: What others see the claim as; the name of its new lease.
          schema: { type: string, minLength: 1, maxLength: 256 }
        - name: lease
          in: query
          description: Claim with this lease instead of a new one. The same lease asking again gets the same claim.
          schema: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        - name: enqueue
          in: query
          description: Queue and answer at once, 202 if others are before; the caller keeps the lease alive and asks for its claim.
          schema: { type: boolean, default: false }
        - name: value
          in: query
          description: What the candidate is known for as a leader, at most 4096 bytes.
          schema: { type: string, maxLength: 4096 }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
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
          description: The claim holds.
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
          description: 'With `enqueue`: the claim waits.'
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
        A stream of lines, each with the claim's current state: first while it waits, then while it is held. A line comes
        with every change, and at least every 5 s. Closing the connection releases the claim. A last line with the `type`
        `problem` says that the claim was lost, that `wait` ran out, or that the member is shutting down.

        Unless you pass `lease`, the member renews the claim's lease, and sends a `held` line only right after a renewal.
        If the stream is silent for the TTL, treat the claim as lost. On HTTP/2 the member pings the client before each
        renewal, and renews only if it answers. On HTTP/1.1 a frozen client cannot be told from a quiet one, so it keeps
        its claim. The same is true behind a proxy, which answers the pings itself.
        `electionProclaim` with `ttl` has no such limit.

        A member that shuts down ends the stream with the problem `shutting-down`. It withdraws a waiting claim, and
        leaves a held one in place. Continue on another member with `PUT …/claims/<lease>?ttl=…&token=…`.

        With an `Idempotency-Key`, the claim outlives a broken connection until its lease ends. Repeat the request to
        find and renew the same claim, and release it with DELETE. A repetition after the claim has ended gets 404.
      x-curl: |
        curl -N -X POST 'localhost:2379/v1/elections/scheduler/hold?value=node-3:9000&wait=0s'   # → 409
      parameters:
        - name: ttl
          in: query
          description: Of a new lease, 1s to 365 days; 30s for locks and semaphores and 15s for elections if it is left out.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 30s
        - name: wait
          in: query
          description: How long to wait for it, at most 10m; without it, as long as the connection lives.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: owner
          in: query
          description: What others see the claim as; the name of its new lease.
          schema: { type: string, minLength: 1, maxLength: 256 }
        - name: lease
          in: query
          description: Claim with this lease instead of a new one. The same lease asking again gets the same claim.
          schema: { type: string, pattern: '^[0-9a-fA-F]{1,16}$' }
        - name: value
          in: query
          description: What the candidate is known for as a leader, at most 4096 bytes.
          schema: { type: string, maxLength: 4096 }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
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
          description: The claim, line by line.
          headers:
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
      summary: Follow who leads
      description: |
        A stream: the leader as it is now, then every other one, and every new value of the leader; `vacant` while
        nobody leads. Leaders that came and went between two looks may be left out, the last one never is. Lines of
        JSON, or server-sent events for `Accept: text/event-stream`. A stream that is resumed begins with the
        current leader again.
      x-curl: |
        curl -N 'localhost:2379/v1/elections/scheduler/observe?bookmarks=1ms'   # → 400 {…"parameter":"bookmarks"…
      parameters:
        - name: bookmarks
          in: query
          description: How often to say the revision when nothing happens, 1s to 5m, or `off`.
          schema: { type: string, default: 5s }
        - name: format
          in: query
          description: In place of `Accept`.
          schema: { type: string, enum: [ndjson, sse] }
        - name: Last-Event-ID
          in: header
          description: |
            The `id` of what was seen last. The current leader is told again in any case; with `consistency=stale` it is
            never one before that.
          schema: { type: string }
        - $ref: '#/components/parameters/Consistency'
        - $ref: '#/components/parameters/MaxStaleness'
        - $ref: '#/components/parameters/MinRevision'
      responses:
        '200':
          description: Who leads, from now on.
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
      summary: See one claim
      description: |
        With `wait`, a claim that waits is answered when it holds, or after `wait` as it stands then.
      x-curl: |
        curl -X POST 'localhost:2379/v1/elections/nightly?value=a&lease=c1'   # → 200
        curl 'localhost:2379/v1/elections/nightly/claims/c1?wait=1s'   # → 200 {…"state":"held"…}
      parameters:
        - name: wait
          in: query
          description: Wait this long for the claim to hold, at most 10m.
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
        gets 409 `not-leader`, and one that does not exist gets 404. `wait`, `token`, `owner`, `metadata`, and `value` in
        the query are not accepted.

        **With `ttl`,** this is the one call that a program repeats to become the leader and remain it. It works like
        `lockClaimPut`: 200 if the claim leads, 202 if it is still waiting, and 409 `claim-lost` if it has ended. A value
        replaces the candidate's value, also in a renewal with `token`. Without a value, an existing candidate keeps the
        one it has. The call then takes no `Tenure-Fence` (400), and an `Idempotency-Key` has no effect.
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
        - $ref: '#/components/parameters/ClaimPutOwner'
        - name: value
          in: query
          description: With `ttl`, the candidate's value, if it is not in the body. At most 4096 bytes.
          schema: { type: string, maxLength: 4096 }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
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
          description: The claim leads. With `ttl`, the answer is also a `ClaimStatus`, so it has `id`, `fence` and `waited_ms`.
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
        Deletes the claim, whether it is held or waiting. A lease that was made for the claim ends with it, unless a claim
        that was created by PUT still uses it. A lease that the caller granted lives on.
      x-curl: |
        curl -X DELETE localhost:2379/v1/elections/nightly/claims/c1   # → 200 {"released":true,…
        curl -X DELETE localhost:2379/v1/elections/nightly/claims/c1   # → 404 {…"code":"claim-not-found"…}
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
      responses:
        '200':
          description: The claim is gone.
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
      summary: Store many entries
      description: |
        One entry a line, as `kvList` answers them with `Accept: application/x-ndjson`; revisions in
        them are not taken over. The entries are written in batches in the order of the lines: each
        batch is atomic, the import as a whole is not. At an error, what was imported before it stays.
        A line may be six times as long as the longest request, as escapes can make it; long ones count in
        `admission-bytes`, and may be refused as `throttled`.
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
          description: Put before every key.
          schema: { type: string, maxLength: 4096 }
          example: restored/
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        description: One entry a line. As `application/octet-stream`, the body is the same lines.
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
      summary: Former versions of a key
      description: |
        The versions of a key, newest first, deletes included, as far back as the last compaction. The
        next page starts with `before` set to `next_before`.
      x-curl: |
        curl 'localhost:2379/v1/history/app/db/host?limit=5'   # → 200 {…"items":[{"type":"put",…"value":"db2.internal"…},{"type":"put",…"value":"db1.internal"…}],"more":false…}
        curl 'localhost:2379/v1/history/jobs/1?keys_only'   # → 200 {…"items":[{"type":"delete",…"reason":"deleted"…},…
        curl localhost:2379/v1/history/app/none   # → 404 {…"code":"key-not-found"…}
      parameters:
        - $ref: '#/components/parameters/Key'
        - $ref: '#/components/parameters/KeyEncoding'
        - name: limit
          in: query
          description: Versions in a page; more than 1000 counts as 1000.
          schema: { type: integer, minimum: 1, default: 100 }
          example: 5
        - name: before
          in: query
          description: Only versions before this revision or time.
          schema: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
        - name: keys_only
          in: query
          description: Leave values out; `size` says how long they are.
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
      summary: What has changed, newest first
      description: |
        Every change of the keys that are asked for, with its time and whose it was, as far back as the last
        compaction. What nobody asks for costs nothing, however much of it has changed.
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
          description: Only keys that begin with this; without any of these four, all keys.
          schema: { type: string }
          example: app/
        - name: start
          in: query
          description: The first key of a range; needs `end`.
          schema: { type: string }
        - name: end
          in: query
          description: The key that ends the range, itself not in it; needs `start`.
          schema: { type: string, minLength: 1 }
        - name: since
          in: query
          description: Only changes after this revision or time.
          schema: { $ref: '#/components/schemas/Point' }
        - name: until
          in: query
          description: Only changes up to and including this revision or time. Not together with `before`.
          schema: { $ref: '#/components/schemas/Point' }
        - name: before
          in: query
          description: Only changes before this revision or time.
          schema: { $ref: '#/components/schemas/Point' }
        - name: limit
          in: query
          description: Changes in a page; more than 1000 counts as 1000.
          schema: { type: integer, minimum: 1, default: 100 }
        - name: cursor
          in: query
          description: The `next` of the page before; the other parameters stay as they were.
          schema: { type: string }
        - name: keys_only
          in: query
          description: Leave values out; `size` says how long they are.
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
      summary: What differs between two revisions or times
      description: |
        Keys whose value or content type is not the same at both, with both states, and the newest change between
        the two. What was changed and changed back does not differ.
      x-curl: |
        curl 'localhost:2379/v1/diff?prefix=app/db/&from=1'   # → 200 {"from":{"revision":1},"to":{…},"items":[{"key":"app/db/host","change":"added","after":{"value":…
        curl 'localhost:2379/v1/diff?prefix=app/&from=2026-12-17T09:00Z&to=1h&keys_only'   # → 200 {"from":…
      parameters:
        - name: key
          in: query
          description: Only this key.
          schema: { type: string, minLength: 1, maxLength: 4096 }
        - name: prefix
          in: query
          description: Only keys that begin with this; without any of these four, all keys.
          schema: { type: string }
          example: app/
        - name: start
          in: query
          description: The first key of a range; needs `end`.
          schema: { type: string }
        - name: end
          in: query
          description: The key that ends the range, itself not in it; needs `start`.
          schema: { type: string, minLength: 1 }
        - name: from
          in: query
          required: true
          description: A revision or a time. One before what is kept is the oldest revision there is.
          schema: { $ref: '#/components/schemas/Point' }
          example: 1h
        - name: to
          in: query
          description: A revision or a time, also before `from`; without it, the newest revision.
          schema: { $ref: '#/components/schemas/Point' }
        - name: limit
          in: query
          description: Differences in a page; more than 10000 counts as 10000.
          schema: { type: integer, minimum: 1, default: 1000 }
        - name: cursor
          in: query
          description: The `next` of the page before; the other parameters stay as they were.
          schema: { type: string }
        - name: keys_only
          in: query
          description: Leave values out; `size` says how long they are.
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
          description: A page of differences, by key.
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
      summary: Make keys what they were
      description: |
        All of them at one revision, at most 10000 keys and 8 MiB. Refused whole (412) if somebody has changed one of
        the keys asked for since they were looked at: by this request, or at `unchanged_since`. Keys that hang on
        leases, as those of locks and of services do, are left alone without `leased`.

        Look first with `dry_run`, which tells every difference, and then give its `unchanged_since`: what happens is
        what was shown. The parameters may also be members of a JSON body. Needs exactly one of `key`, a non-empty
        `prefix`, `start` with `end`, or `all`.
      x-curl: |
        curl -X PUT localhost:2379/v1/kv/conf/a -d good   # → 201
        curl -X PUT localhost:2379/v1/kv/conf/a -d bad   # → 200
        curl -X POST 'localhost:2379/v1/revert?prefix=conf/&to=1h&dry_run'   # → 200 {"dry_run":true,"unchanged_since":…
        curl --json '{"prefix":"conf/","to":"1h"}' localhost:2379/v1/revert   # → 200 {"revision":…
        curl -X POST 'localhost:2379/v1/revert?to=1h'   # → 400 {…"code":"range-required"…}
      parameters:
        - $ref: '#/components/parameters/TenureFence'
        - name: key
          in: query
          description: This key.
          schema: { type: string, minLength: 1, maxLength: 4096 }
        - name: prefix
          in: query
          description: Every key that begins with this.
          schema: { type: string, minLength: 1 }
        - name: start
          in: query
          description: The first key of a range; needs `end`.
          schema: { type: string }
        - name: end
          in: query
          description: The key that ends the range, itself not in it; needs `start`.
          schema: { type: string, minLength: 1 }
        - name: all
          in: query
          description: Every key.
          schema: { type: boolean, default: false }
        - name: to
          in: query
          description: A revision or a time. One before what is kept is the oldest revision there is.
          schema: { $ref: '#/components/schemas/Point' }
          example: 1h
        - name: unchanged_since
          in: query
          description: The revision at which the keys were looked at.
          schema: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
        - name: leased
          in: query
          description: Also keys that hang on leases. What is brought back hangs on none.
          schema: { type: boolean, default: false }
        - name: dry_run
          in: query
          description: Tell what would change, and change nothing.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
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
          description: The keys are what they were (with `dry_run`, nothing has changed).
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

  /v1/watch:
    get:
      operationId: watch
      tags: [watch]
      summary: Follow changes as they happen
      description: |
        Every change of the keys named by `key`, `prefix` and `start` with `end`, up to 64 of them
        together on one stream; without any, of every key. Keys below `_tenure/` are only seen by a
        target that begins with `_tenure/`.

        Events come in the order of revisions, each exactly once, and nothing is ever left out: a slow
        reader is served from history at its own pace, and what cannot be told any more because it was
        compacted is said (`problem`, or `reset` and a fresh listing). Any member serves it from its
        applied state; a member that has not reached `after` yet waits until it has.

        **Formats.** With `Accept: text/event-stream` server-sent events: `event` is the `type` of the
        object in `data`. Otherwise NDJSON, one object a line. With `wait` a long-poll: one JSON answer
        with the first changes there are, or without any when the wait is over; in either case the next
        call continues with `after` set to its `revision`.

        **Resuming.** A line with `partial: true` is followed by more of the same revision; any other
        event, `bookmark` or `synced` is a point to resume at, by `after` or `Last-Event-ID` with its
        `revision`. Server-sent events carry an `id` at exactly these points, so that a browser's
        `EventSource` resumes by itself.

        **State first.** With `initial` the stream begins with the present entries as `put` events with
        `initial: true`, in key order, all of one revision; then `synced`; then the changes after it. If a
        point to resume at is given too, it continues from there instead, and begins anew only if that
        point is compacted: `reset` says that everything known before is void, and a fresh listing follows.

        **Being alive.** A `bookmark` comes every five seconds and says how far the stream is; silence for
        ten means that the connection is gone. (A stream that waits for an `after` ahead of this member
        has nothing to say and stays silent.) A reader that takes nothing for a minute is cut off. When a
        member shuts down it ends its streams: continue on another.
      x-curl: |
        curl -N 'localhost:2379/v1/watch?prefix=app/&initial&timeout=200ms'   # → 200 {"type":"put",…"initial":true}…{"type":"synced",…
        curl -N -H 'Accept: text/event-stream' 'localhost:2379/v1/watch?key=app/db/host&after=1&timeout=200ms'   # → 200 retry: 1000…event: put…id: 2…data: {"type":"put","revision":2,"key":"app/db/host","value":"db1.internal",…
        curl -N 'localhost:2379/v1/watch?prefix=jobs/&after=1&types=delete&prev&timeout=200ms'   # → 200 {"type":"delete",…"reason":"deleted"…
        curl 'localhost:2379/v1/watch?prefix=app/&prefix=jobs/&after=1&values=false&limit=1&wait=30s'   # → 200 {"revision":2,"events":[{"type":"put",…],"more":true}
        curl 'localhost:2379/v1/watch?key=app/none&wait=100ms'   # → 200 {"revision":…,"events":[],"more":false}
      parameters:
        - name: key
          in: query
          description: A key to follow; may be given again.
          schema: { type: array, items: { type: string, minLength: 1, maxLength: 4096 }, maxItems: 64 }
        - name: prefix
          in: query
          description: Follow every key that begins with this; may be given again. The empty prefix is every key.
          schema: { type: array, items: { type: string }, maxItems: 64 }
        - name: start
          in: query
          description: The first key of a range to follow; needs `end`.
          schema: { type: string }
        - name: end
          in: query
          description: The key that ends the range, itself not in it; needs `start`.
          schema: { type: string, minLength: 1 }
        - name: after
          in: query
          description: |
            Events of later revisions than this, or after this time; without it, from now on. Below the compacted revision
            the answer is 410.
          schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
          example: 42
        - name: Last-Event-ID
          in: header
          description: As `after`, and stronger than it; browsers send it by themselves.
          schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
        - name: initial
          in: query
          description: First the present state, then its changes.
          schema: { type: boolean, default: false }
        - name: types
          in: query
          description: Only events of these types, separated by a comma.
          schema: { type: string, enum: [put, delete, 'put,delete', 'delete,put'] }
        - name: values
          in: query
          description: With `false`, leave values out; `size` says how long they are.
          schema: { type: boolean, default: true }
        - name: prev
          in: query
          description: |
            Include the entry before each event as `previous`. It is absent for a `put` that created its
            key. For a `delete`, or a `put` with `created: false`, its absence says that it is compacted.
          schema: { type: boolean, default: false }
        - name: bookmarks
          in: query
          description: How often the stream says how far it is, between 1s and 5m, or `off`.
          schema: { type: string, default: 5s }
          example: 10s
        - name: wait
          in: query
          description: |
            Long-poll: answer with the first changes, or after this long. More than ten minutes counts as
            ten minutes; the wait that was used is in `Tenure-Wait-Ms`. With `initial` the
            answer is the present state at once, if one answer holds it. Not together with `on_compacted`, `format`,
            or a `bookmarks` other than its default.
          schema: { $ref: '#/components/schemas/Duration' }
        - name: limit
          in: query
          description: |
            With `wait`: events in an answer; more than 10000 counts as 10000. Revisions are never split,
            so the last one may pass it. Without `wait`, only the default is accepted.
          schema: { type: integer, minimum: 1, default: 1000 }
        - name: on_compacted
          in: query
          description: |
            What to do when the next events are compacted: `fail` answers 410, or ends a stream that has
            begun with `problem`; `resync` says `reset` and lists the state again. Default: `resync` with
            `initial`, otherwise `fail`.
          schema: { type: string, enum: [fail, resync] }
        - name: format
          in: query
          description: The format of the stream, whatever `Accept` says.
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
            The stream, or the answer of a long-poll. `Tenure-Revision` is the starting point of a stream:
            its events are of later revisions.
          headers:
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
                  value: { type: bookmark, revision: 60 }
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
        Adds atomically, by default 1. The fields may be given as JSON or as query parameters of the
        same names. A counter is an ordinary key that holds a decimal 64-bit integer: `kvGet` reads it
        and `kvPut` sets it.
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
          description: What to add; negative to subtract.
          schema: { type: integer, format: int64, default: 1 }
          example: 1
        - name: initial
          in: query
          description: The value before the addition if the key does not exist.
          schema: { type: integer, format: int64, default: 0 }
        - name: min
          in: query
          description: The least value that the sum may have.
          schema: { type: integer, format: int64 }
        - name: max
          in: query
          description: The greatest value that the sum may have.
          schema: { type: integer, format: int64 }
        - name: on_limit
          in: query
          description: '`fail` refuses a sum out of bounds, `clamp` takes the bound instead.'
          schema: { type: string, enum: [fail, clamp], default: fail }
        - name: ttl
          in: query
          description: 'Delete the counter when this time has passed since its last addition, 1s to 8760h. Without it a TTL stays as it is.'
          schema: { $ref: '#/components/schemas/Duration' }
        - $ref: '#/components/parameters/IdempotencyKey'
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
      summary: Look at a rate limit
      description: |
        Says what a take of one permit would be answered, and takes none. The time that counts is the store's
        own, so a look goes the way of a write.
      x-curl: |
        curl 'localhost:2379/v1/ratelimits/user:7?limit=100&per=1m'   # → 200 {"allowed":true,"limit":100,"remaining":100,"retry_after_ms":0,"reset_ms":0}
      parameters:
        - name: limit
          in: query
          description: How many permits come back in the time of `per`.
          schema: { type: integer, format: int64, minimum: 1 }
          example: 100
        - name: per
          in: query
          description: The time in which `limit` permits come back; at most 365 days.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 1m
        - name: burst
          in: query
          description: How many can be had at once; `limit` if it is not given.
          schema: { type: integer, format: int64, minimum: 1 }
      responses:
        '200':
          description: The limit as it is.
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
      summary: Take permits of a rate limit
      description: |
        Takes `cost` permits if they are there. Permits come back one by one, every `per` divided by `limit`;
        at most `burst` gather. The policy travels with the request, and the fields may be given as JSON or
        as query parameters of the same names.

        Being refused is an answer, `allowed: false`, with when to come back; with `strict` it is 429
        `rate-limited` with the same members.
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
          description: How many permits come back in the time of `per`.
          schema: { type: integer, format: int64, minimum: 1 }
          example: 100
        - name: per
          in: query
          description: The time in which `limit` permits come back; at most 365 days.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 1m
        - name: burst
          in: query
          description: How many can be had at once; `limit` if it is not given.
          schema: { type: integer, format: int64, minimum: 1 }
        - name: cost
          in: query
          description: How many to take.
          schema: { type: integer, format: int64, minimum: 1, default: 1 }
        - name: strict
          in: query
          description: Answer 429 when there are not enough.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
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
          description: Whether the permits were taken, and what is left.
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
      summary: Make a rate limit full again
      description: |
        Forgets what was taken; `deleted` is 0 if nothing was.
      x-curl: |
        curl -X DELETE localhost:2379/v1/ratelimits/mail   # → 200 {"deleted":1,…
      parameters:
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/TenureFence'
      responses:
        '200':
          description: It is full.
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
        If every compare of `if` holds, the operations of `then` run, otherwise those of `else`; all of
        it at one revision, with nothing in between. No `if` always holds. At most 128 compares and 128
        operations in a branch; a key may be written once in a branch.

        Taking the `else` branch is an answer, not an error: `succeeded` says which branch ran, and
        `failed_if` which compares did not hold. With `strict` it is 412 `txn-not-succeeded` with the
        same members. An `add` beyond its bounds aborts the whole transaction with 409 `out-of-range`;
        nothing of it has happened then.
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
          description: Answer 412 when the compares do not hold.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      requestBody:
        description: The compares and both branches.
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
          description: The transaction ran, one branch or the other.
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
      summary: Forget old history
      description: |
        Needs exactly one of the three fields, as JSON or as query parameters. Forgets every version
        that was superseded at or before the chosen revision; current values stay. Reads below it are
        answered 410 from then on. Nodes also compact by themselves. With authentication on, you need
        the right to write every key, or a rule to write exactly the key `_tenure/compact`.
      x-curl: |
        curl -X POST 'localhost:2379/v1/compact?keep_revisions=10000'   # → 200 {"compacted_revision":…
        curl --json '{"keep":"24h"}' localhost:2379/v1/compact   # → 200 {"compacted_revision":…
      parameters:
        - $ref: '#/components/parameters/TenureFence'
        - name: revision
          in: query
          description: Forget what was superseded at or before this revision or time.
          schema: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
        - name: keep_revisions
          in: query
          description: Keep this many of the newest revisions.
          schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
          example: 10000
        - name: keep
          in: query
          description: Keep what is younger than this.
          schema: { $ref: '#/components/schemas/Duration' }
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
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

  /v1/cluster:
    get:
      operationId: clusterGet
      tags: [cluster]
      summary: The cluster and its members
      description: |
        What this member knows: it asks the others how they do, and needs none of them. `tolerates` is how many
        more voters may fail before nothing can be written.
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
      summary: The state of every member
      description: |
        What `GET /v1/status` answers on each member. The member that you ask collects this over the peer ports, and needs no
        leader. A member that is down, takes longer than 2 s or runs 0.2.0 has a `problem` instead. With authentication on,
        this is for any user of the cluster, but not for a namespace's own users.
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
      summary: The last hour of every member's figures
      description: |
        Each member samples itself at wall-clock multiples of 5 s, and keeps the last hour in memory until it restarts. A
        member that is down, takes longer than 2 s or runs 0.2.0 has a `problem` instead. Like `/metrics`, this needs no user
        and no leader. The members' answers are reused for a second.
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
      summary: All members
      description: |
        Voters and learners.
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
      summary: Announce a new member
      description: |
        It joins as a learner, which neither votes nor counts. `join` is the command for its host; a member that was
        not announced may also come by itself, with `--join`.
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
          description: URL of the member for other members.
          schema: { $ref: '#/components/schemas/MemberUrl' }
          example: 'http://10.0.0.4:2380'
        - name: client_url
          in: query
          description: URL of the member for clients.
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
          description: It is a member.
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
      summary: One member
      description: |
        By name or id.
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
      summary: Change how a member is called or reached
      description: |
        Changes what the others know of it; the member itself is not asked. At least one field.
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
          description: URL of the member for other members.
          schema: { $ref: '#/components/schemas/MemberUrl' }
          example: 'http://10.0.0.4:2380'
        - name: client_url
          in: query
          description: URL of the member for clients.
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
          description: It is changed.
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
        Also the leader, which hands over first. It is refused if the voters that are left would have no majority in
        reach. Its number is never used again; its host may come back only with an empty data directory.
      x-curl: |
        curl -X DELETE localhost:2379/v1/cluster/members/n4   # → 200 {"id":…
      parameters:
        - name: force
          in: query
          description: Also when too few of the others are in reach.
          schema: { type: boolean, default: false }
          example: false
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: It is no member any more; this is how it was.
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
      summary: Make a learner a voter
      description: |
        Waits until it is at most `max_lag` entries behind. One that cannot be reached is not waited for: 409
        `learner-behind`, and `detail` says so. Of a voter it changes nothing.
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
          description: How many entries behind the leader it may be.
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
          description: It votes.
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
      summary: Put a new member in a voter's place
      description: |
        The new member is announced as a learner if it was not yet, waited for, and swapped with the old one in a
        single change, so that the number of voters never falls. First ask with `prepare`, start the new member with the
        command in `join`, and then ask without it.

        Without a body, `name` and `peer_url`, the new member takes the old one's name and addresses, as after a lost disk.
        The old one must not be running, and is called `NAME-replaced` until the swap.
      x-curl: |
        curl --json '{"name":"n5","peer_url":"http://10.0.0.5:2380","wait":"1s"}' localhost:2379/v1/cluster/members/n4/replace   # → 404 {…"code":"member-not-found"…
      parameters:
        - name: prepare
          in: query
          description: Only add the learner. The answer has `replaces`, and `join` unless it has joined already.
          schema: { type: boolean, default: false }
        - name: name
          in: query
          description: Name of the member, unique in the cluster.
          schema: { type: string, minLength: 1, maxLength: 256 }
          example: n4
        - name: peer_url
          in: query
          description: URL of the member for other members.
          schema: { $ref: '#/components/schemas/MemberUrl' }
          example: 'http://10.0.0.4:2380'
        - name: client_url
          in: query
          description: URL of the member for clients.
          schema: { $ref: '#/components/schemas/MemberUrl' }
          example: 'http://10.0.0.4:2379'
        - name: wait
          in: query
          description: How long the learner may take to catch up; at most 600s.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 60s
        - name: max_lag
          in: query
          description: How many entries behind the leader it may be.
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
          description: The new member, which votes.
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
  /v1/cluster/leader:
    post:
      operationId: leaderMove
      tags: [cluster]
      summary: Move leadership
      description: |
        To a voter of your choice, or to the one that is furthest. Requests that come meanwhile wait a moment. If
        the voter does not take it within an election timeout, leadership stays where it is (504 `timeout`).
      x-curl: |
        curl -X POST 'localhost:2379/v1/cluster/leader?to=n1'   # → 200 {"leader":"n1"}
      parameters:
        - name: to
          in: query
          description: Name or id of the voter that is to lead; without it the one that is furthest.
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
          description: It leads.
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

  /v1/auth:
    get:
      operationId: authGet
      tags: [users]
      summary: Whether authentication is on
      description: |
        While it is off, every request may do everything.
      x-curl: |
        curl localhost:2379/v1/auth   # → 200 {"enabled":false}
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: On or off.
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
        It takes a user `root` with the role `root`, who has a password, or whose certificate comes with this request.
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
          description: As asked.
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
      summary: How one can log in
      description: |
        By a password, if authentication is on, and by a token of the identity provider, if the cluster has one: of this issuer,
        for this client.
      x-curl: |
        curl localhost:2379/v1/auth/login   # → 200 {"password":false,"oidc":null}
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The ways that there are.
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
      summary: A token against a password
      description: |
        The token counts until `expires_at`, and longer if it is in use then. With `cookie` a browser keeps it, where no
        page can read it.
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
          description: The token, for the header `Authorization`, behind `Bearer `.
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
      summary: Sign in with the identity provider
      description: |
        The member runs the provider's device flow for you. Send `{}`, and show `verification_uri` and `user_code` to the user.
        Then send `device_code` every `interval_ms`, to any member, until the answer is no longer 202. After `slow-down`, wait
        five seconds longer each time. If the provider cannot be reached, the answer is 503 `not-ready`.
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
          description: The provider's token, for the header `Authorization`, behind `Bearer `.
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
      summary: End the token that this request shows
      description: |
        Who shows a password or a certificate has nothing to end.
      x-curl: |
        curl -X POST localhost:2379/v1/auth/logout   # → 200 {"ended":false}
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: Whether there was a token.
          headers:
            Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
            Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
            Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
            Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
            X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
            Cache-Control: { $ref: '#/components/headers/Cache-Control' }
            Set-Cookie:
              description: Makes a browser forget its token.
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
      summary: Who asks
      description: |
        Nobody while authentication is off.
      x-curl: |
        curl localhost:2379/v1/auth/whoami   # → 200 {"user":null,"roles":[],"via":null,"namespace":"default"}
      parameters:
        - name: cookie
          in: query
          description: Also set a cookie with the token that this request shows, for a browser to keep where no page can read it.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The user, its roles, and by what it is known.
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
      summary: Whether somebody may do something
      description: |
        Of who asks or, for an administrator, of any user. What is asked about is named as in a rule of a role.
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
          description: Yes or no, and why.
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
                one: { value: { allowed: true, because: by the role app } }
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
      summary: Who may do something
      description: |
        Lists the roles that give all or part of a right, with their users and the identity provider's claims. This is for root;
        `on-call` and `operator` may ask about `operate`. Name the action and its target as for `authCheck`, without `user`.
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
      summary: All users
      description: |
        With their roles.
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
      summary: Make a user
      description: |
        Without a password it comes in by a certificate of its name, or by a named token. Besides those of `/v1/roles`
        there are the roles `root`, `reader`, `backup`, `on-call` and `operator`, which amounts to root. An empty password counts
        as none, and is refused for root. A name that looks like an existing one is refused.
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
          description: The user is there.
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
      summary: One user
      description: |
        For an administrator, and for the user.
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
        Both at once or not at all; `roles` are those it has from then on. A new password ends all tokens of the user.
        Any user may change their own password: with `current_password`, or in a request that is authenticated by it.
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
          description: The user as it is now.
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
      summary: Remove a user
      description: |
        Ends the user's tokens too. Leases and claims last until they expire. `holdings` lists all of these.
      x-curl: |
        curl -X DELETE localhost:2379/v1/users/ann   # → 200 {"deleted":1,…
      parameters:
        - name: all
          in: query
          description: Also end the user's leases, with their keys and claims. This also works after the user was removed.
          schema: { type: boolean, default: false }
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: It is gone.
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
      summary: All roles
      description: |
        Those that are always there, too.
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
      summary: Make a role
      description: |
        A rule is what may be done, and to which keys, or to which locks, semaphores or elections by their names. There
        `*` at the end is any ending.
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
          description: The role is there.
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
      summary: One role
      description: |
        For an administrator, and for who has the role.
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
      summary: Make a role, or replace its rules
      description: |
        Users of the role have the new rights at once, and running streams lose what they have no right to any more.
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
          description: The role as it is now.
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
          description: The role is new.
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
      summary: Grant or revoke rights, or rename a role
      description: |
        All at once or not at all. Name a right to revoke exactly as it was granted, or the answer is 400. A renamed role keeps its
        users, but rules in `oidc-roles` are not changed.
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
          description: The role as it is now.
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
      summary: Remove a role
      description: |
        Also from its users.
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
          description: It is gone.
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
  /v1/tokens:
    get:
      operationId: tokenList
      tags: [users]
      summary: All named tokens
      description: |
        `last_used_at` is as of some time within the last hour of use.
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
      summary: Make a token for a program
      description: |
        It stands for `user`, or for a new user of its own name with `roles`. It ends with the `ttl`, when it is deleted, and
        with a new password of the user. This answer alone shows it.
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
          description: The token, for the header `Authorization`, behind `Bearer `.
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
        description: The token's id, as the list shows it.
        schema: { type: string, minLength: 1 }
        example: 3f9a5b0c1d2e4f60
    delete:
      operationId: tokenDelete
      tags: [users]
      summary: End a named token
      description: |
        At once, on every member.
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
          description: It has ended.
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
      summary: All namespaces
      description: |
        With what each has, and what it may have.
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
          description: The default one is always there.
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
                one: { value: { namespaces: [{ name: team-a, revision: 21, compacted_revision: 0, keys: 12, bytes: 1630, leases: 1, max_keys: 1000, max_bytes: 2147483648, max_leases: null, max_history: 7d, max_requests: 500, max_watches: null, hosts: [etcd.team-a.example] }] } }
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
      summary: Make a namespace
      description: |
        It begins empty, at revision 1. Refused until every member is of a release that knows namespaces.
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
          description: It is there.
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
                one: { value: { name: team-a, revision: 21, compacted_revision: 0, keys: 12, bytes: 1630, leases: 1, max_keys: 1000, max_bytes: 2147483648, max_leases: null, max_history: 7d, max_requests: 500, max_watches: null, hosts: [etcd.team-a.example] } }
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
      summary: One namespace
      description: |
        What it has, and what it may have.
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
                one: { value: { name: team-a, revision: 21, compacted_revision: 0, keys: 12, bytes: 1630, leases: 1, max_keys: 1000, max_bytes: 2147483648, max_leases: null, max_history: 7d, max_requests: 500, max_watches: null, hosts: [etcd.team-a.example] } }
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
        Nothing is deleted for a limit below what there is: writes that need more are refused.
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
          description: As it is now.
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
                one: { value: { name: team-a, revision: 21, compacted_revision: 0, keys: 12, bytes: 1630, leases: 1, max_keys: 1000, max_bytes: 2147483648, max_leases: null, max_history: 7d, max_requests: 500, max_watches: null, hosts: [etcd.team-a.example] } }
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
        With all that is in it, for good, and its tokens. Nobody can read it from then on; the disk is freed step by step.
      x-curl: |
        curl -X DELETE 'localhost:2379/v1/namespaces/team-a?confirm=team-a'   # → 200 {"deleted":1,…
      parameters:
        - name: confirm
          in: query
          description: The namespace's name again; without it, the answer says what would be lost.
          schema: { type: string }
          example: team-a
        - $ref: '#/components/parameters/DryRunParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: It is gone.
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

  /v1/status:
    get:
      operationId: statusGet
      tags: [maintenance]
      summary: This member's state
      description: The facts of the member that answers. Needs no leader. In a namespace, revisions and counts are that namespace's.
      x-curl: |
        curl 'localhost:2379/v1/status?pretty'   # → 200
      parameters:
        - $ref: '#/components/parameters/UserNamespace'
        - $ref: '#/components/parameters/NamespaceParameter'
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: The state.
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
      summary: What this member is asked for now
      description: |
        Counts for a while, and answers with that: operations and how long they took, the keys, prefixes and clients with the most
        requests, and watches whose readers do not keep up. Only this member is looked at. Nothing is counted while nobody
        asks. Counts are kept in a fixed amount of memory, and each says how exact it is. It shows keys, so with authentication
        on it takes the role root. Needs no leader.
      x-curl: |
        curl 'localhost:2379/v1/top?for=100ms'   # → 200 {"member":…
        curl 'localhost:2379/v1/top?for=100ms&sizes'   # → 200
        curl 'localhost:2379/v1/top?for=1h'   # → 400
      parameters:
        - name: for
          in: query
          description: How long to count, between 10ms and 60s; 2s if not given.
          schema: { $ref: '#/components/schemas/Duration' }
          example: 2s
        - name: sizes
          in: query
          description: Also sum up the keys and bytes below each prefix, in the background; the answer has the last sums.
          schema: { type: boolean }
          example: true
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
      responses:
        '200':
          description: What was seen.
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
      summary: What is wrong with the cluster, and what to do
      description: |
        Runs the checks of `tenure doctor`, and answers with the document of `tenure doctor -o json`. The member that you ask
        looks at all members twice, a second apart, over the peer ports. It needs no leader and changes nothing. Findings
        quote settings, so with authentication on this takes the role `on-call`, `operator` or `root`.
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
                        problem: 'there is one member, and no copy of what it holds: while it is down, so is the store'
                        advice: two more make a cluster that any one of them may leave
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
      summary: The newest lines of all members' audit logs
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
          description: The most lines to answer with.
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
      summary: A hash of this member's data
      description: |
        A hash over the current state of this member. Members that have applied the same log have the
        same hash.
      x-curl: |
        curl localhost:2379/v1/hash   # → 200 {"hash":"…","revision":…}
      parameters:
        - name: revision
          in: query
          description: |
            The revision that this member must be at. A member that is behind is waited for. Only the newest state has
            a hash, so an older revision is answered 400, or 410 if it is compacted. To compare members, leave this out
            and compare the answers that have the same `applied_index`.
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
      summary: The settings in effect
      description: Every setting of this member with its value and where the value comes from. Secrets are masked.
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
      summary: Change the log level for a while
      description: |
        Changes how much this member logs; with `for`, at most 24h, it goes back by itself. The fields
        may be given as JSON or as query parameters.
      x-curl: |
        curl -X PUT 'localhost:2379/v1/log-level?level=debug&for=1s'   # → 200
      parameters:
        - name: level
          in: query
          description: The level.
          schema: { type: string, enum: [error, warn, info, debug, trace] }
          example: info
        - name: for
          in: query
          description: How long the level stays.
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
        All namespaces, or with `ns` one as a store of its own, at one revision, with the history, as one file. Its last 32 bytes are the
        SHA-256 of all bytes before them: a download that was cut off is recognised by that. Writes go
        on meanwhile.
      x-curl: |
        curl -o "${TMPDIR:-/tmp}/backup.snap" localhost:2379/v1/snapshot   # → 200
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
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
      summary: Put a backup in the place of everything
      description: |
        With `ns`, in the place of that namespace alone: by the only store in the backup, or by the one of that name.
        The backup is loaded for trial on a majority of the voters before anything is changed; then all members go
        over to it at the same point of the log. The revision rises above that of the store and of the
        backup, and everything older counts as compacted: whoever watches or compares with a former
        revision gets 410 (or a `reset`), and nothing waits in a history that is gone. All claims of locks,
        semaphores and elections, and idempotency keys, are dropped. So are leases and their keys, unless you
        ask for `keep_leases`. Members and settings stay. It may take minutes for a large backup.

        504 `outcome-unknown`: look at `/v1/status`; if the revision has not risen, send it again.
      x-curl: |
        curl -X POST -H 'Content-Type: application/octet-stream' --data-binary @/dev/null 'localhost:2379/v1/restore'   # → 412
        curl -X POST -H 'Content-Type: application/octet-stream' --data-binary 'no backup' 'localhost:2379/v1/restore?confirm=tenure'   # → 400
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - name: confirm
          in: query
          description: The cluster's name or id, as `/v1/cluster` tells it, or the namespace's name. Without it nothing is done.
          schema: { type: string }
          example: tenure
        - name: without_auth
          in: query
          description: |
            Restore a backup without authentication onto a cluster that has it on, so that whoever reaches the cluster may do
            everything. Without this, it is refused (400).
          schema: { type: boolean, default: false }
        - name: keep_leases
          in: query
          description: Bring back the backup's leases and their keys, each with its full TTL.
          schema: { type: boolean, default: false }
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
          description: The backup is in place on all members that answer.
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
                    description: The store's revision from now on; older ones are compacted.
                    $ref: '#/components/schemas/Revision'
                  backup_time:
                    description: The time of the last write in the backup.
                    type: string
                    format: date-time
                  left_out:
                    description: What the backup has and the store does not.
                    type: object
                    required: [leases, keys, claims]
                    additionalProperties: false
                    properties:
                      leases: { type: integer, minimum: 0 }
                      keys: { type: integer, minimum: 0, description: Keys with a lease or a TTL. }
                      claims: { type: integer, minimum: 0, description: 'Claims on locks, semaphores and elections.' }
                  missing_members:
                    description: Voters that did not get the backup. They fetch it when they are back.
                    type: array
                    items: { type: string }
              examples:
                restored:
                  value:
                    revision: 90213
                    backup_time: '2026-12-18T09:14:59.000Z'
                    left_out: { leases: 12, keys: 1187, claims: 1 }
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
        What can be restored from this member's `--backup-to`, with the leader's backup alarm. The listing may be five
        seconds old. It needs the right to download a backup.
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
                    restorable: { from: '2026-12-18T09:00:00.000Z', to: '2026-12-18T09:14:59.000Z' }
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
        Rebuilds a moment from the continuous backups and compares its keys with the current ones. It changes nothing,
        and needs the right to download a backup. It may take two minutes; `timeout` covers only the read of the
        current state.

        400: the backups do not cover that moment, or the namespace did not exist then. 412: this member has no
        backups, or cannot rebuild them because they are too large, damaged or encrypted with another key; `hint` says
        what to run instead. 429: another dry run is running on this member. 503: the backup location does not answer.
      x-curl: |
        curl -X POST 'localhost:2379/v1/backups/dry-run?at=2h&prefix=app/'   # → 412
      parameters:
        - $ref: '#/components/parameters/NamespaceParameter'
        - name: at
          in: query
          description: A time in RFC 3339, or how long ago as a duration like `2h`. Without it, the newest state.
          schema: { type: string, minLength: 2 }
          example: '2026-12-18T09:14:59Z'
        - name: prefix
          in: query
          description: Compare only the keys that begin with this text.
          schema: { type: string }
          example: app/
        - $ref: '#/components/parameters/Timeout'
        - $ref: '#/components/parameters/Pretty'
        - $ref: '#/components/parameters/RequestId'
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
      summary: Is the process alive
      description: 200 as long as the process can answer. A failure here is a reason to restart it.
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
      summary: One check of `/livez`
      description: As `verbose` names them, or as etcd does.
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
          description: The check holds, or it is one that a member can serve without and says what is wrong.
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
      summary: Can this member serve
      description: |
        200 if there is a leader, this member has caught up with it, a linearizable read works, its disk
        answers and nothing was found damaged. `verbose` lists the checks, as Kubernetes and etcd do; a line with `[!]` warns of
        what a member can serve without, such as its last snapshot.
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
      summary: One check of `/readyz`
      description: As `verbose` names them, or as etcd does.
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
          description: The check holds, or it is one that a member can serve without and says what is wrong.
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
      summary: Health as etcd answers it
      description: For what already watches etcd. `serializable` checks this member alone, without a leader.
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
          description: Alarms to leave out, as etcd names them, separated by commas or given each by itself.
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
      summary: Versions
      description: The members that etcd's `/version` has, and Tenure's own version.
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
      summary: Metrics for Prometheus
      description: |
        In the text that every reader of such metrics understands, or as OpenMetrics to who prefers that by `Accept`. The
        names begin with `tenure_`, those that etcd has, too, with `etcd_`, `grpc_server_` or `process_`. A namespace's are few, and its own.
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
      summary: This document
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
      summary: This document as JSON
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
      summary: A cheat sheet
      description: A page of text with this node's address, its leader and revision, and lines to try.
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
        Needed only while authentication is on. A token comes from `POST /v1/auth/login` or `/v1/tokens` of any member, and counts on every one.
      type: http
      scheme: bearer
    password:
      description: A user and password with every request.
      type: http
      scheme: basic
  parameters:
    Key:
      name: key
      in: path
      required: true
      description: |
        The key, 1 to 4096 bytes after decoding. Percent-encode freely; `/` may be left as it is, so
        this parameter takes the whole rest of the path.
      x-tenure-wildcard: true
      schema: { type: string, minLength: 1, maxLength: 4096 }
      example: app/db/host
    KeyEncoding:
      name: key_encoding
      in: query
      description: How the key is written in the path.
      schema: { type: string, enum: [percent, base64url], default: percent }
      example: percent
    UserNamespace:
      name: Tenure-User-Namespace
      in: header
      description: The namespace of your account. It is tried if the cluster does not know your password or certificate.
      schema: { type: string }
      example: team-b
    NameEncoding:
      name: name_encoding
      in: query
      description: How the name is written in the path. Use `base64url` for a name with a slash, which a proxy may decode.
      schema: { type: string, enum: [percent, base64url], default: percent }
      example: percent
    NamespaceParameter:
      name: ns
      in: query
      description: The namespace that it is for. Without it, that of the header, the port, the host name or the token, or else `default`.
      schema: { $ref: '#/components/schemas/NamespaceName' }
      example: default
    Timeout:
      name: timeout
      in: query
      description: How long the server may take, 1ms to 60s. A `wait` comes on top of it.
      schema: { $ref: '#/components/schemas/Duration' }
      example: 5s
    Pretty:
      name: pretty
      in: query
      description: Indent JSON answers.
      schema: { type: boolean, default: false }
    RevisionParameter:
      name: revision
      in: query
      description: |
        Read as of this revision, or time, instead of the newest; 0 is the newest. For a time before what is kept, that is
        the oldest revision there is. `Tenure-Read-Revision`, or the `revision` of a list, says which it was.
      schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
    At:
      name: at
      in: query
      description: Another name of `revision`.
      schema: { $ref: '#/components/schemas/Point' }
      example: 2h
    DryRunParameter:
      name: dry_run
      in: query
      description: Change nothing, and answer 200 with what would change, or as this request would be refused.
      schema: { type: boolean, default: false }
    Consistency:
      name: consistency
      in: query
      description: |
        `linearizable` reflects every write that was answered before this request was sent. `stale`
        (or `serializable`, etcd's word for it) answers at once from what this member has applied. With
        authentication on, a member that has heard no majority for the longest election timeout answers
        503 `too-stale` instead: it cannot know whose rights are current.
      schema: { type: string, enum: [linearizable, stale, serializable], default: linearizable }
      example: linearizable
    MaxStaleness:
      name: max_staleness
      in: query
      description: |
        Only with `stale`: if this member has not heard from a leader for longer than this, the leader
        answers instead, and without a leader the answer is 503 `too-stale`.
      schema: { $ref: '#/components/schemas/Duration' }
    MinRevision:
      name: min_revision
      in: query
      description: |
        Wait, within `timeout`, until this member has applied this revision. With the highest
        `Tenure-Revision` that a client has seen, its reads never go back and see its own writes.
      schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
    MemberId:
      name: id
      in: path
      required: true
      description: The member's name, or its id in hex.
      schema: { type: string, minLength: 1 }
      example: n1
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
        Delete the key when this time has passed, 1s to 8760h, counted in steps of 100 ms. Never early.
        Without `ttl`, `lease` and `keep_ttl` a write takes the key off whatever TTL or lease it had.
      schema: { $ref: '#/components/schemas/Duration' }
    LeaseParameter:
      name: lease
      in: query
      description: Attach the key to this lease. Not together with `ttl` or `keep_ttl`.
      schema: { $ref: '#/components/schemas/LeaseIdGiven' }
    KeepTtl:
      name: keep_ttl
      in: query
      description: Leave the key's TTL or lease as it is.
      schema: { type: boolean, default: false }
    Cas:
      name: cas
      in: query
      description: |
        Compare and set: write only if the key's revision is this one; 0 means only if the key does
        not exist. The same as `If-Match` and `If-None-Match`; if more than one is given, all must hold.
      schema: { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
    Prev:
      name: prev
      in: query
      description: Answer what was there before.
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
        Answer only if the key is at one of these revisions, as `"<revision>"`; else the answer is 412.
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
      description: A name for this request, chosen by the client, that makes it safe to repeat.
      schema: { type: string, minLength: 1, maxLength: 255, pattern: '^[!-~]+$' }
    ClaimName:
      name: name
      in: path
      required: true
      description: The name, 1 to 256 bytes of UTF-8 without control characters. It is one segment of the path; a `/` in it is written `%2F`.
      schema: { type: string, minLength: 1, maxLength: 256 }
      example: deploy
    ClaimLease:
      name: lease
      in: path
      required: true
      description: |
        The claim's id, 1 to 256 bytes of UTF-8 without control characters. A lease id (1 to 16 hexadecimal digits that
        form a positive 64-bit integer) names the claim of that lease. Any other text is hashed with the name to a lease
        id. Two names that are claimed with the same hexadecimal id share a lease, but releasing one does not end the other.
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
      description: The token of the claim that you hold. The call then only renews that claim, and never creates one.
      schema: { type: integer, format: int64, minimum: 1, maximum: 9007199254740991 }
    ClaimPutOwner:
      name: owner
      in: query
      description: The label that others see, which is the name of the claim's new lease. The default is the claim's id.
      schema: { type: string, minLength: 1, maxLength: 256 }
    LeaderTag:
      name: If-None-Match
      in: header
      description: The ETag of the leader that is known.
      schema: { type: string, maxLength: 64 }
    TenureFence:
      name: Tenure-Fence
      in: header
      description: |
        `name=token`: write only if the claim with this fencing token holds the lock `name` at the moment
        of the write, and its lease lives. `sem:name=token` and `election:name=token` name the other
        kinds. May be given more than once, or separated by commas; all must hold. Percent-encode `,`,
        `%` and what is not ASCII in a name. The `fence` of a held claim already has this form.
      schema: { type: string, minLength: 3, pattern: '^[!-~ ]+=[1-9][0-9]{0,15}$' }
      example: deploy=1234
    RequestId:
      name: X-Request-Id
      in: header
      description: A name for this request in logs; echoed in the answer. The server makes one otherwise.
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
        Checks to leave out, by the names that `verbose` gives them or etcd's, separated by commas or given each by itself.
        The answer warns of a name that is none.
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
      description: The store's revision that the answer reflects.
      required: true
      schema: { $ref: '#/components/schemas/Revision' }
    Tenure-Served-By:
      description: The name of the member that answered.
      required: true
      schema: { type: string, minLength: 1 }
    Tenure-Leader:
      description: The name of the leader, if one is known.
      schema: { type: string, minLength: 1 }
    Tenure-Term:
      description: The Raft term.
      required: true
      schema: { type: integer, format: int64, minimum: 0 }
    X-Request-Id:
      description: The request's name in logs.
      required: true
      schema: { type: string, minLength: 1 }
    ETag:
      description: |
        The entry's revision in quotes; with `W/` in front where the answer also says how much time the entry has left.
      required: true
      schema: { type: string, pattern: '^(W/)?"[1-9][0-9]{0,15}"$' }
    LeaderETag:
      description: The leader's token in quotes; absent if nobody leads.
      schema: { type: string, pattern: '^"[1-9][0-9]{0,15}"$' }
    Tenure-Read-Revision:
      description: The older revision that was read, if one was asked for.
      schema: { $ref: '#/components/schemas/Revision' }
    Tenure-Create-Revision:
      description: The revision at which the key was created.
      required: true
      schema: { $ref: '#/components/schemas/Revision' }
    Tenure-Version:
      description: 1 at creation, one more with every write.
      required: true
      schema: { type: integer, format: int64, minimum: 1 }
    Tenure-Lease:
      description: The lease that the key is attached to, if any.
      schema: { $ref: '#/components/schemas/LeaseId' }
    Tenure-Ttl-Ms:
      description: The TTL of that lease.
      schema: { type: integer, format: int64, minimum: 1 }
    Tenure-Count:
      description: |
        How many entries an NDJSON listing has, unless it uses `modified_after` or `cursor`. Compare it with the lines that
        arrive: behind a proxy, a stream that broke off can look complete.
      schema: { type: integer }
    Tenure-Staleness-Ms:
      description: On stale reads, how long ago this member last knew itself up to date.
      schema: { type: integer, format: int64, minimum: 0 }
    Tenure-Wait-Ms:
      description: On waiting reads, the wait that was used.
      schema: { type: integer, format: int64, minimum: 0, maximum: 600000 }
    Cache-Control:
      description: A cache must ask again, with `If-None-Match` where there is an `ETag`. Streams also forbid transformation.
      required: true
      schema: { type: string, enum: [no-cache, 'no-cache, no-transform'] }
    X-Content-Type-Options:
      description: On raw values. A browser must take the content type as it is.
      schema: { type: string, const: nosniff }
    Content-Security-Policy:
      description: On raw values. A stored page may run and load nothing.
      schema: { type: string, const: "sandbox; default-src 'none'" }
    X-Accel-Buffering:
      description: On streams. A proxy must not hold back what it has.
      schema: { type: string, const: 'no' }
    Link:
      description: The next page, as `<...>; rel="next"`.
      schema: { type: string, pattern: '^<.+>; rel="next"$' }
    Idempotency-Replayed:
      description: This is the answer of an earlier request with the same `Idempotency-Key`.
      schema: { type: string, const: 'true' }
    Retry-After:
      description: Seconds after which to try again.
      required: true
      schema: { type: integer, minimum: 0 }
    Location:
      description: The path of what was created.
      required: true
      schema: { type: string, pattern: '^/v1/kv/.+' }
    MemberLocation:
      description: The path of the member.
      required: true
      schema: { type: string, pattern: '^/v1/cluster/members/[0-9a-f]{16}$' }
    AccountLocation:
      description: The path of what was made.
      required: true
      schema: { type: string, pattern: '^/v1/(users|roles|tokens|namespaces)/' }
    LeaseLocation:
      description: The path of the lease.
      required: true
      schema: { type: string, pattern: '^/v1/leases/[0-9a-f]{16}$' }
    Content-Disposition:
      description: A file name for the download.
      required: true
      schema: { type: string, pattern: '^attachment; filename=".+"$' }
    Accept:
      description: The content types that this operation takes.
      schema: { type: string, minLength: 1 }
    Accept-Patch:
      description: The content type that a patch has here.
      schema: { type: string, minLength: 1 }
    Accept-Encoding:
      description: The encoding that a body may have, which is none.
      schema: { type: string, minLength: 1 }
    Allow:
      description: The methods that this path has.
      required: true
      schema: { type: string, minLength: 1 }

  responses:
    DryRunOnly:
      description: Only for a dry run.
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
        The request cannot be understood, or asks for something that cannot be.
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
        Authentication is on, and the request shows nobody, or a token or password that does not count.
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
                detail: 'the token is unknown or has run out'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    Forbidden:
      description: |
        The user has no right to this, or a browser sent the request from another site.
        `code` is `forbidden` or `cross-site`.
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
                code: { enum: [forbidden, cross-site] }
          examples:
            forbidden:
              value:
                type: urn:tenure:problem:forbidden
                code: forbidden
                title: Forbidden
                status: 403
                detail: 'permission denied: it takes the right to write app/db/host'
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
                detail: 'a page of another origin may not change this store'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    KeyNotFound:
      description: |
        The key does not exist; `revision` is the revision at which it did not.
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
                detail: 'there is no member n9'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    MemberConflict:
      description: |
        The cluster is not in a state for it; nothing was changed.
        `code` is `member-exists`, `change-in-progress`, `learner-behind`, `would-lose-quorum` or `not-a-voter`.
      headers:
        Tenure-Revision: { $ref: '#/components/headers/Tenure-Revision' }
        Tenure-Served-By: { $ref: '#/components/headers/Tenure-Served-By' }
        Tenure-Leader: { $ref: '#/components/headers/Tenure-Leader' }
        Tenure-Term: { $ref: '#/components/headers/Tenure-Term' }
        X-Request-Id: { $ref: '#/components/headers/X-Request-Id' }
        X-Content-Type-Options: { $ref: '#/components/headers/X-Content-Type-Options' }
        Retry-After:
          description: When to try again; with `learner-behind` and `change-in-progress`.
          schema: { type: integer, minimum: 0 }
      content:
        application/problem+json:
          schema: { $ref: '#/components/schemas/Problem' }
          x-tenure-refinements:
            - properties:
                status: { const: 409 }
                code: { enum: [member-exists, change-in-progress, learner-behind, would-lose-quorum, not-a-voter] }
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
                detail: 'there is no user "ann"'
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
                detail: 'there is no role "app"'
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
                detail: 'there is no user "ann"'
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
                detail: 'there is no token 3f9a5b0c1d2e4f60'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    NamespaceNotFound:
      description: |
        There is no namespace of this name.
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
                detail: 'there is no namespace team-b'
                hint: 'GET /v1/namespaces shows which there are'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    NamespaceExists:
      description: |
        There is a namespace of this name.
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
                detail: 'there is a namespace team-a already'
                hint: 'PATCH changes its limits'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    AccountExists:
      description: |
        The name is taken, by a user or by a role; some roles are always there as they are.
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
                detail: 'user "ann" exists already'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    RootNeeded:
      description: |
        Authentication takes a user `root` with the role `root`.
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
                detail: 'there is no user root'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    AuthOff:
      description: |
        There are no logins while authentication is off.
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
        There is no such lease; it may have ended.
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
        The key does not exist, or the lease that it is to be attached to.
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
        A lease of this id exists already.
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
                detail: 'lease a1 exists already'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    SharedLease:
      description: |
        The key is on a lease that was granted by itself.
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
                detail: 'the key is attached to lease a1, which is not its own'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                key: services/web/1
                lease: '00000000000000a1'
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
        The path exists, but not with this method.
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
        None of the accepted content types can be given.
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
        The sum is out of its bounds or of 64 bits, or the stored value is not a decimal 64-bit integer.
        `code` is `out-of-range`, `not-a-counter` or `overflow`. `out-of-range` always has `current`.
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
                code: { enum: [out-of-range, not-a-counter, overflow] }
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
        With `on_conflict=fail`, the key of a line exists; the lines before its batch have been imported.
        `code` is `key-exists`. The problem always has `line`, `imported` and `skipped`.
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
                code: { enum: [key-exists] }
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
        Another holds it; `holder` is who, `waiting` how many others wait.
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
                hint: 'give `wait` to wait for it'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                holder: { name: deploy, kind: lock, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, owner: ci-42, ttl_ms: 30000, remaining_ms: 12000 }
                waiting: 2
                waited_ms: 0
    SemaphoreHeld:
      description: |
        There are not enough permits, or the semaphore has another limit.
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
                detail: 'the limit of semaphore "builders" is 3'
                hint: 'the first caller set the limit: leave `limit` out, or give the same'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                semaphore: builders
                limit: 3
    LeaderExists:
      description: |
        Another leads; `holder` is who, `waiting` how many others wait.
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
                hint: 'give `wait` to wait for the office'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                holder: { name: scheduler, kind: election, state: held, position: 0, token: 19, lease: 3f9a5b0c1d2e4f60, value: n1, ttl_ms: 30000, remaining_ms: 12000 }
                waiting: 0
                waited_ms: 0
    NotLeader:
      description: |
        Without `ttl`, `code` is `not-leader`: the claim waits, or stopped leading meanwhile.
        With `ttl`, `code` is `claim-lost`: the claim with this `token` does not lead, or the claim ended while it waited.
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
                detail: 'the claim does not lead election "scheduler"'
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
                detail: 'lease 7f has no claim on lock "deploy"'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                lock: deploy
    ClaimLost:
      description: |
        The lease of the request does not exist, or the claim or its lease went while it waited.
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
                hint: 'another client may have held it meanwhile: stop the work, then ask again without `token`'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                lock: deploy
    SemaphoreClaimConflict:
      description: |
        The claim with this `token` is not held, the claim ended while it waited, or the semaphore has another limit.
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
                hint: 'another client may have held it meanwhile: stop the work, then ask again without `token`'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                semaphore: builders
    Compacted:
      description: |
        The revision asked for has been compacted.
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
        The condition does not hold; `current` is the entry as it is, absent if there is none. Or a fence does not hold.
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
        With `strict`, the compares of the transaction do not hold; the `else` branch ran. Or a fence does not hold;
        nothing ran.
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
        A fence of `Tenure-Fence` does not hold; `holder` is who holds instead, or null.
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
                hint: 'hold the claim, and send its `fence` as Tenure-Fence; `tenure guard` lists the guarded prefixes'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    KeyTooLong:
      description: |
        The key is longer than 4096 bytes.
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
        The request's body, or a value that it would make, is longer than allowed.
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
        The request body is of a content type that this operation does not take, or has a Content-Encoding.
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
        The `Idempotency-Key` belongs to another request.
        `code` is `idempotency-key-reused`.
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
                code: { enum: [idempotency-key-reused] }
          examples:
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
        This member has too much to do.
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
                detail: 'too many bytes of requests and answers are in flight on this member'
                applied: 'no'
                retryable: true
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    RateLimited:
      description: |
        With `strict`, there are not enough permits; or this member protects itself (`throttled`).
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
        A fault of the server.
        `code` is `internal`.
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
                code: { enum: [internal] }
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
        The answer was not there in time.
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
                detail: 'the deadline passed'
                applied: 'no'
                retryable: true
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    OutcomeUnknown:
      description: |
        The answer was not there in time. With `outcome-unknown` the write may have happened or may still happen; with
        `timeout` it has not and will not.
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
                hint: 'the write may have happened: repeat it only with the same Idempotency-Key'
                applied: unknown
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
    StorageFull:
      description: |
        The store is at its quota, the namespace at a limit of its own, or the disk at its reserve. Reads, deletes and
        compaction go on.
        `code` is `storage-full` or `limit-reached`.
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
                code: { enum: [storage-full, limit-reached] }
          examples:
            storage-full:
              value:
                type: urn:tenure:problem:storage-full
                code: storage-full
                title: 'Storage full'
                status: 507
                detail: 'the store''s quota of 2147483648 bytes has no room for this: 2147483600 are used, 0 of them by history'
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
                detail: 'namespace team-a: the limit of 1000 for keys is reached: there are 1000, and this request adds more'
                hint: 'remove keys, or raise the limit with `tenure namespace set team-a --max-keys N`; reads and deletes go on'
                applied: 'no'
                retryable: false
                revision: 21
                request_id: '01KABV7Y3N5T8W2M4P6R9S1D3F'
                of: keys
                limit: 1000
                namespace: team-a
    HeadTooLarge:
      description: The request line and headers are longer than 16 KiB, or there are more than 100 headers. Answered without a body, and the connection is closed.
    SameLeader:
      description: The leader is the one that is known.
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
      description: A check failed; the text says which.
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
        A revision, a time in RFC 3339, of which the seconds may be missing, or how long ago as a duration like `2h`.
      oneOf:
        - { type: integer, format: int64, minimum: 0, maximum: 9007199254740991 }
        - { type: string, minLength: 2 }
    NamedRevision:
      type: object
      required: [revision]
      properties:
        revision: { $ref: '#/components/schemas/Revision' }
        at:
          description: When it was made, if that is known.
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
          description: False if a transaction's conditions do not hold; what is told is its other branch.
          type: boolean
        revision:
          description: The store's, which stays.
          $ref: '#/components/schemas/Revision'
        written: { type: integer, minimum: 0 }
        deleted: { type: integer, minimum: 0 }
        keys: { $ref: '#/components/schemas/TriedKeys' }
        watched: { $ref: '#/components/schemas/Watched' }
      additionalProperties: false
    TriedKeys:
      description: Which keys, up to 1000 of them.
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
      description: Who would hear of these keys, on every member that answers.
      type: array
      items:
        description: By a key, a prefix or a range.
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
        leased: { type: boolean }
        dry_run: { type: boolean }
      additionalProperties: false
    RevertResult:
      type: object
      required: [to, written, deleted, left_alone]
      properties:
        revision:
          description: At which it was done; the store's, if there was nothing to do.
          $ref: '#/components/schemas/Revision'
        dry_run: { type: boolean, enum: [true] }
        unchanged_since:
          description: The revision at which the keys were looked at.
          $ref: '#/components/schemas/Revision'
        to: { $ref: '#/components/schemas/NamedRevision' }
        written: { type: integer, minimum: 0 }
        deleted: { type: integer, minimum: 0 }
        left_alone:
          description: Keys that differ, too, and hang on leases.
          type: integer
          minimum: 0
        items:
          description: Every change, `before` being the present state.
          type: array
          items: { $ref: '#/components/schemas/Difference' }
        keys: { $ref: '#/components/schemas/TriedKeys' }
        watched: { $ref: '#/components/schemas/Watched' }
      additionalProperties: false
      if: { required: [dry_run] }
      then: { required: [unchanged_since, items, keys, watched], properties: { revision: { not: {} } } }
      else:
        required: [revision]
        properties: { items: { not: {} }, keys: { not: {} }, watched: { not: {} }, unchanged_since: { not: {} } }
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
          description: The newest change of the key between the two.
          $ref: '#/components/schemas/Revision'
        at: { type: string, format: date-time }
        by: { type: string }
        by_namespace: { $ref: '#/components/schemas/AuthorNamespace' }
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
    State:
      type: object
      properties:
        value: { type: string }
        value_base64: { $ref: '#/components/schemas/Base64' }
        size: { type: integer, minimum: 0 }
        content_type: { type: string }
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [value]
            - required: [value_base64]
            - required: [size]
    LogResult:
      type: object
      required: [revision, compacted_before, items, more]
      properties:
        revision: { $ref: '#/components/schemas/Revision' }
        compacted_before:
          description: History at and below this revision has been compacted.
          $ref: '#/components/schemas/Revision'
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
      description: '`500ms`, `30s`, `5m`, `24h`, `7d`, a sequence such as `1h30m`, or a number of seconds.'
      type: string
      pattern: '^([0-9]{1,9}|([0-9]{1,9}(ms|s|m|h|d))+)$'
    DurationOrSeconds:
      description: As `Duration`; in JSON the seconds may be a number.
      oneOf:
        - $ref: '#/components/schemas/Duration'
        - { type: integer, minimum: 0, maximum: 999999999 }
    LeaseId:
      description: A lease's id, as answers show it.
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
        A key with its value and metadata. Exactly one of `key` and `key_base64`; one of `value` and
        `value_base64`, or with `keys_only` neither but `size`.
      type: object
      required: [create_revision, mod_revision, version]
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        value: { type: string }
        value_base64: { $ref: '#/components/schemas/Base64' }
        size:
          description: The value's length in bytes, where the value is left out.
          type: integer
          minimum: 0
        content_type:
          description: As it was declared with the value; absent if it was not.
          type: string
        create_revision: { $ref: '#/components/schemas/Revision' }
        mod_revision: { $ref: '#/components/schemas/Revision' }
        version:
          description: 1 at creation, one more with every write.
          type: integer
          format: int64
          minimum: 1
        lease:
          description: The lease that the key is attached to.
          $ref: '#/components/schemas/LeaseId'
        ttl_ms:
          description: The TTL of that lease, in answers to `kvGet` and `kvList` and in results of `txn`.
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

    PutResult:
      type: object
      required: [revision, version, created]
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        revision:
          description: The revision of the write, and so the key's `mod_revision`.
          $ref: '#/components/schemas/Revision'
        version: { type: integer, format: int64, minimum: 1 }
        created:
          description: The key did not exist before.
          type: boolean
        lease:
          description: The lease that the key is attached to.
          $ref: '#/components/schemas/LeaseId'
        expires_at:
          description: When it will go unless it is renewed, by this member's clock. Not in transactions.
          type: string
          format: date-time
        previous:
          description: With `prev`, what was there before; absent if there was nothing.
          $ref: '#/components/schemas/Entry'
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
    OutcomeOnly:
      description: |
        The answer to a repeated `Idempotency-Key` whose first answer was too long to be kept: the
        request was performed, at this revision.
      type: object
      required: [revision, outcome_only]
      properties:
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        revision: { $ref: '#/components/schemas/Revision' }
        outcome_only: { type: boolean, enum: [true] }
      additionalProperties: false

    DeleteResult:
      type: object
      required: [deleted, revision]
      properties:
        deleted:
          description: How many keys were deleted (with `dry_run`, would be).
          type: integer
          minimum: 0
        revision: { $ref: '#/components/schemas/Revision' }
        previous:
          description: With `prev`, the deleted entries.
          type: array
          items: { $ref: '#/components/schemas/Entry' }
        dry_run:
          description: Nothing was deleted, as asked for.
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
          description: The revision that this page, and every further one, was read at.
          $ref: '#/components/schemas/Revision'
        items:
          type: array
          items: { $ref: '#/components/schemas/Entry' }
        prefixes:
          description: With `delimiter`, the groups. Bytes that are not UTF-8 are shown as U+FFFD.
          type: array
          items: { type: string, minLength: 1 }
        count:
          description: With `count` or `count_only`, how many keys the whole range has.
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
        Exactly one of `key` and `key_base64`, and exactly one of the three forms of the value. An entry
        is attached to its `lease` if a client has granted that lease here; otherwise it gets its `ttl_ms`
        as a TTL of its own. One whose lease is not here and that has no `ttl_ms` is refused with 404
        `lease-not-found`. The revisions and the version of an exported entry change nothing.
      type: object
      properties:
        key: { type: string, minLength: 1, maxLength: 4096 }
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
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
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
        revision: { $ref: '#/components/schemas/Revision' }
        dry_run:
          description: Nothing was stored, as asked for.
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
      description: One thing that a watch says. What a client does not know it must ignore.
      type: object
      required: [type, revision]
      properties:
        type: { type: string, enum: [put, delete, bookmark, synced, reset, problem] }
        revision:
          description: |
            Of the change; of an initial entry, its `mod_revision`; of a mark, how far the stream is.
          allOf: [ { $ref: '#/components/schemas/Revision' } ]
        key: { type: string, minLength: 1 }
        key_base64: { $ref: '#/components/schemas/Base64' }
        value: { type: string }
        value_base64: { $ref: '#/components/schemas/Base64' }
        size: { type: integer, minimum: 0 }
        content_type: { type: string }
        version: { type: integer, format: int64, minimum: 1 }
        create_revision: { $ref: '#/components/schemas/Revision' }
        created:
          description: True if the key did not exist before.
          type: boolean
        lease: { type: string, pattern: '^[0-9a-f]{16}$' }
        previous:
          description: The entry before, if it was asked for and is not compacted.
          allOf: [ { $ref: '#/components/schemas/Entry' } ]
        reason:
          description: Why it was deleted.
          type: string
          enum: [deleted, expired, lease_revoked]
        at:
          description: When, by the store's clock, which never goes back; none of what releases before 0.2 stored.
          type: string
          format: date-time
        by:
          description: The user whose request it was, if it had one.
          type: string
        by_namespace: { $ref: '#/components/schemas/AuthorNamespace' }
        initial:
          description: Part of the state that the stream begins with.
          type: boolean
          enum: [true]
        partial:
          description: More events of the same revision follow.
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
          else:
            properties:
              value: { not: {} }
              value_base64: { not: {} }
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
          description: Everything up to it has been told; the next poll's `after`.
          allOf: [ { $ref: '#/components/schemas/Revision' } ]
        events:
          type: array
          items: { $ref: '#/components/schemas/WatchEvent' }
        more:
          description: There are further changes already.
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
        size: { type: integer, minimum: 0 }
        content_type: { type: string }
        reason:
          description: Why it was deleted.
          type: string
          enum: [deleted, expired, lease_revoked]
        at:
          description: When, by the store's clock, which never goes back; none of what releases before 0.2 stored.
          type: string
          format: date-time
        by:
          description: The user whose request it was, if it had one.
          type: string
        by_namespace: { $ref: '#/components/schemas/AuthorNamespace' }
      additionalProperties: false
      if: { properties: { type: { const: put } } }
      then:
        properties: { reason: { not: {} }, version: { minimum: 1 } }
        oneOf:
          - required: [value]
          - required: [value_base64]
          - required: [size]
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
        size: { type: integer, minimum: 0 }
        content_type: { type: string }
        reason:
          description: Why it was deleted.
          type: string
          enum: [deleted, expired, lease_revoked]
        at:
          description: When, by the store's clock, which never goes back; none of what releases before 0.2 stored.
          type: string
          format: date-time
        by:
          description: The user whose request it was, if it had one.
          type: string
        by_namespace: { $ref: '#/components/schemas/AuthorNamespace' }
      additionalProperties: false
      if: { properties: { type: { const: put } } }
      then:
        properties: { reason: { not: {} }, version: { minimum: 1 } }
        oneOf:
          - required: [value]
          - required: [value_base64]
          - required: [size]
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
          description: Null if the key stays for ever; then the members below are left out.
          type: [integer, 'null']
          minimum: 1
        remaining_ms: { type: integer, format: int64, minimum: 0 }
        expires_at:
          description: When that has passed, by this member's clock.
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
          description: Whatever is to be noted with it, at most 4096 bytes of JSON.
          type: object
        id: { $ref: '#/components/schemas/LeaseIdGiven' }
      additionalProperties: false
    LeaseHold:
      type: object
      properties:
        revoke_on_disconnect: { type: boolean, default: true }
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
          description: With `keys`, what is attached to it.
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
          description: Why it ended.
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
          description: The key's revision; of a read without such a key, the store's.
          $ref: '#/components/schemas/Revision'
        exists:
          description: Of a read; false if there is no such key.
          type: boolean
        previous:
          description: Of an addition; the value before it.
          type: integer
          format: int64
        clamped:
          description: Of an addition; the value was held at a bound.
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
          maxItems: 128
          items: { $ref: '#/components/schemas/Compare' }
        then:
          type: array
          maxItems: 128
          items: { $ref: '#/components/schemas/Operation' }
        else:
          type: array
          maxItems: 128
          items: { $ref: '#/components/schemas/Operation' }
      additionalProperties: false
    Compare:
      description: |
        Compares one key, or every key of a range, with one target. A key that does not exist has
        revisions and version 0 and no value. A range compare holds if it holds for each of its keys;
        `exists: false` on a range means that it is empty.
      type: object
      properties:
        key: { type: string, minLength: 1, maxLength: 4096 }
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
          description: A lease's id in hexadecimal; `"0"` is none.
          $ref: '#/components/schemas/TextTest'
        lock:
          description: |
            With `token`: the claim with this fencing token holds the lock, and its lease lives. Stands in
            place of a key and a target, as `semaphore` and `election` do.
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
      description: Both ends of a range, each in one of its forms.
      type: object
      allOf:
        - oneOf:
            - required: [start]
            - required: [start_base64]
        - oneOf:
            - required: [end]
            - required: [end_base64]
    NumberTest:
      description: A number means equality; an object names another relation.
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
      description: A string means equality; an object names another relation, in byte order.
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
      description: Exactly one of the five.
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
        key: { type: string, minLength: 1, maxLength: 4096 }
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
        key: { type: string, minLength: 1, maxLength: 4096 }
        key_base64: { $ref: '#/components/schemas/Base64' }
      additionalProperties: false
      allOf:
        - oneOf:
            - required: [key]
            - required: [key_base64]
    ListOperation:
      description: Without a range, every key.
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
          description: The compares held and `then` ran.
          type: boolean
        failed_if:
          description: The positions of the compares that did not hold.
          type: array
          items: { type: integer, minimum: 0, maximum: 127 }
        revision: { $ref: '#/components/schemas/Revision' }
        results:
          description: One for each operation of the branch that ran, in its order.
          type: array
          maxItems: 128
          items: { $ref: '#/components/schemas/OperationResult' }
        outcome_only:
          description: |
            The answer to a repeated `Idempotency-Key` whose first answer was too long to be kept; the
            results and the failed compares are left out.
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
        A listing inside a transaction; it has no further pages. It ends early, with `more`, when the
        listings of its branch together would pass 4 MiB; each gives at least one entry. With
        `count_only`, no items.
      type: object
      required: [revision, count, more]
      properties:
        revision: { $ref: '#/components/schemas/Revision' }
        items:
          type: array
          items: { $ref: '#/components/schemas/Entry' }
        count:
          description: How many keys the range has.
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
          description: There is a leader, and every member answers.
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
          description: '`candidate` while nobody leads.'
          type: string
          enum: [leader, follower, candidate, unreachable]
        peer_url: { type: string }
        client_url: { type: string }
        version: { type: [string, 'null'] }
        applied_index:
          description: The last log entry it has applied; null if it does not say.
          type: [integer, 'null']
          minimum: 0
        match_index:
          description: Up to where its log is the leader's; null if no leader says.
          type: [integer, 'null']
          minimum: 0
        lag_entries:
          description: Entries that it lacks; null if no leader says.
          type: [integer, 'null']
          minimum: 0
        last_contact_ms:
          description: Since the leader heard of it; null if it has not, or no leader says.
          type: [integer, 'null']
          minimum: 0
        db_bytes:
          description: Bytes of its data directory; null if it does not say.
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
          description: '`candidate` while nobody leads.'
          type: string
          enum: [leader, follower, candidate, unreachable]
        peer_url: { type: string }
        client_url: { type: string }
        version: { type: [string, 'null'] }
        applied_index:
          description: The last log entry it has applied; null if it does not say.
          type: [integer, 'null']
          minimum: 0
        match_index:
          description: Up to where its log is the leader's; null if no leader says.
          type: [integer, 'null']
          minimum: 0
        lag_entries:
          description: Entries that it lacks; null if no leader says.
          type: [integer, 'null']
          minimum: 0
        last_contact_ms:
          description: Since the leader heard of it; null if it has not, or no leader says.
          type: [integer, 'null']
          minimum: 0
        db_bytes:
          description: Bytes of its data directory; null if it does not say.
          type: [integer, 'null']
          minimum: 0
        replaces:
          description: The id of the voter whose place this learner is to take.
          type: string
        join:
          description: The command for the new member's host, with a token that lets this one member in, once and within a day.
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
          description: How long the token counts at least, up to 30d; 12h if it is not given.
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
          description: The namespace that has the user's account.
          type: string
        rules: { type: array, items: { $ref: '#/components/schemas/Rule' } }
      additionalProperties: false
    AuthCheck:
      description: The action, and what a rule would name it for; `admin`, `operate`, `on-call` and `backup` name nothing.
      type: object
      required: [action]
      properties:
        action: { enum: [read, write, take, lock, admin, operate, on-call, backup] }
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
        holdings: { $ref: '#/components/schemas/Holdings' }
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
        password: { type: string }
        roles: { type: array, items: { type: string } }
      additionalProperties: false
    UserPatch:
      type: object
      minProperties: 1
      properties:
        password: { type: string }
        roles: { type: array, items: { type: string } }
        current_password: { type: string }
      additionalProperties: false
    Rule:
      description: |
        What may be done, and to what: one of `key`, `prefix`, `start` with or without `end`, `all`, `locks`,
        `semaphores` and `elections`. `take` is to see claims, and to make and end one's own; on keys it is for the locks and
        elections of etcd's clients. `lock` also ends other users' claims. `admin`, `operate`, `on-call` and `backup` belong to
        roles that are always there.
      type: object
      required: [actions]
      properties:
        actions: { type: array, minItems: 1, items: { enum: [read, write, take, lock, admin, operate, on-call, backup] } }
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
          description: It is always there, and stays as it is.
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
        more: { type: integer, minimum: 0, description: Leases and claims beyond the first thousand of each. }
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
                description: All of the keys, some of them, or all through a backup or an added member.
                enum: [all, part, indirect]
              users:
                description: Missing for the cluster's roles if a namespace's root asks, as is `oidc_claims`.
                type: array
                items: { type: string }
              oidc_claims: { type: array, items: { type: string } }
            additionalProperties: false
      additionalProperties: false
    OidcLogin:
      type: object
      properties:
        device_code: { type: string }
        cookie: { type: boolean, description: Also set a cookie. }
      additionalProperties: false
    OidcChallenge:
      description: Only the first answer has more than `state`.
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
      description: Host names, without ports, by which its clients reach it. Each leads to one namespace.
      type: array
      maxItems: 16
      items: { type: string, pattern: '^[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*$', maxLength: 253 }
    NamespaceLimits:
      description: What is not named stays as it is; `null` takes a limit away.
      type: object
      properties:
        max_keys: { type: [integer, 'null'], minimum: 1 }
        max_bytes:
          description: Its quota. A new namespace has the default one's.
          type: integer
          minimum: 1
        max_leases: { type: [integer, 'null'], minimum: 1 }
        max_history:
          description: How long former versions are kept; without it, as the members are set to.
          oneOf:
            - { $ref: '#/components/schemas/DurationOrSeconds' }
            - { type: 'null' }
        max_requests:
          description: Requests a second that each member takes. More are answered 429.
          type: [integer, 'null']
          minimum: 1
        max_watches:
          description: Watches that may be open on each member. More are answered 429.
          type: [integer, 'null']
          minimum: 1
        hosts: { $ref: '#/components/schemas/NamespaceHosts' }
      additionalProperties: false
    NamespaceAdd:
      type: object
      required: [name]
      properties:
        name: { $ref: '#/components/schemas/NamespaceName' }
        max_keys: { type: [integer, 'null'], minimum: 1 }
        max_bytes: { type: integer, minimum: 1 }
        max_leases: { type: [integer, 'null'], minimum: 1 }
        max_history:
          oneOf:
            - { $ref: '#/components/schemas/DurationOrSeconds' }
            - { type: 'null' }
        max_requests:
          description: Requests a second that each member takes. More are answered 429.
          type: [integer, 'null']
          minimum: 1
        max_watches:
          description: Watches that may be open on each member. More are answered 429.
          type: [integer, 'null']
          minimum: 1
        hosts: { $ref: '#/components/schemas/NamespaceHosts' }
      additionalProperties: false
    Namespace:
      description: What it has, and what it may have.
      type: object
      required: [name, revision, compacted_revision, keys, bytes, leases, max_keys, max_bytes, max_leases, max_history,
        max_requests, max_watches, hosts]
      properties:
        name: { $ref: '#/components/schemas/NamespaceName' }
        revision: { $ref: '#/components/schemas/Revision' }
        compacted_revision: { $ref: '#/components/schemas/Revision' }
        keys: { type: integer, minimum: 0 }
        bytes:
          description: What counts for its quota.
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
        stopped:
          description: Something in it was found broken. It is only read, until a backup is restored.
          type: boolean
          enum: [true]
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
          description: How long was counted.
          type: integer
          minimum: 0
        requests:
          description: Requests that came and were answered in that time, through all APIs.
          type: integer
          minimum: 0
        operations:
          description: The most frequent first.
          type: array
          items:
            type: object
            required: [api, operation, requests, failed, latency_us]
            properties:
              api: { type: string, enum: [rest, grpc, gateway] }
              operation:
                description: An operation of this document, or a method of etcd's.
                type: string
              requests: { type: integer, minimum: 1 }
              failed:
                description: Those that were refused for want of strength (429), failed here, or were given up; no refusal that a request earned.
                type: integer
                minimum: 0
              latency_us:
                description: |
                  How long they took until their answers began, in buckets that are an eighth wide: the longest time in each, in
                  microseconds, and how many. Blocking reads include their wait.
                type: array
                items:
                  type: array
                  items: { type: integer, minimum: 0 }
                  minItems: 2
                  maxItems: 2
            additionalProperties: false
        keys:
          description: The keys with the most requests. A key of more than 256 bytes counts by its beginning.
          $ref: '#/components/schemas/TopCounts'
        prefixes:
          description: The same for all that lies below a prefix, which ends with a slash; listings and watches count here.
          $ref: '#/components/schemas/TopCounts'
        clients:
          description: Who asks, by user and address.
          $ref: '#/components/schemas/TopCounts'
        watches:
          description: Those whose readers have not taken for all that time what there was for them, the slowest first.
          type: array
          items:
            type: object
            required: [behind, from_history, 'on']
            properties:
              behind:
                description: Revisions of the store from the first that waits for the reader to the newest.
                type: integer
                minimum: 0
              from_history:
                description: What comes next for it is not in memory any more.
                type: boolean
              namespace:
                description: Other than the default one.
                type: string
              user: { type: string }
              address: { type: string }
              'on':
                description: What is followed.
                type: array
                items: { $ref: '#/components/schemas/TopRange' }
            additionalProperties: false
        sizes:
          description: |
            The largest prefixes of the default namespace by bytes, with the largest by keys among them; null if they were not asked
            for, or have not been summed up yet. One that another nearly fills is left out.
          type: [array, 'null']
          items:
            type: object
            required: [keys, bytes]
            properties:
              prefix: { type: string }
              prefix_base64: { $ref: '#/components/schemas/Base64' }
              keys: { type: integer, minimum: 1 }
              bytes:
                description: Of the keys and their newest values.
                type: integer
                minimum: 0
            additionalProperties: false
      additionalProperties: false
    TopCounts:
      type: object
      required: [missed_max, items]
      properties:
        missed_max:
          description: What is not among the items had no more requests than that.
          type: integer
          minimum: 0
        items:
          description: The most frequent first.
          type: array
          items:
            type: object
            required: [requests, excess, writes]
            properties:
              namespace:
                description: Other than the default one.
                type: string
              key: { type: string }
              key_base64: { $ref: '#/components/schemas/Base64' }
              prefix: { type: string }
              prefix_base64: { $ref: '#/components/schemas/Base64' }
              user: { type: string }
              address: { type: string }
              requests:
                description: Never too low.
                type: integer
                minimum: 1
              excess:
                description: By so much it may be too high.
                type: integer
                minimum: 0
              writes:
                description: How many of them surely were writes.
                type: integer
                minimum: 0
            additionalProperties: false
      additionalProperties: false
    TopRange:
      description: One key, all below a prefix, or all from one key to another, which is not among them.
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
          description: By which rules all members decide. It rises by itself once every member is of a release that knows them.
          type: integer
          minimum: 1
        feature_level_max:
          description: The newest feature level that this member's release knows.
          type: integer
          minimum: 1
        db_bytes:
          description: Bytes of the files in the data directory.
          type: integer
          format: int64
          minimum: 0
        db_bytes_in_use:
          description: Bytes of current values and kept history, as the quota counts them.
          type: integer
          format: int64
          minimum: 0
        quota_bytes: { type: integer, format: int64, minimum: 0 }
        keys: { type: integer, format: int64, minimum: 0 }
        leases: { type: integer, format: int64, minimum: 0 }
        watchers: { type: integer, format: int64, minimum: 0 }
        uptime_ms: { type: integer, format: int64, minimum: 0 }
        disk_free_bytes:
          description: What can still be written to the disk of the data directory; missing while the disk does not answer.
          type: integer
          format: int64
          minimum: 0
        disk_total_bytes:
          description: The size of that disk.
          type: integer
          format: int64
          minimum: 0
        time:
          description: What this member's clock says.
          type: string
          format: date-time
        alarms:
          type: array
          items: { type: string, enum: [storage-full, corrupt, clock-skew, slow-disk, snapshot-failed, certificate, namespace-stopped, backup-behind, split-restore, disk-low, wrong-cluster] }
        missing:
          description: The voters that cannot be reached, while there is no quorum.
          type: array
          items: { type: string }
        snapshot_failure:
          description: Why this member could not write its last snapshot; its log grows until it can.
          type: string
        certificates:
          description: Those that this member serves by, if it speaks TLS.
          type: array
          items:
            type: object
            required: [usage, subject, not_after]
            properties:
              usage:
                description: |
                  The member's own certificate, or one of an authority whose certificates clients may show; and the same for
                  other members.
                type: string
                enum: [server, client-ca, peer, peer-ca]
              subject: { type: string }
              not_after: { type: string, format: date-time }
            additionalProperties: false
        certificate_failure:
          description: Why newer files could not be taken; the former certificates are in force.
          type: string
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
        restorable:
          description: Absent until the backup has an image and a first write. `to` is the present if every write is in the backup.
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
          description: The log position that the hash belongs to.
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
          description: Whether all findings are notes.
          type: boolean
        findings:
          description: The most urgent first.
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
      description: A line as the member writes it to its audit log. The manual's page on security lists its further fields.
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
          description: What was in effect before.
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
      description: How a lock is asked for.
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
      description: How permits of a semaphore are asked for.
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
      description: How a candidate stands for an election.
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
        owner: { type: string, minLength: 1, maxLength: 256 }
        metadata: { type: object }
        value: { type: string, maxLength: 4096 }
        value_base64: { $ref: '#/components/schemas/Base64' }
      additionalProperties: false
    ClaimStatus:
      description: |
        The answer to `PUT …/claims/{lease}`. Only a held claim has `token` and `fence`. It is safe until `waited_ms` +
        `ttl_ms` after the time that the request was sent.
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
        A claim on a lock, semaphore or election. `token` is its fencing token; `position` 0 is first in the
        queue. `owner` and `metadata` are the name and the metadata of its lease. `remaining_ms` is absent
        where this member does not know it. Only `electionProclaim` with `ttl` sends `id`, `fence` and `waited_ms`:
        see `ClaimStatus`.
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
          description: Absent if nobody has set it.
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
          description: Those who wait, in their order.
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
          description: The claims that were taken away.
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
      description: A claim that holds, by its fencing token and lease.
      type: object
      required: [token, lease]
      properties:
        token: { $ref: '#/components/schemas/Revision' }
        lease: { type: string, pattern: '^[0-9a-f]{16}$' }
      additionalProperties: false
    RateTake:
      description: The policy of a rate limit, and what to take of it.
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
      description: What a rate limit says after a take, or at a look.
      type: object
      required: [allowed, limit, remaining, retry_after_ms, reset_ms]
      properties:
        allowed: { type: boolean }
        limit: { type: integer, format: int64, minimum: 1 }
        remaining:
          description: Permits that are left.
          type: integer
          minimum: 0
        retry_after_ms:
          description: When there will be enough; 0 if it was allowed.
          type: integer
          minimum: 0
        reset_ms:
          description: When it will be full, if nobody takes from it.
          type: integer
          minimum: 0
      additionalProperties: false
    Problem:
      description: |
        An RFC 9457 problem document. The members up to `request_id` are always there, except `hint`,
        and `applied` on reads; each of the others belongs to certain codes.
      type: object
      required: [type, code, title, status, detail, retryable, revision, request_id]
      properties:
        type: { type: string, pattern: '^urn:tenure:problem:[a-z]+(-[a-z]+)*$' }
        code:
          description: The stable name of the problem.
          type: string
          enum: [invalid-parameter, invalid-body, empty-key, key-too-long, range-required, bad-cursor, revision-in-future,
            duplicate-key, bad-ttl, tls-required, unauthenticated, forbidden, cross-site, key-not-found, lease-not-found, no-such-route, method-not-allowed, not-acceptable, request-timeout, not-json,
            not-a-counter, out-of-range, overflow, lease-exists, shared-lease, key-exists, compacted, precondition-failed, txn-not-succeeded, too-large,
            unsupported-media-type, idempotency-key-reused, throttled, internal, no-leader, too-stale, not-ready, shutting-down,
            disk-stalled, timeout, revision-not-reached, outcome-unknown, storage-full, fenced, cost-over-burst, rate-limited, lock-held, leader-exists, not-leader, limit-mismatch, claim-not-found,
            member-not-found, member-exists, change-in-progress, learner-behind, would-lose-quorum, not-a-voter, bad-snapshot, user-not-found, role-not-found, token-not-found, user-exists, role-exists,
            namespace-not-found, namespace-exists, limit-reached, root-needed, auth-off, claim-lost, fence-required]
        title: { type: string, minLength: 1 }
        status: { type: integer, minimum: 400, maximum: 599 }
        detail: { type: string, minLength: 1 }
        hint:
          description: What to do about it.
          type: string
          minLength: 1
        applied:
          description: Whether the request changed the store; only on requests that could.
          type: string
          enum: ['no', unknown]
        retryable:
          description: The same request can succeed later.
          type: boolean
        revision:
          description: The store's revision when it happened.
          $ref: '#/components/schemas/Revision'
        request_id: { type: string, minLength: 1 }
        key:
          description: The key that it is about.
          type: string
        key_base64: { $ref: '#/components/schemas/Base64' }
        compacted_revision: { $ref: '#/components/schemas/Revision' }
        changed_at:
          description: The revision at which somebody else changed the key (`precondition-failed`).
          $ref: '#/components/schemas/Revision'
        lag_entries: { type: integer, minimum: 0 }
        lease: { $ref: '#/components/schemas/LeaseId' }
        action:
          description: What the user has no right to do (`forbidden`); `key` is where it begins.
          type: string
          enum: [read, write, admin]
        parameter:
          description: The parameter or field that is wrong.
          type: string
        suggestion:
          description: The name that was probably meant.
          type: string
        place:
          description: Where in the body that is, as `then[0].put`.
          type: string
        limit_bytes: { type: integer, minimum: 1 }
        quota_bytes: { type: integer, minimum: 0 }
        line:
          description: The line of the request body, from 1.
          type: integer
          minimum: 1
        imported:
          description: How many entries an import that failed has stored.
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
          description: The entry as it is (`precondition-failed`), or the counter's value (`out-of-range`).
          oneOf:
            - $ref: '#/components/schemas/Entry'
            - { type: integer, format: int64 }
        lock:
          description: The name of the lock that it is about.
          type: string
        semaphore: { type: string }
        election: { type: string }
        token:
          description: The fencing token that does not hold.
          $ref: '#/components/schemas/Revision'
        holder:
          description: Who holds instead; null if nobody does.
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
          description: What the limit is for (`limit-reached`).
          enum: [keys, leases, namespaces]
        namespace:
          description: The namespace that is full, or at a limit.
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
