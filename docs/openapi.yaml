# The REST API of brood, served as JSON at /openapi.json.
# The operations are written by hand. The schemas at the end are generated from lib/model/schema/: refer to a message X as
# #/components/schemas/X, or to a page of them as XList, and run `make update-api-docs`.
# tests/system/e2e/api/test_openapi_conformance.py compares all of it with running servers; tests/system/openapi lints it and generates a client from it.
#
# Conventions, for the sake of generated clients:
# - Every integer has "format": "int64". Without it, generators use 32 bits.
# - In a request schema, `required` lists only what the server requires. In a response schema, it lists every field that is always
#   present, also if it may be null (`nullable`).
# - An object X that is both sent and returned has two schemas: X, and StoredX, which has a longer `required`.
# - `nullable` beside a reference has no effect in OpenAPI 3.0.3, so the referenced schema has it. If only some references to X
#   may be null, they refer to the copy XOrNull.
# - The default of a property is written `x-default`: generators make a property with `default` mandatory, or send it unasked.
#   Query parameters use `default`.
# - There is no `oneOf`. A value with several types has no `type`, and lists them in `x-one-of`. If a query parameter selects another
#   response schema, `x-schema-with` maps the parameter to it.
openapi: "3.0.3"
info:
  title: brood
  version: "1"
  description: "A distributed supervisor. It runs each named operating-system process on one of many nodes, and finds and restarts it by name. Any server accepts requests, answers reads itself, and forwards writes to the leader. Reads are linearizable unless they have `stale`. Every response has the headers X-Brood-Index (the index that it reflects), X-Brood-Leader, X-Brood-Last-Contact-Ms and X-Request-Id. Errors are problem documents (RFC 9457). Durations and sizes have their unit in the field name; times are RFC 3339 in UTC. Unknown fields and query parameters are errors, except in what agents and servers send to each other. `x-default` is the value of a field that a request omits, and `x-one-of` lists the types of a field that has several. A few query parameters change the type of the response, as `x-schema-with` and the description of the response say; a generated client must then decode the body itself."
servers:
  - url: "{scheme}://{address}"
    description: "Any server"
    variables:
      scheme: {"enum": ["http", "https"], "default": "http"}
      address: {"description": "The server’s `--http`", "default": "127.0.0.1:4700"}
security: [{"token": []}, {}]
tags:
  - name: applications
    description: "Sets of workloads with numbered releases"
  - name: children
    description: "Named processes"
  - name: services
    description: "Sets of replicas that run one spec"
  - name: names
    description: "Look up a name"
  - name: groups
    description: "Named sets of children, which join through their specs or at run time"
  - name: apply
    description: "Manifests"
  - name: blobs
    description: "Files that the servers keep for the nodes"
  - name: nodes
    description: "The machines that run children"
  - name: cluster
    description: "The servers"
  - name: events
    description: "The cluster’s event history"
  - name: tokens
    description: "Authentication and access rights"
  - name: health
    description: "Health checks and metrics"
  - name: agents
    description: "The internal protocol between agents and servers. An agent that has registered before names its cluster in the request header X-Brood-Cluster. A server of another cluster responds with 421 `wrong_cluster`"
paths:
  /v1/agents/{name}:
    put:
      operationId: registerAgent
      tags: ["agents"]
      summary: "Register a node"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/AgentRegistration"}
            example: {"id": "5d0c2f5e", "boot_id": "0c9e9f2c-1f62-4d0f-8d5e-000000000001", "address": "10.0.0.2", "http": "10.0.0.2:4702", "labels": {"zone": "a"}, "version": "0.1.0", "containment": "cgroup", "children": []}
      responses:
        "200":
          description: "Registered. The response says which live children to keep and which to kill"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/AgentRegistered"}}}
        "204":
          description: "With `dry_run`: the request would succeed"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409":
          description: "Another agent is registered under this node name, and its lease may still be valid"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/agents/{name}/lease:
    post:
      operationId: renewLease
      tags: ["agents"]
      summary: "Renew a node’s lease"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/LeaseRequest"}
            example: {"session": 17}
      responses:
        "200":
          description: "Granted. The lease counts from when the request was sent"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/LeaseGrant"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409":
          description: "The session has ended; register again"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/agents/{name}/assignments:
    get:
      operationId: getAssignments
      tags: ["agents"]
      summary: "Get a node’s assignments"
      description: "With index=0, returns all of the node’s assignments; otherwise, those made after the index. The server responds from its local state. The request blocks until there is an assignment. On timeout, the list is empty and the index unchanged. If the new assignments have already ended, the list is empty and the index advances."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "Assignments"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Assignments"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404":
          description: "The node is not known to this server (yet)"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/agents/{name}/blobs/{sha256}:
    get:
      operationId: getAgentBlob
      tags: ["agents"]
      summary: "Download a blob that a child on this node uses"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"name": "sha256", "in": "path", "required": true, "schema": {"type": "string", "pattern": "^[0-9a-f]{64}$"}, "example": "bfdeaeb08cffb6a36438bcd12dda25417e3cdd36f1e7e482a2849d539225288b"}
        - {"name": "Range", "in": "header", "description": "bytes=N- resumes a download; other ranges are ignored", "schema": {"type": "string"}}
      responses:
        "200":
          description: "The file"
          content: {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}
        "206":
          description: "The requested range of the file"
          content: {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "429":
          description: "Too many transfers are in progress"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/agents/{name}/files/{child}:
    get:
      operationId: getAgentObject
      x-try-query: "files_id=1&content_id=1"
      tags: ["agents"]
      summary: "Download the objects of a version of a child’s saved files, decrypted"
      description: "The node must have the child’s valid copy. The objects are verified before the response begins. If every copy of one is damaged, the status is 410."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"name": "child", "in": "path", "required": true, "schema": {"type": "string"}, "example": "notes"}
        - {"name": "files_id", "in": "query", "required": true, "description": "As in the child’s assignment", "schema": {"type": "integer", "format": "int64", "minimum": 0, "maximum": 137438953472}, "example": 17}
        - {"name": "content_id", "in": "query", "required": true, "description": "As in the version", "schema": {"type": "integer", "format": "int64", "minimum": 0}, "example": 18874368}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The links of its chain, newest first. Each follows its size, which is a little-endian number of 8 bytes"
          content: {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/agents/{name}/saves:
    post:
      operationId: saveFiles
      tags: ["agents"]
      summary: "Store and commit versions of the saved files of a node’s children"
      description: "The body is one line of JSON, and then an object for each save that has `object_bytes`. The line is a `CommitSaves` of `agent.proto`, with at most 256 saves. The objects of several saves may have 1 MiB in all. Only the leader accepts it; other servers redirect."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {"type": "string", "format": "binary"}
            example: "{\"saves\":[{\"name\":\"notes\",\"files_id\":1,\"copy_epoch\":1,\"after\":0,\"object_bytes\":9}]}\nan object"
      responses:
        "200":
          description: "Whether each version was committed"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/SaveResponses"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/agents/{name}/call:
    post:
      operationId: relayCall
      x-try-query: "from=web&epoch=1&to=room"
      tags: ["agents"]
      summary: "Relay a call from one of a node’s children"
      description: "The child `from` must be assigned to this node in `epoch`, and its `may_call` must list `to`. With `key`, `to` is an on-demand service. Other errors are as for callChild."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"name": "from", "in": "query", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"name": "epoch", "in": "query", "required": true, "schema": {"type": "integer", "format": "int64", "minimum": 1}, "example": 812}
        - {"name": "to", "in": "query", "required": true, "schema": {"type": "string"}, "example": "room"}
        - {"name": "key", "in": "query", "schema": {"type": "string"}}
        - {"name": "timeout_ms", "in": "query", "schema": {"type": "integer", "format": "int64", "default": 5000, "minimum": 1, "maximum": 600000}}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"description": "Any JSON, at most 64 KiB"}
            example: {"type": "hello"}
      responses:
        "200":
          description: "The reply’s body: any JSON"
          content: {"application/json": {"schema": {"description": "The child’s reply"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409":
          description: "The caller is no longer assigned to this node, or the callee has no channel"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/agents/{name}/reports:
    post:
      operationId: reportChildren
      tags: ["agents"]
      summary: "Report the status of a node’s children"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/AgentReport"}
            example: {"session": 17, "children": [{"name": "web", "epoch": 812, "incarnation": 1, "state": "running", "pid": 4711, "ready": true, "ports": {"http": 31001}, "started_at": "2026-01-31T12:00:00.000Z"}], "leaving": false}
      responses:
        "200":
          description: "Accepted; `index` is that of the change"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/ReportResponse"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409":
          description: "The session has ended; register again, then resend every status"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/agents/{name}/certificate:
    post:
      operationId: renewCertificate
      tags: ["agents"]
      summary: "Renew a node's certificate"
      description: "The request must be for the key of the certificate that the node presents. If that is the node's recorded key, the certificate may have expired or be from a retired CA. The status is 409 if the node has a usable certificate and has not registered, or the cluster has no CA of its own."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content: {"application/json": {"schema": {"$ref": "#/components/schemas/CertificateRequest"}, "example": {"csr": "-----BEGIN CERTIFICATE REQUEST-----\nMIHNMHQCAQAwEjEQMA4GA1UEAwwHZXhhbXBsZTBZMBMGByqGSM49AgEGCCqGSM49\nAwEHA0IABDv53+crlU7+siG7esfupBDwp+DzuHYcP6EIn7okycT1O7CwvPWP+HbS\nVWpD1ruBg9SP2MWW27S3AJmJXwRU/t6gADAKBggqhkjOPQQDAgNJADBGAiEAjWUW\nYKJCM1b5Kw8dIdarApftHRzMkenppzBpe1pyh64CIQCMGgzSm7h1kg3JnWEaJcoq\n+J2EA8ZPr04L5xZH9gwIWQ==\n-----END CERTIFICATE REQUEST-----\n"}}}
      responses:
        "200":
          description: "The new certificate"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/IssuedCertificate"}}}
        "204": {"description": "The dry run has succeeded"}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/agents/{name}/sweep:
    post:
      operationId: permitSweep
      tags: ["agents"]
      summary: "Ask which children no longer use their files on a node, and which copies of saved files are valid"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content: {"application/json": {"schema": {"$ref": "#/components/schemas/Sweep"}, "example": {"names": ["web"], "sent_at": "2026-01-31T12:00:00.000Z"}}}
      responses:
        "200":
          description: "The children whose files are not in use"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/StoredSweep"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/groups:
    get:
      operationId: listGroups
      tags: ["groups"]
      summary: "List the groups that have members"
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
      responses:
        "200":
          description: "Sorted by name"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/GroupList"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/groups/{group}:
    get:
      operationId: getGroup
      tags: ["groups"]
      summary: "List a group’s members and their locations"
      description: "The replicas of a service count as members of the group with the service’s name, here and for messages. Only members that the token may read are listed; 403 if there are members and it may read none of them."
      parameters:
        - {"name": "group", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - name: state
          in: query
          description: "Only members in this state, such as `running`"
          schema: {"$ref": "#/components/schemas/ChildState"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
      responses:
        "200":
          description: "Sorted by name"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/GroupMembers"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/groups/{group}/members/{name}:
    put:
      operationId: joinGroup
      tags: ["groups"]
      summary: "Add a child to a group; membership survives restarts and moves"
      parameters:
        - {"name": "group", "in": "path", "required": true, "schema": {"type": "string"}, "example": "team"}
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The child was already a member"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Membership"}}}
        "201":
          description: "Joined"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Membership"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child is being removed, or has already joined 32 groups"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
    delete:
      operationId: leaveGroup
      tags: ["groups"]
      summary: "Remove a child from a group that it has joined"
      parameters:
        - {"name": "group", "in": "path", "required": true, "schema": {"type": "string"}, "example": "team"}
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "204":
          description: "Left"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The membership comes from the child’s spec"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/groups/{group}/messages:
    post:
      operationId: publishToGroup
      tags: ["groups"]
      summary: "Publish: send a message to every member of a group"
      description: "The group may have at most 1000 members. Unreachable members are listed in `failed`, and do not prevent delivery to the others."
      parameters:
        - {"name": "group", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - name: timeout_ms
          in: query
          description: "Timeout for the whole group"
          schema: {"type": "integer", "format": "int64", "default": 5000, "minimum": 1, "maximum": 600000}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"description": "Any JSON, at most 64 KiB"}
            example: {"type": "hello"}
      responses:
        "202":
          description: "The number of members that received the message"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Published"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409":
          description: "limit: the group has more than 1000 members"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "413": {"$ref": "#/components/responses/TooLarge"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/groups/{group}/call:
    post:
      operationId: callGroup
      tags: ["groups"]
      summary: "Multi-call: call every member of a group"
      description: "Calls all members in parallel, with one shared timeout. Each member has its own result, sorted by name. A member that does not reply delays the response until the timeout, but does not affect the others."
      parameters:
        - {"name": "group", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - name: timeout_ms
          in: query
          description: "Timeout for the whole group"
          schema: {"type": "integer", "format": "int64", "default": 5000, "minimum": 1, "maximum": 600000}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"description": "Any JSON, at most 64 KiB"}
            example: {"type": "hello"}
      responses:
        "200":
          description: "Each member’s result, successful or not"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Replies"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409":
          description: "limit: the group has more than 1000 members"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "413": {"$ref": "#/components/responses/TooLarge"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}:
    put:
      operationId: putChild
      tags: ["children"]
      summary: "Create or change a child"
      description: "A running child is restarted if the change requires a new process: a different command, artifacts, env, cwd, user, umask, env_files, directories, process, sandbox, hooks, reload.commands, stop_mode, ports, limits, partition, channel or watchdog, or a first use of the notify socket. A job finishes its run first. Other changes apply immediately, without a restart. If the new `placement` excludes the child’s node, the child moves, provided that another node fits. A finished job runs again only if the change requires a new process, or if its new restart policy calls for a restart. A failed child is retried after a change to anything other than description, groups, meta, retain_ms and logs. If a child of this name is still being removed, the new one is created at once, and starts when the old process has ended. `?dry_run` shows what would happen."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"name": "replace", "in": "query", "description": "If false, respond with 409 `exists` when the child has a different spec", "schema": {"type": "boolean", "default": true}}
        - {"name": "adopt", "in": "query", "description": "Take the child over from another application, instead of responding with 409 `conflict`", "schema": {"type": "boolean"}}
        - {"$ref": "#/components/parameters/abort_release"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/If-None-Match"}
        - {"$ref": "#/components/parameters/wait_for_process"}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"$ref": "#/components/parameters/stable_ms"}
      requestBody:
        description: "The readable form of manifest files is accepted too, also as `application/yaml`."
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/ChildSpec"}
            example: {"command": ["/usr/bin/python3", "-m", "http.server", "${BROOD_PORT_HTTP}"], "ports": {"http": 0}, "env": {"MODE": "prod"}, "groups": ["web"], "restart": "permanent"}
      responses:
        "200":
          description: "Updated or unchanged; compare `release`. With `dry_run`: a PlanStep"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}, "x-schema-with": {"dry_run": {"$ref": "#/components/schemas/PlanStep"}}}}
        "201":
          description: "Created"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404":
          description: "The application does not exist"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "409":
          description: "`limit`; or `conflict`: the name belongs to a service or a replica, or the child cannot reach the state in `wait`"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        "504": {"$ref": "#/components/responses/Timeout"}
        default: {"$ref": "#/components/responses/Other"}
    get:
      operationId: getChild
      tags: ["children"]
      summary: "Get a child"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"name": "removed", "in": "query", "description": "Also return a child or key that was removed with its workload, if its data is kept", "schema": {"type": "boolean"}}
        - name: explain
          in: query
          description: "Instead of the child, return for each node why the child would or would not be placed there (Placing)"
          schema: {"type": "boolean"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-None-Match-on-read"}
      responses:
        "200":
          description: "The child, with all defaults filled in. With `explain`: a Placing"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}, "x-schema-with": {"explain": {"$ref": "#/components/schemas/Placing"}}}}
        "304": {"$ref": "#/components/responses/NotModified"}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
    delete:
      operationId: deleteChild
      tags: ["children"]
      summary: "Stop a child, then remove it"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/abort_release"}
        - {"$ref": "#/components/parameters/force"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      responses:
        "200":
          description: "With `wait`: it has been removed. With `dry_run`: the plan"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "202":
          description: "The child will be removed once all of its processes are gone"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child is a replica: scale or remove its service instead"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        "504": {"$ref": "#/components/responses/Timeout"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children:
    get:
      operationId: listChildren
      tags: ["children"]
      summary: "List children"
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/about"}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
        - name: failed_run
          in: query
          description: "Only jobs that have a `failed_run`"
          schema: {"type": "boolean"}
        - name: application
          in: query
          description: "Only children of this application; 404 if there is no such application"
          schema: {"type": "string", "example": "shop"}
        - name: service
          in: query
          description: "Only replicas of this service, including surge replicas and those that are being removed"
          schema: {"type": "string", "example": "api"}
        - name: group
          in: query
          description: "Only children in this group"
          schema: {"type": "string"}
        - name: node
          in: query
          description: "Only children on this node"
          schema: {"type": "string"}
        - name: state
          in: query
          description: "Only children in this state. `asleep` needs `service` or `prefix`."
          schema: {"type": "string", "enum": ["pending", "starting", "running", "stopping", "stopped", "completed", "backoff", "failed", "lost", "unknown", "scheduled", "asleep"]}
        - name: prefix
          in: query
          description: "Only children whose name has this prefix. Like `service`, it includes sleeping keys, unless it is combined with `application`, `group`, `node` or `about`"
          schema: {"type": "string"}
        - name: keyless
          in: query
          description: "Omit the keys of on-demand services"
          schema: {"type": "boolean"}
        - {"$ref": "#/components/parameters/specs"}
      responses:
        "200":
          description: "Sorted by name"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/ChildList"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/search:
    get:
      operationId: searchChildren
      tags: ["children"]
      summary: "Search, count and sort the children"
      description: "Returns one range of the result, as a table shows it. Sleeping keys are included only with `names`, or with `q`, whose words must then occur in their name or application. Each request examines all children, so use `GET /v1/children` to read a whole list."
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/specs"}
        - name: q
          in: query
          description: "Words, separated by spaces, that must all occur in the name, application, node, reason, pid, key, groups or `meta.description`. The case of ASCII letters is ignored. At most 256 bytes"
          schema: {"type": "string"}
        - name: names
          in: query
          description: "Examine only these children: up to 200 names, separated by commas"
          schema: {"type": "string"}
        - name: node
          in: query
          description: "Only children that are assigned or bound to this node"
          schema: {"type": "string"}
        - name: application
          in: query
          description: "Only children of this application"
          schema: {"type": "string"}
        - name: workload
          in: query
          description: "Only the replicas of this service, or the child of this name"
          schema: {"type": "string"}
        - name: state
          in: query
          description: "Only children in this state"
          schema: {"$ref": "#/components/schemas/ChildState"}
        - name: kind
          in: query
          description: "`job`: only jobs. `keyless`: no workers of on-demand services"
          schema: {"type": "string", "enum": ["any", "job", "keyless"]}
        - name: sort
          in: query
          description: "`state` puts problems first. `job` puts failed jobs first, then scheduled ones. Ties are sorted by name, which is also the default"
          schema: {"type": "string", "enum": ["name", "state", "job"]}
        - name: offset
          in: query
          description: "The number of matches to skip"
          schema: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 200000}
      responses:
        "200":
          description: "The range and the counts"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/SearchResult"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/start:
    post:
      operationId: startChild
      tags: ["children"]
      summary: "Start a child, or create or wake a worker"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/wait_for_process"}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"$ref": "#/components/parameters/stable_ms"}
      requestBody:
        description: "Only for a worker, as in `wakeWorker`"
        required: false
        content: {"application/json": {"schema": {"$ref": "#/components/schemas/WorkerPut"}, "example": {"parameters": {}}}}
      responses:
        "200":
          description: "The child"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child is being removed, or cannot reach the state in `wait`"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        "504": {"$ref": "#/components/responses/Timeout"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/stop:
    post:
      operationId: stopChild
      tags: ["children"]
      summary: "Stop a child"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/force"}
        - {"$ref": "#/components/parameters/abort_release"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/wait_for_process"}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"$ref": "#/components/parameters/stable_ms"}
      responses:
        "200":
          description: "The child"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child is being removed, or cannot reach the state in `wait`"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        "504": {"$ref": "#/components/responses/Timeout"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/restart:
    post:
      operationId: restartChild
      tags: ["children"]
      summary: "Stop a child and start it again, under a new epoch"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/force"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/wait_for_process"}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"$ref": "#/components/parameters/stable_ms"}
      requestBody:
        required: false
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/ChildRestartRequest"}
            example: {"discard_state": true}
      responses:
        "200":
          description: "The child"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child is being removed, or cannot reach the state in `wait`"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        "504": {"$ref": "#/components/responses/Timeout"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/move:
    post:
      operationId: moveChild
      tags: ["children"]
      summary: "Move a child: stop it, then start it elsewhere"
      description: "A replica keeps running, with `move_waits` set, until the availability budget of its service allows the stop. A move to its current node cancels the pending move. A replica of a per-node service cannot be moved (409). A child that is bound to its data can be moved only with `rebind`. A sleeping key is woken first, except for a rebind."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/wait_for_process"}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"$ref": "#/components/parameters/stable_ms"}
      requestBody:
        required: false
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/MoveRequest"}
            example: {"node": "n1"}
      responses:
        "200":
          description: "The child"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404":
          description: "The child or the node does not exist"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "409":
          description: "No other node fits, or the child is bound to its data"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        "504": {"$ref": "#/components/responses/Timeout"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/signal:
    post:
      operationId: signalChild
      tags: ["children"]
      summary: "Send a signal to a child’s main process"
      description: "A sleeping key is woken first."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/If-Match"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/SignalRequest"}
            example: {"signal": "SIGHUP"}
      responses:
        "200":
          description: "The child"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child is not running"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/reload:
    post:
      operationId: reloadChild
      tags: ["children"]
      summary: "Reload a child’s configuration"
      description: "Runs the spec’s `reload.commands`, then sends `reload.signal`. The reload is done when the child is ready again (docs/reference/daemons.md). A sleeping key is woken first."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      responses:
        "200":
          description: "The child"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child is not running, or its spec has no `reload`"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/runs:
    post:
      operationId: beginRun
      tags: ["children"]
      summary: "Store the spec of a job and run it"
      description: "Like a PUT of the child, but a run begins even if the spec is unchanged, and even if the child was stopped. `run.number` in the response identifies that run. While a run is in progress the request is refused and changes nothing, with one exception: the spec has a different program, and the run either has no node or belongs to a transient child. Send an Idempotency-Key, so that a repeated request does not run the job twice."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "backup"}
        - {"name": "like", "in": "query", "description": "A service or child whose environment, secrets and artifacts the job inherits (docs/guides/jobs.md). It requires the right to deploy that workload", "schema": {"type": "string"}}
        - {"name": "replace", "in": "query", "description": "If false, respond with 409 `exists` when the child has a different spec", "schema": {"type": "boolean", "default": false}}
        - {"name": "adopt", "in": "query", "description": "Take the child over from another application, instead of responding with 409 `conflict`", "schema": {"type": "boolean"}}
        - {"$ref": "#/components/parameters/abort_release"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/If-None-Match"}
        - {"$ref": "#/components/parameters/wait_for_process"}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"$ref": "#/components/parameters/stable_ms"}
      requestBody:
        description: "The readable form of manifest files is accepted too, also as `application/yaml`."
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/ChildSpec"}
            example: {"command": ["/bin/true"], "restart": "temporary", "time_limit_ms": 3600000, "retries": 2}
      responses:
        "200":
          description: "The child. With `dry_run`: a PlanStep"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}, "x-schema-with": {"dry_run": {"$ref": "#/components/schemas/PlanStep"}}}}
        "201":
          description: "Created"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "`limit`; `exists`; or `conflict`: a run is in progress, or the name belongs to a service, a replica or another application"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
    get:
      operationId: listRuns
      tags: ["children"]
      summary: "List the retained runs of a child"
      description: "Returns the runs in progress, the last `keep_runs` finished runs, and the child’s `failed_run`. A permanent child has no runs."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "backup"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"name": "run", "in": "query", "description": "Return only the run with this number", "schema": {"type": "integer", "format": "int64", "minimum": 1}}
      responses:
        "200":
          description: "Newest first. With `run`: one Run"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/RunList"}, "x-schema-with": {"run": {"$ref": "#/components/schemas/Run"}}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/dismiss:
    post:
      operationId: dismissFailure
      tags: ["children"]
      summary: "Acknowledge the failed run of a job"
      description: "Clears `failed_run`. The run stays in the list of runs."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/If-Match"}
      responses:
        "200":
          description: "The child"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/trigger:
    post:
      operationId: triggerChild
      tags: ["children"]
      summary: "Run a scheduled job now"
      description: "Begins a run without a due time, even while the schedule is paused. The child’s `run` in the response is that run."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "nightly"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      responses:
        "200":
          description: "The child"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child has no schedule or is stopped, or its overlap policy allows no further run at the moment"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/pause:
    post:
      operationId: pauseChild
      tags: ["children"]
      summary: "Pause the schedule of a job"
      description: "A run in progress continues. Due times are recorded as skipped until the schedule is resumed."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "nightly"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/If-Match"}
      responses:
        "200":
          description: "The child"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child has no schedule"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/resume:
    post:
      operationId: resumeChild
      tags: ["children"]
      summary: "Resume the schedule of a job"
      description: "The job runs again at its next due time. If the schedule is not paused but is more than a minute ahead of the leader’s clock (the problem `schedules_ahead`), it continues from the current time."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "nightly"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/If-Match"}
      responses:
        "200":
          description: "The child"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child has no schedule"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/state:
    get:
      operationId: getChildState
      tags: ["children"]
      summary: "Get the stored state of a child"
      description: "Requires the right `operate`. The ETag is the index of the last write. 404 if no state is stored."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "counter"}
        - {"name": "version", "in": "query", "description": "A number from the child’s `files.versions`", "schema": {"type": "integer", "format": "int64", "minimum": 1}}
        - {"$ref": "#/components/parameters/If-None-Match-on-read"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The state"
          content: {"application/json": {"schema": {"description": "Any JSON"}}}
        "304": {"$ref": "#/components/responses/NotModified"}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
    put:
      operationId: putChildState
      tags: ["children"]
      summary: "Replace the stored state of a child"
      description: "Restarts a running process without a hand-off. If-Match refers to the ETag of the state. 409 without a channel."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "counter"}
        - {"name": "timeout_ms", "in": "query", "description": "How long to wait for the old process to stop. After that, the status is 504, although the state was changed", "schema": {"type": "integer", "format": "int64", "default": 30000, "minimum": 0}}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/If-None-Match"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"description": "Any JSON, at most 64 KiB without white space"}
            example: {"total": 7}
      responses:
        "200":
          description: "The state is stored, and the old process has ended"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        "412": {"$ref": "#/components/responses/Precondition"}
        "413": {"$ref": "#/components/responses/TooLarge"}
        default: {"$ref": "#/components/responses/Other"}
    delete:
      operationId: deleteChildState
      tags: ["children"]
      summary: "Delete the stored state of a child"
      description: "Also deletes the alarm, and restarts a running process without a hand-off."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "counter"}
        - {"name": "timeout_ms", "in": "query", "description": "How long to wait for the old process to stop. After that, the status is 504, although the state was changed", "schema": {"type": "integer", "format": "int64", "default": 30000, "minimum": 0}}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The state is deleted, and the old process has ended"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/inbox:
    get:
      operationId: listInbox
      tags: ["children"]
      summary: "List the messages that a child, a key or a service has yet to handle"
      description: "Requires the right `operate`, because it shows their bodies. It wakes no key."
      parameters:
        - {"name": "name", "in": "path", "required": true, "description": "A child, SERVICE/KEY, or a service", "schema": {"type": "string"}, "example": "room/hall"}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "Sorted by `name`, and then by arrival"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/InboxItemList"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/inbox/{action}:
    post:
      operationId: changeInbox
      tags: ["children"]
      summary: "Retry or drop messages"
      description: "`retry` repeats a message that is set aside or failing. `drop` returns a message to its sender as undelivered, or deletes one that has already come back (docs/reference/state.md). One request covers at most 256 children of a service. 409 if the message is in no state for that."
      x-try-query: "id=all"
      parameters:
        - {"name": "name", "in": "path", "required": true, "description": "A child, SERVICE/KEY, or a service", "schema": {"type": "string"}, "example": "room/hall"}
        - {"name": "action", "in": "path", "required": true, "schema": {"type": "string", "enum": ["retry", "drop"]}, "example": "retry"}
        - {"name": "id", "in": "query", "required": true, "description": "The `id` of a message of that child or key. `all` drops all that are set aside, or retries these and those that are failing", "schema": {"type": "string"}, "example": "all"}
        - {"name": "cursor", "in": "query", "description": "For a service: the `next_cursor` of the previous response", "schema": {"type": "string"}}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The change is committed. The handlers may not have run yet"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/InboxChange"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/files:
    get:
      operationId: getChildFiles
      tags: ["children"]
      summary: "Download the data of a child, download one of its saved files, or list them"
      description: "Requires the right `operate`. Without `version`, `at` or `stale`, a running child saves first, so the response has everything that it wrote before the request. No key is woken. The ETag of a download is the number of the version. After a failure in the middle, the connection is closed without the last chunk."
      parameters:
        - {"name": "name", "in": "path", "required": true, "description": "A child, or SERVICE/KEY", "schema": {"type": "string"}, "example": "room/archive"}
        - {"name": "version", "in": "query", "description": "A number from the child’s `files.versions`", "schema": {"type": "integer", "format": "int64", "minimum": 1}}
        - {"name": "at", "in": "query", "description": "In place of `version`: the newest version that was saved at or before this time", "schema": {"type": "string", "format": "date-time"}}
        - {"name": "path", "in": "query", "description": "Send only this file. It is relative to BROOD_DATA_DIR, and no symbolic link is followed", "schema": {"type": "string"}}
        - {"name": "list", "in": "query", "description": "List the directory `path`, by default the top. Anything but a directory is its own listing. Give the `version` of the first page with each `cursor`", "schema": {"type": "boolean"}}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "A tar archive, compressed with zstd. If the child has a channel, or the version has a state or an alarm, the first entry is `.brood-state.json`, with the members `state` and `alarm_at` as far as it has them. A file of the child with that name gets a `~` appended (docs/guides/files.md). With `path`: the bytes of that file, as an attachment. With `list`: its entries, sorted by name"
          content: {"application/zstd": {"schema": {"type": "string", "format": "binary"}}, "application/octet-stream": {"schema": {"type": "string", "format": "binary"}}, "application/json": {"schema": {"$ref": "#/components/schemas/SavedFilePage"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The files are local, `path` is not a regular file, or the latest changes cannot be saved; `version` selects an earlier state"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "410":
          description: "The version is damaged"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
    put:
      operationId: putChildFiles
      tags: ["children"]
      summary: "Replace the data of a child, or write one of its files"
      description: "Makes the archive in the body, or the data of the child `from`, the newest version. The entry `.brood-state.json` becomes the stored state and the alarm; an archive without it leaves the child with neither. The receipts and the inbox of the child stay. Requires the right `deploy`, because a program may execute its files. A key that does not exist is created asleep. A running child saves first, and is then restarted; the version that is replaced is kept for at least a day. `wait` has no effect on a child that is stopped or asleep. If-Match refers to the number of the newest version. A dry run needs no body. With `path`, the body is instead one file, which is written beside the running process: a sleeping key is woken, nothing is restarted, and the response follows the save (docs/reference/storage.md#single-files). Only `file_name`, `executable`, `timeout_ms` (for the start) and `dry_run` apply then."
      x-try-query: "from=room/archive&replace"
      parameters:
        - {"name": "name", "in": "path", "required": true, "description": "A child, or SERVICE/KEY", "schema": {"type": "string"}, "example": "room/archive"}
        - {"name": "version", "in": "query", "description": "With `from`: the version to copy", "schema": {"type": "integer", "format": "int64", "minimum": 1}}
        - {"name": "from", "in": "query", "description": "The child whose files, state and alarm are copied, which requires the right `operate`. It may have been removed with its workload. A new key also gets those of its parameters that its own service has. If `name` and `from` are on-demand services, one batch of the keys is copied", "schema": {"type": "string"}}
        - {"name": "cursor", "in": "query", "description": "For the copy of a service: the `next_cursor` of the previous batch", "schema": {"type": "string"}}
        - {"name": "replace", "in": "query", "description": "Upload or copy even if the child already has files or a stored state", "schema": {"type": "boolean"}}
        - {"name": "abandon_data", "in": "query", "description": "Do not save the child’s latest changes first", "schema": {"type": "boolean"}}
        - {"name": "parameters", "in": "query", "description": "The parameters of a new key, as a JSON object", "schema": {"type": "string", "example": "{}"}}
        - {"name": "path", "in": "query", "description": "Write only this file. It is relative to BROOD_DATA_DIR, and missing directories are created", "schema": {"type": "string"}}
        - {"name": "file_name", "in": "query", "description": "The name that the file gets if `path` is a directory or ends with a slash", "schema": {"type": "string"}}
        - {"name": "executable", "in": "query", "description": "With `path`: make the file executable", "schema": {"type": "boolean"}}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/If-None-Match"}
        - {"$ref": "#/components/parameters/wait_for_process"}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"$ref": "#/components/parameters/stable_ms"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: false
        description: "A tar archive, which may be compressed with gzip, xz or zstd; with `path`, the content of the file. Any content type is accepted"
        content: {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}
      responses:
        "200":
          description: "The child. With `dry_run` or `path`: a Step. For the copy of a service: KeysCopied"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}, "x-schema-with": {"dry_run": {"$ref": "#/components/schemas/Step"}, "path": {"$ref": "#/components/schemas/Step"}}, "x-alternative-schema": {"$ref": "#/components/schemas/KeysCopied"}}}
        "201":
          description: "The key was created"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child already has data (`exists`), its files are not saved, it gets a state but has no channel, its latest changes cannot be saved, or it cannot reach the state in `wait`. With `path`: the child does not run, or the path leads to a symbolic link or a directory"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "410":
          description: "The version to copy is damaged"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        "413":
          description: "The archive exceeds `limits.disk`, has too many entries, or has a state that is too large"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/restore:
    post:
      operationId: restoreChild
      tags: ["children"]
      summary: "Return a child, or all keys of a service, to an earlier version"
      description: "Restores the saved files, the stored state and the alarm (docs/reference/versions.md). Requires the right `deploy`. No sleeping key is woken. A running child is stopped, saves, and is started again. The version that is replaced is kept for at least a day. The progress of a service is also its field `restore`. A dry run responds with the plan. If-Match refers to the number of a child’s newest version."
      parameters:
        - {"name": "name", "in": "path", "required": true, "description": "A child, SERVICE/KEY, or an on-demand service", "schema": {"type": "string"}, "example": "room/archive"}
        - {"name": "wait", "in": "query", "description": "Respond once the restore has ended, and a child that was running runs again", "schema": {"type": "string", "enum": ["true", "restored"]}}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"$ref": "#/components/parameters/stable_ms"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/If-Match"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/RestoreRequest"}
            example: {"version": 1}
      responses:
        "200":
          description: "The restore has ended, or this is its plan"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Restore"}}}
        "202":
          description: "The restore has begun"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Restore"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404":
          description: "The name, the release or the version does not exist"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "409":
          description: "The present data cannot be kept, the version is lost, another restore is running, or with `wait` some keys could not be restored"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/logs:
    get:
      operationId: getLogs
      tags: ["children"]
      summary: "Read a child’s output"
      description: "Any server streams the output from the child’s agent, at the client’s pace. With `Accept: text/event-stream`, each line is an event. Each line is complete and comes from one stream. Without `follow`, the response has only the output that existed at the time of the request. With `follow`, it stays open while the child is stopped, continues from the first line of each new epoch on any node, and ends when the child is removed. If the final chunk is missing, the server or the agent has stopped and the response is incomplete; repeat the request."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/since_time"}
        - {"$ref": "#/components/parameters/previous"}
        - name: stream
          in: query
          description: "Which output stream to read"
          schema: {"type": "string", "enum": ["stdout", "stderr", "both"]}
        - name: tail
          in: query
          description: "Start this many lines before the end"
          schema: {"type": "integer", "format": "int64", "minimum": 0}
        - name: follow
          in: query
          description: "Stream new output until the child is removed or, with `epoch`, until that epoch ends"
          schema: {"type": "boolean"}
        - {"name": "node", "in": "query", "description": "Read from this node; not with `follow`. A removed child requires `node` or `epoch`", "schema": {"type": "string", "example": "n1"}}
        - name: epoch
          in: query
          description: "Only this epoch’s output, from the node that ran it; 404 if it is an earlier epoch and that node has no output of it"
          schema: {"type": "integer", "format": "int64", "minimum": 0}
        - name: timestamps
          in: query
          description: "Prefix each line with the time its first byte arrived: `2026-12-21T05:30:00.123Z`"
          schema: {"type": "boolean"}
        - name: until_end
          in: query
          description: "With `follow`: also end once the child has completed or failed"
          schema: {"type": "boolean"}
        - name: X-Brood-Keep-Alive
          in: header
          description: "If set to any value, together with `follow` and either `positions` or `incarnations`: send an empty line every 15 s, so that a proxy keeps the stream open. Server-sent events always get a comment instead"
          schema: {"type": "string"}
        - name: positions
          in: query
          description: "Prefix each line, before any timestamp, with its position: the epoch, a dot, and the millisecond at which the line ended, as in `812.1732304929123`"
          schema: {"type": "boolean"}
        - name: incarnations
          in: query
          description: "Prefix each line, before any position or timestamp, with the process that wrote it: the epoch, a dot, and the incarnation, as in `812.2`"
          schema: {"type": "boolean"}
        - name: from
          in: query
          description: "Resume an interrupted response from this position. Lines at that position may be repeated"
          schema: {"type": "string", "pattern": "^[0-9]+\\.[0-9]+$", "example": "812.1732304929123"}
      responses:
        "200":
          description: "Text"
          content: {"text/plain": {"schema": {"type": "string"}}, "text/event-stream": {"schema": {"type": "string"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child has never run"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "503": {"$ref": "#/components/responses/Unavailable"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/exec:
    get:
      operationId: execCommand
      tags: ["children"]
      summary: "Run a command inside a running child"
      description: "Upgrades the connection to a WebSocket with the subprotocol `v5.channel.k8s.io`. The first byte of each message is its channel, and at most 1 MiB follows. The client sends standard input on channel 0, a terminal size such as `{\"Width\":80,\"Height\":24}` on 4, and the two bytes 255, 0 to end the input. It receives standard output on 1, standard error on 2, and finally a JSON object on 3. Its `status` is `Success` or `Failure`. A failure has an exit code in `details.causes[0].message`, an explanation in `message`, or both. Without that object, the result is unknown. Closing the connection ends the command. The request has an effect, so do not repeat it automatically. A sleeping key is woken first, and stays awake until the command ends."
      x-try-query: "command=true&dry_run=true"
      parameters:
        - {"name": "name", "in": "path", "required": true, "description": "A child, or a service to use one of its replicas", "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/pretty"}
        - name: command
          in: query
          required: true
          description: "The program. Repeat the parameter for each argument, up to 128 words and 7000 bytes of the URL"
          schema: {"type": "array", "items": {"type": "string"}}
        - {"name": "stdin", "in": "query", "description": "The client sends standard input", "schema": {"type": "boolean"}}
        - {"name": "tty", "in": "query", "description": "Give the command a terminal; all output then arrives on channel 1", "schema": {"type": "boolean"}}
        - {"name": "width", "in": "query", "description": "The terminal’s initial number of columns", "schema": {"type": "integer", "format": "int64", "minimum": 1, "maximum": 65535}}
        - {"name": "height", "in": "query", "description": "The terminal’s initial number of rows", "schema": {"type": "integer", "format": "int64", "minimum": 1, "maximum": 65535}}
        - {"name": "term", "in": "query", "description": "The value of `TERM`, with `tty`", "schema": {"type": "string", "maxLength": 64, "example": "xterm"}}
        - {"name": "dry_run", "in": "query", "description": "Only check the request, the rights and the child. This needs no WebSocket", "schema": {"type": "boolean"}}
      responses:
        "101": {"description": "The command is being started"}
        "204": {"description": "The dry run has succeeded"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child has no running process, or its agent has refused the command"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/children/{name}/events:
    get:
      operationId: listChildEvents
      tags: ["children"]
      summary: "List a child’s events, oldest first"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/pretty"}
        - name: after
          in: query
          description: "Only events after this index"
          schema: {"type": "integer", "format": "int64", "minimum": 0}
        - name: limit
          in: query
          description: "Return at most this many of the newest events (default 100)"
          schema: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 1000}
      responses:
        "200":
          description: "Events"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/EventList"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/proxy/routes:
    post:
      operationId: queryProxyRoutes
      tags: ["services"]
      summary: "Find the exposed processes"
      description: "For `brood proxy`. Returns the workloads that the token may `visit`, the present nodes of the workers that the request names, and tickets for the agents. Nothing is written to the log."
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/RouteQuery"}
            example: {"tickets": ["node1"]}
      responses:
        "200":
          description: "What has changed"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Routes"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/applications:
    get:
      operationId: listApplications
      tags: ["applications"]
      summary: "List applications"
      description: "An application consists of the workloads that name it, or of one that names none."
      parameters:
        - {"name": "application", "in": "query", "description": "Only workloads of this application; 404 if there is no such application", "schema": {"type": "string", "example": "shop"}}
        - {"name": "jobs", "in": "query", "description": "Include the jobs that have neither an application nor a schedule", "schema": {"type": "boolean", "default": true}}
        - {"name": "removed", "in": "query", "description": "Include removed applications that a rollback can restore", "schema": {"type": "boolean"}}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "Sorted by name"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/ApplicationList"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/applications/{name}:
    get:
      operationId: getApplication
      tags: ["applications"]
      summary: "Read an application"
      description: "Reports which release and commit each workload runs, which jobs have run, and the settings and counts of the application. The ETag covers only the settings."
      parameters:
        - {"name": "name", "in": "path", "required": true, "description": "The application, or one of its workloads", "schema": {"type": "string"}, "example": "api"}
        - {"name": "workloads_after", "in": "query", "description": "Only workloads whose names follow this one", "schema": {"type": "string"}}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The application"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Application"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
    put:
      operationId: putApplication
      tags: ["applications"]
      summary: "Create an application, or replace its settings"
      description: "The settings are its restart strategy and limits. `default` has those of the workloads that name no application."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "shop"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/If-None-Match"}
      requestBody:
        description: "The readable form of manifest files is accepted too, also as `application/yaml`."
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/ApplicationSettings"}
            example: {"strategy": "one_for_one", "max_children": 10, "max_restarts": 5, "max_seconds": 60, "on_limit": "stop_child"}
      responses:
        "200":
          description: "Updated or unchanged. With `dry_run`: a Step"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Application"}, "x-schema-with": {"dry_run": {"$ref": "#/components/schemas/Step"}}}}
        "201":
          description: "Created"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Application"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409":
          description: "The application is being deleted, or a workload has its name"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
    delete:
      operationId: deleteApplication
      tags: ["apply"]
      summary: "Remove an application"
      description: "The removal is one release. For the cluster's `retention_ms`, a rollback of the application restores the deployed workloads. Their data is kept until it is purged. Its settings and secrets are kept. The application itself is deleted if it has never had a release with workloads and has neither workloads nor secrets now, or with `forget`; the response then lists no workloads."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "api"}
        - {"name": "forget", "in": "query", "description": "Also delete its settings, secrets and releases. This cannot be undone, and needs `force` if it has deployed workloads. It works for any number of workloads", "schema": {"type": "boolean"}}
        - {"$ref": "#/components/parameters/abort_release"}
        - {"$ref": "#/components/parameters/force"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      responses:
        "200":
          description: "With `wait`: all processes are gone. With `dry_run`: what would be removed"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/WorkloadsResponse"}}}
        "202":
          description: "The workloads are removed. Each child is listed until its processes are gone"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/WorkloadsResponse"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/applications/{name}/children:
    post:
      operationId: createChild
      tags: ["applications"]
      summary: "Start a child (start_child)"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "shop"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/wait_for_process"}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"$ref": "#/components/parameters/stable_ms"}
      requestBody:
        description: "The readable form of manifest files is accepted too, also as `application/yaml`."
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/ChildSpec"}
            example: {"command": ["/usr/bin/python3", "-m", "http.server", "${BROOD_PORT_HTTP}"], "ports": {"http": 0}, "env": {"MODE": "prod"}, "groups": ["web"], "restart": "permanent", "name": "shop-web"}
      responses:
        "200":
          description: "With `dry_run`: the plan"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/PlanStep"}}}
        "201":
          description: "Created"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Child"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404":
          description: "The application does not exist"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "409":
          description: "`exists`: the name is taken (see `child`); `limit`: the application has reached max_children; `conflict`: the child cannot start (see the reason)"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "504": {"$ref": "#/components/responses/Timeout"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/applications/{name}/start:
    post:
      operationId: startApplication
      tags: ["applications"]
      summary: "Start the workloads of an application"
      description: "Finished jobs are skipped. A workload waits for those in its `after`."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "api"}
        - {"$ref": "#/components/parameters/stable_ms"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      responses:
        "200":
          description: "The workloads"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/WorkloadsResponse"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}

  /v1/applications/{name}/stop:
    post:
      operationId: stopApplication
      tags: ["applications"]
      summary: "Stop the workloads of an application"
      description: "Finished jobs are skipped. Dependents exit first."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "api"}
        - {"$ref": "#/components/parameters/abort_release"}
        - {"$ref": "#/components/parameters/force"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      responses:
        "200":
          description: "The workloads"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/WorkloadsResponse"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}

  /v1/applications/{name}/restart:
    post:
      operationId: restartApplication
      tags: ["applications"]
      summary: "Restart the workloads of an application"
      description: "One rollout restarts them, dependencies first. Jobs and stopped workloads are skipped."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "api"}
        - {"$ref": "#/components/parameters/abort_release"}
        - {"$ref": "#/components/parameters/force"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      requestBody:
        required: false
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/PaceRequest"}
            example: {"pace": {"max_parallel": 2, "stable_ms": 0}}
      responses:
        "200":
          description: "The workloads"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/WorkloadsResponse"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}

  /v1/applications/{name}/releases:
    get:
      operationId: listReleases
      tags: ["applications"]
      summary: "List the releases of an application"
      description: "A token sees only the releases that include a workload in its scope."
      parameters:
        - {"name": "name", "in": "path", "required": true, "description": "The application, or one of its workloads", "schema": {"type": "string"}, "example": "api"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "Newest first"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/ApplicationReleaseList"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/applications/{name}/releases/{number}:
    get:
      operationId: getRelease
      tags: ["applications"]
      summary: "Read a release"
      description: "Includes the old and new values of its changes. `GET /v1/export` returns its manifest."
      parameters:
        - {"name": "name", "in": "path", "required": true, "description": "The application, or one of its workloads", "schema": {"type": "string"}, "example": "api"}
        - {"name": "number", "in": "path", "required": true, "schema": {"type": "string"}, "example": "1"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The release"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/ApplicationRelease"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/services:
    get:
      operationId: listServices
      tags: ["services"]
      summary: "List services"
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
        - {"name": "application", "in": "query", "description": "Only services of this application; 404 if there is no such application", "schema": {"type": "string", "example": "shop"}}
        - {"$ref": "#/components/parameters/specs"}
      responses:
        "200":
          description: "Sorted by name"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/ServiceList"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/services/{name}:
    get:
      operationId: getService
      tags: ["services"]
      summary: "Get a service"
      description: "A manifest entry with `count` creates a service (docs/guides/services.md). `GET /v1/children?service=NAME` lists its replicas. This path and those below it also serve a workload without `count`. A blocking query also returns when a replica changes."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "api"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-None-Match-on-read"}
      responses:
        "200":
          description: "The service, with all defaults of its spec filled in"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Service"}}}
        "304": {"$ref": "#/components/responses/NotModified"}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
    put:
      operationId: putService
      tags: ["services"]
      summary: "Create or change a service"
      description: "The same as applying a manifest that has only this entry."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "api"}
        - {"name": "adopt", "in": "query", "description": "Take the service over from another application, instead of responding with 409 `conflict`", "schema": {"type": "boolean"}}
        - {"$ref": "#/components/parameters/abort_release"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/If-None-Match"}
        - {"name": "stable_ms", "in": "query", "description": "Overrides update.stable_ms", "schema": {"type": "integer", "format": "int64", "minimum": 0, "maximum": 86400000}}
        - {"$ref": "#/components/parameters/update_max_parallel"}
        - {"$ref": "#/components/parameters/update_deadline_ms"}
        - {"$ref": "#/components/parameters/update_max_failures"}
        - {"$ref": "#/components/parameters/update_on_failure"}
        - {"$ref": "#/components/parameters/update_canary"}
        - {"$ref": "#/components/parameters/force"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      requestBody:
        description: "The readable form of manifest files is accepted too, also as `application/yaml`."
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/ManifestEntry"}
            example: {"command": ["/bin/sleep", "1000"], "count": 2}
      responses:
        "200":
          description: "The action taken"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Plan"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        "412": {"$ref": "#/components/responses/Precondition"}
        "413": {"$ref": "#/components/responses/TooLarge"}
        default: {"$ref": "#/components/responses/Other"}
    patch:
      operationId: updateService
      tags: ["services"]
      summary: "Set or remove secrets of a service"
      description: "Adds variables to the `secrets` of its spec, or removes them. A value is stored in its application, as by updateSecrets, so it also reaches the other workloads that use the secret."
      parameters:
        - {"$ref": "#/components/parameters/force_secrets"}
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "api"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/ServicePatch"}
            example: {"secrets": {"DB_PASSWORD": "correct horse"}}
      responses:
        "200":
          description: "`rollout` is the id of the rollout that performs the change; null if there is nothing to do, and in a dry run"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The service is being removed, some replicas have an earlier release, or another rollout is deploying a workload that uses the secret"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
    delete:
      operationId: deleteService
      tags: ["services"]
      summary: "Remove a service and its replicas"
      description: "For the cluster's `retention_ms`, `POST /v1/applications/{name}/rollback` restores a deployed workload with its secrets. Its states, keys and saved files are kept until they are purged."
      parameters:
        - {"name": "purge", "in": "query", "description": "Also erase its states, keys and saved files, and its specs and secrets in the stored rollouts, even if it was removed earlier. This cannot be undone. `wait` then also waits until the files are erased everywhere", "schema": {"type": "boolean"}}
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "api"}
        - {"$ref": "#/components/parameters/abort_release"}
        - {"$ref": "#/components/parameters/force"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      responses:
        "200":
          description: "With `wait`: it has been removed. With `dry_run`: the plan"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "202":
          description: "The service is removed. Each replica is listed until its processes are gone"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/services/{name}/keys:
    get:
      operationId: listWorkers
      tags: ["services"]
      summary: "List the keys of an on-demand service"
      description: "Includes sleeping keys, and wakes none."
      parameters:
        - {"name": "q", "in": "query", "description": "Only keys that contain this text. The case of ASCII letters is ignored. One request examines at most 200,000 keys, so a page may be short or empty and still have a `next_cursor`", "schema": {"type": "string"}}
        - {"name": "removed", "in": "query", "description": "If the service has been removed, list the keys that are kept", "schema": {"type": "boolean"}}
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "room"}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "Sorted by `name`, not by key"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/WorkerList"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/services/{name}/keys/{key}:
    get:
      operationId: getWorker
      tags: ["services"]
      summary: "Look up a key"
      description: "Neither creates nor wakes the worker."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "room"}
        - {"name": "key", "in": "path", "required": true, "schema": {"type": "string"}, "example": "lobby"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The key"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Worker"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
    put:
      operationId: wakeWorker
      tags: ["services"]
      summary: "Create or wake a worker, and return its address"
      description: "For a service with `count: on_demand`. Waits until the worker is ready, and its agent has counted the request as use. 503 if it cannot start; the next request tries again. 429 if a limit of `on_demand` is reached. Requires the right `call`; `visit` is enough for an exposed service, with `async` and `visitor` and without a body."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "room"}
        - {"name": "key", "in": "path", "required": true, "schema": {"type": "string"}, "example": "lobby"}
        - {"name": "async", "in": "query", "description": "Respond with 202 instead of waiting", "schema": {"type": "boolean"}}
        - {"name": "undo_removal", "in": "query", "description": "Bring back the key that a DELETE has removed, without waking it, and respond with 202. Requires the right `operate`. If the key has been created anew, the action is `update`: its data is replaced by a restore whose id is `X-Brood-Index`", "schema": {"type": "boolean"}}
        - {"name": "visitor", "in": "query", "description": "Set by the proxy. An unknown key gets 404 if `on_demand.auto_create` is false or a parameter is required", "schema": {"type": "boolean"}}
        - {"name": "since", "in": "query", "description": "For a repeated request: the `X-Brood-Index` of the first response. 503 if the worker has failed since then, or fits on no node", "schema": {"type": "integer", "format": "int64", "minimum": 0}}
        - {"name": "undelivered", "in": "query", "description": "Set by a server whose message has woken the worker several times without being read. Raises the warning `child_incident`", "schema": {"type": "boolean"}}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        description: "A new value replaces the key's process, and needs the right `operate`. Choosing an artifact needs `deploy`"
        required: false
        content: {"application/json": {"schema": {"$ref": "#/components/schemas/WorkerPut"}, "example": {"parameters": {}}}}
      responses:
        "200":
          description: "The worker is ready. A dry run returns a Step"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Name"}, "x-schema-with": {"dry_run": {"$ref": "#/components/schemas/Step"}}}}
        "202":
          description: "With `async` or `undo_removal`"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
    delete:
      operationId: deleteWorker
      tags: ["services"]
      summary: "Remove a key"
      description: "A later request for the key creates a new, empty one. For the cluster's `retention_ms`, a PUT with `undo_removal` brings the removed one back; `kept` in the response names that deadline."
      parameters:
        - {"name": "purge", "in": "query", "description": "Erase the key with all its versions, even if it or its service was removed earlier. This cannot be undone. `wait` then also waits until the files are erased everywhere", "schema": {"type": "boolean"}}
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "room"}
        - {"name": "key", "in": "path", "required": true, "schema": {"type": "string"}, "example": "lobby"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The worker is gone, or this was a dry run"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "202":
          description: "The worker is being removed"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/services/{name}/keys/{key}/state:
    get:
      operationId: getWorkerState
      tags: ["services"]
      summary: "Get the stored state of a key"
      description: "Requires the right `operate`. The ETag is the index of the last write. 404 if no state is stored."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "room"}
        - {"name": "key", "in": "path", "required": true, "schema": {"type": "string"}, "example": "lobby"}
        - {"name": "version", "in": "query", "description": "A number from the child’s `files.versions`", "schema": {"type": "integer", "format": "int64", "minimum": 1}}
        - {"$ref": "#/components/parameters/If-None-Match-on-read"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The state"
          content: {"application/json": {"schema": {"description": "Any JSON"}}}
        "304": {"$ref": "#/components/responses/NotModified"}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
    put:
      operationId: putWorkerState
      tags: ["services"]
      summary: "Replace the stored state of a key"
      description: "Restarts a running process without a hand-off. If-Match refers to the ETag of the state. 409 without a channel. An unknown key is created asleep. 429 if a limit of `on_demand` is reached."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "room"}
        - {"name": "key", "in": "path", "required": true, "schema": {"type": "string"}, "example": "lobby"}
        - {"name": "timeout_ms", "in": "query", "description": "How long to wait for the old process to stop. After that, the status is 504, although the state was changed", "schema": {"type": "integer", "format": "int64", "default": 30000, "minimum": 0}}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/If-None-Match"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"description": "Any JSON, at most 64 KiB without white space"}
            example: {"total": 7}
      responses:
        "200":
          description: "The state is stored, and the old process has ended"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        "412": {"$ref": "#/components/responses/Precondition"}
        "413": {"$ref": "#/components/responses/TooLarge"}
        default: {"$ref": "#/components/responses/Other"}
    delete:
      operationId: deleteWorkerState
      tags: ["services"]
      summary: "Delete the stored state of a key"
      description: "Also deletes the alarm, and restarts a running process without a hand-off."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "room"}
        - {"name": "key", "in": "path", "required": true, "schema": {"type": "string"}, "example": "lobby"}
        - {"name": "timeout_ms", "in": "query", "description": "How long to wait for the old process to stop. After that, the status is 504, although the state was changed", "schema": {"type": "integer", "format": "int64", "default": 30000, "minimum": 0}}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The state is deleted, and the old process has ended"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/services/{name}/keys/{key}/messages:
    post:
      operationId: sendWorkerMessage
      tags: ["services"]
      summary: "Send a message to a worker, and start it if necessary"
      description: "Like a message to a name, for a service with `count: on_demand`. 429 if a limit of `on_demand` is reached."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "room"}
        - {"name": "key", "in": "path", "required": true, "schema": {"type": "string"}, "example": "lobby"}
        - {"name": "timeout_ms", "in": "query", "description": "How long to wait for the start, and for space in the socket", "schema": {"type": "integer", "format": "int64", "default": 5000, "minimum": 1, "maximum": 600000}}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"description": "Any JSON, at most 64 KiB"}
            example: {"type": "hello"}
      responses:
        "202":
          description: "Written to the worker’s socket"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/SendResponse"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        "413": {"$ref": "#/components/responses/TooLarge"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/services/{name}/keys/{key}/call:
    post:
      operationId: callWorker
      tags: ["services"]
      summary: "Call a worker, and start it if necessary"
      description: "Like a call to a name, for a service with `count: on_demand`. 429 if a limit of `on_demand` is reached."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "room"}
        - {"name": "key", "in": "path", "required": true, "schema": {"type": "string"}, "example": "lobby"}
        - {"name": "timeout_ms", "in": "query", "description": "How long to wait for the start and the reply", "schema": {"type": "integer", "format": "int64", "default": 5000, "minimum": 1, "maximum": 600000}}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"description": "Any JSON, at most 64 KiB"}
            example: {"type": "hello"}
      responses:
        "200":
          description: "The body of the reply"
          content: {"application/json": {"schema": {"description": "Any JSON"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        "410":
          description: "The call with this Idempotency-Key has already taken effect, but its reply is not available"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "413": {"$ref": "#/components/responses/TooLarge"}
        "422":
          description: "The child has replied with an error, which is in `error`"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/services/{name}/scale:
    post:
      operationId: scaleService
      tags: ["services"]
      summary: "Change the number of replicas"
      description: "Surplus replicas are removed within the availability budget. If a rollout is already changing the service, that rollout carries out the change."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "api"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/ScaleRequest"}
            example: {"count": 2}
      responses:
        "200":
          description: "`rollout` is the id of the rollout that performs the change; null if there is nothing to do, and in a dry run"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "`limit`; or `conflict`: the name of a new replica is taken, or the service has one replica per node"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/names:
    get:
      operationId: listNames
      tags: ["names"]
      summary: "List the locations of all registered names and children, except sleeping workers"
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
      responses:
        "200":
          description: "Sorted by name"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/NameList"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/names/{name}:
    get:
      operationId: lookUpName
      tags: ["names"]
      summary: "Look up a name"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - name: wait
          in: query
          description: "Wait until the child is `running`"
          schema: {"type": "string", "enum": ["running"]}
        - name: timeout_ms
          in: query
          description: "Timeout for `wait` (default 30000, plus the time that the child may take to stop)"
          schema: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 600000}
        - name: stable_ms
          in: query
          description: "With wait=running, if the spec has no `ready`: how long the child must have run (default 0), so that an immediate exit does not count as success"
          schema: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 600000}
        - {"$ref": "#/components/parameters/If-None-Match-on-read"}
      responses:
        "200":
          description: "The name’s location"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Name"}}}
        "304": {"$ref": "#/components/responses/NotModified"}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child cannot reach `running`; see the reason"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "504": {"$ref": "#/components/responses/Timeout"}
        default: {"$ref": "#/components/responses/Other"}
    put:
      operationId: registerName
      tags: ["names"]
      summary: "Register or refresh a name for a program that brood does not run"
      description: "The name expires unless you repeat the PUT within `ttl_ms`. With `If-None-Match: *`, the request only creates. A new leader restarts every name’s `ttl_ms`."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "outside-db"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-Match"}
        - {"$ref": "#/components/parameters/If-None-Match"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/NameSpec"}
            example: {"address": "10.0.0.9", "ports": {"sql": 5432}, "meta": {"team": "a"}, "ttl_ms": 30000}
      responses:
        "200":
          description: "Refreshed, or changed. With `dry_run`: a Step"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Name"}, "x-schema-with": {"dry_run": {"$ref": "#/components/schemas/Step"}}}}
        "201":
          description: "Registered"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Name"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409":
          description: "`exists`: a child has the name; `limit`: 10000 names are already registered"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
    delete:
      operationId: unregisterName
      tags: ["names"]
      summary: "Unregister a name"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "outside-db"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-Match"}
      responses:
        "200":
          description: "With `dry_run`: the plan"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "204":
          description: "The name was unregistered"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The name belongs to a child"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/names/{name}/members:
    get:
      operationId: listNameMembers
      tags: ["names"]
      summary: "List the locations that a name resolves to"
      description: "DNS and templates resolve names this way. A registered name or a child resolves to itself. The exception is a child that is not a replica and is not ready: if its surge replica is ready, the name resolves to the surge replica. A service resolves to the group with the same name, which includes its replicas. A bound child without a node has the address of the node with its data."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
      responses:
        "200":
          description: "Sorted by name. Check `state` and `ready` of each member"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/GroupMembers"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/outcome:
    get:
      operationId: getOutcome
      tags: ["cluster"]
      summary: "Get the outcome of a write"
      description: "Continues a wait on any server (docs/reference/outcomes.md). Specify one of `name`, `rollout`, `node`, `machine` and `server`, or `wait=rebalanced`. Repeat the request while `outcome` is `pending`."
      x-try-query: "name=web"
      parameters:
        - {"name": "name", "in": "query", "description": "A child or service", "schema": {"type": "string"}}
        - {"name": "rollout", "in": "query", "description": "The id of a rollout", "schema": {"type": "string"}}
        - {"name": "node", "in": "query", "description": "A node that is drained", "schema": {"type": "string"}}
        - {"name": "machine", "in": "query", "description": "A machine that is removed", "schema": {"type": "string"}}
        - {"name": "server", "in": "query", "description": "A server that joins", "schema": {"type": "string"}}
        - {"name": "wait", "in": "query", "description": "The goal. Without this parameter, the response is immediate", "schema": {"type": "string", "enum": ["true", "running", "moved", "completed", "stopped", "removed", "erased", "reloaded", "restored", "deployed", "rolled_back", "drained", "rebalanced", "joined"]}}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"$ref": "#/components/parameters/since"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/stable_ms"}
        - {"name": "same_spec", "in": "query", "description": "The outcome is `superseded` if the child has been given another spec after `since`", "schema": {"type": "boolean"}}
        - {"name": "run", "in": "query", "description": "With `completed`: the number of the run", "schema": {"type": "integer", "format": "int64", "minimum": 0}}
        - {"name": "after_epoch", "in": "query", "description": "With `run`: also respond once the run has an attempt with a later epoch", "schema": {"type": "integer", "format": "int64", "minimum": 0}}
      responses:
        "200":
          description: "The verdict"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Verdict"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/names/{name}/check:
    post:
      operationId: checkFence
      tags: ["names"]
      summary: "Check whether a fencing token is current"
      description: "Linearizable: the result was true at some moment after the request arrived."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/FenceCheck"}
            example: {"fence": 53215234}
      responses:
        "200":
          description: "Whether this is the newest fencing token of a child that is allowed to run"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/FenceState"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/names/{name}/messages:
    post:
      operationId: sendMessage
      tags: ["names"]
      summary: "Send a message to a child’s channel"
      description: "The child must have `channel: true`. It reads {\"type\":\"message\",\"body\":…} as a line from BROOD_CHANNEL_FD. Messages are delivered at most once, in the order in which they reach the agent. They are not stored and bypass the Raft log, and Idempotency-Key has no effect. 202 means that the agent has written the whole line to the child’s socket, not that the child has read it."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - name: timeout_ms
          in: query
          description: "How long to wait for the child, and for space in its socket"
          schema: {"type": "integer", "format": "int64", "default": 5000, "minimum": 1, "maximum": 600000}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"description": "Any JSON, at most 64 KiB"}
            example: {"type": "hello"}
      responses:
        "202":
          description: "Written to the child’s socket"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/SendResponse"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child’s spec has no channel, the child has closed it, or the child is stopped, completed or failed"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "413": {"$ref": "#/components/responses/TooLarge"}
        "429":
          description: "Too many messages are already pending for the child"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "503":
          description: "The child did not become ready and reachable within the timeout; nothing was delivered"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "504":
          description: "timeout: the child is not reading; unknown_outcome: its process exited during the request"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/names/{name}/call:
    post:
      operationId: callChild
      tags: ["names"]
      summary: "Call a child and wait for its reply"
      description: "Sends a message with an id, which the child repeats in {\"type\":\"reply\",\"id\":…,\"body\":…}. The response is the reply’s body, exactly as the child wrote it."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "web"}
        - name: timeout_ms
          in: query
          description: "How long to wait for the child and its reply"
          schema: {"type": "integer", "format": "int64", "default": 5000, "minimum": 1, "maximum": 600000}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"description": "Any JSON, at most 64 KiB"}
            example: {"type": "hello"}
      responses:
        "200":
          description: "The reply’s body: any JSON"
          content: {"application/json": {"schema": {"description": "The child’s reply"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The child’s spec has no channel, the child has closed it, or the child is stopped, completed or failed"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "410":
          description: "The call with this Idempotency-Key has already taken effect, but its reply is not available"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "413": {"$ref": "#/components/responses/TooLarge"}
        "422":
          description: "The child has replied with an error, which is in `error`"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "429":
          description: "Too many messages are already pending for the child"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "503":
          description: "The child did not become ready and reachable within the timeout; nothing was delivered"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "504":
          description: "timeout: the child did not reply in time, but may still act on the call; unknown_outcome: its process exited during the request"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/workloads:
    post:
      operationId: actOnWorkloads
      tags: ["services"]
      summary: "Start, stop, restart, reload, signal or remove any set of workloads"
      description: "The request is accepted or rejected as a whole, makes at most one rollout, and follows the dependencies (docs/reference/stopping.md). It needs the right `operate` for each workload, or `deploy` to remove it. A removal makes one release in each application that it changes."
      parameters:
        - {"$ref": "#/components/parameters/abort_release"}
        - {"$ref": "#/components/parameters/force"}
        - {"$ref": "#/components/parameters/stable_ms"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/WorkloadsRequest"}
            example: {"verb": "restart", "names": ["api"], "pace": {"stable_ms": 0}}
      responses:
        "200":
          description: "The workloads"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/WorkloadsResponse"}}}
        "202":
          description: "The workloads are removed. Each child is listed until its processes are gone"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/WorkloadsResponse"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}

  /v1/apply:
    post:
      operationId: applyManifest
      tags: ["apply"]
      summary: "Apply one or more manifests as one release"
      description: "The body is a Manifest, or several in the form Manifests. It is accepted or rejected as a whole, and creates one rollout (docs/reference/rollouts.md). An entry with `count` is a service, whose replicas are NAME-0, NAME-1 and so on; a lower count removes replicas even without `prune`. The `application` is created if it does not exist. Its settings from an earlier manifest are reset if this one omits them. `prune` removes the workloads of the application that the manifest omits, except temporary ones. A child of another application is rejected with 409 `conflict`, unless `adopt` is true. `dry_run` only returns the plan. A request with a repeated Idempotency-Key also only returns a plan, which lists the remaining work. A token without the right `deploy` can use `dry_run` for the objects that it may read; the values of secrets are then not compared (docs/guides/tokens.md)."
      parameters:
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"name": "if_plan", "in": "query", "description": "The plan_id of a dry run: reject the request if the manifest differs from that of the dry run, or if a service or child of its plan has changed since", "schema": {"type": "string", "pattern": "^[0-9a-f]{16}$"}}
        - {"name": "pending_blobs", "in": "query", "description": "Only with `dry_run`: checksums, separated by commas, of blobs that count as pushed. A client can thus check a release before it uploads anything", "schema": {"type": "string", "pattern": "^([0-9a-f]{64}(,[0-9a-f]{64})*)?$"}}
        - {"name": "stable_ms", "in": "query", "description": "Overrides update.stable_ms", "schema": {"type": "integer", "format": "int64", "minimum": 0, "maximum": 86400000}}
        - {"$ref": "#/components/parameters/update_max_parallel"}
        - {"$ref": "#/components/parameters/update_deadline_ms"}
        - {"$ref": "#/components/parameters/update_max_failures"}
        - {"$ref": "#/components/parameters/update_on_failure"}
        - {"$ref": "#/components/parameters/update_canary"}
        - {"$ref": "#/components/parameters/force"}
        - name: if_index
          in: query
          description: "Reject the request if specs have changed after this index"
          schema: {"type": "integer", "format": "int64", "minimum": 0}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      requestBody:
        description: "The readable form of manifest files is accepted too, also as `application/yaml`."
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/Manifest"}
            x-alternative-schema: {"$ref": "#/components/schemas/Manifests"}
            example: {"application": "shop", "strategy": "one_for_one", "prune": false, "children": [{"command": ["/usr/bin/python3", "-m", "http.server", "${BROOD_PORT_HTTP}"], "ports": {"http": 0}, "env": {"MODE": "prod"}, "groups": ["web"], "restart": "permanent", "name": "front", "count": 2}]}
      responses:
        "200":
          description: "The action taken for each service and child"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Plan"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404":
          description: "A child names an application that does not exist"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "409":
          description: "`limit` or `conflict`"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        "413": {"$ref": "#/components/responses/TooLarge"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/export:
    get:
      operationId: exportManifests
      tags: ["apply"]
      summary: "Export workloads as manifests"
      description: "Returns a body for `POST /v1/apply`, with all applications and workloads that the caller may read. Fields with default values are omitted, and secrets appear as placeholders. A workload that is stopped, paused or finished has an `initial_state`; a failed job counts as stopped."
      parameters:
        - {"name": "application", "in": "query", "description": "Only this application", "schema": {"type": "string"}}
        - {"name": "name", "in": "query", "description": "Only this workload, without the settings of its application", "schema": {"type": "string"}}
        - {"name": "release", "in": "query", "description": "With `name`, which may then be an application: its content in this release", "schema": {"type": "integer", "format": "int64", "minimum": 1}}
        - {"name": "format", "in": "query", "description": "With `yaml`, the response is a file as `brood export` writes it, with units and one document for each manifest", "schema": {"type": "string", "enum": ["json", "yaml"]}}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The manifests"
          content: {"application/json": {"schema": {"type": "object", "required": ["manifests"], "properties": {"manifests": {"type": "array", "items": {"type": "object", "additionalProperties": true}}}}}, "application/yaml": {"schema": {"type": "string"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/rollouts:
    get:
      operationId: listRollouts
      tags: ["apply"]
      summary: "List rollouts"
      description: "`children` and `log_tail` are empty in a list."
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/about"}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
        - {"name": "application", "in": "query", "description": "Only rollouts of this application", "schema": {"type": "string"}}
        - {"name": "state", "in": "query", "description": "Only rollouts in this state", "schema": {"type": "string", "enum": ["running", "paused", "succeeded", "failed", "rolled_back", "aborted"]}}
      responses:
        "200":
          description: "Newest first"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/RolloutList"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/rollouts/{id}:
    get:
      operationId: getRollout
      tags: ["apply"]
      summary: "Get a rollout"
      description: "To follow a rollout, repeat the request with `index` while `outcome` is `pending`."
      parameters:
        - {"name": "id", "in": "path", "required": true, "schema": {"type": "string"}, "example": "shop@9"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The rollout"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Rollout"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/rollouts/{id}/pause:
    post:
      operationId: pauseRollout
      tags: ["apply"]
      summary: "Pause a rollout"
      description: "No further child is changed, and the deadline is suspended."
      parameters:
        - {"name": "id", "in": "path", "required": true, "description": "A rollout, or an application or workload, which means its release in progress.", "schema": {"type": "string"}, "example": "shop@9"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
      responses:
        "200":
          description: "The rollout to follow"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Rollout"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/rollouts/{id}/resume:
    post:
      operationId: resumeRollout
      tags: ["apply"]
      summary: "Resume a paused rollout"
      description: "Children that have failed are retried. A rollout that awaits promotion cannot be resumed."
      parameters:
        - {"name": "id", "in": "path", "required": true, "description": "A rollout, or an application or workload, which means its release in progress.", "schema": {"type": "string"}, "example": "shop@9"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      responses:
        "200":
          description: "The rollout to follow"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Rollout"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/rollouts/{id}/abort:
    post:
      operationId: abortRollout
      tags: ["apply"]
      summary: "Abort a rollout"
      description: "Every child keeps the spec that it has now."
      parameters:
        - {"name": "id", "in": "path", "required": true, "description": "A rollout, or an application or workload, which means its release in progress.", "schema": {"type": "string"}, "example": "shop@9"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
      responses:
        "200":
          description: "The rollout to follow"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Rollout"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/rollouts/{id}/promote:
    post:
      operationId: promoteRollout
      tags: ["apply"]
      summary: "Promote the canaries of a rollout"
      description: "The remaining replicas get the new release."
      parameters:
        - {"name": "id", "in": "path", "required": true, "description": "A rollout, or an application or workload, which means its release in progress.", "schema": {"type": "string"}, "example": "shop@9"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      responses:
        "200":
          description: "The rollout to follow"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Rollout"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/rollouts/{id}/rollback:
    post:
      operationId: rollbackRollout
      tags: ["apply"]
      summary: "Roll back a rollout"
      description: "A new release undoes the rollout in every application that it changed. A rollout that has ended is rejected if one of them has had another release since."
      parameters:
        - {"name": "id", "in": "path", "required": true, "schema": {"type": "string"}, "example": "shop@9"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"name": "if_plan", "in": "query", "description": "The plan_id of a dry run: reject the request if the plan has changed since", "schema": {"type": "string", "pattern": "^[0-9a-f]{16}$"}}
      requestBody:
        required: false
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/PaceRequest"}
            example: {"pace": {"max_parallel": 2, "stable_ms": 0}}
      responses:
        "200":
          description: "The targets, the plan and the rollout to follow"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/RollbackPlan"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "A later release has changed the same service or child, or the rollout only created services or children, or only ran jobs"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/applications/{name}/rollback:
    post:
      operationId: rollbackApplication
      tags: ["apply"]
      summary: "Return an application to an earlier release"
      description: "`name` is the application or one of its workloads. Makes a new release with the content, commit and message of the target. During a release, a request without `to` reverses that rollout. Values of secrets, scaled counts and one-off jobs are kept."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "api"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"name": "if_plan", "in": "query", "description": "The plan_id of a dry run: reject the request if the plan has changed since", "schema": {"type": "string", "pattern": "^[0-9a-f]{16}$"}}
      requestBody:
        required: false
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/RollbackRequest"}
            example: {"pace": {"max_parallel": 2, "stable_ms": 0}}
      responses:
        "200":
          description: "The targets, the plan and the rollout to follow"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/RollbackPlan"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "No earlier release worked, the latest release has already been rolled back, or the plan would not change the named workload"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/blobs:
    get:
      operationId: listBlobs
      tags: ["blobs"]
      summary: "List the files that were pushed"
      description: "A blocking query ends when a blob is pushed or removed, not when `used` changes."
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
      responses:
        "200":
          description: "Sorted by checksum"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/BlobList"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/blobs/{sha256}:
    get:
      operationId: getBlob
      tags: ["blobs"]
      summary: "Get the record of a blob"
      parameters:
        - {"name": "sha256", "in": "path", "required": true, "schema": {"type": "string", "pattern": "^[0-9a-f]{64}$"}, "example": "bfdeaeb08cffb6a36438bcd12dda25417e3cdd36f1e7e482a2849d539225288b"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-None-Match-on-read"}
      responses:
        "200":
          description: "The blob"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/BlobRecord"}}}
        "304": {"$ref": "#/components/responses/NotModified"}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
    put:
      operationId: pushBlob
      tags: ["blobs"]
      summary: "Store a file in the cluster"
      description: "The body is the file, of 1 byte to 4 GiB, with any content type. It is acknowledged once a majority of the servers, or the bucket, has stored it. Without a body, the request renews a blob that the cluster already has, or returns 404. Safe to repeat."
      parameters:
        - {"name": "sha256", "in": "path", "required": true, "schema": {"type": "string", "pattern": "^[0-9a-f]{64}$"}, "example": "bfdeaeb08cffb6a36438bcd12dda25417e3cdd36f1e7e482a2849d539225288b"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        content: {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}, "example": "#!/bin/sh\necho hello\n"}}
      responses:
        "200":
          description: "The cluster already had the file. With `dry_run`: a Step"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/BlobRecord"}, "x-schema-with": {"dry_run": {"$ref": "#/components/schemas/Step"}}}}
        "201":
          description: "Stored"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/BlobRecord"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404":
          description: "The request has no body, and the cluster does not have the file"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "409":
          description: "The leader’s disk or --blob-store-size has no room for the file (`limit`)"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "413":
          description: "Larger than 4 GiB"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "429":
          description: "Too many transfers are in progress"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "503": {"$ref": "#/components/responses/Unavailable"}
        default: {"$ref": "#/components/responses/Other"}
    delete:
      operationId: deleteBlob
      tags: ["blobs"]
      summary: "Remove a blob that is not used"
      parameters:
        - {"name": "sha256", "in": "path", "required": true, "schema": {"type": "string", "pattern": "^[0-9a-f]{64}$"}, "example": "bfdeaeb08cffb6a36438bcd12dda25417e3cdd36f1e7e482a2849d539225288b"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-Match"}
      responses:
        "200":
          description: "With `dry_run`: the plan"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "204":
          description: "Removed"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "A retained release uses the blob"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/blobs/{sha256}/content:
    get:
      operationId: getBlobContent
      tags: ["blobs"]
      summary: "Download a blob"
      parameters:
        - {"name": "sha256", "in": "path", "required": true, "schema": {"type": "string", "pattern": "^[0-9a-f]{64}$"}, "example": "bfdeaeb08cffb6a36438bcd12dda25417e3cdd36f1e7e482a2849d539225288b"}
        - {"name": "Range", "in": "header", "description": "bytes=N- resumes a download; other ranges are ignored", "schema": {"type": "string"}}
      responses:
        "200":
          description: "The file"
          content: {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}
        "206":
          description: "The requested range of the file"
          content: {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "429":
          description: "Too many transfers are in progress"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/objects:
    get:
      operationId: checkObjects
      tags: ["blobs"]
      summary: "Check that this server has all objects"
      description: "Sent by the leader before a server is removed, and while the store is changed. The status is 409 if this server is still copying."
      parameters:
        - {"name": "min_index", "in": "query", "description": "The index whose versions it must have", "schema": {"type": "integer", "format": "int64", "minimum": 0, "maximum": 137438953472}}
      responses:
        "204":
          description: "It has them"
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/objects/{object}:
    get:
      operationId: getObject
      tags: ["blobs"]
      summary: "Download an object, encrypted"
      description: "For backups. The object is verified, and is fetched from another server or the bucket if necessary. If every copy is damaged, the status is 410."
      parameters:
        - {"name": "object", "in": "path", "required": true, "schema": {"type": "string"}, "example": "notes.0000000011.0000000001200000"}
        - {"name": "local", "in": "query", "description": "Send this server’s own file as it is", "allowEmptyValue": true, "schema": {"type": "boolean"}}
      responses:
        "200":
          description: "The object"
          content: {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
    put:
      operationId: putObject
      tags: ["blobs"]
      summary: "Store an encrypted object on this server"
      description: "Sent by the leader during a save, a push or a merge."
      parameters:
        - {"name": "object", "in": "path", "required": true, "schema": {"type": "string"}, "example": "notes.0000000011.0000000001200000"}
        - {"name": "merge", "in": "query", "description": "The object replaces others. It may use more of a nearly full disk, but nothing gives way to it", "allowEmptyValue": true, "schema": {"type": "boolean"}}
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {"type": "string", "format": "binary"}
            example: "an object"
      responses:
        "204":
          description: "The object is on this server’s disk"
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/logs:
    get:
      operationId: getMergedLogs
      tags: ["children"]
      summary: "Read the merged output of any name"
      description: "Like the output of a child, but for all children of a service, application, node or rollout, with `NAME | ` before each line. The lines are ordered by the clocks of their nodes. With `follow`, they are sent as they arrive, and later children are included. A line reports each child whose node cannot be reached; without `follow`, the final chunk is then missing. More than 256 children are refused with `limit`. For a rollout, only the processes that its forward steps started are included, even if their children have been removed."
      x-try-query: "about=api"
      parameters:
        - {"name": "about", "in": "query", "required": true, "description": "NAME or KIND/NAME", "schema": {"type": "string", "example": "api"}}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/since_time"}
        - {"$ref": "#/components/parameters/previous"}
        - {"name": "stream", "in": "query", "description": "Which output stream to read", "schema": {"type": "string", "enum": ["stdout", "stderr", "both"]}}
        - {"name": "tail", "in": "query", "description": "Start this many lines before the end of each replica’s output", "schema": {"type": "integer", "format": "int64", "minimum": 0}}
        - {"name": "follow", "in": "query", "description": "Stream new output", "schema": {"type": "boolean"}}
        - {"name": "until_end", "in": "query", "description": "With `follow`: also end once every replica has completed or failed", "schema": {"type": "boolean"}}
        - {"name": "timestamps", "in": "query", "description": "Put the time at which a line’s first byte arrived after the name", "schema": {"type": "boolean"}}
        - {"name": "positions", "in": "query", "description": "Prefix each line with its position, as in `web-0:812.1732304929123`", "schema": {"type": "boolean"}}
        - {"name": "from", "in": "query", "description": "Resume an interrupted response: the last position of each replica, separated by commas. Lines at these positions may be repeated", "schema": {"type": "string"}}
        - {"name": "X-Brood-Keep-Alive", "in": "header", "description": "If set to any value: send an empty line every 15 s, so that a proxy keeps the stream open", "schema": {"type": "string"}}
      responses:
        "200":
          description: "Text"
          content: {"text/plain": {"schema": {"type": "string"}}, "text/event-stream": {"schema": {"type": "string"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/resolve:
    get:
      operationId: resolveName
      tags: ["cluster"]
      summary: "Find out what a name means"
      description: "A name means the service, child, rollout, application or node that has it; 409 if several do. `KIND/NAME`, such as `node/db`, selects one kind."
      x-try-query: "about=api"
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"name": "about", "in": "query", "required": true, "description": "NAME or KIND/NAME", "schema": {"type": "string", "example": "api"}}
      responses:
        "200":
          description: "Its kind"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Selection"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/usage:
    get:
      operationId: getUsage
      tags: ["nodes"]
      summary: "Get the resource usage of nodes and children"
      description: "The server that receives the request queries the agents, which take a sample every 5 seconds. A value that is not known is null. Children outside the token’s scope are left out. With `name` or `service`, only the nodes of those children are listed. See docs/guides/monitoring.md."
      parameters:
        - {"name": "node", "in": "query", "description": "Only this node", "schema": {"type": "string", "example": "n1"}}
        - {"name": "name", "in": "query", "description": "Only this child", "schema": {"type": "string", "example": "web"}}
        - {"name": "service", "in": "query", "description": "Only the replicas of this service", "schema": {"type": "string", "example": "api"}}
        - {"name": "history", "in": "query", "description": "Add the last 60 samples", "schema": {"type": "boolean"}}
        - {"name": "timeout_ms", "in": "query", "description": "How long to wait for the agents", "schema": {"type": "integer", "format": "int64", "minimum": 1, "maximum": 10000, "default": 500}}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/about"}
      responses:
        "200":
          description: "The usage, even if some agents have not responded"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Usage"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "429":
          description: "The client has too many requests to agents in progress"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/traffic:
    get:
      operationId: getTraffic
      tags: ["services"]
      summary: "Count the requests through the proxies in the last hour"
      description: "The proxies report their counts to the leader every two seconds. It keeps them only in memory, so the history begins again after an election, and covers at most 4,096 workloads. With `?stale`, a follower returns zeros. Workloads outside the token’s scope are left out."
      parameters:
        - {"$ref": "#/components/parameters/about"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The counts"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Traffic"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/nodes:
    get:
      operationId: listNodes
      tags: ["nodes"]
      summary: "List nodes"
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
      responses:
        "200":
          description: "Sorted by name"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/NodeList"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/nodes/{name}:
    get:
      operationId: getNode
      tags: ["nodes"]
      summary: "Get a node"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-None-Match-on-read"}
      responses:
        "200":
          description: "The node"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Node"}}}
        "304": {"$ref": "#/components/responses/NotModified"}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
    patch:
      operationId: updateNode
      tags: ["nodes"]
      summary: "Change a node’s labels, its weight or its eligibility for new children"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-Match"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/NodePatch"}
            example: {"labels": {"zone": "b"}, "eligible": true}
      responses:
        "200":
          description: "The node"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Node"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
    delete:
      operationId: deleteNode
      tags: ["nodes"]
      summary: "Remove a node that has left or is lost"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"name": "abandon_data", "in": "query", "description": "Remove it even if it has the only copy of a child's files", "allowEmptyValue": true, "schema": {"type": "boolean"}}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/If-Match"}
      responses:
        "200":
          description: "Removed"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/NodeRemoval"}, "example": {"data_left_behind": "data stays on n1: db"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The node has not left and is not lost, or has the only copy of a child's files"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "412": {"$ref": "#/components/responses/Precondition"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/nodes/{name}/cordon:
    post:
      operationId: cordonNode
      tags: ["nodes"]
      summary: "Place no new children on a node; what runs there keeps running"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
      responses:
        "200":
          description: "The node"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Node"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/nodes/{name}/uncordon:
    post:
      operationId: uncordonNode
      tags: ["nodes"]
      summary: "Let a cordoned, drained or avoided node receive children again"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
      responses:
        "200":
          description: "The node"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Node"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/nodes/{name}/drain:
    post:
      operationId: drainNode
      tags: ["nodes"]
      summary: "Move a node’s children away"
      description: "The replicas of a service move only as fast as its availability budget allows; those that have to wait keep running, with `move_waits` set. `force` and `deadline_ms` override the budget, and the node then gets a `budget_overridden` event. Without them, a child that fits on no other node keeps running too. A running job is left to finish; if `force` or the deadline stops it, the node gets a `job_interrupted` event. The replicas of per-node services are removed when all other children have left. The node’s state is `drained` once it is empty."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      requestBody:
        required: false
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/DrainRequest"}
            example: {"deadline_ms": 60000}
      responses:
        "200":
          description: "The node; with `dry_run`, the plan"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Node"}, "x-schema-with": {"dry_run": {"$ref": "#/components/schemas/DrainPlan"}}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/nodes/{name}/confirm-dead:
    post:
      operationId: confirmNodeDead
      tags: ["nodes"]
      summary: "Confirm that no process is running on a node any more"
      description: "The node’s children, including those with the policy `hold`, start elsewhere immediately. If you are wrong, a name may run twice. The `confirmed_dead` event and the node’s reason record who confirmed it and why. The request is refused (409) while the node renews its lease, even if it is `silent` because its agent hangs."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
      requestBody:
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/ConfirmDeadRequest"}
            example: {"by": "alice", "reason": "its power is cut"}
      responses:
        "200":
          description: "The node"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Node"}}}
        "204":
          description: "The node is a witness that a recovered cluster was waiting for, and the cluster has no record of the node"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/tokens/bootstrap:
    post:
      operationId: bootstrapToken
      tags: ["tokens"]
      summary: "Create the first admin token"
      description: "Works once, from the server’s own machine or with a client certificate."
      security: []
      parameters:
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
      requestBody:
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/TokenHash"}
            example: {}
      responses:
        "201":
          description: "Created. The secret is never shown again"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Token"}}}
        "204":
          description: "With `dry_run`: it would be created"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/tokens/recover:
    post:
      operationId: recoverToken
      tags: ["tokens"]
      summary: "Create an admin token as a server"
      description: "Used by `brood server recover-token`. Needs a server’s certificate, or the token in its data directory."
      parameters:
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
      requestBody:
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/TokenHash"}
            example: {}
      responses:
        "201":
          description: "Created. The secret is never shown again"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Token"}}}
        "204":
          description: "With `dry_run`: it would be created"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/tokens/self:
    get:
      operationId: getOwnToken
      tags: ["tokens"]
      summary: "Show the caller’s token"
      description: "A server that does not require tokens shows a request without a token as `anonymous`, with the right `admin` in the scope `all`."
      parameters:
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The token, and `enforced`"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Token"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/certificates/metrics:
    post:
      operationId: issueMetricsCertificate
      tags: ["tokens"]
      summary: "Issue the client certificate for the agents' metrics"
      description: "The key must be ECDSA P-256. The certificate has the cluster's lifetime, but expires no later than the caller's token. The status is 409 if the cluster has no CA of its own."
      parameters:
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content: {"application/json": {"schema": {"$ref": "#/components/schemas/CertificateRequest"}, "example": {"csr": "-----BEGIN CERTIFICATE REQUEST-----\nMIHNMHQCAQAwEjEQMA4GA1UEAwwHZXhhbXBsZTBZMBMGByqGSM49AgEGCCqGSM49\nAwEHA0IABDv53+crlU7+siG7esfupBDwp+DzuHYcP6EIn7okycT1O7CwvPWP+HbS\nVWpD1ruBg9SP2MWW27S3AJmJXwRU/t6gADAKBggqhkjOPQQDAgNJADBGAiEAjWUW\nYKJCM1b5Kw8dIdarApftHRzMkenppzBpe1pyh64CIQCMGgzSm7h1kg3JnWEaJcoq\n+J2EA8ZPr04L5xZH9gwIWQ==\n-----END CERTIFICATE REQUEST-----\n"}}}
      responses:
        "200":
          description: "The new certificate"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/IssuedCertificate"}}}
        "204": {"description": "The dry run has succeeded"}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/tokens:
    get:
      operationId: listTokens
      tags: ["tokens"]
      summary: "List tokens"
      description: "Returns the tokens that the caller may manage, including expired ones. If the caller’s token has an expiry time, tokens that outlive it are omitted. Revoked nodes are listed too."
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
      responses:
        "200":
          description: "Sorted by id"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/TokenList"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
    post:
      operationId: createToken
      tags: ["tokens"]
      summary: "Create a token"
      description: "Only the hash of its secret is stored. To repeat this request under one Idempotency-Key, generate the secret yourself and send its `sha256`; otherwise the repeated request returns 409."
      parameters:
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/TokenRequest"}
            example: {"name": "ci", "ttl_ms": 7776000000, "rules": [{"right": "deploy", "scope": "application:shop", "users": ["www-data"]}]}
      responses:
        "201":
          description: "Created. The secret is never shown again"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Token"}}}
        "204":
          description: "With `dry_run`: it would be created"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/tokens/{id}:
    get:
      operationId: getToken
      tags: ["tokens"]
      summary: "Show a token"
      description: "The secret is not included."
      parameters:
        - {"name": "id", "in": "path", "required": true, "schema": {"type": "string"}, "example": "t-17"}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The token"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Token"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
    delete:
      operationId: revokeToken
      tags: ["tokens"]
      summary: "Revoke a token"
      description: "The token’s blocking queries end with 401, and its streams are closed."
      parameters:
        - {"name": "id", "in": "path", "required": true, "schema": {"type": "string"}, "example": "t-17"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "204":
          description: "Revoked"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/session:
    post:
      operationId: createSession
      tags: ["tokens"]
      summary: "Sign a browser in"
      description: "Sets a cookie for 12 hours, which holds the caller’s token in encrypted form. A request with both that cookie and `Authorization: Session KEY` counts as one with the token. The status is 409 unless the caller has sent a user’s token itself."
      responses:
        "201":
          description: "Signed in"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/BrowserSession"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
    delete:
      operationId: deleteSession
      tags: ["tokens"]
      summary: "Sign a browser out"
      description: "Tells the browser to delete the cookie of the caller’s session, if any. The token stays valid."
      responses:
        "204":
          description: "Signed out"
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/join:
    post:
      operationId: joinCluster
      tags: ["agents"]
      summary: "Obtain the certificates of a new machine"
      description: "`brood join` sends this request. Authenticate with the secret of a join token, which follows its fourth dot. The request can be repeated with the same key. It returns 409 if another machine is using the name, or if the key was revoked. A machine that has data of a cluster names it in X-Brood-Cluster, as an agent does."
      parameters:
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/JoinRequest"}
            example: {"name": "n4", "certificate_request": "-----BEGIN CERTIFICATE REQUEST-----\nMIHGMG8CAQAwDTELMAkGA1UEAwwCbjQwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNC\nAAQ7RtArtEgjnehI5hgIN4uw938u4r8gs29Xw8alO8LGZDXW4LNftLtqpe2X+I1d\nbzHrqiFDUL+OBBiNGzjBGZMuoAAwCgYIKoZIzj0EAwIDRwAwRAIgKPrse3xRCYXN\nLJcZ26ienpKlJ4pgNd1vDoAU34qB6hMCIGqM2d0HkEle9nKXmnT10bofPL6Ue2nO\niiZyOyEyAVXY\n-----END CERTIFICATE REQUEST-----\n"}
      responses:
        "200":
          description: "The machine’s credentials"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/JoinResponse"}}}
        "204":
          description: "With `dry_run`: the machine could join"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/nodes/{name}/data:
    get:
      operationId: listNodeData
      tags: ["nodes"]
      summary: "List the data and output that children keep on a node"
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "What the node’s agent has found"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/NodeData"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The node has no running agent, or that cannot read its directory"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/nodes/{name}/data/{child}:
    delete:
      operationId: deleteNodeData
      tags: ["nodes"]
      summary: "Delete the data directory, output and binding that a child has left on a node"
      description: "State directories are not deleted. A deletion that takes more than 12 seconds gets 504, and continues; repeat the request afterwards. A dry run does not ask the agent."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"name": "child", "in": "path", "required": true, "schema": {"type": "string"}, "example": "preview"}
        - {"name": "force", "in": "query", "description": "Drop the binding even if the node is gone or the child had state directories", "schema": {"type": "boolean"}}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "With `dry_run`"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "204":
          description: "Deleted"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "The files are in use or cannot be deleted, or `force` is required"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/nodes/{name}/revoke:
    post:
      operationId: revokeNode
      tags: ["nodes"]
      summary: "Revoke a node’s credentials"
      description: "Revokes all certificates issued for the node so far. Its lease then expires."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"name": "force", "in": "query", "description": "Revoke even if no node has this name", "allowEmptyValue": true, "schema": {"type": "boolean"}}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
      responses:
        "204":
          description: "Revoked"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/rebalance:
    post:
      operationId: rebalance
      tags: ["nodes"]
      summary: "Move children until the nodes are balanced"
      description: "Moves a few children at a time, never two from the same node. Constraints and preferences take priority over the strategy’s goal. `spread`: the replicas of a service are spread over zones and nodes, and beyond that no node has clearly more than another, relative to its weight. `ring`: each child is on the node that its name hashes to. `binpack`: use as few nodes as possible. Children that are temporary, have the policy `hold` or are not running do not move, nor do the replicas of per-node services. A child with `same_node_as` moves with its target. No child moves to a node that lacks the memory. Other replicas move within their availability budget. `dry_run` only lists the moves. A new leader continues the rebalance. The `rebalance_done` event and `rebalancing` in `GET /v1/cluster` show when it has finished."
      parameters:
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
      responses:
        "200":
          description: "With `dry_run` or `wait`: the planned moves. `wait` adds the outcome"
          content: {"application/json": {"schema": {"allOf": [{"$ref": "#/components/schemas/RebalancePlan"}, {"type": "object", "properties": {"outcome": {"$ref": "#/components/schemas/Outcome"}, "detail": {"type": "string"}}}]}}}
        "202":
          description: "Started. The response lists the moves currently expected"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/RebalancePlan"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/cluster:
    patch:
      operationId: updateCluster
      tags: ["cluster"]
      summary: "Change a setting"
      parameters:
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/ClusterPatch"}
            example: {"rebalance": "on_request"}
      responses:
        "200":
          description: "The cluster"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Cluster"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
    get:
      operationId: getCluster
      tags: ["cluster"]
      summary: "Get the leader, the servers and the settings"
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The cluster"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Cluster"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/cluster/trace:
    get:
      operationId: getTrace
      tags: ["cluster"]
      summary: "Get this server’s recent state transitions"
      description: "Covers the server’s Raft role, the nodes’ leases and the children’s states. The last 256 lines of each are kept in memory. The request is never forwarded, and works without a leader. The text is human-readable, and may change between releases."
      responses:
        "200":
          description: "One line per transition: seconds since 1970, topic (`server`, `lease` or `child`), text"
          content: {"text/plain": {"schema": {"type": "string"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/cluster/self:
    get:
      operationId: getOwnServer
      tags: ["cluster"]
      summary: "Get this server’s identity and its cluster’s initial members"
      parameters:
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "Used by other servers that are bootstrapping, are joining, or do not know their cluster’s id yet"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Self"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "503": {"$ref": "#/components/responses/Unavailable"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/cluster/era:
    get:
      operationId: getEra
      tags: ["cluster"]
      summary: "Get the era that this server belongs to"
      security: []
      description: "A server sends this request to the other members when it has no Raft contact with one of them."
      parameters:
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The cluster and the era"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/StoredServerEra"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        default: {"$ref": "#/components/responses/Other"}
    put:
      operationId: announceEra
      tags: ["cluster"]
      summary: "Announce an era to this server"
      description: "Servers send this request after a recovery. A server of an earlier era exits, and does not start again. Returns 409 `conflict` if the server belongs to another cluster."
      parameters:
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content: {"application/json": {"schema": {"$ref": "#/components/schemas/ServerEra"}, "example": {"cluster_id": "ff9f6c0cd238d148e114705222d19b4a", "era_id": 0}}}
      responses:
        "204":
          description: "Received"
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/machines:
    get:
      operationId: listMachines
      tags: ["cluster"]
      summary: "List machines"
      description: "Returns every server and node, machines that have joined without registering, and former servers whose keys have not been replaced."
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/limit"}
        - {"$ref": "#/components/parameters/cursor"}
      responses:
        "200":
          description: "Sorted by name"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/ClusterMachineList"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/machines/{name}:
    delete:
      operationId: removeMachine
      tags: ["cluster"]
      summary: "Remove a machine"
      description: "Removes its server, drains its node, revokes its certificate, and removes the node when its lease has expired. If it is or was a server, replaces the secrets key and the CA. Returns 409 `conflict` if its server cannot be removed now, or if its node has the only copy of a child's files."
      parameters:
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "n1"}
        - {"name": "force", "in": "query", "description": "Revoke the certificate at once, without a drain", "allowEmptyValue": true, "schema": {"type": "boolean"}}
        - {"name": "dead", "in": "query", "description": "Confirm that the machine is off. If it is not, a child may run twice", "allowEmptyValue": true, "schema": {"type": "boolean"}}
        - {"name": "abandon_data", "in": "query", "description": "Remove it even if it has the only copy of a child's files", "allowEmptyValue": true, "schema": {"type": "boolean"}}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      responses:
        "200":
          description: "With `wait`: the machine has been removed"
          content: {"application/json": {"schema": {"type": "object", "properties": {"outcome": {"$ref": "#/components/schemas/Outcome"}, "detail": {"type": "string"}}}}}
        "202":
          description: "The removal has begun"
        "204":
          description: "With `dry_run`: the request is valid"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/cluster/servers:
    post:
      operationId: addServer
      tags: ["cluster"]
      summary: "Add a server to the cluster"
      description: "`brood server --join` sends this request itself, with a `token` that identifies its data directory and gives no rights. Without that field, the server is only announced, and is added once it starts. It first receives the log, and becomes a voter when it has caught up; `role` in `GET /v1/cluster` shows the progress. Returns 409 `conflict` while another server is joining or leaving, or a voter is unreachable; retry later. Returns 409 `exists` if the id has ever been used or an address is in use. A server with damaged files sends `replaces`, which removes its old id in the same log entry."
      parameters:
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/ServerRequest"}
            example: {"id": 4, "raft": "10.0.0.4:4701", "http": "10.0.0.4:4700"}
      responses:
        "200":
          description: "The server was already added or announced"
          content: {"application/json": {"schema": {"allOf": [{"$ref": "#/components/schemas/Server"}, {"type": "object", "properties": {"outcome": {"$ref": "#/components/schemas/Outcome"}, "detail": {"type": "string"}}}]}}}
        "201":
          description: "The server is being added; with `wait`, it is a voter and has copied the objects"
          content: {"application/json": {"schema": {"allOf": [{"$ref": "#/components/schemas/Server"}, {"type": "object", "properties": {"outcome": {"$ref": "#/components/schemas/Outcome"}, "detail": {"type": "string"}}}]}}}
        "204":
          description: "With `dry_run`: the request is valid"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/cluster/servers/{name}/report:
    put:
      operationId: reportRelease
      tags: ["cluster"]
      summary: "Report the release that a server runs"
      description: "Servers send this request themselves after they start. Returns 409 `conflict` if the release does not support the cluster’s format."
      parameters:
        - {"name": "name", "in": "path", "required": true, "description": "The server’s id", "schema": {"type": "string"}, "example": "1"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content: {"application/json": {"schema": {"$ref": "#/components/schemas/ServerReport"}, "example": {"version": "0.1.0", "format": 1}}}
      responses:
        "204":
          description: "Recorded"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/cluster/forwarded:
    post:
      operationId: forwardWrites
      tags: ["cluster"]
      summary: "Forward a batch of writes"
      description: "Followers send this request to the leader. The format is internal."
      parameters:
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        content: {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}, "example": ""}}
      responses:
        "200":
          description: "The response to each write"
          content: {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/applications/{name}/secrets:
    patch:
      operationId: updateSecrets
      tags: ["applications"]
      summary: "Set or delete secrets of an application"
      description: "`name` is the application or one of its workloads. No spec changes. A changed value makes a release of the workloads that use it, and is discarded unless that succeeds. The token must be allowed to deploy all of them."
      parameters:
        - {"$ref": "#/components/parameters/force_secrets"}
        - {"name": "name", "in": "path", "required": true, "schema": {"type": "string"}, "example": "api"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/wait"}
        - {"$ref": "#/components/parameters/timeout_ms"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {"$ref": "#/components/schemas/ServicePatch"}
            example: {"secrets": {"DB_PASSWORD": "correct horse"}}
      responses:
        "200":
          description: "`rollout` is the id of the rollout that performs the change; null if there is nothing to do, and in a dry run"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/Step"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        "409":
          description: "A workload still uses a secret that is to be deleted, or another rollout is deploying a workload that uses a changed one"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/secrets/reseal:
    post:
      operationId: resealSecrets
      tags: ["cluster"]
      summary: "Seal all stored secrets with the servers’ first key"
      description: "Covers the specs of children and services, their earlier releases, and rollouts. No release is made, and no child is restarted. One request re-seals about 512 KiB; repeat it while `complete` is false and the counts fall. A secret that the leader cannot decrypt is left unchanged. Returns 409 `conflict` unless all servers have the same first key. `dry_run` only reports which keys are in use."
      parameters:
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/Idempotency-Key"}
      responses:
        "200":
          description: "The keys that are in use afterwards"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/ResealResponse"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/cluster/transfer:
    post:
      operationId: transferLeadership
      tags: ["cluster"]
      summary: "Transfer leadership to another server"
      parameters:
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "202":
          description: "The transfer has started"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409":
          description: "No other voter is reachable"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/cluster/key/rotate:
    post:
      operationId: rotateSecretsKey
      tags: ["cluster"]
      summary: "Replace the secrets key"
      description: "Every server adds a new key to its key file, and then all secrets are sealed with it. `key_rotation` in `GET /v1/cluster` shows the progress."
      parameters:
        - name: ca
          in: query
          description: "Then replace the certificate authority too"
          schema: {"type": "boolean"}
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "202":
          description: "A rotation has started, or was already in progress"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409":
          description: "A server has no writable key file, or `ca` is set in a cluster without a CA of its own"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/cluster/key:
    put:
      operationId: deliverSecretsKey
      tags: ["cluster"]
      summary: "Pass a new secrets key to this server"
      description: "Servers send this request to each other during a rotation."
      parameters:
        - {"$ref": "#/components/parameters/pretty"}
      requestBody:
        required: true
        content: {"application/json": {"schema": {"$ref": "#/components/schemas/SecretsKeyDelivery"}, "example": {"key": "a key of at least thirty-two characters"}}}
      responses:
        "202":
          description: "The server will store the key"
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409":
          description: "This is not the key that the leader has announced"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/cluster/ca/rotate:
    post:
      operationId: rotateAuthority
      tags: ["cluster"]
      summary: "Replace the cluster's certificate authority"
      description: "A new CA signs from now on, and every machine renews its certificate. After that, the previous CA is no longer trusted. `ca` in `GET /v1/cluster` shows the progress."
      parameters:
        - {"$ref": "#/components/parameters/dry_run"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "202":
          description: "The rotation has started"
        "204":
          description: "A rotation is already in progress; nothing was changed"
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409":
          description: "The cluster has no CA of its own, or the leader cannot decrypt its key"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/ca:
    get:
      operationId: getAuthority
      tags: ["cluster"]
      summary: "Get the CA certificates that this server trusts"
      security: []
      description: "Over a connection that you could not verify, trust only a certificate whose SHA-256 fingerprint you know."
      parameters:
        - name: lineage
          in: query
          description: "Instead return the cross-certificates of the last 100 rotations, the oldest first, and then the current CA"
          schema: {"type": "boolean"}
        - name: retired
          in: query
          description: "Append the previous CA, with which a client can still verify the servers"
          schema: {"type": "boolean"}
      responses:
        "200":
          description: "The certificates in PEM format, the newest first"
          content: {"text/plain": {"schema": {"type": "string"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "404":
          description: "The cluster has no CA of its own"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/cluster/snapshot/pin:
    put:
      operationId: pinObjects
      tags: ["cluster"]
      summary: "Keep the objects of a snapshot during a backup"
      description: "Send it before getSnapshot with the highest index, and then with that of the snapshot every few seconds while you download its objects. A leader that has not sent that snapshot keeps all objects from before the index."
      parameters:
        - {"name": "holder", "in": "query", "description": "A random number that identifies the backup", "schema": {"type": "integer", "format": "int64", "minimum": 1, "maximum": 4294967295, "default": 1}}
        - {"name": "snapshot_index", "in": "query", "description": "The index of the snapshot", "schema": {"type": "integer", "format": "int64", "minimum": 0, "maximum": 137438953472, "default": 0}}
        - {"name": "duration_ms", "in": "query", "description": "0 ends the pin", "schema": {"type": "integer", "format": "int64", "minimum": 0, "maximum": 20000, "default": 0}}
        - {"$ref": "#/components/parameters/dry_run"}
      responses:
        "204":
          description: "The leader keeps the objects for that long"
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/cluster/snapshot:
    get:
      operationId: getSnapshot
      tags: ["cluster"]
      summary: "Download a point-in-time snapshot of the whole state"
      description: "Used by `brood snapshot save`. On any server, the snapshot includes every write acknowledged before the request. The file describes its contents and ends with a checksum; `brood snapshot inspect` reads it. Its objects are downloaded separately, with getObject. It contains the specs, with their secrets as they are stored. The right `backup` is enough unless a secret is not sealed; in that case, `admin` in the scope `all` is required."
      parameters:
        - {"name": "holder", "in": "query", "description": "A random number that identifies a backup. The objects of the snapshot are then kept for 20 seconds; see pinObjects", "schema": {"type": "integer", "format": "int64", "minimum": 1, "maximum": 4294967295}}
        - {"name": "plain_secrets", "in": "query", "description": "Download the snapshot even if it contains secrets that are not sealed", "allowEmptyValue": true, "schema": {"type": "boolean"}}
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/min_index"}
        - {"$ref": "#/components/parameters/wait_ms"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The file"
          content: {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409":
          description: "The snapshot would contain secrets that are not sealed, and plain_secrets is not given"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        "503": {"$ref": "#/components/responses/Unavailable"}
        "504":
          description: "This server did not catch up with the leader’s index in time. The leader’s own state is not affected"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1/status:
    get:
      operationId: getStatus
      tags: ["cluster"]
      summary: "Get the health of the cluster"
      description: "Returns everything that `brood status` prints. The status code is 200 even if there are problems; check `ok`. With `stale`, a follower lists what it knows, and `ok` is false."
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/about"}
      responses:
        "200":
          description: "The worst problems first"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/ClusterStatus"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/problems:
    get:
      operationId: listProblems
      tags: ["cluster"]
      summary: "List current problems"
      description: "Returns the problems in the token’s scope; docs/guides/monitoring.md has the rules. Some depend on the time, so blocking queries are not supported; poll instead. Only the leader’s list is complete."
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"name": "severity", "in": "query", "description": "The lowest severity to include", "schema": {"type": "string", "enum": ["error", "warning", "info"], "default": "error"}}
      responses:
        "200":
          description: "The worst problems first"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/ClusterProblems"}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/targets/children:
    get:
      operationId: listChildTargets
      tags: ["health"]
      summary: "List the ports of ready children for Prometheus’ HTTP service discovery"
      description: "One target for each port. A filter that matches nothing gives an empty list."
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
        - {"name": "application", "in": "query", "description": "Only children of this application", "schema": {"type": "string", "example": "shop"}}
        - {"name": "service", "in": "query", "description": "Only replicas of this service", "schema": {"type": "string", "example": "api"}}
        - {"name": "group", "in": "query", "description": "Only members of this group", "schema": {"type": "string", "example": "web"}}
        - {"name": "port", "in": "query", "description": "Only the port with this label", "schema": {"type": "string", "example": "metrics"}}
      responses:
        "200":
          description: "Sorted by name"
          content: {"application/json": {"schema": {"type": "array", "items": {"$ref": "#/components/schemas/TargetGroup"}}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/targets/agents:
    get:
      operationId: listAgentTargets
      tags: ["health"]
      summary: "List the agents for Prometheus’ HTTP service discovery"
      description: "Agents of nodes that are lost or have left are omitted."
      parameters:
        - {"$ref": "#/components/parameters/stale"}
        - {"$ref": "#/components/parameters/redirect"}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "Sorted by name"
          content: {"application/json": {"schema": {"type": "array", "items": {"$ref": "#/components/schemas/TargetGroup"}}}}
        "307": {"$ref": "#/components/responses/Redirect"}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /v1/events:
    get:
      operationId: streamEvents
      tags: ["events"]
      summary: "Stream events, optionally resuming from an index"
      description: "Events are identical on every server. The response has one JSON document per line or, with `Accept: text/event-stream`, server-sent events. Their id is the index, and is set on the last event of each index. Use `Last-Event-ID` to resume. The server disconnects clients that read too slowly."
      x-try-query: "follow=false"
      parameters:
        - {"$ref": "#/components/parameters/pretty"}
        - {"$ref": "#/components/parameters/about"}
        - {"$ref": "#/components/parameters/since_time"}
        - name: after
          in: query
          description: "Only events after this index (default: all retained events). 409 `ahead` if it is above the current index; 503 `unavailable` from a follower that has not reached it"
          schema: {"type": "integer", "format": "int64", "minimum": 0}
        - name: topic
          in: query
          description: "Comma-separated topics: child, service, node, cluster, application, rollout, name, token, blob"
          schema: {"type": "string", "example": "child,rollout"}
        - name: name
          in: query
          description: "Only events of this child, service, node or application"
          schema: {"type": "string"}
        - name: follow
          in: query
          description: "Keep streaming new events (default true)"
          schema: {"type": "boolean"}
        - {"name": "Last-Event-ID", "in": "header", "description": "The same as `after`", "schema": {"type": "string", "pattern": "^[0-9]+$"}}
      responses:
        "200":
          description: "Events"
          content: {"application/x-ndjson": {"schema": {"$ref": "#/components/schemas/Event"}}, "text/event-stream": {"schema": {"type": "string"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        "409": {"$ref": "#/components/responses/Conflict"}
        "410":
          description: "The events after that index are no longer retained; `oldest_index` says where the history starts"
          content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
        default: {"$ref": "#/components/responses/Other"}
  /v1:
    get:
      operationId: getApiIndex
      tags: ["health"]
      summary: "List the main paths"
      security: []
      parameters:
        - {"name": "routes", "in": "query", "description": "Add every route, with the right that it needs", "schema": {"type": "boolean"}}
        - {"$ref": "#/components/parameters/pretty"}
      responses:
        "200":
          description: "The paths"
          content: {"application/json": {"schema": {"$ref": "#/components/schemas/ApiIndex"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        default: {"$ref": "#/components/responses/Other"}
  /healthz:
    get:
      operationId: getHealth
      tags: ["health"]
      summary: "The same as /readyz"
      security: []
      parameters:
        - {"name": "noleader", "in": "query", "description": "Report ready even without a leader, or while catching up", "schema": {"type": "boolean"}}
      responses:
        "200":
          description: "Ready"
          content: {"text/plain": {"schema": {"type": "string"}}}
        "503":
          description: "Not ready; a line says why"
          content: {"text/plain": {"schema": {"type": "string"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        default: {"$ref": "#/components/responses/Other"}
  /livez:
    get:
      operationId: getLiveness
      tags: ["health"]
      summary: "Is the process alive?"
      security: []
      responses:
        "200":
          description: "Alive"
          content: {"text/plain": {"schema": {"type": "string"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        default: {"$ref": "#/components/responses/Other"}
  /readyz:
    get:
      operationId: getReadiness
      tags: ["health"]
      summary: "Is this server ready for requests?"
      security: []
      description: "Ready means that its disk works, that it is in contact with a leader, that it has caught up with the leader's log, and that the cluster knows of any change of its secrets keys. Wait for that before you stop the next server. HTTP/1.1 requires a `Host` header, which some load balancer checks omit. Without it, libmicrohttpd 1.0.1 (Debian 13) returns 400."
      parameters:
        - name: noleader
          in: query
          description: "Report ready even without a leader, or while catching up"
          schema: {"type": "boolean"}
      responses:
        "200":
          description: "Ready. There is one line per check. A line that starts with [!] means that some requests are rejected, such as writes when the disk is nearly full"
          content: {"text/plain": {"schema": {"type": "string"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "503":
          description: "Not ready; a line says why"
          content: {"text/plain": {"schema": {"type": "string"}}}
        default: {"$ref": "#/components/responses/Other"}
  /metrics:
    get:
      operationId: getMetrics
      tags: ["health"]
      summary: "Get metrics in the Prometheus text format"
      description: "Only the leader has the metrics about problems, children, nodes, services, jobs and rollouts; see docs/guides/monitoring.md. Each service has brood_service_replicas_wanted, brood_service_replicas_ready and brood_service_replicas_outdated. Each job with a schedule has the metrics brood_job_* of docs/guides/schedules.md."
      parameters:
        - name: children
          in: query
          description: "Add the per-child metrics brood_child_up (1 or 0; omitted for jobs, and for stopped, completed and unknown children), brood_job_failed (1 while a job has a `failed_run`) and brood_child_restarts_total"
          schema: {"type": "boolean"}
      responses:
        "200":
          description: "The metrics"
          content: {"text/plain": {"schema": {"type": "string"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "401": {"$ref": "#/components/responses/Unauthorized"}
        "403": {"$ref": "#/components/responses/Forbidden"}
        default: {"$ref": "#/components/responses/Other"}
  /openapi.json:
    get:
      operationId: getOpenApi
      tags: ["health"]
      summary: "Get this API description"
      security: []
      responses:
        "200":
          description: "OpenAPI 3"
          content: {"application/json": {"schema": {"type": "object"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        default: {"$ref": "#/components/responses/Other"}
  "/":
    get:
      operationId: getDashboard
      tags: ["health"]
      summary: "The dashboard"
      security: []
      responses:
        "200":
          description: "A page"
          content: {"text/html": {"schema": {"type": "string"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        default: {"$ref": "#/components/responses/Other"}
  /{file}:
    get:
      operationId: getDashboardFile
      tags: ["health"]
      summary: "A file of the dashboard"
      security: []
      parameters:
        - {"name": "file", "in": "path", "required": true, "schema": {"type": "string"}, "example": "app.js"}
      responses:
        "200":
          description: "The file"
          content: {"text/javascript": {"schema": {"type": "string"}}, "text/css": {"schema": {"type": "string"}}, "text/html": {"schema": {"type": "string"}}, "image/svg+xml": {"schema": {"type": "string"}}}
        "400": {"$ref": "#/components/responses/BadRequest"}
        "404": {"$ref": "#/components/responses/NotFound"}
        default: {"$ref": "#/components/responses/Other"}
components:
  securitySchemes:
    token: {"type": "http", "scheme": "bearer", "description": "Required by a server with TLS. `GET /v1?routes` lists the right that each operation needs."}
  parameters:
    stale:
      name: stale
      in: query
      description: "Read this server’s local state, which may lag behind the leader’s, without waiting for a quorum"
      schema: {"type": "boolean"}
    min_index:
      name: min_index
      in: query
      description: "Wait until the server has at least this index, to read your own writes with `stale`; 504 if that takes longer than wait_ms"
      schema: {"type": "integer", "format": "int64", "minimum": 0}
    index:
      name: index
      in: query
      description: "Block until the result has changed after this index. 409 `conflict` if the index was lost in a recovery from an older backup (see `era` in `GET /v1/cluster`). 409 `ahead` if it is above the current index, and thus from another cluster. With `stale`, 503 `unavailable` from a follower that has not reached it"
      schema: {"type": "integer", "format": "int64", "minimum": 0}
    wait:
      name: wait
      in: query
      description: "Respond once the outcome is known (docs/reference/outcomes.md). The value is `true` or empty, or names the goal. Unless `outcome` is `succeeded`, `killed` or `state_lost`, the response is a problem document"
      schema: {"type": "string", "example": "true"}
    wait_for_process:
      name: wait
      in: query
      description: "Respond once the outcome is known (docs/reference/outcomes.md). `true`, or no value, selects the usual goal of the request. Unless `outcome` is `succeeded`, `killed` or `state_lost`, the response is a problem document"
      schema: {"type": "string", "enum": ["true", "running", "moved", "completed", "stopped"]}
    timeout_ms:
      name: timeout_ms
      in: query
      description: "Timeout for `wait`. The default depends on the goal"
      schema: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 600000}
    force:
      name: force
      in: query
      description: "Ignore running dependents. For one child, also ignore the availability budget, and start no surge replica"
      schema: {"type": "boolean"}
    force_secrets:
      name: force
      in: query
      description: "Replace the values at once. Their release has no canaries, continues after a failure, and is not rolled back"
      schema: {"type": "boolean"}
    update_max_parallel:
      name: max_parallel
      in: query
      description: "Overrides update.max_parallel for this release only"
      schema: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 1000}
    update_deadline_ms:
      name: deadline_ms
      in: query
      description: "Overrides update.deadline_ms for this release only"
      schema: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 86400000}
    update_max_failures:
      name: max_failures
      in: query
      description: "Overrides update.max_failures for this release only"
      schema: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 1000}
    update_on_failure:
      name: on_failure
      in: query
      description: "Overrides update.on_failure for this release only"
      schema: {"type": "string", "enum": ["rollback", "pause", "continue"]}
    update_canary:
      name: canary
      in: query
      description: "Overrides update.canary for this release only"
      schema: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 1000}
    stable_ms:
      name: stable_ms
      in: query
      description: "With `wait`, if the spec has no `ready`: how long the child must have run (default 1000), so that an immediate exit does not count as success"
      schema: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 600000}
    since:
      name: since
      in: query
      description: "The index of the write. Default: earlier events, such as a kill, are not considered"
      schema: {"type": "integer", "format": "int64", "minimum": 0}
    wait_ms:
      name: wait_ms
      in: query
      description: "Maximum time to block (default 30000). More than 600000 counts as 600000. The server adds up to 1/16 of it"
      schema: {"type": "integer", "format": "int64", "minimum": 0}
    redirect:
      name: redirect
      in: query
      description: "At a follower, redirect to the leader with 307. Ignored for a request through a trusted proxy"
      schema: {"type": "boolean"}
    about:
      name: about
      in: query
      description: "Only what belongs to this service, child, rollout, application or node; see `/v1/resolve`"
      schema: {"type": "string", "example": "api"}
    since_time:
      name: since_time
      in: query
      description: "Leave out what is older than this time. For output, `tail` then defaults to its maximum"
      schema: {"type": "string", "format": "date-time", "example": "2026-01-31T12:00:00Z"}
    previous:
      name: previous
      in: query
      description: "Only the last process that has ended or, if it belongs to an earlier epoch, that epoch; not with `follow`. 404 if there is none"
      schema: {"type": "boolean"}
    pretty:
      name: pretty
      in: query
      description: "Pretty-print the JSON"
      schema: {"type": "boolean"}
    abort_release: {"name": "abort_release", "in": "query", "description": "Proceed even if this aborts an unfinished release that also changes other workloads. Otherwise the response is 409 `conflict`, with the field `/abort_release`", "schema": {"type": "boolean"}}
    dry_run:
      name: dry_run
      in: query
      description: "Validate the request and return the plan, without changing anything"
      schema: {"type": "boolean"}
    specs:
      name: specs
      in: query
      description: "Include whole specs. By default, `spec` has only name, application, service, description, groups, restart, schedule and, if it has at most 256 bytes, env"
      schema: {"type": "boolean"}
    limit:
      name: limit
      in: query
      description: "Maximum number of items. A page also ends at about 1 MiB, so a shorter page need not be the last"
      schema: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 1000, "default": 100}
    cursor:
      name: cursor
      in: query
      description: "The next_cursor of the previous page"
      schema: {"type": "string"}
    If-Match:
      name: If-Match
      in: header
      description: "Return 412 unless the object has this ETag or, with *, unless it exists"
      schema: {"type": "string"}
    If-None-Match:
      name: If-None-Match
      in: header
      description: "With *, return 412 if the object exists"
      schema: {"type": "string"}
    If-None-Match-on-read:
      name: If-None-Match
      in: header
      description: "Return 304 if the object has one of these ETags"
      schema: {"type": "string"}
    Idempotency-Key:
      name: Idempotency-Key
      in: header
      description: "A request repeated with the same key within an hour takes effect only once, unless 10,000 other requests with keys have arrived in between. For a call this holds only if the child stores a state with its reply, and within the bounds in docs/reference/state.md"
      schema: {"type": "string", "maxLength": 128}
  responses:
    BadRequest:
      description: "The request is invalid; `field` says where"
      content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
    Unauthorized:
      description: "The token or certificate is missing, malformed, unknown, expired or revoked"
      content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
    Forbidden:
      description: "The caller lacks a right; `detail` says which"
      content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
    NotFound:
      description: "The object does not exist"
      content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
    Conflict:
      description: "The request conflicts with the current state"
      content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
    Precondition:
      description: "The precondition failed; the problem document includes the current object"
      content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
    TooLarge:
      description: "The body is too large"
      content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
    Unavailable:
      description: "Temporarily unavailable; Retry-After says when to retry"
      content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
    Timeout:
      description: "Timed out; the problem document includes the state and its reason"
      content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
    Other:
      description: "Any other problem: 401 (a bad certificate), 403 (a foreign Host or Origin), 405, 409 (the outcome of a `wait`; an ambiguous name; an index that a recovery has lost), 413, 415, 429, 500, 503 (no_leader, unavailable), 504 (timeout; unknown_outcome: repeat the request)"
      content: {"application/problem+json": {"schema": {"$ref": "#/components/schemas/Problem"}}}
    Redirect:
      description: "With `redirect`, from a server that is not the leader"
      headers: {"Location": {"description": "The URL of the same request on the leader", "schema": {"type": "string"}}}
    NotModified:
      description: "The record matches If-None-Match. Fields derived from other records do not change its ETag: a node's `drained` and lease, an application's `counts`, a service's `rollout` and numbers of replicas"
  schemas:
    SavedFilePage:
      type: "object"
      required: ["version", "items", "next_cursor"]
      properties:
        version: {"type": "integer", "format": "int64", "description": "The version that is listed; 0 if the child has none yet"}
        items: {"type": "array", "items": {"$ref": "#/components/schemas/SavedFile"}}
        next_cursor: {"type": "string", "nullable": true}
    SearchResult:
      type: "object"
      required: ["items", "matches", "children", "expected", "running", "by_state", "omits_sleeping_keys"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/ListedChild"}}
        matches: {"type": "integer", "format": "int64", "description": "Children that pass all filters."}
        children: {"type": "integer", "format": "int64", "description": "Examined children that the token may read, regardless of the filters."}
        expected: {"type": "integer", "format": "int64", "description": "Those of `children` that should be running."}
        running: {"type": "integer", "format": "int64", "description": "Those of `children` that are running."}
        by_state: {"type": "object", "additionalProperties": {"type": "integer", "format": "int64"}, "description": "Children that pass all filters other than `state`."}
        omits_sleeping_keys: {"type": "boolean", "description": "More keys may match `q`: the search ends once it has found 1,000 sleeping keys, or has examined a million."}
    GroupMembers:
      type: object
      required: ["name", "members", "next_cursor"]
      properties:
        name: {"type": "string"}
        members: {"type": "array", "items": {"$ref": "#/components/schemas/Name"}}
        next_cursor: {"type": "string", "nullable": true}
    TokenHash:
      type: object
      additionalProperties: false
      properties:
        sha256: {"type": "string", "pattern": "^[0-9a-f]{64}$", "description": "As in TokenRequest"}
    PlanSteps:
      type: array
      description: "Only in a dry run: what would happen to each workload. The steps have `diff` in place of `changes`, and do not predict moves or reloads."
      items: {"$ref": "#/components/schemas/PlanStep"}
    SpecDiff:
      type: array
      items:
        type: object
        required: ["field", "from", "to"]
        properties:
          field: {"type": "string", "description": "A JSON Pointer into the spec"}
          from: {"description": "Any value; null if absent"}
          to: {"description": "Any value; null if absent"}
          lines: {"type": "string", "description": "For text with 2 to 10,000 lines, a comparison by line. Each line begins with `-` (removed), `+` (added), a space (context) or `@` (the position after omitted lines)."}
    # The rest of this file is generated by `make update-api-docs`. Do not edit it.
    AgentRegistered:
      type: "object"
      required: ["session", "index", "lease_ms", "kill_budget_ms", "servers", "adopt", "kill", "conflict", "cluster_id", "era_id", "wants_files"]
      properties:
        session: {"type": "integer", "format": "int64"}
        index: {"type": "integer", "format": "int64", "description": "Fetch assignments at this index or a later one."}
        lease_ms: {"type": "integer", "format": "int64"}
        kill_budget_ms: {"type": "integer", "format": "int64"}
        servers: {"type": "array", "items": {"type": "string"}}
        adopt: {"type": "array", "items": {"$ref": "#/components/schemas/LiveChild"}}
        kill: {"type": "array", "items": {"$ref": "#/components/schemas/LiveChild"}}
        conflict: {"type": "array", "items": {"$ref": "#/components/schemas/LiveChild"}, "description": "Like kill, but the agent first requests the children's state."}
        cluster_id: {"type": "string", "description": "The agent stores it, and sends it as `X-Brood-Cluster` from then on."}
        era_id: {"type": "integer", "format": "int64", "description": "The agent stores it, and sends it as `X-Brood-Era` from then on."}
        wants_files: {"type": "boolean", "nullable": true, "description": "The cluster was recovered. The agent must list all copies and keys' directories in sweeps, even those in use."}
    AgentRegistration:
      type: "object"
      required: ["id", "boot_id"]
      additionalProperties: true
      properties:
        id: {"type": "string", "description": "The agent's id, generated once and stored."}
        boot_id: {"type": "string"}
        address: {"type": "string"}
        http: {"type": "string"}
        labels: {"type": "object", "additionalProperties": {"type": "string"}}
        version: {"type": "string"}
        containment: {"type": "string", "enum": ["cgroup", "weak"], "x-default": "cgroup"}
        children: {"type": "array", "items": {"$ref": "#/components/schemas/LiveChild"}, "description": "Every child that may have a live process."}
        weight: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 1000, "x-default": 1}
        memory_bytes: {"type": "integer", "format": "int64", "minimum": 0, "description": "The memory that is available to all children together. Without it, any limit fits."}
        machine: {"type": "string", "description": "A digest of the machine id. A new boot_id from the same machine means a reboot."}
        instance: {"type": "string", "description": "A random id for this start of the agent."}
        former: {"type": "array", "maxItems": 16, "items": {"type": "string"}, "description": "The ids of earlier starts from this data directory, newest first."}
        uptime_ms: {"type": "integer", "format": "int64", "description": "Time since the machine booted."}
        past:
          type: "object"
          description: "For a cluster that was recovered from an older copy."
          properties:
            idle: {"type": "array", "items": {"$ref": "#/components/schemas/LiveChild"}, "description": "Children that the agent keeps, with no live process. Each either awaits a restart, and is in `children` too, or has exited without being reported yet."}
            newest_index: {"type": "integer", "format": "int64"}
            parameters: {"$ref": "#/components/schemas/LeaseParameters"}
            offers_files: {"type": "boolean"}
        http_key: {"type": "string", "description": "With TLS: the SHA-256, in base64, of the public key by which servers know the agent's port."}
        token_key: {"type": "string", "description": "With TLS: the Ed25519 public key, in base64, that verifies the tokens of its children."}
        witness: {"$ref": "#/components/schemas/Witness"}
        spec_level: {"type": "integer", "format": "int64", "minimum": 0, "description": "Which fields of a spec the agent supports. 1 adds artifacts, secrets, reloads, hooks and the sandbox. The default is 0."}
        shutting_down: {"type": "boolean", "description": "As in a report."}
        arch: {"type": "string", "description": "The value of the label `arch`, such as `amd64` or `arm64`."}
        os: {"type": "string", "description": "The value of the label `os`."}
        unenforced_limits: {"type": "array", "items": {"type": "string"}, "description": "The limits that the node cannot enforce: `memory`, `cpu` and `pids` without a cgroup controller, and `disk` without quotas."}
        user: {"type": "string", "maxLength": 256, "description": "The agent's own user."}
        isolation_obstacle: {"type": "string", "maxLength": 1024, "description": "Why the agent cannot isolate children. Absent if it can."}
    AgentReport:
      type: "object"
      required: ["session"]
      additionalProperties: true
      properties:
        session: {"type": "integer", "format": "int64"}
        children: {"type": "array", "items": {"$ref": "#/components/schemas/ChildStatus"}}
        leaving: {"type": "boolean", "description": "All children have exited. The node becomes `left`."}
        shutting_down: {"type": "boolean", "description": "The agent is about to stop all children. The node becomes `leaving`, and its children `stopping`."}
        can_await_surge: {"type": "boolean", "description": "With `shutting_down`: the children keep running, and stay in discovery, for as long as responses have `awaits_surge`."}
        sequence: {"type": "integer", "format": "int64", "description": "Increases with each report in a session. A report that arrives after a newer one is ignored."}
        states: {"type": "array", "items": {"$ref": "#/components/schemas/StateRequest"}, "description": "Applied before the statuses."}
        downloads: {"type": "array", "items": {"$ref": "#/components/schemas/DownloadResult"}}
    ApiAccess:
      type: "object"
      nullable: true
      description: "The rights of a child's own token. Each value is a scope: `all`, `application:NAME`, `group:NAME` or `prefix:TEXT`."
      additionalProperties: false
      properties:
        read: {"type": "string", "maxLength": 80, "nullable": true, "description": "The scope of the right `read`.", "example": "all"}
        visit: {"type": "string", "maxLength": 80, "nullable": true, "description": "The scope of the right `visit`. With `all`, the child may use its node's proxy.", "example": "all"}
        call: {"type": "string", "maxLength": 80, "nullable": true, "description": "The scope of the right `call`.", "example": "all"}
        operate: {"type": "string", "maxLength": 80, "nullable": true, "description": "The scope of the right `operate`.", "example": "all"}
        deploy: {"type": "string", "maxLength": 80, "nullable": true, "description": "The scope of the right `deploy`, without any allowed user.", "example": "all"}
    ApiIndex:
      type: "object"
      description: "Where to begin with the API."
      required: ["openapi", "paths", "routes"]
      properties:
        openapi: {"type": "string", "description": "The path of the OpenAPI description."}
        paths: {"type": "array", "items": {"type": "string"}, "description": "The paths that can be read without naming an object."}
        routes: {"type": "array", "items": {"$ref": "#/components/schemas/Route"}, "description": "Only with `?routes`: the table that this server uses to authorize requests."}
    Application:
      type: "object"
      description: "The workloads that name one `application`, or one workload that names none. It includes only what the token may read."
      required: ["name", "removed", "release", "rollback_target", "running", "rollout", "workloads", "more_workloads_after", "jobs", "secrets", "strategy", "max_children", "max_restarts", "max_seconds", "on_limit", "create_index", "modify_index", "reason", "plan", "counts", "order"]
      properties:
        name: {"type": "string"}
        removed: {"type": "boolean", "description": "It has no workloads, but its removal can still be rolled back."}
        release: {"$ref": "#/components/schemas/ApplicationReleaseOrNull"}
        rollback_target: {"$ref": "#/components/schemas/ReleaseLabelOrNull"}
        running: {"type": "array", "items": {"$ref": "#/components/schemas/ReleaseLabel"}, "description": "The releases of the listed workloads other than jobs without a schedule, newest first."}
        rollout: {"type": "string", "nullable": true, "description": "A running or paused rollout that changes it."}
        workloads: {"type": "array", "items": {"$ref": "#/components/schemas/ApplicationWorkload"}, "description": "Sorted by name; at most 500."}
        more_workloads_after: {"type": "string", "nullable": true, "description": "If there may be more workloads: pass this as `workloads_after` to read them."}
        jobs:
          type: "array"
          items:
            type: "object"
            description: "What a job without a schedule, such as a migration, did in a release. A rollback does not change it."
            required: ["name", "result", "release"]
            properties:
              name: {"type": "string"}
              result: {"type": "string", "enum": ["pending", "ran", "failed", "not_run"]}
              release: {"$ref": "#/components/schemas/ReleaseLabel"}
          description: "The results of its jobs in the releases that are kept, newest first. Empty in a list."
        secrets:
          type: "array"
          items:
            type: "object"
            description: "A secret of an application. No response contains its value."
            required: ["name", "used_by", "changed_at", "sealed_with"]
            properties:
              name: {"type": "string"}
              used_by: {"type": "array", "items": {"type": "string"}, "description": "The workloads whose specs name it."}
              changed_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When its value last changed."}
              sealed_with: {"type": "string", "nullable": true, "description": "The id of its key; null if it is stored unencrypted."}
          description: "Empty in a list."
        strategy: {"type": "string", "enum": ["one_for_one", "one_for_all", "rest_for_one", null], "nullable": true, "description": "This and the next four fields are its settings. They are null for a workload that names no application, which has those of `default`, and for a token that may read only a part of the application."}
        max_children: {"type": "integer", "format": "int64", "nullable": true}
        max_restarts: {"type": "integer", "format": "int64", "nullable": true}
        max_seconds: {"type": "integer", "format": "int64", "nullable": true}
        on_limit: {"type": "string", "enum": ["stop_child", "stop_all", null], "nullable": true}
        create_index: {"type": "integer", "format": "int64", "nullable": true, "description": "The index at which it was created. Null whenever `strategy` is."}
        modify_index: {"type": "integer", "format": "int64", "nullable": true, "description": "The ETag of its settings. Null whenever `strategy` is."}
        reason: {"type": "string", "description": "Why it has stopped all its children; cleared when one is started manually."}
        plan:
          type: "object"
          description: "The sibling restart in progress."
          required: ["step", "reason", "begun_at", "waiting"]
          properties:
            step: {"type": "string", "enum": ["stopping", "starting"]}
            reason: {"type": "string", "description": "Which child exited, and how."}
            begun_at: {"type": "string", "format": "date-time"}
            waiting: {"type": "integer", "format": "int64", "description": "Children that are being handled now or are waiting for their turn."}
          nullable: true
        counts:
          type: "object"
          required: ["specs", "active", "stopped", "failed", "by_state", "by_node"]
          properties:
            specs: {"type": "integer", "format": "int64"}
            active: {"type": "integer", "format": "int64"}
            stopped: {"type": "integer", "format": "int64"}
            failed: {"type": "integer", "format": "int64"}
            by_state: {"type": "object", "additionalProperties": {"type": "integer", "format": "int64"}, "description": "Number of children per state, omitting zeros."}
            by_node: {"type": "object", "additionalProperties": {"type": "integer", "format": "int64"}, "description": "Number of children per node."}
          nullable: true
          description: "The numbers of its children. Null in a list, and whenever `strategy` is."
        order: {"type": "array", "items": {"type": "string"}, "description": "With `one_for_all` and `rest_for_one`: its children in the order in which they are restarted. Empty in a list."}
    ApplicationList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/Application"}}
        next_cursor: {"type": "string", "nullable": true}
    ApplicationRelease:
      type: "object"
      description: "A numbered version of an application."
      required: ["number", "git_sha", "message", "by", "caller", "created_at", "rollout", "kind", "returns_to", "status", "worked", "current", "changes", "change_count", "jobs", "automatic", "partial"]
      properties:
        number: {"type": "integer", "format": "int64", "description": "Starts at 1 for each application."}
        git_sha: {"type": "string", "nullable": true, "description": "The commit. A rollback has the commit and the message of the release to which it returns."}
        message: {"type": "string", "nullable": true}
        by: {"type": "string", "nullable": true, "description": "Who made the release, according to the request."}
        caller: {"type": "string", "nullable": true, "description": "Who made the release, as authenticated by the server."}
        created_at: {"type": "string", "format": "date-time", "nullable": true}
        rollout: {"type": "string", "nullable": true, "description": "The rollout that carried it out, which may no longer be kept; null for a PUT."}
        kind: {"type": "string", "enum": ["apply", "rollback", "remove", "put", "secrets"]}
        returns_to: {"type": "integer", "format": "int64", "nullable": true, "description": "For a rollback: the release to which it returns."}
        status: {"type": "string", "enum": ["in_progress", "succeeded", "failed", "rolled_back", "aborted"], "description": "How its rollout ended."}
        worked: {"type": "boolean", "description": "Its processes have worked, so a rollback may return to it."}
        current: {"type": "boolean", "description": "It is the application's `release`."}
        changes:
          type: "array"
          items:
            type: "object"
            description: "What a release did to one workload."
            required: ["name", "action"]
            properties:
              name: {"type": "string"}
              action: {"type": "string", "enum": ["create", "update", "delete"]}
              diff: {"$ref": "#/components/schemas/SpecDiff"}
          description: "The workloads that it changed. A list of releases has only the first 100 of each."
        change_count: {"type": "integer", "format": "int64"}
        jobs:
          type: "array"
          items:
            type: "object"
            description: "What a job without a schedule, such as a migration, did in a release. A rollback does not change it."
            required: ["name", "result", "release"]
            properties:
              name: {"type": "string"}
              result: {"type": "string", "enum": ["pending", "ran", "failed", "not_run"]}
              release: {"$ref": "#/components/schemas/ReleaseLabel"}
        automatic: {"type": "boolean", "description": "A failure has begun this rollback."}
        partial: {"type": "boolean", "description": "It rolled back only some of the workloads."}
    ApplicationReleaseList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/ApplicationRelease"}}
        next_cursor: {"type": "string", "nullable": true}
    ApplicationReleaseOrNull:
      type: "object"
      nullable: true
      description: "A numbered version of an application."
      required: ["number", "git_sha", "message", "by", "caller", "created_at", "rollout", "kind", "returns_to", "status", "worked", "current", "changes", "change_count", "jobs", "automatic", "partial"]
      properties:
        number: {"type": "integer", "format": "int64", "description": "Starts at 1 for each application."}
        git_sha: {"type": "string", "nullable": true, "description": "The commit. A rollback has the commit and the message of the release to which it returns."}
        message: {"type": "string", "nullable": true}
        by: {"type": "string", "nullable": true, "description": "Who made the release, according to the request."}
        caller: {"type": "string", "nullable": true, "description": "Who made the release, as authenticated by the server."}
        created_at: {"type": "string", "format": "date-time", "nullable": true}
        rollout: {"type": "string", "nullable": true, "description": "The rollout that carried it out, which may no longer be kept; null for a PUT."}
        kind: {"type": "string", "enum": ["apply", "rollback", "remove", "put", "secrets"]}
        returns_to: {"type": "integer", "format": "int64", "nullable": true, "description": "For a rollback: the release to which it returns."}
        status: {"type": "string", "enum": ["in_progress", "succeeded", "failed", "rolled_back", "aborted"], "description": "How its rollout ended."}
        worked: {"type": "boolean", "description": "Its processes have worked, so a rollback may return to it."}
        current: {"type": "boolean", "description": "It is the application's `release`."}
        changes:
          type: "array"
          items:
            type: "object"
            description: "What a release did to one workload."
            required: ["name", "action"]
            properties:
              name: {"type": "string"}
              action: {"type": "string", "enum": ["create", "update", "delete"]}
              diff: {"$ref": "#/components/schemas/SpecDiff"}
          description: "The workloads that it changed. A list of releases has only the first 100 of each."
        change_count: {"type": "integer", "format": "int64"}
        jobs:
          type: "array"
          items:
            type: "object"
            description: "What a job without a schedule, such as a migration, did in a release. A rollback does not change it."
            required: ["name", "result", "release"]
            properties:
              name: {"type": "string"}
              result: {"type": "string", "enum": ["pending", "ran", "failed", "not_run"]}
              release: {"$ref": "#/components/schemas/ReleaseLabel"}
        automatic: {"type": "boolean", "description": "A failure has begun this rollback."}
        partial: {"type": "boolean", "description": "It rolled back only some of the workloads."}
    ApplicationSettings:
      type: "object"
      additionalProperties: false
      properties:
        name: {"type": "string", "description": "The name of the application."}
        strategy: {"type": "string", "enum": ["one_for_one", "one_for_all", "rest_for_one"], "x-default": "one_for_one", "description": "Which children are restarted when one exits: only that child, all children, or that child and the children after it. They stop in reverse order of creation, and start in order."}
        max_children: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 200000, "nullable": true, "description": "The limit on children."}
        max_restarts: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 1000, "nullable": true, "description": "The limit on restarts within `max_seconds`."}
        max_seconds: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 86400, "nullable": true, "description": "The period for `max_restarts`, by default 5."}
        on_limit: {"type": "string", "enum": ["stop_child", "stop_all"], "x-default": "stop_child", "description": "`stop_child` counts restarts per child and fails that child. `stop_all` adds them up and fails all children."}
    ApplicationStep:
      type: "object"
      description: "What a release does to an application's settings or to the order of its children."
      required: ["name", "action"]
      properties:
        name: {"type": "string"}
        action: {"type": "string", "enum": ["create", "update", "none"]}
    ApplicationWorkload:
      type: "object"
      description: "A service, or a child that is not a replica, as a part of its application."
      required: ["name", "kind", "state", "ready", "count", "sleeping", "rollout", "releases", "replicas"]
      properties:
        name: {"type": "string"}
        kind: {"type": "string", "enum": ["service", "per_node", "on_demand", "child", "job", "scheduled_job"]}
        state: {"type": "string", "description": "The `state` of the service, or of the child if the workload has no `count`."}
        ready: {"type": "integer", "format": "int64", "description": "This and the next three fields are those of a service."}
        count: {"type": "integer", "format": "int64"}
        sleeping: {"type": "integer", "format": "int64"}
        rollout: {"type": "string", "nullable": true}
        releases: {"type": "array", "items": {"$ref": "#/components/schemas/ReleaseLabel"}, "description": "The releases that its children have, newest first. There are several while replicas are being replaced."}
        replicas: {"type": "array", "items": {"$ref": "#/components/schemas/ReplicaCount"}, "description": "Its children by release and state, newest release first. Sleeping workers are not included."}
    Artifact:
      type: "object"
      description: "A file that the node fetches before it starts the child: either url and sha256, or blob, or text."
      example: {"url": "https://example.com/shop.tar.gz", "sha256": "bfdeaeb08cffb6a36438bcd12dda25417e3cdd36f1e7e482a2849d539225288b", "unpack": true}
      additionalProperties: false
      properties:
        url: {"type": "string", "nullable": true, "description": "An `http` or `https` URL without a password."}
        sha256: {"type": "string", "pattern": "^[0-9a-f]{64}$", "nullable": true, "description": "The checksum, required with `url`."}
        blob: {"type": "string", "pattern": "^([0-9a-f]{64}|[$][{]BROOD_PARAM_[A-Z0-9_]+[}])$", "nullable": true, "description": "The checksum of an uploaded file, or `${BROOD_PARAM_<NAME>}`."}
        text: {"type": "string", "maxLength": 65536, "nullable": true, "description": "The file's content. Requires `to`."}
        unpack: {"type": "boolean", "x-default": false, "description": "Unpacks a zip or tar archive (plain, gzip, xz or zstd)."}
        to: {"type": "string", "nullable": true, "description": "The relative path to write or unpack to. A file's default is the URL's last part."}
    ArtifactSet:
      type: "object"
      description: "The content of one directory in a node's artifact cache."
      properties:
        artifacts: {"type": "array", "items": {"$ref": "#/components/schemas/Artifact"}}
    Assignment:
      type: "object"
      properties:
        spec: {"$ref": "#/components/schemas/ChildSpec"}
        release: {"type": "integer", "format": "int64"}
        git_sha: {"type": "string", "nullable": true}
        epoch: {"type": "integer", "format": "int64"}
        want: {"type": "string", "enum": ["up", "down"]}
        index: {"type": "integer", "format": "int64"}
        stop_within_ms: {"type": "integer", "format": "int64", "nullable": true}
        restarts: {"type": "integer", "format": "int64"}
        signal: {"type": "string", "nullable": true, "description": "A signal to deliver, once, when signal_index is new."}
        signal_index: {"type": "integer", "format": "int64", "nullable": true}
        reload_index: {"type": "integer", "format": "int64", "nullable": true, "description": "When a reload was last requested."}
        check_index: {"type": "integer", "format": "int64", "nullable": true, "description": "When the health check last changed without a restart."}
        incarnation: {"type": "integer", "format": "int64", "nullable": true, "description": "The newest known incarnation of this epoch. The next start has a higher one."}
        ordered: {"type": "boolean", "nullable": true, "description": "The servers restart the child together with its siblings."}
        streak: {"type": "integer", "format": "int64", "nullable": true, "description": "Consecutive crashes before this epoch. The back-off continues from there."}
        failed_exits: {"type": "integer", "format": "int64", "nullable": true}
        fetch: {"type": "array", "items": {"$ref": "#/components/schemas/ArtifactSet"}, "description": "The artifacts of the next spec. They are fetched while this one keeps running."}
        fetch_index: {"type": "integer", "format": "int64", "nullable": true}
        keep: {"type": "array", "items": {"type": "string"}, "description": "Artifact directories that the child may return to."}
        stop_cause: {"type": "string", "enum": ["move", "idle", "drain", "placement", "release", "restart", "stop", "shutdown", null], "nullable": true, "description": "With DOWN: the process hands off its state first. With UP: the cause of the offered stop."}
        offer_index: {"type": "integer", "format": "int64", "nullable": true, "description": "With UP: identifies a stop that the agent carries out unless the child declines it."}
        stays_awake: {"type": "boolean", "nullable": true, "description": "A rollout watches this worker, so the agent does not put it to sleep."}
        on_trial: {"type": "boolean", "nullable": true, "description": "What the child stores may yet be discarded, so the servers must learn of its first reply before the caller does. The proxies hold their requests meanwhile."}
        conflict_state:
          type: "object"
          description: "To be passed to the process once, before any further call."
          properties:
            index: {"type": "integer", "format": "int64"}
            text: {"type": "string"}
          nullable: true
        has_state: {"type": "boolean", "nullable": true, "description": "A state is stored for the child."}
        marks:
          type: "array"
          items:
            type: "object"
            description: "How a runner recognises a state directory at the next start."
            required: ["path_hash", "mark", "filled"]
            properties:
              path_hash: {"type": "integer", "format": "int64"}
              mark: {"type": "string"}
              filled: {"type": "boolean"}
              mounted: {"type": "boolean", "nullable": true}
              remote: {"type": "boolean", "nullable": true}
          description: "How to recognise its state directories on this node."
        due_at: {"type": "string", "format": "date-time", "nullable": true}
        key: {"type": "string", "nullable": true}
        key_index: {"type": "integer", "format": "int64", "nullable": true, "description": "With `key`: the index at which the key was created. The worker gets no files of an earlier key of the same name."}
        dynamic_user: {"$ref": "#/components/schemas/DynamicUser"}
        create_index: {"type": "integer", "format": "int64", "nullable": true, "description": "The index at which the child's workload or key was created. A removed one of the same name had another index."}
        parameters: {"type": "object", "additionalProperties": {"type": "string"}, "description": "With `key`: the parameters that were given for it. The spec has the defaults."}
        workload: {"type": "string", "nullable": true, "description": "With `expose` in the spec: the service or child under whose name the proxy reaches the process."}
        url: {"type": "string", "nullable": true, "description": "With `workload`: the value of `BROOD_URL`."}
        spec_digest: {"type": "integer", "format": "int64", "nullable": true, "description": "Identifies the spec. The agent returns it when it registers."}
        keeps_spec: {"type": "boolean", "nullable": true, "description": "A recovery has lost the spec of this epoch. `spec` has only the name, and the agent keeps the spec that it has."}
        adopted: {"type": "boolean", "nullable": true, "description": "The servers have learned of this epoch from the agent, and need its status."}
        parameters_version: {"type": "integer", "format": "int64", "nullable": true, "description": "After a recovery: the child first starts only under lease parameters of this version or a later one."}
        is_copy: {"type": "boolean", "nullable": true, "description": "The cluster is a copy of another, so the fencing token is 0."}
        awaits_dependents: {"type": "boolean", "nullable": true, "description": "With DOWN: children that depend on this one are still stopping, so a ready process is not signalled yet."}
        stops_in_order: {"type": "boolean", "nullable": true, "description": "Set only by an agent that shuts down. It then orders the stops on its node itself, and ignores `awaits_dependents`."}
        per_node: {"type": "boolean", "nullable": true}
        order_index: {"type": "integer", "format": "int64", "nullable": true, "description": "With `ordered`: siblings start in the order of this index, then of `order_place`, then of their names."}
        order_place: {"type": "integer", "format": "int64", "nullable": true}
        files: {"$ref": "#/components/schemas/FilesAssignment"}
    Assignments:
      type: "object"
      required: ["index", "session", "assignments", "states", "sweep_index", "downloads"]
      properties:
        index: {"type": "integer", "format": "int64", "description": "Pass this as the index of the next request."}
        session: {"type": "integer", "format": "int64"}
        assignments: {"type": "array", "items": {"$ref": "#/components/schemas/Assignment"}}
        states: {"type": "array", "items": {"$ref": "#/components/schemas/StateResponse"}, "description": "The stored states for new assignments, up to a total size. The agent requests the others in a report. Also the changes of inboxes."}
        sweep_index: {"type": "integer", "format": "int64", "nullable": true, "description": "Increases when copies on the node may have to be erased or saved again, which the agent finds out by a sweep."}
        downloads: {"$ref": "#/components/schemas/Downloads"}
    AwaitedCalls:
      type: "object"
      description: "The recipients, as the child has written them, of the calls whose replies its process is waiting for."
      properties:
        recipients: {"type": "array", "items": {"$ref": "#/components/schemas/AwaitedCallsRecipient"}}
    AwaitedCallsRecipient:
      type: "object"
      required: ["to"]
      properties:
        to: {"type": "string"}
        key: {"type": "string"}
    Backoff:
      type: "object"
      additionalProperties: false
      properties:
        initial_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "x-default": 100, "description": "The delay before the second restart."}
        factor: {"type": "number", "minimum": 1, "maximum": 100, "x-default": 2, "description": "The factor for each further delay."}
        max_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "x-default": 30000, "description": "The longest delay, also when the child is rescheduled."}
        jitter: {"type": "number", "minimum": 0, "maximum": 1, "x-default": 0.2, "description": "The fraction by which a delay varies randomly."}
        reset_after_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "x-default": 10000, "description": "Running this long resets the delay."}
        min_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "x-default": 0, "description": "The minimum delay before every restart, including the first."}
    BlobList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/BlobRecord"}}
        next_cursor: {"type": "string", "nullable": true}
    BlobRecord:
      type: "object"
      description: "A pushed file, which is stored as one object. The replicated state has only this record of it."
      required: ["sha256", "size_bytes", "pushed_at", "create_index", "modify_index", "used", "object_id"]
      properties:
        sha256: {"type": "string", "pattern": "^[0-9a-f]{64}$"}
        size_bytes: {"type": "integer", "format": "int64"}
        pushed_at: {"type": "string", "format": "date-time"}
        create_index: {"type": "integer", "format": "int64"}
        modify_index: {"type": "integer", "format": "int64"}
        used: {"type": "boolean", "description": "The blob is used by a spec that is running, or that a rollback may return to."}
        object_id: {"type": "integer", "format": "int64", "description": "The object that has its content."}
    BrowserSession:
      type: "object"
      description: "The part of a browser's session that scripts may read. The other part is a cookie."
      required: ["key"]
      properties:
        key: {"type": "string", "description": "Send it as `Authorization: Session KEY`, together with the cookie."}
    BusyCheck:
      type: "object"
      nullable: true
      description: "Runs before an unused worker is put to sleep. If it passes, the worker stays awake."
      additionalProperties: false
      properties:
        port: {"x-one-of": [{"type": "string", "nullable": true}, {"type": "integer", "format": "int64"}], "description": "The port of an HTTP check, as in `health`. A status from 200 to 299 passes."}
        path: {"type": "string", "x-default": "/", "description": "The path of the HTTP request."}
        command: {"type": "array", "maxItems": 512, "items": {"type": "string"}, "description": "Instead of `port`: a command, which passes by exiting with 0."}
        timeout_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 86400000, "x-default": 5000, "description": "The timeout of the check."}
    CertificateRequest:
      type: "object"
      required: ["csr"]
      additionalProperties: true
      properties:
        csr: {"type": "string", "description": "A PKCS #10 request in PEM format. Only its public key is used."}
    ChainLink:
      type: "object"
      description: "One stored object of a child's saved files. A version is a chain of them, which ends with a base."
      required: ["content_id", "parent_id", "object_id", "bytes", "whole_bytes"]
      properties:
        content_id: {"type": "integer", "format": "int64", "description": "The files that it leads to."}
        parent_id: {"type": "integer", "format": "int64", "description": "The files that it is a difference from; 0 for a base."}
        object_id: {"type": "integer", "format": "int64", "description": "The same as `content_id`, unless several links were merged into this one."}
        bytes: {"type": "integer", "format": "int64", "description": "Its size before compression."}
        whole_bytes: {"type": "integer", "format": "int64", "description": "About the size that a base with the same files would have."}
    Child:
      type: "object"
      required: ["spec", "desired", "schedule", "state", "reason", "node", "epoch", "incarnation", "fence", "pid", "user", "ports", "address", "restarts", "last_exit", "started_at", "restart_at", "ready", "status_text", "containment", "create_index", "modify_index", "limits_in_force", "failure", "tried_nodes", "groups", "unkillable", "handoff", "handoff_reason", "waiting_for", "reload", "name", "meta", "move_waits", "move_waits_for", "binding", "files", "run", "failed_run", "succeeded_at", "key", "parameters", "release", "inbox"]
      properties:
        spec: {"$ref": "#/components/schemas/StoredChildSpec"}
        desired: {"type": "string", "enum": ["running", "stopped"]}
        schedule:
          type: "object"
          description: "The progress of its schedule; null if it has none."
          required: ["next_due_at", "last_due_at", "paused", "error", "started", "skipped", "missed"]
          properties:
            next_due_at: {"type": "string", "format": "date-time", "nullable": true, "description": "null until the leader has computed it."}
            last_due_at: {"type": "string", "format": "date-time", "nullable": true}
            paused: {"type": "boolean"}
            error: {"type": "string", "nullable": true, "description": "Why the leader cannot compute due times."}
            started: {"type": "integer", "format": "int64", "description": "Due times that have started a run."}
            skipped: {"type": "integer", "format": "int64"}
            missed: {"type": "integer", "format": "int64"}
          nullable: true
        state: {"$ref": "#/components/schemas/ChildState"}
        reason: {"type": "string", "description": "Why the child is not running."}
        node: {"type": "string", "nullable": true}
        epoch: {"type": "integer", "format": "int64", "nullable": true, "description": "Increases with each placement."}
        incarnation: {"type": "integer", "format": "int64", "nullable": true, "description": "Counts the starts within one epoch."}
        fence: {"type": "integer", "format": "int64", "nullable": true, "description": "The fencing token, for external resources: epoch · 65536 + incarnation."}
        pid: {"type": "integer", "format": "int64", "nullable": true}
        user: {"type": "string", "nullable": true, "description": "The user that the child runs as; null if that depends on a node, and the child has none."}
        ports: {"type": "object", "additionalProperties": {"type": "integer", "format": "int64"}, "description": "Map from label to port number."}
        address: {"type": "string", "nullable": true}
        restarts: {"type": "integer", "format": "int64"}
        last_exit:
          type: "object"
          required: ["code", "signal", "oom", "at"]
          properties:
            code: {"type": "integer", "format": "int64", "nullable": true}
            signal: {"type": "string", "nullable": true}
            oom: {"type": "boolean"}
            at: {"type": "string", "format": "date-time", "nullable": true}
          nullable: true
        started_at: {"type": "string", "format": "date-time", "nullable": true}
        restart_at: {"type": "string", "format": "date-time", "nullable": true}
        ready: {"type": "boolean"}
        status_text: {"type": "string", "description": "The text that the child sent as STATUS= to NOTIFY_SOCKET."}
        containment: {"type": "string", "enum": ["cgroup", "weak", null], "nullable": true}
        create_index: {"type": "integer", "format": "int64"}
        modify_index: {"type": "integer", "format": "int64"}
        limits_in_force: {"type": "array", "items": {"type": "string"}, "description": "While the child is alive: the mechanism that enforces each limit, such as memory:cgroup1 or cpu:none. The disk limit is disk:quota, or disk:measured if it applies only while the node's disk is nearly full."}
        failure: {"type": "string", "enum": ["none", "crash", "bad_command", "bad_user", "bad_directory", "bad_artifact", "start_failed", "fenced", "lost", "start_timeout", "health", "out_of_memory", "port_taken", "stop_timeout", "interrupted", "data_missing", "time_limit", "unfinished", "hook", null], "nullable": true, "description": "The failure class of the reason; null if the child runs, or is being started again."}
        tried_nodes: {"type": "array", "items": {"type": "string"}, "description": "Nodes on which the child could not start, since it last ran or its spec changed."}
        groups: {"type": "array", "items": {"type": "string"}, "description": "Groups from the spec and groups joined at run time."}
        unkillable: {"type": "boolean", "description": "One of the child's processes has survived SIGKILL; see reason."}
        handoff: {"type": "string", "enum": ["asked", null], "nullable": true, "description": "Set while a planned stop waits for the process's state."}
        handoff_reason: {"type": "string", "nullable": true, "description": "Why the child stayed despite a move, or lost its state in its last planned stop."}
        waiting_for: {"type": "string", "enum": ["nothing", "placement", "node", "data", "sibling", "backoff", "schedule", "contact", "stop", "handoff", "run_end", "artifacts", "budget", "readiness", "dependents", "sleep", "surge"], "description": "What has to happen before the child can proceed (docs/reference/outcomes.md); `reason` has the details."}
        reload:
          type: "object"
          description: "The newest reload in the current epoch."
          required: ["index", "state", "reason"]
          properties:
            index: {"type": "integer", "format": "int64"}
            state: {"type": "string", "enum": ["pending", "done", "failed"]}
            reason: {"type": "string"}
          nullable: true
        name: {"type": "string", "description": "The same as spec.name."}
        meta: {"type": "object", "additionalProperties": {"type": "string"}, "description": "The same as spec.meta."}
        move_waits: {"type": "boolean", "description": "The replica will move once the availability budget of its service allows it, or a drain is waiting for the job to finish."}
        move_waits_for: {"type": "string", "nullable": true, "description": "The peer that has to become ready first; null while the replica's node is silent."}
        binding:
          type: "object"
          description: "null if the child is not bound to its data, or has not been placed yet."
          required: ["node", "waits", "rebind"]
          properties:
            node: {"type": "string", "description": "The node that has its data."}
            waits: {"type": "boolean", "description": "The child should run, but that node or a state directory is unavailable; see reason."}
            rebind: {"type": "boolean", "description": "A move with `rebind` was requested, and takes effect at its next placement."}
          nullable: true
        files:
          type: "object"
          description: "null unless the child's files are saved, or it has versions."
          required: ["versions", "error", "unsaved_on"]
          properties:
            versions: {"type": "array", "items": {"$ref": "#/components/schemas/Version"}, "description": "Newest first. Lists have only the newest one."}
            error: {"type": "string", "nullable": true, "description": "Why the last save has failed; null if it has not."}
            unsaved_on: {"type": "string", "nullable": true, "description": "The node that has the only copy of changes that could not be saved."}
          nullable: true
        run: {"$ref": "#/components/schemas/RunOrNull"}
        failed_run: {"$ref": "#/components/schemas/RunOrNull"}
        succeeded_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When a run last succeeded."}
        outcome: {"$ref": "#/components/schemas/Outcome"}
        detail: {"type": "string", "description": "Only with `wait`: explains an outcome other than `succeeded`."}
        key: {"type": "string", "nullable": true, "description": "For a worker of an on-demand service: its key."}
        parameters: {"type": "object", "additionalProperties": {"type": "string"}, "description": "The parameters that were given for the key, without defaults."}
        release: {"$ref": "#/components/schemas/ReleaseLabel"}
        inbox: {"$ref": "#/components/schemas/InboxCounts"}
    ChildList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/ListedChild"}}
        next_cursor: {"type": "string", "nullable": true}
    ChildRestartRequest:
      type: "object"
      additionalProperties: false
      properties:
        discard_state: {"type": "boolean", "description": "Start the new processes without the state of the old ones (docs/reference/state.md)."}
    ChildSpec:
      type: "object"
      description: "How to run a child. `name` is required, unless it is in the path."
      required: ["command"]
      properties:
        name: {"type": "string", "pattern": "^[a-z0-9]([a-z0-9._-]{0,61}[a-z0-9])?$", "description": "The child's name, unique in the cluster. Required."}
        application: {"type": "string", "nullable": true, "description": "The workloads of an application share their releases, secrets and restart strategy. A workload without one is its own application."}
        groups: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Groups that clients can look up and send messages to."}
        meta: {"type": "object", "maxProperties": 64, "additionalProperties": {"type": "string", "maxLength": 1024}, "description": "Your own metadata, such as a `description`. A key may have 128 bytes."}
        service: {"type": "string", "nullable": true, "readOnly": true, "description": "The service that the child is a replica of. The servers set this field. Use `count` to create a service."}
        command: {"type": "array", "minItems": 1, "maxItems": 512, "items": {"type": "string"}, "description": "The program and its arguments. Required."}
        cwd: {"type": "string", "maxLength": 4095, "nullable": true, "description": "The working directory: by default `/`, or `BROOD_DATA_DIR` for a key and with isolation. It begins with `/`, `${BROOD_ARTIFACTS}` or `${BROOD_DATA_DIR}`."}
        user: {"type": "string", "maxLength": 256, "nullable": true, "description": "`USER` or `USER:GROUP`, by name or ID. In a secured cluster, the default is the application's own user, and otherwise the agent's user.", "example": "www-data:adm"}
        user_of: {"type": "string", "nullable": true, "description": "Shares the user of this workload, which requires the right to deploy it. `brood run --like` sets it."}
        isolation: {"x-one-of": [{"type": "boolean"}, {"$ref": "#/components/schemas/Isolation"}], "description": "Isolates the workload, or each key of an on-demand service. `true` and `false` are short for `enabled`. In a secured cluster, the keys of a service with `expose` are isolated by default."}
        umask: {"type": "string", "x-default": "0022", "description": "The file mode creation mask, in octal."}
        env: {"type": "object", "maxProperties": 512, "additionalProperties": {"type": "string"}, "description": "Environment variables. The prefix `BROOD_` is reserved."}
        env_files: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Absolute paths of files on the node, as in systemd's `EnvironmentFile=`. They override `env`. The prefix `-` makes a file optional."}
        secrets: {"type": "object", "maxProperties": 64, "additionalProperties": {"x-one-of": [{"type": "string", "nullable": true}, {"$ref": "#/components/schemas/SecretState"}]}, "description": "Environment variables that get their values from the application's secrets: a list of names, or a map. In the map, a string also sets the value, as do `{from_env: VARIABLE}` and `{from_file: PATH}` in a file for `brood apply`. `{name: OTHER}` selects a secret whose name differs from the variable's.", "example": {"DB_PASSWORD": "correct horse"}}
        ports: {"type": "object", "maxProperties": 16, "additionalProperties": {"type": "integer", "format": "int64", "minimum": 0, "maximum": 65535}, "description": "Maps a label (up to 32 of `a-z0-9_-`) to a port, or to 0 for any free port. The child gets `BROOD_PORT_<LABEL>`."}
        local_ports: {"type": "array", "maxItems": 16, "items": {"type": "string"}, "description": "The labels of the ports that serve only their own machine. They are checked on loopback, and discovery does not publish them with the node's address."}
        expose: {"x-one-of": [{"type": "boolean"}, {"type": "string"}, {"$ref": "#/components/schemas/Expose"}], "description": "Lets the proxy send requests to one port. `true` is short for `{}`, and a label for `{port: LABEL}`. The child gets `PORT` and `BROOD_URL`. The workload's name must contain neither `.` nor `--`."}
        may_call: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "The children and services that this child may call over its channel: `NAME` under its own application, or `APPLICATION/NAME`. Requires `channel`."}
        channel: {"type": "boolean", "x-default": false, "description": "Gives the child a socket for messages, in `BROOD_CHANNEL_FD` and at `BROOD_CHANNEL_SOCKET`. Each line is one JSON object."}
        handoff_timeout_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "x-default": 0, "description": "Enables hand-offs: the time for calls to finish in a planned stop, and then again for the response."}
        artifacts: {"type": "array", "maxItems": 16, "items": {"$ref": "#/components/schemas/Artifact"}, "description": "Files that the node puts into `BROOD_ARTIFACTS` before the start."}
        image: {"$ref": "#/components/schemas/Image"}
        restart: {"type": "string", "enum": ["permanent", "transient", "temporary"], "x-default": "permanent", "description": "A `permanent` child is always restarted, and a `transient` child only after a failure. A `temporary` child is a job."}
        success_exit_codes: {"type": "array", "maxItems": 256, "items": {"type": "integer", "format": "int64", "minimum": 0, "maximum": 255}, "description": "Successful exit codes besides 0."}
        success_signals: {"type": "array", "maxItems": 256, "items": {"type": "string"}, "description": "Fatal signals that count as success.", "example": ["SIGTERM"]}
        retries: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 100, "nullable": true, "description": "How often a failing child is retried before it is `failed`. The default is 0 for jobs, and otherwise unlimited."}
        backoff: {"$ref": "#/components/schemas/Backoff"}
        restart_limit: {"$ref": "#/components/schemas/RestartLimit"}
        stop_signal: {"type": "string", "x-default": "SIGTERM", "description": "The signal that stops the child."}
        stop_mode: {"type": "string", "enum": ["main", "all"], "x-default": "main", "description": "With `main`, the main process gets the signal first, and the other processes get it after the main process has exited. With `all`, all processes get it at once."}
        shutdown_ms: {"type": "integer", "format": "int64", "minimum": -1, "maximum": 2592000000, "x-default": 35000, "description": "How long the processes have to exit before they are killed. `shutdown_ms: -1` waits without a limit. A change also applies to a stop in progress."}
        stop_delay_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "x-default": 0, "description": "How long a ready child keeps running after it is removed from discovery, so that clients can switch to other replicas. The stop hooks and the signal follow. There is no delay after a failed check or when the lease expires, and a drain's deadline shortens it."}
        stop_before: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "The children and services that this child needs until it has exited. If they are stopped together with it, they are signalled after it has exited. In a manifest, the default is derived from `after`."}
        ready: {"$ref": "#/components/schemas/ReadyCheck"}
        health: {"$ref": "#/components/schemas/HealthCheck"}
        time_limit_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 2592000000, "nullable": true, "description": "A job's attempt that runs longer is stopped and fails."}
        keep_runs: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 1000, "x-default": 10, "description": "The number of finished runs to keep."}
        retain_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "nullable": true, "description": "Deletes the child this long after it has finished, unless it has failed. A manifest entry without `initial_state` ignores this field. Otherwise the next `brood apply` would recreate the deleted job and run it again."}
        schedule: {"$ref": "#/components/schemas/Schedule"}
        on_demand: {"$ref": "#/components/schemas/OnDemand"}
        files: {"type": "string", "enum": ["disposable", "local", "saved", null], "nullable": true, "description": "What happens to the child's files. `saved` files follow it to any node, `local` ones bind it to their node, and `disposable` ones are left behind. The default is `local` with a `state` directory that is not `shared`, otherwise `saved` for an on-demand service, and otherwise `disposable`."}
        saves: {"$ref": "#/components/schemas/Saves"}
        placement: {"$ref": "#/components/schemas/Placement"}
        partition: {"type": "string", "enum": ["fence", "hold", "overlap", "auto"], "x-default": "auto", "description": "When the node is cut off, `fence` stops the child and starts it elsewhere, `hold` leaves it running, and `overlap` runs it in both places. `auto` holds a child that is bound to its data, has a shared directory or is on the only node, and fences others."}
        may_run_twice: {"type": "boolean", "x-default": false, "description": "Allows a command whose work brood cannot stop, such as `docker run`, and gives up the promise of at most one instance. The partition policy `auto` then means `hold`, and `fence` is refused."}
        limits: {"$ref": "#/components/schemas/Limits"}
        logs: {"$ref": "#/components/schemas/LogLimits"}
        directories: {"type": "array", "maxItems": 32, "items": {"$ref": "#/components/schemas/ManagedDirectory"}, "description": "Directories that are created for the child's user before each start."}
        process: {"$ref": "#/components/schemas/ProcessSpec"}
        sandbox: {"$ref": "#/components/schemas/Sandbox"}
        api: {"$ref": "#/components/schemas/ApiAccess"}
        hooks: {"$ref": "#/components/schemas/Hooks"}
        reload: {"$ref": "#/components/schemas/ReloadSpec"}
    ChildState:
      type: "string"
      description: "pending: no node fits, or none has been chosen yet; completed: exited successfully; backoff: crashed, see restart_at; failed: brood has given up; lost: its node's lease has expired; unknown: its node is silent; scheduled: it has a schedule, and has not run since it was created or started. Every state other than running has a reason."
      enum: ["pending", "starting", "running", "stopping", "stopped", "completed", "backoff", "failed", "lost", "unknown", "scheduled"]
    ChildStatus:
      type: "object"
      description: "An agent's report on one (name, epoch). `incarnation` and `restarts` only increase."
      properties:
        name: {"type": "string"}
        epoch: {"type": "integer", "format": "int64"}
        incarnation: {"type": "integer", "format": "int64"}
        state: {"$ref": "#/components/schemas/ChildState"}
        reason: {"type": "string"}
        pid: {"type": "integer", "format": "int64"}
        ports: {"type": "object", "additionalProperties": {"type": "integer", "format": "int64"}, "description": "Map from label to port number."}
        last_exit:
          type: "object"
          properties:
            code: {"type": "integer", "format": "int64", "nullable": true}
            signal: {"type": "string", "nullable": true}
            oom: {"type": "boolean", "x-default": false}
            at: {"type": "string", "format": "date-time", "nullable": true}
        started_at: {"type": "string", "format": "date-time", "nullable": true}
        restart_at: {"type": "string", "format": "date-time", "nullable": true}
        restart_in_ms: {"type": "integer", "format": "int64"}
        ran_ms: {"type": "integer", "format": "int64"}
        ready: {"type": "boolean", "x-default": false}
        awaits_health: {"type": "boolean", "description": "It is starting, and has passed its `ready` check but not yet its health check."}
        awaits_admission: {"type": "boolean", "description": "It is starting, but its node has not admitted the start yet, so it has no process."}
        checked_index: {"type": "integer", "format": "int64"}
        status_text: {"type": "string"}
        user: {"type": "string", "description": "The user of its newest process. A report omits it if the spec or the node's registration names that user."}
        failure: {"type": "string", "enum": ["none", "crash", "bad_command", "bad_user", "bad_directory", "bad_artifact", "start_failed", "fenced", "lost", "start_timeout", "health", "out_of_memory", "port_taken", "stop_timeout", "interrupted", "data_missing", "time_limit", "unfinished", "hook"], "x-default": "none"}
        ended: {"type": "boolean", "x-default": false, "description": "All processes of this epoch are gone. The agent will not restart it, so this finishes the assignment."}
        limit_reached: {"type": "boolean", "x-default": false, "description": "With `ended`: the local restart budget is exhausted; the child may be tried on another node."}
        is_awaited: {"type": "boolean", "x-default": false, "description": "A proxy has a request for the child, which waits until the servers have ended its trial."}
        unkillable: {"type": "boolean", "x-default": false}
        limits_in_force: {"type": "array", "items": {"type": "string"}, "description": "The mechanism that enforces each limit while it runs: \"memory:cgroup1\", \"cpu:cgroup2\", \"pids:none\"."}
        replaced_file: {"type": "string", "description": "A program or library that one of its processes still runs, although the file has been replaced."}
        exceeded_limit: {"type": "string", "description": "Says which of its limits the child has reached in the last five minutes."}
        failures: {"type": "integer", "format": "int64", "description": "The exits and failed starts of this epoch that count as failures and call for a restart."}
        streak: {"type": "integer", "format": "int64", "description": "The consecutive failures, including those of earlier epochs."}
        fetched: {"type": "integer", "format": "int64"}
        fetch_error: {"type": "string"}
        handoff:
          type: "object"
          description: "The result of a hand-off, of an offered stop, or of an attempt to put a worker to sleep."
          properties:
            index: {"type": "integer", "format": "int64"}
            kind: {"type": "string", "enum": ["restart", "resume", "ignore", "nothing", "unused"], "x-default": "nothing"}
            state: {"type": "string"}
            reason: {"type": "string"}
            unanswered: {"type": "boolean"}
            cancelled: {"type": "boolean"}
            cause: {"type": "string", "enum": ["move", "idle", "drain", "placement", "release", "restart", "stop", "shutdown"]}
            at: {"type": "string", "format": "date-time"}
        conflict_delivered: {"type": "integer", "format": "int64"}
        conflict:
          type: "object"
          description: "Of an overlapping older epoch: its response to the notice that it has been replaced."
          properties:
            index: {"type": "integer", "format": "int64"}
            kind: {"type": "string", "enum": ["restart", "resume", "ignore", "nothing", "unused"], "x-default": "nothing"}
            state: {"type": "string"}
            reason: {"type": "string"}
            unanswered: {"type": "boolean"}
            cancelled: {"type": "boolean"}
            cause: {"type": "string", "enum": ["move", "idle", "drain", "placement", "release", "restart", "stop", "shutdown"]}
            at: {"type": "string", "format": "date-time"}
        last_failure: {"type": "string", "nullable": true, "description": "While the child is starting again: how its previous process ended."}
        stop_error: {"type": "string"}
        stop_failure: {"type": "string"}
        runner:
          type: "object"
          description: "All that a runner (agent/helpers/runner/) reports. Each report replaces the one before."
          properties:
            stage: {"type": "string", "enum": ["preparing", "executing", "started", "ending"], "x-default": "preparing"}
            executed_ms: {"type": "integer", "format": "int64"}
            main_pid: {"type": "integer", "format": "int64"}
            failure: {"type": "string", "enum": ["none", "crash", "bad_command", "bad_user", "bad_directory", "bad_artifact", "start_failed", "fenced", "lost", "start_timeout", "health", "out_of_memory", "port_taken", "stop_timeout", "interrupted", "data_missing", "time_limit", "unfinished", "hook"]}
            reason: {"type": "string"}
            reloaded: {"type": "integer", "format": "int64"}
            reload_error: {"type": "string"}
            leftover_processes: {"type": "string"}
            late: {"type": "boolean"}
            hook_error: {"type": "string"}
            marks:
              type: "array"
              items:
                type: "object"
                description: "How a runner recognises a state directory at the next start."
                required: ["path_hash", "mark", "filled"]
                properties:
                  path_hash: {"type": "integer", "format": "int64"}
                  mark: {"type": "string"}
                  filled: {"type": "boolean"}
                  mounted: {"type": "boolean", "nullable": true}
                  remote: {"type": "boolean", "nullable": true}
            missing_data: {"type": "string"}
            data_wait_round: {"type": "integer", "format": "int64"}
            storage_warning: {"type": "string"}
            disk_mechanism: {"type": "string"}
            denied_calls: {"type": "string"}
            exceeded_limit: {"type": "string"}
        leftovers: {"type": "string"}
        reloaded_index: {"type": "integer", "format": "int64"}
        reload_error: {"type": "string"}
        reloading: {"type": "boolean"}
        marks:
          type: "array"
          items:
            type: "object"
            description: "How a runner recognises a state directory at the next start."
            required: ["path_hash", "mark", "filled"]
            properties:
              path_hash: {"type": "integer", "format": "int64"}
              mark: {"type": "string"}
              filled: {"type": "boolean"}
              mounted: {"type": "boolean", "nullable": true}
              remote: {"type": "boolean", "nullable": true}
        keeps_files: {"type": "boolean"}
        saves:
          type: "object"
          description: "What a node knows about the saves of a child."
          properties:
            error: {"type": "string", "description": "Why the last save has failed. Absent after a success."}
            complete: {"type": "boolean", "description": "With `ended`: the node's copy is the same as the newest version, or is empty if there is none."}
            set_aside: {"type": "string", "description": "Before the start, the agent has set aside a copy with unsaved changes. This is its name on the node."}
        awaits_dependents: {"type": "boolean", "description": "Its stop is waiting until the children that depend on it have stopped."}
    ChildUsage:
      type: "object"
      required: ["name", "node", "source", "at", "cpu_millis", "memory_bytes", "processes", "cpu_ms", "read_bytes", "written_bytes", "throttled_ms", "cpu_limit_millis", "memory_limit_bytes", "history", "kept_awake_by", "sleeps_in_ms"]
      properties:
        name: {"type": "string"}
        node: {"type": "string"}
        source: {"type": "string", "enum": ["cgroup", "proc", null], "nullable": true, "description": "Where the child's CPU time and processes are read from."}
        at: {"type": "string", "format": "date-time", "nullable": true, "description": "When the values were sampled."}
        cpu_millis: {"type": "integer", "format": "int64", "nullable": true, "description": "Between the last two samples; 1000 is one processor."}
        memory_bytes: {"type": "integer", "format": "int64", "nullable": true, "description": "Without the file cache."}
        processes: {"type": "integer", "format": "int64", "nullable": true}
        cpu_ms: {"type": "integer", "format": "int64", "nullable": true, "description": "CPU time since the child's last start. The next three fields cover the same period."}
        read_bytes: {"type": "integer", "format": "int64", "nullable": true, "description": "Bytes read from storage."}
        written_bytes: {"type": "integer", "format": "int64", "nullable": true}
        throttled_ms: {"type": "integer", "format": "int64", "nullable": true, "description": "How long the child was throttled by its CPU limit."}
        cpu_limit_millis: {"type": "integer", "format": "int64", "nullable": true, "description": "`limits.cpu_millis` of its spec."}
        memory_limit_bytes: {"type": "integer", "format": "int64", "nullable": true, "description": "`limits.memory_bytes` of its spec."}
        history: {"type": "array", "items": {"$ref": "#/components/schemas/UsagePoint"}, "description": "Oldest first; empty without `history`."}
        kept_awake_by: {"type": "string", "nullable": true, "description": "What keeps a worker awake, in words. Null if nothing does. Like the next field, it is set only with the filter `name`."}
        sleeps_in_ms: {"type": "integer", "format": "int64", "nullable": true, "description": "When a worker will sleep, unless it is used before. Null if something keeps it awake."}
    Cluster:
      type: "object"
      description: "The response to GET /v1/cluster."
      required: ["cluster_id", "name", "era", "era_id", "settling", "leader", "term", "index", "lease_ms", "kill_budget_ms", "answered_by", "answered_at", "next_server_id", "rebalance", "rebalancing", "format", "known_format", "version", "libraft", "servers", "ca", "key_rotation", "certificate_version", "erased_index", "problems", "flush_ms", "max_outage_ms", "retention_ms", "node_retention_ms", "snapshot_dir", "snapshot_every_ms", "snapshot_keep", "backup_at", "api_names", "node_networks", "proxy_url", "recovery_public_key", "files_store", "maintenance", "witnesses", "lease_pending", "lease_settled", "tolerance"]
      properties:
        cluster_id: {"type": "string"}
        name: {"type": "string", "nullable": true, "description": "The name that its operator has given the cluster, or null."}
        era: {"type": "integer", "format": "int64", "description": "Starts at 1 and increases with each recovery from an older backup. An `index`, `min_index` or `after` issued between the backup and the recovery is rejected with 409 `conflict`. Read without it, and continue from the index in the response."}
        era_id: {"type": "integer", "format": "int64", "description": "Identifies the era. It is 0 in the first era, and higher in each later one. If a request has it in the header `X-Brood-Era`, a server of an earlier era responds with 503 `no_leader`."}
        settling: {"type": "boolean", "description": "The cluster has just been recovered, and starts nothing until all earlier leases have expired."}
        leader:
          type: "object"
          required: ["id", "http", "raft"]
          properties:
            id: {"type": "integer", "format": "int64"}
            http: {"type": "string"}
            raft: {"type": "string"}
          nullable: true
        term: {"type": "integer", "format": "int64"}
        index: {"type": "integer", "format": "int64"}
        lease_ms: {"type": "integer", "format": "int64"}
        kill_budget_ms: {"type": "integer", "format": "int64"}
        answered_by: {"type": "integer", "format": "int64", "description": "The id of the responding server."}
        answered_at: {"type": "string", "format": "date-time", "description": "The time of day on the responding server."}
        next_server_id: {"type": "integer", "format": "int64", "description": "Higher than any server id ever used."}
        rebalance: {"type": "string", "enum": ["on_request", "on_join"]}
        rebalancing: {"type": "boolean", "description": "A rebalance is in progress."}
        format: {"type": "integer", "format": "int64", "description": "The log format in use. Commands and fields of newer formats are not used yet."}
        known_format: {"type": "integer", "format": "int64", "description": "The newest format that all servers support; `brood cluster upgrade` enables it."}
        version: {"type": "string", "description": "The responding server's version of brood."}
        libraft: {"type": "string", "description": "The responding server's version of libraft."}
        servers:
          type: "array"
          items:
            type: "object"
            description: "A server, with what the responding server knows about it from Raft."
            required: ["id", "machine", "raft", "http", "role", "version", "format", "awaited", "leaving", "reachable"]
            properties:
              id: {"type": "integer", "format": "int64"}
              machine: {"type": "string", "nullable": true, "description": "The name of its machine; null if it has none."}
              raft: {"type": "string"}
              http: {"type": "string"}
              role: {"type": "string", "enum": ["voter", "standby", "spare"]}
              version: {"type": "string", "description": "The server's version; empty until it has reported it."}
              format: {"type": "integer", "format": "int64", "description": "The newest format that it supports."}
              awaited: {"type": "boolean", "description": "Announced, but not yet joined."}
              leaving: {"type": "boolean", "description": "The server is being removed."}
              reachable: {"type": "boolean", "nullable": true, "description": "null if unknown."}
        ca: {"$ref": "#/components/schemas/ClusterAuthority"}
        key_rotation: {"$ref": "#/components/schemas/ClusterKeyRotation"}
        certificate_version: {"type": "integer", "format": "int64", "description": "Rises when the responding server has renewed its certificate after a change of `ca`. 0 if `ca` is null."}
        erased_index: {"type": "integer", "format": "int64", "description": "The responding server's disk has no saved files that were purged up to this index."}
        problems: {"type": "array", "items": {"$ref": "#/components/schemas/ClusterProblem"}, "description": "Only the problems of the responding server itself. GET /v1/status has those of the whole cluster."}
        flush_ms: {"type": "integer", "format": "int64", "description": "The median duration of the responding server's last nine writes to its Raft log."}
        max_outage_ms: {"type": "integer", "format": "int64", "description": "0: witnesses are off."}
        retention_ms: {"type": "integer", "format": "int64", "description": "How long expired tokens and the settings of empty applications are kept, and how long a removal can be undone."}
        node_retention_ms: {"type": "integer", "format": "int64", "description": "How long a node without children or data is kept after it was lost or has left."}
        snapshot_dir: {"type": "string", "nullable": true, "description": "The directory for automatic backups; null if they are off."}
        snapshot_every_ms: {"type": "integer", "format": "int64", "description": "The interval between automatic backups."}
        snapshot_keep: {"type": "integer", "format": "int64", "description": "The number of automatic backups to keep."}
        backup_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When the newest complete automatic backup was taken; null if there has been none."}
        api_names: {"type": "array", "items": {"type": "string"}, "description": "The other names by which clients reach the API."}
        node_networks: {"type": "array", "items": {"type": "string"}, "description": "The address ranges of the cluster's machines, which are closed to isolated children."}
        proxy_url: {"type": "string", "description": "How visitors reach the proxy."}
        recovery_public_key: {"type": "string", "nullable": true, "description": "The public half of the recovery key, which opens the backups; null if there is none."}
        files_store: {"$ref": "#/components/schemas/StoredFilesStore"}
        maintenance:
          type: "object"
          required: ["duration_ms", "ends_at"]
          properties:
            duration_ms: {"type": "integer", "format": "int64"}
            ends_at: {"type": "string", "format": "date-time"}
          nullable: true
          description: "The maintenance window; null if there is none."
        witnesses: {"type": "array", "items": {"type": "string"}, "description": "The nodes that vouch for leases during an outage."}
        lease_pending: {"type": "array", "maxItems": 20, "items": {"type": "string"}, "description": "The first nodes that may hold a lease and have not applied the current settings. Empty unless the responding server is the leader."}
        lease_settled: {"type": "boolean", "nullable": true, "description": "Every such node has applied the settings, and no change of the witnesses is in progress or pending. null unless the responding server is the leader. A blocking query does not wait for this field, `lease_pending` or `tolerance`; poll for them instead."}
        tolerance: {"$ref": "#/components/schemas/Tolerance"}
    ClusterAuthority:
      type: "object"
      nullable: true
      description: "The certificate authority of a cluster that issues its own certificates."
      required: ["fingerprint", "expires_at", "certificate_lifetime_ms", "rotating", "pending"]
      properties:
        fingerprint: {"type": "string", "description": "The SHA-256 of the certificate of the CA that signs, in hexadecimal."}
        expires_at: {"type": "string", "format": "date-time"}
        certificate_lifetime_ms: {"type": "integer", "format": "int64", "description": "The lifetime of the certificates that it issues to nodes."}
        rotating: {"type": "boolean", "description": "A rotation is in progress, so the previous CA is still trusted."}
        pending: {"type": "array", "maxItems": 20, "items": {"type": "string"}, "description": "The first machines that have yet to renew their certificates after a change, such as \"server 2\" or \"node n1\". A rotation is complete when it has ended and this is empty. Known only to the leader."}
    ClusterKeyRotation:
      type: "object"
      nullable: true
      description: "A rotation of the secrets key."
      required: ["rotating", "key", "waiting_for"]
      properties:
        rotating: {"type": "boolean", "description": "It is still in progress."}
        key: {"type": "string", "nullable": true, "description": "The id of the new key; null until the leader has created it."}
        waiting_for: {"type": "string", "nullable": true, "description": "What it is waiting for, in words; null once it is complete."}
    ClusterMachine:
      type: "object"
      description: "The server, the node and the credentials that share a name."
      required: ["name", "server", "node", "address", "certificate", "has_keys", "removing"]
      properties:
        name: {"type": "string", "description": "`server-ID` for a server without a name."}
        server: {"type": "integer", "format": "int64", "nullable": true, "description": "The id of its server; null if it has none."}
        node: {"type": "string", "nullable": true, "description": "The state of its node; null if no agent has registered."}
        address: {"type": "string", "nullable": true, "description": "The address of its node."}
        certificate: {"type": "string", "nullable": true, "description": "`accepted` or `revoked`; null if the cluster has not bound the name to a key."}
        has_keys: {"type": "boolean", "description": "It is a server, or was one since the secrets key and the CA were last replaced."}
        removing: {"type": "boolean"}
    ClusterMachineList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/ClusterMachine"}}
        next_cursor: {"type": "string", "nullable": true}
    ClusterPatch:
      type: "object"
      additionalProperties: false
      properties:
        name: {"type": "string", "description": "Renames the cluster. Manifests that require the former name are refused from then on.", "example": "production"}
        rebalance: {"type": "string", "enum": ["on_request", "on_join"], "description": "When to rebalance the nodes."}
        format: {"type": "integer", "format": "int64", "description": "The log format to use from now on, at most `known_format` from `GET /v1/cluster`. This cannot be undone."}
        lease_ms: {"type": "integer", "format": "int64", "minimum": 2000, "maximum": 300000, "description": "The nodes' lease. lease_ms, max_outage_ms and maintenance_ms take effect on a node with its next renewal; see `lease_settled`."}
        max_outage_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 604800000, "description": "How long witnesses extend leases after the last grant of a leader; 0 turns them off."}
        retention_ms: {"type": "integer", "format": "int64", "minimum": 1000, "maximum": 315360000000, "description": "How long expired tokens and the settings of empty applications are kept, and how long a removal can be undone."}
        node_retention_ms: {"type": "integer", "format": "int64", "minimum": 1000, "maximum": 315360000000, "description": "How long a node without children or data is kept after it was lost or has left."}
        maintenance_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 86400000, "description": "Starts a maintenance window of this length now, replacing any current window; 0 ends the window."}
        confirm_tokens: {"type": "boolean", "description": "true ends the warning `tokens_unconfirmed` until the next recovery. It changes no token."}
        certificate_lifetime_ms: {"type": "integer", "format": "int64", "minimum": 10000, "maximum": 31536000000, "description": "The lifetime of the nodes' certificates. A change renews all of them."}
        confirm_nodes: {"type": "boolean", "description": "After a recovery, true confirms that every machine that may run children is among the cluster's nodes."}
        stop_stray: {"type": "string", "description": "Stops the process of this name that an `unexpected_process` problem reports."}
        snapshot_dir: {"type": "string", "maxLength": 1024, "description": "The absolute path of the directory in which the leader saves automatic backups. It must exist on every server. An empty string turns the backups off.", "example": "/mnt/backup/brood"}
        snapshot_every_ms: {"type": "integer", "format": "int64", "minimum": 1000, "maximum": 604800000, "description": "The interval between automatic backups."}
        snapshot_keep: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 100000, "description": "The number of automatic backups to keep."}
        api_names: {"type": "array", "maxItems": 8, "items": {"type": "string", "maxLength": 200}, "description": "Replaces the other names by which clients reach the API: `HOST`, `HOST:PORT` or `*.DOMAIN`. Servers accept them in the `Host` header. A cluster with its own CA also adds them to the servers' certificates and to new join tokens."}
        node_networks: {"type": "array", "maxItems": 256, "items": {"type": "string"}, "description": "Replaces the address ranges of the cluster's machines, each `ADDRESS` or `ADDRESS/BITS`. An isolated child can connect to them only at the ports that its `isolation.allow` names. It takes effect on a node with its next renewal, also for running children; see `lease_settled`.", "example": ["203.0.113.0/24"]}
        proxy_url: {"type": "string", "description": "How visitors reach the proxy, as `SCHEME://DOMAIN[:PORT]`. It determines the proxy's domain, and the `BROOD_URL` of processes that start afterwards.", "example": "https://apps.example.com"}
        recovery_public_key: {"type": "string", "description": "The X25519 public key, in hexadecimal, to which later backups encrypt the secrets keys.", "example": "8520f0098930a754748b7ddcb43ef75a0dbf3a0d26381af4eba4a98eaa9b4e6a"}
        files_store: {"$ref": "#/components/schemas/FilesStore"}
    ClusterProblem:
      type: "object"
      description: "Something that an operator should know now. `Problem` is an error response."
      required: ["id", "code", "subject_type", "subject", "detail", "advice", "children", "child_count", "severity", "title"]
      properties:
        id: {"type": "string", "description": "Unique, and the same for as long as the problem lasts.", "example": "child/web"}
        code: {"type": "string", "description": "See docs/reference/problems.md."}
        subject_type: {"type": "string", "enum": ["cluster", "server", "node", "application", "service", "child", "rollout", "token", "name"]}
        subject: {"type": "string", "description": "Its name or id; empty for the cluster and for tokens."}
        detail: {"type": "string"}
        advice: {"type": "string"}
        children: {"type": "array", "maxItems": 100, "items": {"type": "string"}, "description": "The first children that are affected: those of a node, or the replicas of a service."}
        child_count: {"type": "integer", "format": "int64", "description": "How many such children there are."}
        severity: {"type": "string", "enum": ["error", "warning", "info"], "description": "error: something has failed or is about to. warning: the cluster is less protected than usual. info: no action may be needed."}
        title: {"type": "string", "description": "The meaning of the code, in a few words."}
    ClusterProblems:
      type: "object"
      description: "The response to GET /v1/problems."
      required: ["items", "omitted", "counts"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/ClusterProblem"}, "description": "At most 1000 for each code."}
        omitted: {"type": "integer", "format": "int64", "description": "Problems beyond that limit. Unless this is 0, a problem that is missing from `items` may not have ended."}
        counts: {"type": "object", "additionalProperties": {"type": "integer", "format": "int64"}, "description": "The number of problems by code, including omitted ones."}
    ClusterStatus:
      type: "object"
      description: "The response to GET /v1/status."
      required: ["ok", "summary", "cluster_id", "cluster_name", "tolerance", "problems", "counts"]
      properties:
        ok: {"type": "boolean", "description": "No problem has the severity `error`."}
        summary: {"type": "string", "description": "The size of the cluster, for people."}
        cluster_id: {"type": "string", "nullable": true}
        cluster_name: {"type": "string", "nullable": true, "description": "null if the cluster has no name."}
        tolerance: {"$ref": "#/components/schemas/Tolerance"}
        problems: {"type": "array", "items": {"$ref": "#/components/schemas/ClusterProblem"}, "description": "Of all severities, the worst first; at most 1000 for each code."}
        counts: {"type": "object", "additionalProperties": {"type": "integer", "format": "int64"}, "description": "The number of problems by code, including omitted ones."}
    ConfirmDeadRequest:
      type: "object"
      description: "Who confirms that a node is dead, and on what evidence. Both are recorded in the events."
      additionalProperties: false
      properties:
        by: {"type": "string", "maxLength": 1024}
        reason: {"type": "string", "maxLength": 1024}
    Download:
      type: "object"
      description: "The image and the artifacts of a workload that may start on the node at any time."
      properties:
        workload: {"type": "string"}
        sets: {"type": "array", "items": {"$ref": "#/components/schemas/ArtifactSet"}, "description": "Empty if neither they nor `index` have changed since the index of the request."}
        index: {"type": "integer", "format": "int64", "nullable": true, "description": "A release waits for a `DownloadResult` with this index."}
    DownloadResult:
      type: "object"
      required: ["workload", "index"]
      properties:
        workload: {"type": "string"}
        index: {"type": "integer", "format": "int64"}
        error: {"type": "string", "maxLength": 1024, "description": "Absent if the files are installed."}
    Downloads:
      type: "object"
      nullable: true
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/Download"}}
    DrainPlan:
      type: "object"
      description: "What a drain would do in the present state of the cluster."
      required: ["steps", "blocked", "data_left_behind"]
      properties:
        steps:
          type: "array"
          items:
            type: "object"
            required: ["name", "action", "waits_for", "reason"]
            properties:
              name: {"type": "string"}
              action: {"type": "string", "enum": ["move", "stop", "finish", "remove", "blocked"], "description": "move: the child starts on another node; stop: it is stopped, and does not start elsewhere; finish: the job is left to finish; remove: it is not needed elsewhere; blocked: it keeps running, and the node does not become empty."}
              waits_for: {"type": "string", "nullable": true, "description": "With `blocked`: the peer whose absence uses up the availability budget; null if no other node fits."}
              reason: {"type": "string", "nullable": true, "description": "Why the child would not move, for people; null with `move`."}
        blocked: {"type": "boolean", "description": "The node would not become empty."}
        data_left_behind: {"type": "string", "nullable": true, "description": "A sentence that names the bound data that stays on the node; null if there is none."}
    DrainRequest:
      type: "object"
      additionalProperties: false
      properties:
        deadline_ms: {"type": "integer", "format": "int64", "description": "Time within which every child must have stopped. Replicas wait for their availability budget only as long as that leaves them their time to stop. An earlier deadline of the same drain still applies."}
        force: {"type": "boolean", "description": "Stop all children at once, regardless of availability budgets and of whether they fit elsewhere."}
    DynamicUser:
      type: "object"
      nullable: true
      description: "The user that the servers assign to a child whose spec names none."
      properties:
        owner: {"type": "string", "nullable": true, "description": "Whose user it is: `APPLICATION/`, `APPLICATION/WORKLOAD`, or `WORKER@KEY_INDEX` for a key."}
        uid: {"type": "integer", "format": "int64", "nullable": true, "description": "The uid and gid that the node uses, unless they belong to someone else there."}
        key_number: {"type": "integer", "format": "int64", "nullable": true, "description": "Of a key: its serial number. The agent returns it when it registers."}
    Event:
      type: "object"
      required: ["index", "at", "topic", "type", "name", "state", "previous_state", "node", "previous_node", "reason", "epoch", "incarnation", "application", "pid", "by", "from", "request_id", "previous_application"]
      properties:
        index: {"type": "integer", "format": "int64", "description": "The index of the command that caused it."}
        at: {"type": "string", "format": "date-time"}
        topic: {"type": "string", "enum": ["child", "node", "cluster", "token", "application", "rollout", "name", "blob", "service"]}
        type: {"type": "string", "description": "created, updated, policy, assigned, state, unassigned, removed, killed (a stop timed out), stop_failed (an unsuccessful exit during a stop), restart_cancelled, hook_failed, rebind, rebound (after a recovery), data_left_behind, version_lost, condition (of a node), reload, reloaded, reload_failed, unkillable, confirmed_dead, budget_overridden and job_interrupted (by a node's drain), run_ended (for a run whose outcome the child's state does not show), dismiss, handoff_begun, handoff_exported, handoff_restart, handoff_ignored, state_refused, state_stored (for its first state), message_set_aside, handler_interrupted, messages_retried, messages_dropped, messages_erased, conflict_delivered, gave_way (old backups or versions, on a full disk), handoff_failed, handoff_discarded, leftovers_stopped (subprocesses outlived the main process in a stop), overlap, conflict, conflict_resolved … A service has created, updated, scaled, stop, start and removed. For a sibling restart, the application has restarting, starting, started or stopped, and limit; its children have plan_stop and plan_start."}
        name: {"type": "string"}
        state: {"type": "string", "nullable": true}
        previous_state: {"type": "string", "nullable": true}
        node: {"type": "string", "nullable": true}
        previous_node: {"type": "string", "nullable": true}
        reason: {"type": "string", "nullable": true}
        epoch: {"type": "integer", "format": "int64", "nullable": true}
        incarnation: {"type": "integer", "format": "int64", "nullable": true}
        application: {"type": "string", "nullable": true}
        pid: {"type": "integer", "format": "int64", "nullable": true}
        by: {"type": "string", "nullable": true, "description": "Who sent the request: token:NAME, node:NAME, join:NAME, server:ID, client:NAME, local or anonymous. Null for a decision of the leader."}
        from: {"type": "string", "nullable": true, "description": "The caller's IP address."}
        request_id: {"type": "string", "nullable": true, "description": "The request's X-Request-Id."}
        previous_application: {"type": "string", "nullable": true, "description": "The application that the child left in this event."}
    EventList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/Event"}}
        next_cursor: {"type": "string", "nullable": true}
    Expose:
      type: "object"
      nullable: true
      additionalProperties: false
      properties:
        port: {"x-one-of": [{"type": "string", "nullable": true}, {"type": "integer", "format": "int64"}], "description": "A label from `ports`. The default is the only port, or else `http`, which is declared if there are no ports. It is the default for `ready.port`, and the `ready` type `none` becomes `tcp`. For an isolated child, this port exists only inside its network: any number can be used, and 0 means 8080."}
        hosts: {"type": "array", "maxItems": 16, "items": {"type": "string"}, "description": "Further host names. In `*.DOMAIN`, the first label is the key."}
        timeout_ms: {"type": "integer", "format": "int64", "minimum": 100, "maximum": 86400000, "nullable": true, "description": "How long a request may wait for a process, or make no progress. The default is the proxy's `--timeout`. Waiting for other starts does not count."}
        publish: {"type": "boolean", "x-default": false, "description": "Also opens the port at the node's address and publishes it for discovery, which bypasses any login."}
    ExposedList:
      type: "object"
      nullable: true
      description: "The part of the routes that every proxy knows."
      required: ["domain", "workloads", "nodes"]
      properties:
        domain: {"type": "string", "description": "The domain of the cluster's `proxy_url`."}
        workloads:
          type: "array"
          items:
            type: "object"
            description: "A service, or a child without a count, that has `expose`."
            required: ["name", "on_demand", "stopped", "hosts", "timeout_ms", "replicas"]
            properties:
              name: {"type": "string"}
              on_demand: {"type": "boolean"}
              stopped: {"type": "boolean", "description": "It has been stopped, so no process will start."}
              hosts: {"type": "array", "items": {"type": "string"}, "description": "Its own host names."}
              timeout_ms: {"type": "integer", "format": "int64", "nullable": true, "description": "As in its spec."}
              replicas: {"type": "array", "items": {"$ref": "#/components/schemas/StoredRoutePlace"}, "description": "Its children that have a node, except workers."}
          description: "Those that the token may `call`."
        nodes:
          type: "array"
          items:
            type: "object"
            required: ["name", "http", "http_key"]
            properties:
              name: {"type": "string"}
              http: {"type": "string", "description": "The agent's HTTP address, as `HOST:PORT`."}
              http_key: {"type": "string", "nullable": true, "description": "Identifies the TLS key of that address."}
          description: "All nodes that have not left and have not been revoked."
    FenceCheck:
      type: "object"
      required: ["fence"]
      additionalProperties: false
      properties:
        fence: {"type": "integer", "format": "int64"}
    FenceState:
      type: "object"
      required: ["current", "fence"]
      properties:
        current: {"type": "boolean"}
        fence: {"type": "integer", "format": "int64", "description": "The newest fencing token."}
    FilesAssignment:
      type: "object"
      nullable: true
      description: "Which files a child starts with (docs/design/files.md)."
      required: ["files_id", "copy_epoch"]
      properties:
        files_id: {"type": "integer", "format": "int64", "description": "Distinguishes the child's files from those of a removed child of the same name."}
        copy_epoch: {"type": "integer", "format": "int64", "description": "The fencing token of saves. The node's copy is valid only if it was made under this token."}
        version: {"$ref": "#/components/schemas/FilesVersion"}
        unsaved: {"type": "boolean", "nullable": true, "description": "The node has files that no version has. The child must not start without them."}
        adopts_directory: {"type": "boolean", "nullable": true, "description": "A directory from before the child's files were saved becomes the node's copy."}
    FilesCopy:
      type: "object"
      description: "A node's copy of a child's saved files, while the child is not assigned there."
      required: ["name", "files_id", "copy_epoch"]
      properties:
        name: {"type": "string"}
        files_id: {"type": "integer", "format": "int64"}
        copy_epoch: {"type": "integer", "format": "int64"}
        epoch: {"type": "integer", "format": "int64", "nullable": true, "description": "The last epoch that has used it."}
        unsaved: {"type": "boolean", "nullable": true, "description": "It may have changes that no version has."}
        version: {"$ref": "#/components/schemas/FilesVersion"}
        error: {"type": "string", "nullable": true, "description": "Why its last save has failed."}
        set_aside: {"type": "boolean", "nullable": true, "description": "It was set aside, and is never used again."}
        parameters: {"type": "object", "additionalProperties": {"type": "string"}, "description": "What a recovered cluster needs to adopt a key, as in LiveChild."}
        key_number: {"type": "integer", "format": "int64", "nullable": true}
        key_index: {"type": "integer", "format": "int64", "nullable": true}
        is_local: {"type": "boolean", "nullable": true, "description": "Only for `wants_files`: its changes are not saved. Without a copy epoch, it has never had a version."}
        verdict: {"type": "string", "enum": ["keep", "current", "stale", "erase", null], "nullable": true, "description": "Only in a response."}
        saves: {"$ref": "#/components/schemas/Saves"}
        links: {"type": "array", "items": {"$ref": "#/components/schemas/ChainLink"}, "description": "Only from the store: the links of `version` that the state may lack, oldest first."}
    FilesStore:
      type: "object"
      description: "Where the versions of saved files are stored."
      additionalProperties: false
      properties:
        url: {"type": "string", "maxLength": 4096, "description": "`http[s]://HOST[:PORT]/BUCKET[/PREFIX]` of an S3-compatible server. An empty string selects the servers' disks.", "example": "https://s3.example.com/brood"}
        region: {"type": "string", "maxLength": 1024, "x-default": "us-east-1"}
        access_key_id: {"type": "string", "maxLength": 1024, "nullable": true}
        secret_access_key: {"type": "string", "maxLength": 1024, "nullable": true, "description": "Responses never contain it."}
        migrating: {"type": "boolean", "nullable": true, "readOnly": true, "description": "Versions are still being moved here from the previous store."}
        abandon_data: {"type": "boolean", "nullable": true, "description": "Only in a request. Gives up the bucket that is being left, and the versions and blobs that exist only there."}
    FilesVersion:
      type: "object"
      nullable: true
      description: "The files of a child's newest version, as nodes and objects know them."
      required: ["number", "saved_at", "size_bytes", "release", "origin"]
      properties:
        number: {"type": "integer", "format": "int64", "description": "Increases whenever the files change. A change of the stored state alone does not count."}
        saved_at: {"type": "string", "format": "date-time"}
        size_bytes: {"type": "integer", "format": "int64", "description": "The space that the files take, without their holes."}
        release: {"type": "integer", "format": "int64", "description": "The release that wrote them."}
        origin: {"type": "string", "enum": ["save", "upload", "copy", "restore", "deletion"], "x-default": "save"}
        content_id: {"type": "integer", "format": "int64", "nullable": true, "description": "Identifies the files, by the id of the object in which they were first stored. 0: the directory is empty."}
        lost: {"type": "boolean", "nullable": true, "description": "One of their objects was found to be missing or damaged."}
    Group:
      type: "object"
      required: ["name", "members", "running"]
      properties:
        name: {"type": "string"}
        members: {"type": "integer", "format": "int64"}
        running: {"type": "integer", "format": "int64"}
    GroupList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/Group"}}
        next_cursor: {"type": "string", "nullable": true}
    HealthCheck:
      type: "object"
      nullable: true
      description: "A periodic check, which must pass once before the child is ready. After the given number of consecutive failures the child is stopped, and its restart policy applies. notify is a watchdog: the child must send WATCHDOG=1 at least once every interval_ms · failures."
      additionalProperties: false
      properties:
        type: {"type": "string", "enum": ["http", "tcp", "command", "notify"], "x-default": "http", "description": "As in `ready`, except that `notify` expects `WATCHDOG=1` at least every `interval_ms` times `failures`."}
        port: {"x-one-of": [{"type": "string", "nullable": true}, {"type": "integer", "format": "int64"}], "description": "For `http` and `tcp`: a label from `ports`, or a number. The listener must belong to the child."}
        path: {"type": "string", "x-default": "/", "description": "The path of the HTTP request."}
        headers: {"type": "object", "maxProperties": 16, "additionalProperties": {"type": "string", "maxLength": 1024}, "description": "The headers of the HTTP request. `Host` defaults to `localhost:PORT`."}
        status: {"type": "integer", "format": "int64", "minimum": 200, "maximum": 599, "nullable": true, "description": "The HTTP status that passes. By default, any status from 200 to 299 does."}
        command: {"type": "array", "maxItems": 512, "items": {"type": "string"}, "description": "The command, which must exit with 0."}
        interval_ms: {"type": "integer", "format": "int64", "minimum": 100, "maximum": 86400000, "x-default": 5000, "description": "The time between checks."}
        timeout_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 86400000, "x-default": 1000, "description": "The timeout of one check."}
        failures: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 1000, "x-default": 3, "description": "After this many consecutive failures, `on_failure` applies."}
        on_failure: {"type": "string", "enum": ["stop", "unready"], "x-default": "stop", "description": "`stop` stops the child, and its restart policy applies. `unready` marks it not ready until a check passes."}
        start_period_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 86400000, "x-default": 0, "description": "Added to `ready.timeout_ms` as time for the first successful check. Not allowed with `notify`."}
    Hook:
      type: "object"
      description: "A command that runs beside the program, with its environment, attributes and cgroup. See docs/reference/daemons.md."
      required: ["command"]
      additionalProperties: false
      properties:
        command: {"type": "array", "minItems": 1, "maxItems": 512, "items": {"type": "string"}, "description": "The command, which may use `${MAINPID}`. Required.", "example": ["/usr/sbin/nginx", "-t"]}
        timeout_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 86400000, "x-default": 90000, "description": "A hook that runs longer is killed and fails."}
        ignore_failure: {"type": "boolean", "x-default": false, "description": "Continues even if the hook fails."}
        privileges: {"type": "string", "enum": ["user", "root", "full"], "x-default": "user", "description": "As `process.privileges`."}
    Hooks:
      type: "object"
      nullable: true
      description: "Each list runs in order, and stops at the first failure."
      additionalProperties: false
      properties:
        before_start: {"type": "array", "maxItems": 32, "items": {"$ref": "#/components/schemas/Hook"}, "description": "Hooks before each start. A failure fails the start."}
        after_start: {"type": "array", "maxItems": 32, "items": {"$ref": "#/components/schemas/Hook"}, "description": "Hooks after the readiness check. A failure fails the start."}
        stop: {"type": "array", "maxItems": 32, "items": {"$ref": "#/components/schemas/Hook"}, "description": "Hooks before the stop signal, within `shutdown_ms`."}
        after_stop: {"type": "array", "maxItems": 32, "items": {"$ref": "#/components/schemas/Hook"}, "description": "Hooks after all processes have exited, even in a crash."}
    Image:
      type: "object"
      nullable: true
      description: "A container image that has been flattened into one archive. It is the root directory of an isolated child."
      example: {"blob": "bfdeaeb08cffb6a36438bcd12dda25417e3cdd36f1e7e482a2849d539225288b"}
      required: ["blob"]
      additionalProperties: false
      properties:
        blob: {"type": "string", "pattern": "^[0-9a-f]{64}$", "description": "The checksum of the uploaded archive. Required.", "example": "bfdeaeb08cffb6a36438bcd12dda25417e3cdd36f1e7e482a2849d539225288b"}
        reference: {"type": "string", "maxLength": 1024, "nullable": true, "description": "Where the image came from: its name in a registry, or the path of a layout or an archive."}
        digest: {"type": "string", "pattern": "^sha256:[0-9a-f]{64}$", "nullable": true, "description": "The digest of the image's manifest."}
        architecture: {"type": "string", "pattern": "^[a-z0-9_]{1,32}$", "nullable": true, "description": "The value of the label `arch` on the nodes that can run the image, such as `amd64`.", "example": "amd64"}
        data_path: {"type": "string", "maxLength": 4095, "x-default": "/data", "description": "Where `BROOD_DATA_DIR` appears in the image."}
    InboxChange:
      type: "object"
      description: "The outcome of retrying or dropping messages."
      required: ["count", "next_cursor"]
      properties:
        count: {"type": "integer", "format": "int64", "description": "The messages that were retried or dropped."}
        next_cursor: {"type": "string", "nullable": true, "description": "Repeat the request with this `cursor` to continue with further children of the service. Null after the last one."}
    InboxCounts:
      type: "object"
      nullable: true
      description: "The numbers of messages that have yet to be handled (docs/reference/state.md)."
      required: ["waiting", "set_aside"]
      properties:
        waiting: {"type": "integer", "format": "int64", "description": "Includes those that are being handled, and those that are repeated after a failure."}
        set_aside: {"type": "integer", "format": "int64"}
    InboxItem:
      type: "object"
      description: "A message that a child has yet to handle."
      required: ["name", "id", "kind", "state", "from", "to", "key", "arrived_at", "failures", "crashes", "retry_at", "last_error"]
      properties:
        name: {"type": "string", "description": "The child, or SERVICE/KEY, whose inbox has it."}
        id: {"type": "string", "description": "Unique within that inbox.", "example": "5120-1"}
        kind: {"type": "string", "enum": ["message", "call", "result", "undelivered"], "description": "`result` is the reply to a call of this child, and `undelivered` is a message or call of its own that has come back."}
        state: {"type": "string", "enum": ["waiting", "begun", "set_aside"], "description": "`begun` means that its handler has committed a part of its work."}
        from: {"type": "string", "nullable": true, "description": "The sender of a `message` or a `call`."}
        to: {"type": "string", "nullable": true, "description": "The recipient, as the sender has named it; null for a `result`."}
        key: {"type": "string", "nullable": true}
        arrived_at: {"type": "string", "format": "date-time"}
        failures: {"type": "integer", "format": "int64", "description": "How often its handler has failed, since it arrived or was retried."}
        crashes: {"type": "integer", "format": "int64", "description": "How often a process has ended while handling it, likewise."}
        retry_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When it is repeated after a failure."}
        last_error: {"type": "string", "nullable": true}
        body: {}
        failure: {"description": "Why it has come back, as in the line `undelivered` (docs/reference/channel.md)."}
    InboxItemList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/InboxItem"}}
        next_cursor: {"type": "string", "nullable": true}
    InboxMessage:
      type: "object"
      description: "Something that a child has yet to handle."
      required: ["index", "number"]
      properties:
        index: {"type": "integer", "format": "int64"}
        number: {"type": "integer", "format": "int64"}
        kind: {"type": "string", "enum": ["message", "call", "result", "undelivered"], "x-default": "message"}
        state: {"type": "string", "enum": ["waiting", "begun", "set_aside"], "x-default": "waiting"}
        from: {"type": "string", "nullable": true}
        to: {"type": "string", "nullable": true}
        key: {"type": "string", "nullable": true}
        body: {"type": "string", "nullable": true}
        failure: {"type": "string", "nullable": true}
        reply_address:
          type: "object"
          description: "The process that awaits the reply to a call."
          required: ["epoch", "incarnation", "id"]
          properties:
            epoch: {"type": "integer", "format": "int64"}
            incarnation: {"type": "integer", "format": "int64"}
            id: {"type": "integer", "format": "int64"}
          nullable: true
        arrived_at: {"type": "string", "format": "date-time", "nullable": true}
        failures: {"type": "integer", "format": "int64", "nullable": true}
        crashes: {"type": "integer", "format": "int64", "nullable": true}
        retry_at: {"type": "string", "format": "date-time", "nullable": true}
        last_error: {"type": "string", "nullable": true}
        application: {"type": "string", "nullable": true}
    InboxOperation:
      type: "object"
      description: "What a child has done, besides changing its state."
      required: ["kind"]
      properties:
        kind: {"type": "string", "enum": ["send", "begin", "finish", "refuse", "fail", "crash"]}
        index: {"type": "integer", "format": "int64"}
        number: {"type": "integer", "format": "int64"}
        to: {"type": "string"}
        key: {"type": "string"}
        body: {"type": "string"}
        error: {"type": "string"}
        reply_address:
          type: "object"
          description: "The process that awaits the reply to a call."
          required: ["epoch", "incarnation", "id"]
          properties:
            epoch: {"type": "integer", "format": "int64"}
            incarnation: {"type": "integer", "format": "int64"}
            id: {"type": "integer", "format": "int64"}
    InboxPart:
      type: "object"
      description: "The messages that were in an inbox at `index`, and had arrived after the index `after`. Oldest first."
      properties:
        after: {"type": "integer", "format": "int64", "nullable": true}
        index: {"type": "integer", "format": "int64", "nullable": true}
        messages: {"type": "array", "items": {"$ref": "#/components/schemas/InboxMessage"}}
    InboxPartOrNull:
      type: "object"
      nullable: true
      description: "The messages that were in an inbox at `index`, and had arrived after the index `after`. Oldest first."
      properties:
        after: {"type": "integer", "format": "int64", "nullable": true}
        index: {"type": "integer", "format": "int64", "nullable": true}
        messages: {"type": "array", "items": {"$ref": "#/components/schemas/InboxMessage"}}
    Isolation:
      type: "object"
      nullable: true
      additionalProperties: false
      properties:
        enabled: {"type": "boolean", "nullable": true, "description": "It is true unless it is given."}
        network: {"type": "string", "enum": ["outbound", "none", "host"], "x-default": "outbound", "description": "With `outbound`, the child can connect to the internet, but not to private networks or to its own node. With `host`, it shares the node's network."}
        allow: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Further destinations that the child may connect to, as `ADDRESS[/BITS][:PORT]`, such as `10.0.0.0/8:5432` or `[fd00::/8]:443`. Only a rule with a port applies to the child's own node and to the cluster's `node_networks`.", "example": ["10.0.0.0/8:5432"]}
    IssuedCertificate:
      type: "object"
      required: ["certificate", "bundle"]
      properties:
        certificate: {"type": "string", "description": "In PEM format."}
        bundle: {"type": "string", "description": "The CA certificates to trust, in PEM format."}
    JoinRequest:
      type: "object"
      description: "The body of POST /v1/join."
      required: ["name", "certificate_request"]
      additionalProperties: false
      properties:
        name: {"type": "string", "description": "The node's name."}
        certificate_request: {"type": "string", "description": "A PKCS #10 request in PEM for the node's key. Only its public key is used."}
        server: {"$ref": "#/components/schemas/JoinServer"}
    JoinResponse:
      type: "object"
      description: "The response to POST /v1/join."
      required: ["cluster_id", "cluster_name", "servers", "ca", "certificate", "server"]
      properties:
        cluster_id: {"type": "string"}
        cluster_name: {"type": "string", "nullable": true}
        servers: {"type": "array", "items": {"type": "string"}, "description": "host:port of the API of each server that has started."}
        ca: {"type": "string", "description": "The trusted CA certificates in PEM."}
        certificate: {"type": "string", "description": "The node's certificate chain in PEM."}
        server: {"$ref": "#/components/schemas/JoinedServer"}
    JoinServer:
      type: "object"
      description: "The part of a JoinRequest that makes the machine a server."
      required: ["certificate_request", "raft", "http"]
      additionalProperties: false
      properties:
        certificate_request: {"type": "string", "description": "A PKCS #10 request in PEM for the server's key. Only its public key is used."}
        raft: {"type": "string", "description": "host:port, where the other servers reach it."}
        http: {"type": "string", "description": "host:port of its API."}
        id: {"type": "integer", "format": "int64", "description": "Only for a server that is already a member at these addresses, and needs a new certificate. Default: the cluster assigns an id."}
    JoinedServer:
      type: "object"
      nullable: true
      description: "The credentials of a server that has joined."
      required: ["id", "certificate", "secrets_key"]
      properties:
        id: {"type": "integer", "format": "int64"}
        certificate: {"type": "string", "description": "The certificate chain in PEM."}
        secrets_key: {"type": "string", "description": "The contents of its `--secrets-key-file`."}
    KeyParameter:
      type: "object"
      required: ["name"]
      additionalProperties: false
      properties:
        name: {"type": "string", "description": "Up to 32 of `a-z0-9_`. The worker gets `BROOD_PARAM_<NAME>`. Required."}
        default: {"type": "string", "maxLength": 256, "nullable": true, "description": "Without a default, the parameter is required."}
        pattern: {"type": "string", "maxLength": 200, "x-default": "[A-Za-z0-9_][A-Za-z0-9_.@+:-]*", "description": "A regular expression that all of a given value must match."}
    KeysCopied:
      type: "object"
      description: "The outcome for one batch of the keys that are copied from one service to another."
      required: ["copied", "refused", "source_runs", "next_cursor"]
      properties:
        copied: {"type": "integer", "format": "int64"}
        refused:
          type: "array"
          items:
            type: "object"
            required: ["key", "code", "detail"]
            properties:
              key: {"type": "string"}
              code: {"type": "string"}
              detail: {"type": "string"}
          description: "The keys that were not copied, or whose outcome is unknown."
        source_runs: {"type": "boolean", "description": "The source service can still change its keys, so the copies may be out of date."}
        next_cursor: {"type": "string", "nullable": true, "description": "Repeat the request with this `cursor` to continue. Null after the last key."}
    LeaseGrant:
      type: "object"
      required: ["duration_ms", "parameters", "may_leave", "revoked_stragglers", "assignments_index", "servers", "leader", "term", "stamp_ms", "renew_certificate", "ticket_key", "ticket_time_ms"]
      properties:
        duration_ms: {"type": "integer", "format": "int64", "description": "Counted from when the request was sent."}
        parameters: {"$ref": "#/components/schemas/LeaseParameters"}
        may_leave: {"type": "boolean", "nullable": true, "description": "The node is shutting down, and has no witness role left to hand over."}
        revoked_stragglers: {"type": "array", "items": {"type": "integer", "format": "int64"}, "description": "The tags of revoked nodes, for which the witness must stop vouching. Only if it has stragglers."}
        assignments_index: {"type": "integer", "format": "int64"}
        servers: {"type": "array", "items": {"type": "string"}}
        leader: {"type": "string", "description": "The server that granted the lease."}
        term: {"type": "integer", "format": "int64", "description": "The leader's Raft term."}
        stamp_ms: {"type": "integer", "format": "int64", "description": "The leader's clock at the grant."}
        renew_certificate: {"type": "boolean", "nullable": true, "description": "The agent should now request a new certificate."}
        ticket_key: {"type": "string", "nullable": true, "description": "Verifies the tickets of proxies for this node."}
        ticket_time_ms: {"type": "integer", "format": "int64", "nullable": true, "description": "The time that such a ticket would have if it were issued now."}
    LeaseParameters:
      type: "object"
      nullable: true
      description: "The conditions under which nodes hold leases. A grant includes them unless the agent already has this version."
      properties:
        version: {"type": "integer", "format": "int64", "nullable": true}
        lease_ms: {"type": "integer", "format": "int64"}
        kill_budget_ms: {"type": "integer", "format": "int64"}
        renew_ms: {"type": "integer", "format": "int64", "description": "The time between two renewals."}
        max_outage_ms: {"type": "integer", "format": "int64"}
        maintenance_ms: {"type": "integer", "format": "int64", "nullable": true, "description": "The length of the maintenance window; 0: there is none."}
        maintenance_until: {"type": "integer", "format": "int64", "nullable": true, "description": "The end of the maintenance window, by the servers' measure of elapsed time."}
        node_networks: {"type": "array", "items": {"type": "string"}, "description": "As in the cluster's settings."}
        witnesses:
          type: "object"
          properties:
            members: {"type": "array", "items": {"$ref": "#/components/schemas/Witness"}}
          nullable: true
        next_witnesses:
          type: "object"
          properties:
            members: {"type": "array", "items": {"$ref": "#/components/schemas/Witness"}}
          nullable: true
          description: "Set while the witnesses change; a node then needs both sets to vouch."
        handing_over: {"type": "boolean", "nullable": true, "description": "A live node is being removed from the witnesses, and other nodes may still hold a version that depends on it."}
        longest:
          type: "object"
          properties:
            lease_ms: {"type": "integer", "format": "int64"}
            maintenance_ms: {"type": "integer", "format": "int64"}
            max_outage_ms: {"type": "integer", "format": "int64"}
          description: "The longest durations of all versions that a node may still hold."
        request_key: {"type": "string", "nullable": true, "description": "Authenticates requests to witnesses; only agents receive it."}
        unfenced_node: {"type": "string", "nullable": true, "description": "The node whose children with `partition: auto` may outlive its lease, because it is or was the only node."}
        fence_suspended: {"type": "boolean", "nullable": true, "description": "Whether that node is to keep them running. If not, it has yet to confirm that it fences them again."}
    LeaseRequest:
      type: "object"
      required: ["session"]
      additionalProperties: true
      properties:
        session: {"type": "integer", "format": "int64"}
        stalled_ms: {"type": "integer", "format": "int64", "description": "How long the agent's main loop has been stalled. From 3 s on, the node is `silent`."}
        waits_for: {"type": "string", "description": "What the agent, or a part of it, has been blocked on the longest."}
        waited_ms: {"type": "integer", "format": "int64"}
        parameters_version: {"type": "integer", "format": "int64", "description": "The version of the lease parameters that the agent has."}
        parameters_applied: {"type": "boolean", "description": "The agent's warden also has these parameters, so that no earlier version is in effect on the node."}
        witness:
          type: "object"
          description: "When the agent last vouched for another node."
          properties:
            term: {"type": "integer", "format": "int64", "description": "From the last grant."}
            stamp_ms: {"type": "integer", "format": "int64", "description": "From the last grant."}
            since_stamp_ms: {"type": "integer", "format": "int64", "description": "Time since the agent received that grant."}
            since_vouch_ms: {"type": "integer", "format": "int64", "description": "Time since it last vouched, or since it started."}
            round_trip_ms: {"type": "integer", "format": "int64", "description": "Time between sending the request for that grant and receiving it."}
            received_ms: {"type": "integer", "format": "int64", "description": "The node's CLOCK_BOOTTIME when it received that grant. It is used only to compare the rates of the clocks."}
        stragglers: {"type": "array", "items": {"type": "integer", "format": "int64"}, "description": "The exceptions to that report: tags of the nodes that have not regained the leader after an outage, and for which the agent still vouches."}
        unreachable: {"type": "integer", "format": "int64", "description": "A bit for each witness that does not respond: bits 0 to 4 for `witnesses` of those parameters, and 5 to 9 for `next_witnesses`."}
        reports_pending: {"type": "boolean", "description": "The agent has statuses of children that no leader has acknowledged. A silent node stays silent until they have arrived."}
        records_stale: {"type": "boolean", "description": "The agent cannot record the exit or the removal of a child on its disk."}
        resources: {"$ref": "#/components/schemas/MachineResources"}
        credentials_error: {"type": "string", "description": "Why the agent does not use the certificate files on its disk. The leader reports the problem `agent_credentials_refused`."}
        renewal_error: {"type": "string", "description": "Why the agent's last attempt to renew its certificate failed."}
        assignments_index: {"type": "integer", "format": "int64", "description": "The index of the last assignments that the agent has received in this session, or 0. If it is present, the leader checks that the node receives its assignments and its grants."}
        clock_ms: {"type": "integer", "format": "int64", "description": "The node's time of day, in milliseconds since 1970. It is used only to report clock skew."}
        since_fence_ms: {"type": "integer", "format": "int64", "description": "Time since the node last stopped a child because its lease was expiring."}
        findings:
          type: "object"
          description: "Absent if there are none."
          properties:
            agent_replaced_file: {"type": "string", "description": "A program or library that the agent still runs, although the file has been replaced."}
            warden_replaced_file: {"type": "string", "description": "The same for the warden."}
            unkillable_child: {"type": "string", "description": "A child with a process that has survived SIGKILL. It may no longer be assigned to the node."}
        erased_index: {"type": "integer", "format": "int64", "description": "The node has no copy of saved files that were purged up to this index."}
    Limits:
      type: "object"
      nullable: true
      description: "Each limit is enforced by the best mechanism that the node has; see the child's limits_in_force."
      additionalProperties: false
      properties:
        memory_bytes: {"type": "integer", "format": "int64", "minimum": 1048576, "maximum": 1125899906842624, "nullable": true, "description": "The memory limit. The child is placed only on a node that has this much memory uncommitted, unless it is a key."}
        cpu_millis: {"type": "integer", "format": "int64", "minimum": 10, "maximum": 1000000, "nullable": true, "description": "The CPU limit, in thousandths of a CPU."}
        pids: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 4194304, "nullable": true, "description": "The maximum number of processes and threads."}
        nofile: {"type": "integer", "format": "int64", "minimum": 16, "maximum": 1073741824, "nullable": true, "description": "The soft and hard limit on open files."}
        disk_bytes: {"type": "integer", "format": "int64", "minimum": 1048576, "maximum": 1125899906842624, "nullable": true, "description": "The space for the files of an isolated child on its node. It needs quotas."}
        output_rate_bytes: {"type": "integer", "format": "int64", "minimum": 4096, "maximum": 1099511627776, "nullable": true, "description": "How much output is read per second from stdout, and from stderr. A child that writes more has to wait."}
    ListedChild:
      type: "object"
      required: ["spec", "desired", "schedule", "state", "reason", "node", "epoch", "incarnation", "fence", "pid", "user", "ports", "address", "restarts", "last_exit", "started_at", "restart_at", "ready", "status_text", "containment", "create_index", "modify_index", "limits_in_force", "failure", "tried_nodes", "groups", "unkillable", "handoff", "handoff_reason", "waiting_for", "reload", "name", "meta", "move_waits", "move_waits_for", "binding", "files", "run", "failed_run", "succeeded_at", "key", "parameters", "release", "inbox"]
      properties:
        spec: {"$ref": "#/components/schemas/ListedSpec"}
        desired: {"type": "string", "enum": ["running", "stopped"]}
        schedule:
          type: "object"
          description: "The progress of its schedule; null if it has none."
          required: ["next_due_at", "last_due_at", "paused", "error", "started", "skipped", "missed"]
          properties:
            next_due_at: {"type": "string", "format": "date-time", "nullable": true, "description": "null until the leader has computed it."}
            last_due_at: {"type": "string", "format": "date-time", "nullable": true}
            paused: {"type": "boolean"}
            error: {"type": "string", "nullable": true, "description": "Why the leader cannot compute due times."}
            started: {"type": "integer", "format": "int64", "description": "Due times that have started a run."}
            skipped: {"type": "integer", "format": "int64"}
            missed: {"type": "integer", "format": "int64"}
          nullable: true
        state: {"$ref": "#/components/schemas/ChildState"}
        reason: {"type": "string", "description": "Why the child is not running."}
        node: {"type": "string", "nullable": true}
        epoch: {"type": "integer", "format": "int64", "nullable": true, "description": "Increases with each placement."}
        incarnation: {"type": "integer", "format": "int64", "nullable": true, "description": "Counts the starts within one epoch."}
        fence: {"type": "integer", "format": "int64", "nullable": true, "description": "The fencing token, for external resources: epoch · 65536 + incarnation."}
        pid: {"type": "integer", "format": "int64", "nullable": true}
        user: {"type": "string", "nullable": true, "description": "The user that the child runs as; null if that depends on a node, and the child has none."}
        ports: {"type": "object", "additionalProperties": {"type": "integer", "format": "int64"}, "description": "Map from label to port number."}
        address: {"type": "string", "nullable": true}
        restarts: {"type": "integer", "format": "int64"}
        last_exit:
          type: "object"
          required: ["code", "signal", "oom", "at"]
          properties:
            code: {"type": "integer", "format": "int64", "nullable": true}
            signal: {"type": "string", "nullable": true}
            oom: {"type": "boolean"}
            at: {"type": "string", "format": "date-time", "nullable": true}
          nullable: true
        started_at: {"type": "string", "format": "date-time", "nullable": true}
        restart_at: {"type": "string", "format": "date-time", "nullable": true}
        ready: {"type": "boolean"}
        status_text: {"type": "string", "description": "The text that the child sent as STATUS= to NOTIFY_SOCKET."}
        containment: {"type": "string", "enum": ["cgroup", "weak", null], "nullable": true}
        create_index: {"type": "integer", "format": "int64"}
        modify_index: {"type": "integer", "format": "int64"}
        limits_in_force: {"type": "array", "items": {"type": "string"}, "description": "While the child is alive: the mechanism that enforces each limit, such as memory:cgroup1 or cpu:none. The disk limit is disk:quota, or disk:measured if it applies only while the node's disk is nearly full."}
        failure: {"type": "string", "enum": ["none", "crash", "bad_command", "bad_user", "bad_directory", "bad_artifact", "start_failed", "fenced", "lost", "start_timeout", "health", "out_of_memory", "port_taken", "stop_timeout", "interrupted", "data_missing", "time_limit", "unfinished", "hook", null], "nullable": true, "description": "The failure class of the reason; null if the child runs, or is being started again."}
        tried_nodes: {"type": "array", "items": {"type": "string"}, "description": "Nodes on which the child could not start, since it last ran or its spec changed."}
        groups: {"type": "array", "items": {"type": "string"}, "description": "Groups from the spec and groups joined at run time."}
        unkillable: {"type": "boolean", "description": "One of the child's processes has survived SIGKILL; see reason."}
        handoff: {"type": "string", "enum": ["asked", null], "nullable": true, "description": "Set while a planned stop waits for the process's state."}
        handoff_reason: {"type": "string", "nullable": true, "description": "Why the child stayed despite a move, or lost its state in its last planned stop."}
        waiting_for: {"type": "string", "enum": ["nothing", "placement", "node", "data", "sibling", "backoff", "schedule", "contact", "stop", "handoff", "run_end", "artifacts", "budget", "readiness", "dependents", "sleep", "surge"], "description": "What has to happen before the child can proceed (docs/reference/outcomes.md); `reason` has the details."}
        reload:
          type: "object"
          description: "The newest reload in the current epoch."
          required: ["index", "state", "reason"]
          properties:
            index: {"type": "integer", "format": "int64"}
            state: {"type": "string", "enum": ["pending", "done", "failed"]}
            reason: {"type": "string"}
          nullable: true
        name: {"type": "string", "description": "The same as spec.name."}
        meta: {"type": "object", "additionalProperties": {"type": "string"}, "description": "The same as spec.meta."}
        move_waits: {"type": "boolean", "description": "The replica will move once the availability budget of its service allows it, or a drain is waiting for the job to finish."}
        move_waits_for: {"type": "string", "nullable": true, "description": "The peer that has to become ready first; null while the replica's node is silent."}
        binding:
          type: "object"
          description: "null if the child is not bound to its data, or has not been placed yet."
          required: ["node", "waits", "rebind"]
          properties:
            node: {"type": "string", "description": "The node that has its data."}
            waits: {"type": "boolean", "description": "The child should run, but that node or a state directory is unavailable; see reason."}
            rebind: {"type": "boolean", "description": "A move with `rebind` was requested, and takes effect at its next placement."}
          nullable: true
        files:
          type: "object"
          description: "null unless the child's files are saved, or it has versions."
          required: ["versions", "error", "unsaved_on"]
          properties:
            versions: {"type": "array", "items": {"$ref": "#/components/schemas/Version"}, "description": "Newest first. Lists have only the newest one."}
            error: {"type": "string", "nullable": true, "description": "Why the last save has failed; null if it has not."}
            unsaved_on: {"type": "string", "nullable": true, "description": "The node that has the only copy of changes that could not be saved."}
          nullable: true
        run: {"$ref": "#/components/schemas/RunOrNull"}
        failed_run: {"$ref": "#/components/schemas/RunOrNull"}
        succeeded_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When a run last succeeded."}
        outcome: {"$ref": "#/components/schemas/Outcome"}
        detail: {"type": "string", "description": "Only with `wait`: explains an outcome other than `succeeded`."}
        key: {"type": "string", "nullable": true, "description": "For a worker of an on-demand service: its key."}
        parameters: {"type": "object", "additionalProperties": {"type": "string"}, "description": "The parameters that were given for the key, without defaults."}
        release: {"$ref": "#/components/schemas/ReleaseLabel"}
        inbox: {"$ref": "#/components/schemas/InboxCounts"}
    ListedService:
      type: "object"
      description: "A template, and a number of replicas that run it (docs/guides/services.md)."
      required: ["state", "name", "spec", "count", "per_node", "on_demand", "sleeping", "state_bytes", "data_bytes", "update", "desired", "replicas", "ready", "outdated", "surplus", "mixed", "rollout", "ran_well", "create_index", "modify_index", "single", "deployed", "release", "url", "restore", "inbox"]
      properties:
        state: {"type": "string", "enum": ["ready", "degraded", "down", "updating", "mixed", "stopped", "job", "unknown"], "description": "A summary of the other fields (docs/reference/outcomes.md)."}
        name: {"type": "string"}
        spec: {"$ref": "#/components/schemas/ListedSpec"}
        count: {"type": "integer", "format": "int64", "description": "The number of replicas that the service should have; with `per_node`, the nodes that currently match. With `on_demand`, the workers that are ready or cannot run."}
        per_node: {"type": "boolean"}
        on_demand: {"type": "boolean"}
        sleeping: {"type": "integer", "format": "int64", "description": "Workers that sleep. The other numbers do not include them."}
        state_bytes: {"type": "integer", "format": "int64", "description": "The total size of the states that are stored for its workers."}
        data_bytes: {"type": "integer", "format": "int64", "description": "The total size of the saved files and the stored states of its keys, without earlier versions."}
        update: {"$ref": "#/components/schemas/StoredUpdatePolicy"}
        desired: {"type": "string", "enum": ["running", "stopped"]}
        replicas: {"type": "integer", "format": "int64", "description": "Replicas that exist, without surge replicas and those that are being removed."}
        ready: {"type": "integer", "format": "int64", "description": "How many of those replicas are ready."}
        outdated: {"type": "integer", "format": "int64", "description": "Replicas that have an earlier spec."}
        surplus: {"type": "integer", "format": "int64", "description": "Replicas in excess of `count`."}
        mixed: {"type": "boolean", "description": "Some replicas are outdated or surplus, and no rollout is changing that."}
        rollout: {"type": "string", "nullable": true, "description": "The running or paused rollout that changes it."}
        ran_well: {"type": "boolean", "description": "Whether `spec` has run well, so that a later rollback may choose it."}
        create_index: {"type": "integer", "format": "int64"}
        modify_index: {"type": "integer", "format": "int64"}
        outcome: {"$ref": "#/components/schemas/Outcome"}
        detail: {"type": "string", "description": "Only with `wait`: explains an outcome other than `succeeded`."}
        single: {"type": "boolean", "description": "The workload has no `count`, so its only instance has the same name."}
        deployed: {"type": "boolean", "description": "false for a child that no manifest has changed. Its removal cannot be undone."}
        release: {"$ref": "#/components/schemas/ReleaseLabelOrNull"}
        url: {"type": "string", "nullable": true, "description": "With `expose`: where visitors reach it. For an on-demand service, `KEY` stands for a key."}
        restore: {"$ref": "#/components/schemas/RestoreOrNull"}
        inbox: {"$ref": "#/components/schemas/InboxCounts"}
    ListedSpec:
      type: "object"
      description: "A summary of the spec, or the whole spec if the request has `specs`."
      required: ["name", "application", "restart"]
      properties:
        name: {"type": "string", "description": "The child's name, unique in the cluster. Required."}
        application: {"type": "string", "nullable": true, "description": "The workloads of an application share their releases, secrets and restart strategy. A workload without one is its own application."}
        groups: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Groups that clients can look up and send messages to."}
        meta: {"type": "object", "maxProperties": 64, "additionalProperties": {"type": "string", "maxLength": 1024}, "description": "Your own metadata, such as a `description`. A key may have 128 bytes."}
        service: {"type": "string", "nullable": true, "readOnly": true, "description": "The service that the child is a replica of. The servers set this field. Use `count` to create a service."}
        command: {"type": "array", "minItems": 1, "maxItems": 512, "items": {"type": "string"}, "description": "The program and its arguments. Required."}
        cwd: {"type": "string", "maxLength": 4095, "nullable": true, "description": "The working directory: by default `/`, or `BROOD_DATA_DIR` for a key and with isolation. It begins with `/`, `${BROOD_ARTIFACTS}` or `${BROOD_DATA_DIR}`."}
        user: {"type": "string", "maxLength": 256, "nullable": true, "description": "`USER` or `USER:GROUP`, by name or ID. In a secured cluster, the default is the application's own user, and otherwise the agent's user."}
        user_of: {"type": "string", "nullable": true, "description": "Shares the user of this workload, which requires the right to deploy it. `brood run --like` sets it."}
        isolation: {"$ref": "#/components/schemas/StoredIsolation"}
        umask: {"type": "string", "description": "The file mode creation mask, in octal."}
        env: {"type": "object", "maxProperties": 512, "additionalProperties": {"type": "string"}, "description": "Environment variables. The prefix `BROOD_` is reserved."}
        env_files: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Absolute paths of files on the node, as in systemd's `EnvironmentFile=`. They override `env`. The prefix `-` makes a file optional."}
        secrets: {"type": "object", "maxProperties": 64, "additionalProperties": {"$ref": "#/components/schemas/StoredSecretState"}, "description": "Environment variables that get their values from the application's secrets: a list of names, or a map. In the map, a string also sets the value, as do `{from_env: VARIABLE}` and `{from_file: PATH}` in a file for `brood apply`. `{name: OTHER}` selects a secret whose name differs from the variable's."}
        ports: {"type": "object", "maxProperties": 16, "additionalProperties": {"type": "integer", "format": "int64", "minimum": 0, "maximum": 65535}, "description": "Maps a label (up to 32 of `a-z0-9_-`) to a port, or to 0 for any free port. The child gets `BROOD_PORT_<LABEL>`."}
        local_ports: {"type": "array", "maxItems": 16, "items": {"type": "string"}, "description": "The labels of the ports that serve only their own machine. They are checked on loopback, and discovery does not publish them with the node's address."}
        expose: {"$ref": "#/components/schemas/StoredExpose"}
        may_call: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "The children and services that this child may call over its channel: `NAME` under its own application, or `APPLICATION/NAME`. Requires `channel`."}
        channel: {"type": "boolean", "description": "Gives the child a socket for messages, in `BROOD_CHANNEL_FD` and at `BROOD_CHANNEL_SOCKET`. Each line is one JSON object."}
        handoff_timeout_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "description": "Enables hand-offs: the time for calls to finish in a planned stop, and then again for the response."}
        artifacts: {"type": "array", "maxItems": 16, "items": {"$ref": "#/components/schemas/StoredArtifact"}, "description": "Files that the node puts into `BROOD_ARTIFACTS` before the start."}
        image: {"$ref": "#/components/schemas/StoredImage"}
        restart: {"type": "string", "enum": ["permanent", "transient", "temporary"], "description": "A `permanent` child is always restarted, and a `transient` child only after a failure. A `temporary` child is a job."}
        success_exit_codes: {"type": "array", "maxItems": 256, "items": {"type": "integer", "format": "int64", "minimum": 0, "maximum": 255}, "description": "Successful exit codes besides 0."}
        success_signals: {"type": "array", "maxItems": 256, "items": {"type": "string"}, "description": "Fatal signals that count as success."}
        retries: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 100, "nullable": true, "description": "How often a failing child is retried before it is `failed`. The default is 0 for jobs, and otherwise unlimited."}
        backoff: {"$ref": "#/components/schemas/StoredBackoff"}
        restart_limit: {"$ref": "#/components/schemas/StoredRestartLimit"}
        stop_signal: {"type": "string", "description": "The signal that stops the child."}
        stop_mode: {"type": "string", "enum": ["main", "all"], "description": "With `main`, the main process gets the signal first, and the other processes get it after the main process has exited. With `all`, all processes get it at once."}
        shutdown_ms: {"type": "integer", "format": "int64", "minimum": -1, "maximum": 2592000000, "description": "How long the processes have to exit before they are killed. `shutdown_ms: -1` waits without a limit. A change also applies to a stop in progress."}
        stop_delay_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "description": "How long a ready child keeps running after it is removed from discovery, so that clients can switch to other replicas. The stop hooks and the signal follow. There is no delay after a failed check or when the lease expires, and a drain's deadline shortens it."}
        stop_before: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "The children and services that this child needs until it has exited. If they are stopped together with it, they are signalled after it has exited. In a manifest, the default is derived from `after`."}
        ready: {"$ref": "#/components/schemas/StoredReadyCheck"}
        health: {"$ref": "#/components/schemas/StoredHealthCheck"}
        time_limit_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 2592000000, "nullable": true, "description": "A job's attempt that runs longer is stopped and fails."}
        keep_runs: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 1000, "description": "The number of finished runs to keep."}
        retain_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "nullable": true, "description": "Deletes the child this long after it has finished, unless it has failed. A manifest entry without `initial_state` ignores this field. Otherwise the next `brood apply` would recreate the deleted job and run it again."}
        schedule: {"$ref": "#/components/schemas/StoredSchedule"}
        on_demand: {"$ref": "#/components/schemas/StoredOnDemand"}
        files: {"type": "string", "enum": ["disposable", "local", "saved", null], "nullable": true, "description": "What happens to the child's files. `saved` files follow it to any node, `local` ones bind it to their node, and `disposable` ones are left behind. The default is `local` with a `state` directory that is not `shared`, otherwise `saved` for an on-demand service, and otherwise `disposable`."}
        saves: {"$ref": "#/components/schemas/StoredSaves"}
        placement: {"$ref": "#/components/schemas/StoredPlacement"}
        partition: {"type": "string", "enum": ["fence", "hold", "overlap", "auto"], "description": "When the node is cut off, `fence` stops the child and starts it elsewhere, `hold` leaves it running, and `overlap` runs it in both places. `auto` holds a child that is bound to its data, has a shared directory or is on the only node, and fences others."}
        may_run_twice: {"type": "boolean", "description": "Allows a command whose work brood cannot stop, such as `docker run`, and gives up the promise of at most one instance. The partition policy `auto` then means `hold`, and `fence` is refused."}
        limits: {"$ref": "#/components/schemas/StoredLimits"}
        logs: {"$ref": "#/components/schemas/StoredLogLimits"}
        directories: {"type": "array", "maxItems": 32, "items": {"$ref": "#/components/schemas/StoredManagedDirectory"}, "description": "Directories that are created for the child's user before each start."}
        process: {"$ref": "#/components/schemas/StoredProcessSpec"}
        sandbox: {"$ref": "#/components/schemas/StoredSandbox"}
        api: {"$ref": "#/components/schemas/StoredApiAccess"}
        hooks: {"$ref": "#/components/schemas/StoredHooks"}
        reload: {"$ref": "#/components/schemas/StoredReloadSpec"}
    LiveChild:
      type: "object"
      required: ["name"]
      properties:
        name: {"type": "string"}
        epoch: {"type": "integer", "format": "int64"}
        unkillable: {"type": "boolean", "nullable": true, "description": "The child should have died by the end of the lease, but is still alive."}
        spec_digest: {"type": "integer", "format": "int64", "nullable": true, "description": "From its assignment. Absent if the process is being killed or replaced, and so are the following fields."}
        partition: {"type": "string", "enum": ["fence", "hold", "overlap", "auto"], "x-default": "auto"}
        bound: {"type": "boolean", "nullable": true, "description": "Its spec binds it to its data."}
        stopping: {"type": "boolean", "nullable": true, "description": "It has been told to stop."}
        failed_exits: {"type": "integer", "format": "int64", "nullable": true, "description": "How many processes of this epoch have failed."}
        memory_bytes: {"type": "integer", "format": "int64", "nullable": true, "description": "Its memory limit."}
        key_number: {"type": "integer", "format": "int64", "nullable": true, "description": "Of a worker with a user of its own: the serial number of its key."}
        key_index: {"type": "integer", "format": "int64", "nullable": true, "description": "Of a worker: the index at which its key was created."}
        parameters: {"type": "object", "additionalProperties": {"type": "string"}}
        files: {"$ref": "#/components/schemas/FilesAssignment"}
    LogLimits:
      type: "object"
      additionalProperties: false
      properties:
        max_bytes: {"type": "integer", "format": "int64", "minimum": 4096, "maximum": 1099511627776, "x-default": 10485760, "description": "A log file is rotated at this size."}
        keep: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 100, "x-default": 5, "description": "The number of rotated files to keep."}
    MachineResources:
      type: "object"
      description: "What a machine has left. Bytes and inodes are those of the data directory's file system. Pids are those of the machine or of the cgroup, whichever has fewer left. A total of 0 means that no limit is known."
      properties:
        free_bytes: {"type": "integer", "format": "int64", "x-default": 0}
        total_bytes: {"type": "integer", "format": "int64", "x-default": 0}
        free_inodes: {"type": "integer", "format": "int64", "x-default": 0}
        total_inodes: {"type": "integer", "format": "int64", "x-default": 0}
        free_pids: {"type": "integer", "format": "int64", "x-default": 0}
        total_pids: {"type": "integer", "format": "int64", "x-default": 0}
        read_only: {"type": "boolean", "x-default": false, "description": "The file system is read-only, or has failed."}
        free_memory_bytes: {"type": "integer", "format": "int64", "x-default": 0, "description": "The memory that children can still get without swapping: that of the machine or of their cgroup, whichever has less left."}
        total_memory_bytes: {"type": "integer", "format": "int64", "x-default": 0}
    ManagedDirectory:
      type: "object"
      description: "Created before each start, for the child's user, like systemd's RuntimeDirectory= etc. and their variables."
      required: ["path"]
      additionalProperties: false
      properties:
        type: {"type": "string", "enum": ["runtime", "state", "cache", "logs", "configuration"], "x-default": "runtime", "description": "Selects the parent directory: `/run`, `/var/lib`, `/var/cache`, `/var/log` or `/etc`."}
        path: {"type": "string", "description": "A relative path, such as `db-${BROOD_REPLICA}`. Required.", "example": "redis"}
        mode: {"type": "string", "nullable": true, "description": "The permissions, in octal. The default is `0700` for a `state` directory and for those of an isolated child, and otherwise `0755`.", "example": "0750"}
        preserve: {"type": "boolean", "x-default": false, "description": "Keeps a `runtime` directory after a stop. Other types are never deleted."}
        shared: {"type": "boolean", "x-default": false, "description": "This `state` directory is on storage that several nodes mount."}
        confined: {"type": "boolean", "nullable": true, "description": "The directory takes nothing from the system or from other users. It is set for a directory that is added by a token that may not deploy as root, and later specs inherit it."}
    Manifest:
      type: "object"
      required: ["children"]
      additionalProperties: false
      properties:
        children: {"type": "array", "items": {"$ref": "#/components/schemas/ManifestEntry"}, "description": "The specs. Required."}
        application: {"type": "string", "description": "The application of all the manifest's children."}
        strategy: {"type": "string", "enum": ["one_for_one", "one_for_all", "rest_for_one"], "x-default": "one_for_one", "description": "Which children are restarted when one exits: only that child, all children, or that child and the children after it. They stop in reverse order of creation, and start in order."}
        max_children: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 200000, "nullable": true, "description": "The limit on children."}
        max_restarts: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 1000, "nullable": true, "description": "The limit on restarts within `max_seconds`."}
        max_seconds: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 86400, "nullable": true, "description": "The period for `max_restarts`, by default 5."}
        on_limit: {"type": "string", "enum": ["stop_child", "stop_all"], "x-default": "stop_child", "description": "`stop_child` counts restarts per child and fails that child. `stop_all` adds them up and fails all children."}
        update: {"$ref": "#/components/schemas/UpdatePolicy"}
        cluster: {"type": "string", "description": "A cluster with another name refuses the release.", "example": "production"}
        allow_empty: {"type": "boolean", "x-default": false, "description": "Allows `prune` to delete workloads of an application for which the release lists nothing."}
        message: {"type": "string", "maxLength": 1024, "description": "A description for the history."}
        git_sha: {"type": "string", "maxLength": 1024, "description": "The commit, for the history."}
        by: {"type": "string", "maxLength": 1024, "description": "The author; `brood apply` defaults to your login name."}
        prune: {"type": "boolean", "x-default": false, "description": "Deletes the workloads of the manifest's `application` that no manifest of the release lists. A job (`restart: temporary`) is pruned only if it has a `schedule`."}
        adopt: {"type": "boolean", "x-default": false, "description": "Moves workloads that belong to another application into this one."}
    ManifestEntry:
      allOf:
        - $ref: "#/components/schemas/ChildSpec"
        - type: "object"
          properties:
            count: {"x-one-of": [{"type": "integer", "format": "int64", "minimum": 0, "maximum": 1000}, {"type": "string", "enum": ["per_node", "on_demand"]}], "description": "Makes the entry a service with the replicas `NAME-0`, `NAME-1` and so on. With `per_node`, each node that meets `placement.require` runs one replica. With `on_demand`, each key gets a worker when it is first called."}
            keep_count: {"type": "boolean", "x-default": false, "description": "Leaves the count to `brood scale`: `count` must be a number, and applies only if the service has no numeric count yet."}
            after: {"type": "object", "maxProperties": 32, "additionalProperties": {"type": "string", "enum": ["ready", "completed"]}, "description": "Dependencies on other children or services in the manifest, such as `{db: ready, migrate: completed}`. Each value is `ready` or `completed`. This child is created or changed only after every dependency has reached the given state."}
            update: {"$ref": "#/components/schemas/UpdatePolicy"}
            initial_state: {"x-one-of": [{"type": "string", "enum": ["stopped", "paused", "completed"]}, {"type": "object", "additionalProperties": {"type": "string"}}], "description": "Creates the workload `stopped`, with its schedule `paused`, or as a job that has already `completed`. For a service, it may also map names of replicas to such values. It has no effect on a workload that exists. `brood export` sets it."}
    Manifests:
      type: "object"
      description: "Several manifests that are applied as one release. The other fields are defaults for each manifest."
      required: ["manifests"]
      additionalProperties: false
      properties:
        manifests: {"type": "array", "items": {"$ref": "#/components/schemas/Manifest"}}
        update: {"$ref": "#/components/schemas/UpdatePolicy"}
        cluster: {"type": "string", "description": "A cluster with another name refuses the release.", "example": "production"}
        allow_empty: {"type": "boolean", "x-default": false, "description": "Allows `prune` to delete workloads of an application for which the release lists nothing."}
        message: {"type": "string", "maxLength": 1024, "description": "A description for the history."}
        git_sha: {"type": "string", "maxLength": 1024, "description": "The commit, for the history."}
        by: {"type": "string", "maxLength": 1024, "description": "The author; `brood apply` defaults to your login name."}
        prune: {"type": "boolean", "x-default": false}
        adopt: {"type": "boolean", "x-default": false}
    Membership:
      type: "object"
      required: ["group", "name"]
      properties:
        group: {"type": "string"}
        name: {"type": "string"}
    MoveRequest:
      type: "object"
      additionalProperties: false
      properties:
        node: {"type": "string", "description": "The target node. Default: any other node."}
        rebind: {"type": "boolean", "description": "Allows moving a child that is bound to its data. The data stays behind, and the child is bound to whatever data the target node has. The target may be the child's current node. Requires the right `deploy`."}
    Name:
      type: "object"
      required: ["name", "node", "address", "ports", "local_ports", "epoch", "fence", "pid", "state", "ready", "meta", "ttl_ms", "service", "key", "groups", "external"]
      properties:
        name: {"type": "string"}
        node: {"type": "string", "nullable": true}
        address: {"type": "string", "nullable": true}
        ports: {"type": "object", "additionalProperties": {"type": "integer", "format": "int64"}, "description": "Map from label to port number, for the ports at `address`."}
        local_ports: {"type": "object", "additionalProperties": {"type": "integer", "format": "int64"}, "description": "The same for the ports that are reachable only on the loopback interface of `node`."}
        epoch: {"type": "integer", "format": "int64", "nullable": true}
        fence: {"type": "integer", "format": "int64", "nullable": true}
        pid: {"type": "integer", "format": "int64", "nullable": true}
        state: {"allOf": [{"$ref": "#/components/schemas/ChildState"}], "description": "Always `running` for an external name; brood does not check it."}
        ready: {"type": "boolean"}
        meta: {"type": "object", "additionalProperties": {"type": "string"}, "description": "Map of strings, from the spec or the registration."}
        ttl_ms: {"type": "integer", "format": "int64", "nullable": true, "description": "For external names only."}
        service: {"type": "string", "nullable": true, "description": "For a replica: its service."}
        key: {"type": "string", "nullable": true, "description": "For a worker of an on-demand service: its key."}
        groups: {"type": "array", "items": {"type": "string"}, "description": "The groups that the child is a member of."}
        external: {"type": "boolean", "description": "The name is registered for a program that brood does not run."}
        outcome: {"$ref": "#/components/schemas/Outcome"}
        detail: {"type": "string", "description": "Only with `wait`: explains an outcome other than `succeeded`."}
    NameList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/Name"}}
        next_cursor: {"type": "string", "nullable": true}
    NameSpec:
      type: "object"
      description: "An external name (for something that brood does not run): the body of PUT /v1/names/{name}."
      required: ["address"]
      additionalProperties: false
      properties:
        address: {"type": "string", "maxLength": 255, "description": "The host name or address at which the program is reached."}
        ports: {"type": "object", "maxProperties": 16, "additionalProperties": {"type": "integer", "format": "int64", "minimum": 1, "maximum": 65535}, "description": "Map from label to port number."}
        meta: {"type": "object", "maxProperties": 64, "additionalProperties": {"type": "string", "maxLength": 1024}, "description": "Metadata for your own use."}
        ttl_ms: {"type": "integer", "format": "int64", "minimum": 1000, "maximum": 86400000, "x-default": 30000, "description": "The name expires unless it is refreshed within this time."}
        notifier_error: {"type": "string", "maxLength": 1024, "description": "Why `brood cluster notify`, which keeps its state under this name, cannot deliver messages. It is reported as a problem."}
    Node:
      type: "object"
      required: ["name", "id", "address", "http", "labels", "state", "reason", "eligible", "lease_remaining_ms", "children", "version", "containment", "unenforced_limits", "boot_id", "session", "create_index", "modify_index", "weight", "memory_bytes", "memory_committed_bytes", "penalty", "condition", "resources", "drain_deadline_at"]
      properties:
        name: {"type": "string"}
        id: {"type": "string"}
        address: {"type": "string"}
        http: {"type": "string"}
        labels: {"type": "object", "additionalProperties": {"type": "string"}}
        state: {"type": "string", "enum": ["ready", "silent", "lost", "draining", "drained", "leaving", "left"]}
        reason: {"type": "string"}
        eligible: {"type": "boolean", "description": "The node can receive children."}
        lease_remaining_ms: {"type": "integer", "format": "int64", "nullable": true, "description": "Only the leader tracks leases."}
        children: {"type": "integer", "format": "int64"}
        version: {"type": "string"}
        containment: {"type": "string", "enum": ["cgroup", "weak"]}
        unenforced_limits: {"type": "array", "items": {"type": "string"}, "description": "The limits that the node cannot enforce: `memory`, `cpu` and `pids` without a cgroup controller, and `disk` without quotas."}
        boot_id: {"type": "string"}
        session: {"type": "integer", "format": "int64"}
        create_index: {"type": "integer", "format": "int64"}
        modify_index: {"type": "integer", "format": "int64"}
        weight: {"type": "integer", "format": "int64", "description": "The node's share of the children, relative to other nodes."}
        memory_bytes: {"type": "integer", "format": "int64", "nullable": true, "description": "The memory that the node has for all its children together; null if its agent has not reported it."}
        memory_committed_bytes: {"type": "integer", "format": "int64", "description": "The sum of the memory limits of the children that are on the node, or are expected to return or to move there. No child is placed that would raise it above memory_bytes. Keys do not count."}
        penalty: {"type": "integer", "format": "int64", "description": "Points for recent failures of children on this node, halved every two minutes."}
        condition: {"type": "string", "enum": ["none", "read_only", "exits_blocked", "low_space", "low_inodes", "low_pids", "low_memory", "unreliable", "children_fail"], "description": "Why the node is avoided; see reason. With `read_only` or `exits_blocked` it receives no children, and with any other condition only those that fit nowhere else."}
        resources: {"$ref": "#/components/schemas/StoredMachineResources"}
        drain_deadline_at: {"type": "string", "format": "date-time", "nullable": true, "description": "The deadline of the node's drain, if it has one."}
        outcome: {"$ref": "#/components/schemas/Outcome"}
        detail: {"type": "string", "description": "Only with `wait`: explains an outcome other than `succeeded`."}
    NodeData:
      type: "object"
      required: ["items"]
      properties:
        items:
          type: "array"
          items:
            type: "object"
            description: "Something that a child keeps on a node, or has left there."
            required: ["name", "kind", "size_bytes", "state_directories", "in_use"]
            properties:
              name: {"type": "string", "description": "The child's name, or NAME@INDEX for the files of the worker whose key was created at that index."}
              kind: {"type": "string", "enum": ["binding", "data", "directory", "logs"], "description": "`data` is its BROOD_DATA_DIR, and `logs` its output. `binding` is the servers' record that a removed child was bound to the node. `directory` is a declared directory that belongs to one key."}
              size_bytes: {"type": "integer", "format": "int64", "nullable": true, "description": "The disk usage. Null for a binding, and if measuring has taken too long."}
              state_directories: {"type": "array", "items": {"type": "string"}, "description": "The state directories of a binding, or the absolute path of a `directory`."}
              in_use: {"type": "boolean", "description": "The child exists, and this node has its latest assignment, one of its kept runs or its bound data. For NAME@INDEX: that key exists."}
          description: "Sorted by name."
    NodeList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/Node"}}
        next_cursor: {"type": "string", "nullable": true}
    NodePatch:
      type: "object"
      additionalProperties: false
      properties:
        labels: {"type": "object", "additionalProperties": {"type": "string"}, "description": "Map of strings. Replaces all labels except `arch`, `os` and `server`; an empty map removes them. On a cluster without tokens, this lasts only until the agent is started with different ones."}
        eligible: {"type": "boolean", "description": "false cordons the node. true uncordons it, which also ends a drain."}
        weight: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 1000, "description": "Replaces the agent's weight. On a cluster without tokens, this lasts only until the agent registers again."}
    NodeRemoval:
      type: "object"
      required: ["data_left_behind"]
      properties:
        data_left_behind: {"type": "string", "nullable": true, "description": "A sentence that names the bound data that stays on the node; null if there is none."}
    NodeUsage:
      type: "object"
      description: "The usage of the whole machine."
      required: ["name", "error", "at", "cpu_millis", "cpu_capacity_millis", "memory_bytes", "memory_capacity_bytes", "history"]
      properties:
        name: {"type": "string"}
        error: {"type": "string", "nullable": true, "description": "Why the node's agent did not respond. The node's children are then missing from the response."}
        at: {"type": "string", "format": "date-time", "nullable": true, "description": "When the values were sampled."}
        cpu_millis: {"type": "integer", "format": "int64", "nullable": true}
        cpu_capacity_millis: {"type": "integer", "format": "int64", "nullable": true}
        memory_bytes: {"type": "integer", "format": "int64", "nullable": true}
        memory_capacity_bytes: {"type": "integer", "format": "int64", "nullable": true}
        history: {"type": "array", "items": {"$ref": "#/components/schemas/UsagePoint"}, "description": "Oldest first; empty without `history`."}
    OnDemand:
      type: "object"
      nullable: true
      description: "The limits of a service with `count: on_demand` (docs/guides/on-demand.md)."
      additionalProperties: false
      properties:
        auto_create: {"type": "boolean", "x-default": true, "description": "If false, calls and the proxy get 404 for an unknown key, and only a `PUT` creates it."}
        parameters: {"type": "array", "maxItems": 16, "items": {"$ref": "#/components/schemas/KeyParameter"}, "description": "The values that each key can set."}
        key_pattern: {"type": "string", "maxLength": 200, "x-default": "[A-Za-z0-9_][A-Za-z0-9_.@+:-]*", "description": "A regular expression that all of a new key must match."}
        idle_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "x-default": 300000, "description": "A worker sleeps after this time without use. 0 disables this."}
        max_background_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 315360000000, "x-default": 43200000, "description": "A worker that computes stays awake and keeps its place for at most this long after its last other use. With 0, CPU time is not use."}
        busy: {"$ref": "#/components/schemas/BusyCheck"}
        wait_for_sleep_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "x-default": 0, "description": "How long a release or a drain waits for a worker to fall asleep before stopping it."}
        expire_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 315360000000, "x-default": 0, "description": "A key is deleted, with its state, after sleeping for this long without an alarm. 0 disables this."}
        max_running: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 10000, "x-default": 100, "description": "The limit on workers that are awake. The one that has been unused longest gives way. Keys for which other workers are waiting can exceed it."}
        max_workers: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 1000000, "x-default": 100000, "description": "The limit on keys, awake or asleep."}
        max_state_bytes: {"type": "integer", "format": "int64", "minimum": 1024, "maximum": 268435456, "x-default": 67108864, "description": "At this total of stored state, new keys and larger states are refused. Earlier versions of the states get as much again."}
    Outcome:
      type: "string"
      description: "`succeeded`, `not_tried`, `killed` and `state_lost` mean that the requested state was reached. `pending` is not final."
      enum: ["pending", "succeeded", "killed", "failed", "job_interrupted", "not_found", "conflict", "superseded", "not_tried", "unplaced", "rollout_failed", "timed_out", "rolled_back", "awaits_promotion", "blocked", "state_lost"]
    Pace:
      type: "object"
      description: "Overrides these fields of the update policy for one rollout."
      additionalProperties: false
      properties:
        max_parallel: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 1000, "nullable": true, "description": "0: all at once, regardless of the availability budget."}
        stable_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 86400000, "nullable": true}
    PaceRequest:
      type: "object"
      additionalProperties: false
      properties:
        pace: {"$ref": "#/components/schemas/Pace"}
        by: {"type": "string", "maxLength": 1024, "description": "Who makes the request, for the rollout's `by`."}
        discard_state: {"type": "boolean", "description": "Start the new processes without the state of the old ones (docs/reference/state.md)."}
    Placement:
      type: "object"
      additionalProperties: false
      properties:
        require: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Constraints that the node's labels must meet, such as `zone == a`, `cores >= 4`, `zone in (a, b)`, `ssd` or `!ssd`. The label `node` is the name of the node."}
        prefer: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Constraints that preferred nodes meet."}
        apart_from: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Children, or `group:NAME`, whose nodes are excluded."}
        same_node_as: {"type": "string", "nullable": true, "description": "The name of another child. This child runs only on the same node, and moves with the other child. It is pending while the other child has no node. The name of a service is rejected, and so is a cycle. It requires the right `operate` for that name."}
        strategy: {"type": "string", "enum": ["spread", "ring", "binpack"], "x-default": "spread", "description": "`spread` chooses the least loaded node, and `binpack` the fullest. `ring` chooses by a hash of the name."}
    Placing:
      type: "object"
      required: ["name", "node", "reason", "nodes", "warnings"]
      properties:
        name: {"type": "string"}
        node: {"type": "string", "nullable": true, "description": "The child's current node."}
        reason: {"type": "string", "nullable": true, "description": "Why no node fits."}
        nodes:
          type: "array"
          items:
            type: "object"
            description: "Whether a node fits a child, and how well."
            required: ["node", "fits", "reason", "children", "preferred", "chosen", "penalty"]
            properties:
              node: {"type": "string"}
              fits: {"type": "boolean"}
              reason: {"type": "string", "description": "Why this node does not fit."}
              children: {"type": "integer", "format": "int64"}
              preferred: {"type": "integer", "format": "int64", "description": "How many of placement.prefer this node satisfies."}
              chosen: {"type": "boolean", "description": "Whether the child would be placed on this node now."}
              penalty: {"type": "integer", "format": "int64", "description": "Points for the child's recent failures on this node, halved every two minutes. More points make placement here less likely."}
        warnings: {"type": "array", "items": {"type": "string"}, "description": "As in PlanStep."}
    Plan:
      type: "object"
      required: ["rollout", "changed", "plan_id", "cluster_name", "plan", "left_over", "applications", "index"]
      properties:
        rollout: {"type": "string", "nullable": true, "description": "null in a dry run. Applying the same manifest again returns the same id.", "example": "shop@9"}
        changed: {"type": "boolean", "description": "Whether there is something to do."}
        plan_id: {"type": "string", "description": "Pass this as `if_plan`."}
        cluster_name: {"type": "string", "nullable": true, "description": "The cluster that the plan is for; null if it has no name."}
        plan: {"type": "array", "items": {"$ref": "#/components/schemas/PlanStep"}}
        left_over: {"type": "array", "items": {"type": "string"}, "description": "Without `prune`: the services and children that remain although the manifest omits them."}
        applications: {"type": "array", "items": {"$ref": "#/components/schemas/ApplicationStep"}, "description": "What happens to the restart strategy and limits of each application that the manifests name."}
        index: {"type": "integer", "format": "int64"}
        result: {"$ref": "#/components/schemas/Rollout"}
        urls: {"type": "array", "items": {"$ref": "#/components/schemas/WorkloadUrl"}, "description": "Only with `wait`: where visitors reach the exposed workloads."}
        outcome: {"$ref": "#/components/schemas/Outcome"}
        detail: {"type": "string", "description": "Only with `wait`: explains an outcome other than `succeeded`."}
    PlanStep:
      type: "object"
      required: ["name", "action", "restarts", "reloads", "changes", "moves", "reason", "warnings", "privileged_field", "service", "count", "previous_count", "keys", "data", "kept_ms"]
      properties:
        name: {"type": "string"}
        action: {"type": "string", "enum": ["create", "update", "delete", "none"]}
        restarts: {"type": "boolean"}
        reloads: {"type": "boolean"}
        changes: {"type": "array", "items": {"type": "string"}, "description": "The spec fields that change. For a service also count, update, and replicas if some are missing or outdated."}
        moves: {"type": "boolean", "description": "The child moves because its placement excludes its current node, or because its new memory limit does not fit there."}
        reason: {"type": "string", "nullable": true, "description": "Why the child moves, or why it stays on a node that its placement excludes."}
        warnings: {"type": "array", "items": {"type": "string"}, "description": "Warnings about what the spec requires and the cluster lacks: a label, a node, enough memory, or the child of same_node_as."}
        privileged_field: {"type": "string", "nullable": true, "description": "The JSON Pointer of a field by which the spec uses root's privileges, such as `/user`; null if there is none."}
        service: {"type": "boolean", "description": "The step is for a service and all its replicas."}
        count: {"type": "integer", "format": "int64", "nullable": true, "description": "For a service: its replicas after the change."}
        previous_count: {"type": "integer", "format": "int64", "nullable": true, "description": "For a service: the replicas that exist now."}
        keys: {"type": "integer", "format": "int64", "nullable": true, "description": "For an on-demand service: the keys, awake or asleep, that the step removes, updates or brings back."}
        data: {"type": "string", "enum": ["kept", "restored", "discarded", null], "nullable": true, "description": "What becomes of keys, stored states and saved files: `kept` for the name although their children are removed, `restored` from an earlier removal, or `discarded` on request. Null if none of these applies."}
        kept_ms: {"type": "integer", "format": "int64", "nullable": true, "description": "With `kept`: the data is deleted after this time, because the spec has `on_demand.expire_ms`. Null: it stays until it is purged."}
        diff: {"$ref": "#/components/schemas/SpecDiff"}
    Problem:
      type: "object"
      description: "The body of every error response (RFC 9457). The affected object is an extension member."
      required: ["type", "title", "status", "detail", "code", "field", "retryable", "request_id"]
      properties:
        type: {"type": "string", "description": "A URN."}
        title: {"type": "string"}
        status: {"type": "integer", "format": "int64"}
        detail: {"type": "string", "description": "A human-readable explanation."}
        code: {"type": "string", "enum": ["invalid", "unauthorized", "forbidden", "not_found", "not_allowed", "exists", "conflict", "limit", "ahead", "gone", "precondition", "too_large", "unsupported", "wrong_cluster", "rejected", "throttled", "overloaded", "internal", "no_leader", "unavailable", "unknown_outcome", "timeout"]}
        field: {"type": "string", "description": "A JSON Pointer into the body, or / and the name of a query parameter."}
        retryable: {"type": "boolean", "description": "Whether the same request may succeed later."}
        request_id: {"type": "string"}
        errors:
          type: "array"
          items:
            type: "object"
            required: ["detail", "field", "line"]
            properties:
              detail: {"type": "string"}
              field: {"type": "string"}
              line: {"type": "integer", "format": "int64"}
          description: "Present if a manifest or spec is invalid: its errors, at most 50, in the order of their lines. `line` counts from 1, and is 0 if the error has no place in the body."
        child: {"$ref": "#/components/schemas/Child"}
        application: {"$ref": "#/components/schemas/Application"}
        node: {"$ref": "#/components/schemas/Node"}
        name: {"$ref": "#/components/schemas/Name"}
        result: {"$ref": "#/components/schemas/Rollout"}
        service: {"$ref": "#/components/schemas/Service"}
        oldest_index: {"type": "integer", "format": "int64"}
        outcome: {"$ref": "#/components/schemas/Outcome"}
        rollout: {"type": "string", "description": "The id of `result`."}
        delivered: {"type": "string", "enum": ["no", "unknown", "yes"], "description": "Only for messages and calls. With `no`, the child has not received it, so it is safe to repeat. With `yes`, it has, possibly in an earlier call with the same `Idempotency-Key`."}
        error: {"description": "With `rejected`, or if the child has found its state too large: the error in its reply."}
    ProcessSpec:
      type: "object"
      nullable: true
      description: "Attributes of the child's processes."
      additionalProperties: false
      properties:
        expand_variables: {"type": "boolean", "x-default": false, "description": "Expands `$X` and `${X}` (in a manifest, `$${X}`) in the command and hooks, as systemd does."}
        forking: {"type": "boolean", "x-default": false, "description": "The command exits and leaves a daemon running."}
        pid_file: {"type": "string", "nullable": true, "description": "The PID file's absolute path. Requires `forking`."}
        accept_main_pid: {"type": "boolean", "x-default": false, "description": "Accepts `MAINPID=` on `NOTIFY_SOCKET`. Excludes `forking`."}
        privileges: {"type": "string", "enum": ["user", "root", "full"], "x-default": "user", "description": "`root` runs the command as the agent's user; `full` also disables the sandbox."}
        supplementary_groups: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Additional Unix groups, by name or ID."}
        ambient_capabilities: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Ambient capabilities, such as `CAP_NET_BIND_SERVICE`."}
        nice: {"type": "integer", "format": "int64", "minimum": -20, "maximum": 19, "x-default": 0, "description": "The nice value."}
        oom_score_adjust: {"type": "integer", "format": "int64", "minimum": -1000, "maximum": 1000, "x-default": 0, "description": "The adjustment of the OOM score. For a key, 500 is added to it."}
        rlimits: {"type": "object", "additionalProperties": {"type": "string"}, "description": "Maps a resource of prlimit(1) to `LIMIT` or `SOFT:HARD`: numbers or `infinity`, lowered to what the node allows.", "example": {"core": "0:infinity"}}
    Published:
      type: "object"
      required: ["count", "failed"]
      properties:
        count: {"type": "integer", "format": "int64", "description": "Number of members whose socket received the message."}
        failed: {"type": "array", "items": {"$ref": "#/components/schemas/Reply"}}
    ReadyCheck:
      type: "object"
      description: "When the child counts as running. notify: once it sends READY=1 to NOTIFY_SOCKET; http: once a GET returns 2xx; tcp: once its port accepts a connection; command: once the command exits with 0. Its health check, if any, must then pass too. A child that is not ready within timeout_ms is stopped, and its restart policy applies."
      additionalProperties: false
      properties:
        type: {"type": "string", "enum": ["none", "notify", "http", "tcp", "command"], "x-default": "none", "description": "The check passes when the child sends `READY=1` (`notify`), answers a request (`http`), accepts a connection (`tcp`) or passes a `command`. With `none`, only the health check applies. The default becomes `command` if a command is given, and `http` if a port is."}
        port: {"x-one-of": [{"type": "string", "nullable": true}, {"type": "integer", "format": "int64"}], "description": "For `http` and `tcp`: a label from `ports`, or a number. The listener must belong to the child."}
        path: {"type": "string", "x-default": "/", "description": "The path of the HTTP request."}
        headers: {"type": "object", "maxProperties": 16, "additionalProperties": {"type": "string", "maxLength": 1024}, "description": "The headers of the HTTP request. `Host` defaults to `localhost:PORT`."}
        status: {"type": "integer", "format": "int64", "minimum": 200, "maximum": 599, "nullable": true, "description": "The HTTP status that passes. By default, any status from 200 to 299 does."}
        command: {"type": "array", "maxItems": 512, "items": {"type": "string"}, "description": "The command, which must exit with 0."}
        timeout_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 86400000, "x-default": 30000, "description": "The start fails if the child is not ready by then. Waiting for other starts does not count."}
        stable_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "x-default": 0, "description": "How long the child must run after passing the check."}
    RebalancePlan:
      type: "object"
      required: ["moves", "complete"]
      properties:
        moves:
          type: "array"
          items:
            type: "object"
            description: "A move that balances the nodes, or brings a child to the node that its hash selects."
            required: ["name", "from", "to"]
            properties:
              name: {"type": "string"}
              from: {"type": "string"}
              to: {"type": "string"}
        complete: {"type": "boolean", "description": "false: there may be more moves than those listed."}
    ReleaseLabel:
      type: "object"
      description: "Identifies a release."
      required: ["application", "number", "git_sha", "message"]
      properties:
        application: {"type": "string"}
        number: {"type": "integer", "format": "int64"}
        git_sha: {"type": "string", "nullable": true, "description": "The commit; null if none was given, or the release is no longer kept."}
        message: {"type": "string", "nullable": true}
    ReleaseLabelOrNull:
      type: "object"
      nullable: true
      description: "Identifies a release."
      required: ["application", "number", "git_sha", "message"]
      properties:
        application: {"type": "string"}
        number: {"type": "integer", "format": "int64"}
        git_sha: {"type": "string", "nullable": true, "description": "The commit; null if none was given, or the release is no longer kept."}
        message: {"type": "string", "nullable": true}
    ReloadSpec:
      type: "object"
      nullable: true
      description: "How the child is reloaded."
      additionalProperties: false
      properties:
        commands: {"type": "array", "maxItems": 32, "items": {"$ref": "#/components/schemas/Hook"}, "description": "Hooks that `brood reload` runs first."}
        signal: {"type": "string", "nullable": true, "description": "A signal that is then sent to the main process."}
        config_version: {"type": "string", "maxLength": 1024, "nullable": true, "description": "Any text; changing it reloads the child. Requires `commands` or `signal`."}
        settle_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 86400000, "nullable": true, "description": "How long the program may take to begin its reload. Readiness is checked after this time, or after `RELOADING=1`. The default is 2 seconds, or 10 seconds with `ready: notify`."}
    RemovedKey:
      type: "object"
      required: ["expires_at", "advice"]
      properties:
        expires_at: {"type": "string", "format": "date-time"}
        advice: {"type": "string", "description": "The command that brings it back."}
    ReplicaCount:
      type: "object"
      description: "How many children of a workload have one release and one state."
      required: ["release", "state", "count"]
      properties:
        release: {"type": "integer", "format": "int64", "nullable": true, "description": "The number of the release; null if it is not known."}
        state: {"$ref": "#/components/schemas/ChildState"}
        count: {"type": "integer", "format": "int64"}
    Replies:
      type: "object"
      description: "The response to a call of a group."
      required: ["replies"]
      properties:
        replies: {"type": "array", "items": {"$ref": "#/components/schemas/Reply"}}
    Reply:
      type: "object"
      required: ["name", "status", "ms"]
      properties:
        name: {"type": "string"}
        status: {"type": "string", "enum": ["ok", "timeout", "not_running", "error"]}
        body: {"description": "If the status is ok: the child's reply."}
        ms: {"type": "integer", "format": "int64", "description": "Duration of the call."}
        code: {"type": "string", "description": "If the status is not ok: the error code that a request to this child alone would return."}
        detail: {"type": "string", "description": "A human-readable explanation."}
        delivered: {"type": "string", "description": "If the status is not ok: `no` if the child has not received the message, `yes` if it has, or `unknown`."}
        error: {"description": "The error in the child's reply."}
    ReportResponse:
      type: "object"
      required: ["index", "states", "awaits_surge"]
      properties:
        index: {"type": "integer", "format": "int64"}
        states: {"type": "array", "items": {"$ref": "#/components/schemas/StateResponse"}, "description": "One for each request of the report, unless the report was ignored."}
        awaits_surge: {"type": "boolean", "nullable": true, "description": "The node's shutdown waits for surge replicas to become ready. The agent repeats its report until this is absent."}
    ResealResponse:
      type: "object"
      description: "The response to POST /v1/secrets/reseal."
      required: ["key", "complete", "uses"]
      properties:
        key: {"type": "string", "nullable": true, "description": "The id of the key that seals; null if the servers have no key."}
        complete: {"type": "boolean", "description": "No stored secret is unencrypted or needs another key."}
        uses: {"type": "array", "items": {"$ref": "#/components/schemas/SecretsKeyUse"}}
    RestartLimit:
      type: "object"
      description: "The child moves to another node after more restarts than this within the window."
      additionalProperties: false
      properties:
        max: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 10000, "x-default": 5, "description": "The restarts allowed per period."}
        within_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 2592000000, "x-default": 60000, "description": "The period."}
    Restore:
      type: "object"
      description: "The plan or the progress of a restore. Each key is counted once, except in `total`."
      required: ["id", "request", "total", "restored", "waiting", "unchanged", "skipped", "failed", "error", "gap_ms", "after", "version"]
      properties:
        id: {"type": "integer", "format": "int64", "description": "For `undo`, and for `since` in `GET /v1/outcome`. 0 in a plan."}
        request: {"$ref": "#/components/schemas/StoredRestoreRequest"}
        total: {"type": "integer", "format": "int64", "description": "The keys that there were when it began."}
        restored: {"type": "integer", "format": "int64"}
        waiting: {"type": "integer", "format": "int64", "description": "Keys whose process is stopped first, and then started again."}
        unchanged: {"type": "integer", "format": "int64", "description": "Keys that already have that version."}
        skipped: {"type": "integer", "format": "int64", "description": "Keys that had no data at that time, or whose data that release or restore has never had."}
        failed: {"type": "integer", "format": "int64", "description": "Keys whose version is no longer kept, or whose present data cannot be kept."}
        error: {"type": "string", "nullable": true, "description": "Why the first of them has failed."}
        gap_ms: {"type": "integer", "format": "int64", "description": "With `at`: the longest period before it whose changes one of the versions may lack."}
        after: {"type": "string", "nullable": true, "description": "The last key that has been examined; null once all have been."}
        version: {"type": "integer", "format": "int64", "nullable": true, "description": "For a single child: the version that it gets. Null if the request was resent."}
        outcome: {"$ref": "#/components/schemas/Outcome"}
        detail: {"type": "string", "description": "Only with `wait`: explains an outcome other than `succeeded`."}
    RestoreOrNull:
      type: "object"
      nullable: true
      description: "The plan or the progress of a restore. Each key is counted once, except in `total`."
      required: ["id", "request", "total", "restored", "waiting", "unchanged", "skipped", "failed", "error", "gap_ms", "after", "version"]
      properties:
        id: {"type": "integer", "format": "int64", "description": "For `undo`, and for `since` in `GET /v1/outcome`. 0 in a plan."}
        request: {"$ref": "#/components/schemas/StoredRestoreRequest"}
        total: {"type": "integer", "format": "int64", "description": "The keys that there were when it began."}
        restored: {"type": "integer", "format": "int64"}
        waiting: {"type": "integer", "format": "int64", "description": "Keys whose process is stopped first, and then started again."}
        unchanged: {"type": "integer", "format": "int64", "description": "Keys that already have that version."}
        skipped: {"type": "integer", "format": "int64", "description": "Keys that had no data at that time, or whose data that release or restore has never had."}
        failed: {"type": "integer", "format": "int64", "description": "Keys whose version is no longer kept, or whose present data cannot be kept."}
        error: {"type": "string", "nullable": true, "description": "Why the first of them has failed."}
        gap_ms: {"type": "integer", "format": "int64", "description": "With `at`: the longest period before it whose changes one of the versions may lack."}
        after: {"type": "string", "nullable": true, "description": "The last key that has been examined; null once all have been."}
        version: {"type": "integer", "format": "int64", "nullable": true, "description": "For a single child: the version that it gets. Null if the request was resent."}
        outcome: {"$ref": "#/components/schemas/Outcome"}
        detail: {"type": "string", "description": "Only with `wait`: explains an outcome other than `succeeded`."}
    RestoreRequest:
      type: "object"
      description: "Which version each child is to get. Exactly one of the first four fields is required."
      additionalProperties: false
      properties:
        version: {"type": "integer", "format": "int64", "minimum": 1, "nullable": true, "description": "The version with this number. Not for a whole service."}
        at: {"type": "string", "format": "date-time", "nullable": true, "description": "The newest version that was saved at or before this time."}
        before_release: {"type": "integer", "format": "int64", "minimum": 1, "nullable": true, "description": "The checkpoint of this release."}
        undo: {"type": "integer", "format": "int64", "minimum": 1, "nullable": true, "description": "The version that the restore with this id has replaced."}
        abandon_data: {"type": "boolean", "x-default": false, "description": "Proceed even if the present data cannot be kept."}
    RollbackPlan:
      type: "object"
      required: ["rollout", "changed", "plan_id", "targets", "plan"]
      properties:
        rollout: {"type": "string", "nullable": true, "description": "The rollout to follow; null in a dry run that has something to do.", "example": "shop@9"}
        changed: {"type": "boolean", "description": "Whether there is something to do."}
        plan_id: {"type": "string", "description": "Pass this as `if_plan`."}
        targets: {"type": "array", "items": {"$ref": "#/components/schemas/RollbackTarget"}}
        plan: {"type": "array", "items": {"$ref": "#/components/schemas/PlanStep"}}
        result: {"$ref": "#/components/schemas/Rollout"}
        outcome: {"$ref": "#/components/schemas/Outcome"}
        detail: {"type": "string", "description": "Only with `wait`: explains the outcome."}
    RollbackRequest:
      type: "object"
      additionalProperties: false
      properties:
        pace: {"$ref": "#/components/schemas/Pace"}
        by: {"type": "string", "maxLength": 1024, "description": "Who makes the request, for the rollout's `by`."}
        discard_state: {"type": "boolean", "description": "Start the new processes without the state of the old ones (docs/reference/state.md)."}
        to: {"type": "integer", "format": "int64", "minimum": 1, "description": "The release to return to. Default: the previous one that worked."}
        only: {"type": "array", "maxItems": 100, "items": {"type": "string"}, "description": "Roll back only these workloads. The application then runs parts of two releases."}
    RollbackTarget:
      type: "object"
      description: "What a rollback means for one application."
      required: ["application", "from_release", "from_git_sha", "release", "git_sha", "message", "jobs", "kept", "settings", "aborts"]
      properties:
        application: {"type": "string"}
        from_release: {"type": "integer", "format": "int64", "nullable": true, "description": "The release that is undone."}
        from_git_sha: {"type": "string", "nullable": true}
        release: {"type": "integer", "format": "int64", "nullable": true, "description": "The release to return to; null if the application had none before."}
        git_sha: {"type": "string", "nullable": true}
        message: {"type": "string", "nullable": true}
        jobs: {"type": "array", "items": {"type": "string"}, "description": "One-off jobs that differ from that release. They are neither run again nor undone."}
        kept: {"type": "array", "items": {"type": "string"}, "description": "Workloads that differ from that release, but that the request leaves out."}
        settings: {"type": "boolean", "description": "The restart strategy and limits are restored too."}
        aborts: {"type": "array", "items": {"type": "string"}, "description": "The rollouts of later releases that are still in progress, and are aborted."}
    Rollout:
      type: "object"
      required: ["id", "state", "reason", "automatic", "done", "total", "application", "message", "git_sha", "by", "caller", "superseded_by", "rollback_of", "pace", "created_at", "ended_at", "create_index", "modify_index", "failing", "failed_keys", "children", "supersedes", "kind", "release", "awaits_promotion", "halt", "lost_nodes", "unplaced", "promoted", "outcome", "status_text", "killed", "stop_failure", "state_lost", "discard_state", "workloads", "releases", "data"]
      properties:
        id: {"type": "string", "description": "APPLICATION@RELEASE, with its first application; or KIND-INDEX, such as \"restart-1148\", if it is not a release.", "example": "shop@9"}
        state: {"type": "string", "enum": ["running", "paused", "succeeded", "failed", "rolled_back", "aborted"]}
        reason: {"type": "string", "description": "Why the rollout is waiting, is paused, or ended in this state."}
        automatic: {"type": "boolean", "description": "It is a rollback that the failure of `rollback_of` has begun."}
        done: {"type": "integer", "format": "int64"}
        total: {"type": "integer", "format": "int64"}
        application: {"type": "string", "nullable": true, "description": "null if it concerns several."}
        message: {"type": "string", "nullable": true}
        git_sha: {"type": "string", "nullable": true}
        by: {"type": "string", "nullable": true, "description": "Who deployed, according to the manifest."}
        caller: {"type": "string", "nullable": true, "description": "Who deployed, as authenticated by the server."}
        superseded_by: {"type": "string", "nullable": true, "description": "The rollout that has ended it early, such as its rollback; or `request` for a write to one of its children."}
        rollback_of: {"type": "string", "nullable": true}
        pace: {"$ref": "#/components/schemas/StoredPace"}
        created_at: {"type": "string", "format": "date-time"}
        ended_at: {"type": "string", "format": "date-time", "nullable": true}
        create_index: {"type": "integer", "format": "int64"}
        modify_index: {"type": "integer", "format": "int64"}
        failing:
          type: "array"
          items:
            type: "object"
            required: ["name", "reason", "node", "epoch", "unplaced", "log_tail"]
            properties:
              name: {"type": "string"}
              reason: {"type": "string"}
              node: {"type": "string", "nullable": true}
              epoch: {"type": "integer", "format": "int64", "nullable": true}
              unplaced: {"type": "boolean", "description": "No node fits the child."}
              log_tail: {"type": "string", "description": "The child's last 20 lines of output, up to 4 KiB; empty if its node does not respond."}
          description: "At most 10."
        failed_keys:
          type: "array"
          items:
            type: "object"
            required: ["name", "reason", "node", "epoch", "unplaced", "log_tail"]
            properties:
              name: {"type": "string"}
              reason: {"type": "string"}
              node: {"type": "string", "nullable": true}
              epoch: {"type": "integer", "format": "int64", "nullable": true}
              unplaced: {"type": "boolean", "description": "No node fits the child."}
              log_tail: {"type": "string", "description": "The child's last 20 lines of output, up to 4 KiB; empty if its node does not respond."}
          description: "Workers that have failed without failing the rollout; at most 10."
        children:
          type: "array"
          items:
            type: "object"
            required: ["name", "action", "state", "reason", "unplaced", "service", "surge", "canary", "modify_index", "job_epoch", "job_state"]
            properties:
              name: {"type": "string"}
              action: {"type": "string", "enum": ["none", "create", "update", "delete", "restart", "reload"]}
              state: {"type": "string", "enum": ["waiting", "starting", "watching", "done", "failed", "skipped"]}
              reason: {"type": "string"}
              unplaced: {"type": "boolean", "description": "The step has begun, and its child cannot currently be placed."}
              service: {"type": "string", "nullable": true, "description": "For a replica."}
              surge: {"type": "string", "nullable": true, "description": "The name of the surge replica, while `state` and `reason` refer to it."}
              canary: {"type": "boolean", "description": "The child was given the new spec ahead of the promotion."}
              modify_index: {"type": "integer", "format": "int64", "description": "When the step entered its state."}
              job_epoch: {"type": "integer", "format": "int64", "nullable": true, "description": "For a one-off job that the rollout has started: the epoch of its latest attempt, which selects its output."}
              job_state: {"type": "string", "enum": ["pending", "starting", "running", "stopping", "stopped", "completed", "backoff", "failed", "lost", "unknown", "scheduled", null], "nullable": true, "description": "With `job_epoch`: the state of that job."}
          description: "A step for each child that the rollout changes or watches."
        supersedes: {"type": "string", "nullable": true}
        kind: {"type": "string", "enum": ["apply", "rollback", "scale", "restart", "secrets", "remove", "reload"], "description": "What caused the rollout."}
        release: {"type": "boolean", "description": "The rollout changes, adds or removes the spec of something other than a job, or its application's settings."}
        awaits_promotion: {"type": "boolean", "description": "The rollout is paused because its canaries have passed."}
        halt: {"type": "string", "enum": ["none", "nodes_lost", "nothing_passed"], "description": "Why brood has paused the rollout to limit a new release. nodes_lost: see `lost_nodes`; nothing_passed: the replicas that had the release were removed before any of them passed."}
        lost_nodes: {"type": "array", "items": {"type": "string"}, "description": "The nodes that went down while they ran one of the rollout's new specs; at most 10."}
        unplaced: {"type": "string", "nullable": true, "description": "The child that is not being replaced, because its replacement fits on no node."}
        promoted: {"type": "boolean"}
        outcome: {"allOf": [{"$ref": "#/components/schemas/Outcome"}], "description": "`pending` while it is running, or paused on request."}
        status_text: {"type": "string", "description": "Its state for people, such as \"rolling back\"."}
        killed: {"type": "string", "nullable": true, "description": "The first of its children that did not stop in time and was killed."}
        stop_failure: {"type": "string", "nullable": true, "description": "Describes the first of its children that exited unsuccessfully when it was stopped."}
        state_lost: {"type": "string", "nullable": true, "description": "The first of its children whose hand-off failed."}
        discard_state: {"type": "boolean", "description": "Its children are stopped without a hand-off."}
        workloads: {"type": "array", "items": {"type": "string"}, "description": "The first ten services and children that it changes."}
        releases: {"type": "array", "items": {"$ref": "#/components/schemas/ReleaseLabel"}, "description": "The releases that it carries out, one for each application; at most 10."}
        data:
          type: "array"
          items:
            type: "object"
            description: "What has become of the saved files and stored states that one release of a workload has written."
            required: ["workload", "release", "restored", "undo", "kept", "messages"]
            properties:
              workload: {"type": "string"}
              release: {"type": "integer", "format": "int64"}
              restored: {"type": "integer", "format": "int64", "description": "The children that had served nobody in that release, and were put back to their data from before it."}
              undo: {"type": "integer", "format": "int64", "description": "The `undo` of a restore that reverses this."}
              kept: {"type": "integer", "format": "int64", "description": "The children with earlier data that have run in that release, and keep its writes although it was withdrawn."}
              messages: {"type": "array", "items": {"type": "string"}, "description": "The same for people, with the commands."}
          description: "For its own releases, and for those that it or its rollback has withdrawn; at most 10."
    RolloutList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/Rollout"}}
        next_cursor: {"type": "string", "nullable": true}
    Route:
      type: "object"
      description: "A route, and the right that it needs."
      required: ["method", "path", "right", "scope", "servers"]
      properties:
        method: {"type": "string"}
        path: {"type": "string"}
        right: {"type": "string", "enum": ["read", "operate", "deploy", "admin", "metrics", "backup", "call", "visit", "public", "known", "agent", "join", "server", "bootstrap"]}
        scope: {"type": "string", "enum": ["none", "all", "any", "each", "child", "application", "group", "rollout"]}
        servers: {"type": "boolean", "description": "Any server may also call this route."}
    RoutePlace:
      type: "object"
      description: "Where a child runs. Without `node` and `epoch`, it runs nowhere."
      required: ["name"]
      additionalProperties: false
      properties:
        name: {"type": "string"}
        node: {"type": "string", "nullable": true}
        epoch: {"type": "integer", "format": "int64", "nullable": true}
    RouteQuery:
      type: "object"
      additionalProperties: true
      properties:
        index: {"type": "integer", "format": "int64", "description": "Of the previous response. Without it, the response has `list`."}
        workers: {"type": "array", "maxItems": 1000, "items": {"$ref": "#/components/schemas/RoutePlace"}, "description": "The workers that the proxy uses or waits for, with the epochs that it knows."}
        tickets: {"type": "array", "maxItems": 4000, "items": {"type": "string"}, "description": "The nodes for which it wants a new ticket."}
        failures:
          type: "array"
          maxItems: 100
          items:
            type: "object"
            description: "A path from a proxy that does not work at present."
            required: ["node", "error"]
            additionalProperties: false
            properties:
              node: {"type": "string"}
              error: {"type": "string"}
          description: "Each becomes a `proxy_blocked` problem for as long as it is repeated."
        traffic:
          type: "array"
          maxItems: 1000
          items:
            type: "object"
            description: "The requests for a workload that have ended since the proxy's previous report."
            required: ["workload", "requests", "errors"]
            additionalProperties: false
            properties:
              workload: {"type": "string"}
              requests: {"type": "integer", "format": "int64"}
              errors: {"type": "integer", "format": "int64"}
          description: "Added to the history that `GET /v1/traffic` returns."
        largest_holder: {"type": "string", "description": "The key or service that must give way because the proxy is nearly full. It gets a `limit_exceeded` problem."}
    Routes:
      type: "object"
      required: ["index", "list", "workers", "tickets", "scope"]
      properties:
        index: {"type": "integer", "format": "int64"}
        list: {"$ref": "#/components/schemas/ExposedList"}
        workers: {"type": "array", "items": {"$ref": "#/components/schemas/StoredRoutePlace"}, "description": "Those workers of the request whose epoch is different."}
        tickets:
          type: "array"
          items:
            type: "object"
            description: "Admits a proxy to the agent of one node, for at least 30 seconds."
            required: ["node", "ticket"]
            properties:
              node: {"type": "string"}
              ticket: {"type": "string"}
        scope: {"type": "string", "nullable": true, "description": "With `tickets`: the workloads for which they are valid, separated by commas, or `*`."}
    Rule:
      type: "object"
      required: ["right", "scope"]
      additionalProperties: false
      properties:
        right: {"type": "string", "enum": ["read", "operate", "deploy", "admin", "metrics", "backup", "call", "visit"], "description": "Each of the first four rights includes those before it. `read` includes `metrics`, and `admin` includes `backup`. `metrics` and `backup` include no other right, and require the scope `all`. `call` is part of `operate`, and `visit` is part of `call`."}
        scope: {"type": "string", "pattern": "^(all|(application|group|prefix):[a-z0-9._-]+)$"}
        users: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "For `deploy`, and for `admin` in a scope other than `all`: the values of `user` that its specs may have. `default` allows specs without one, and `root` allows any spec."}
    Run:
      type: "object"
      description: "One execution of a non-permanent child, or due times that did not start one."
      required: ["number", "state", "reason", "due_at", "due_count", "last_due_at", "create_index", "attempts", "release", "node", "epoch", "exit", "failure", "started_at", "ended_at", "withdrawn", "start_by_at"]
      properties:
        number: {"type": "integer", "format": "int64", "description": "Starts at 1 for each child."}
        state: {"type": "string", "enum": ["pending", "running", "succeeded", "failed", "stopped", "skipped", "missed"]}
        reason: {"type": "string"}
        due_at: {"type": "string", "format": "date-time", "nullable": true, "description": "null if the run was started by a request."}
        due_count: {"type": "integer", "format": "int64", "nullable": true, "description": "For a skipped or missed run: the number of due times that it stands for."}
        last_due_at: {"type": "string", "format": "date-time", "nullable": true, "description": "The last of those due times."}
        create_index: {"type": "integer", "format": "int64"}
        attempts: {"type": "integer", "format": "int64", "description": "How many times the run was assigned to a node."}
        release: {"type": "integer", "format": "int64", "nullable": true, "description": "The release that the last attempt ran. node, epoch and exit also refer to the last attempt."}
        node: {"type": "string", "nullable": true}
        epoch: {"type": "integer", "format": "int64", "nullable": true, "description": "Selects its output in the child's logs."}
        exit:
          type: "object"
          required: ["code", "signal", "oom", "at"]
          properties:
            code: {"type": "integer", "format": "int64", "nullable": true}
            signal: {"type": "string", "nullable": true}
            oom: {"type": "boolean"}
            at: {"type": "string", "format": "date-time", "nullable": true}
          nullable: true
        failure: {"type": "string", "enum": ["none", "crash", "bad_command", "bad_user", "bad_directory", "bad_artifact", "start_failed", "fenced", "lost", "start_timeout", "health", "out_of_memory", "port_taken", "stop_timeout", "interrupted", "data_missing", "time_limit", "unfinished", "hook", null], "nullable": true, "description": "The failure class, as that of a child."}
        started_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When the run's first process started. The time is from the node's clock."}
        ended_at: {"type": "string", "format": "date-time", "nullable": true}
        withdrawn: {"type": "boolean", "description": "Its release was rolled back or aborted, or missed its deadline, so it gets no further attempt."}
        start_by_at: {"type": "string", "format": "date-time", "nullable": true, "description": "The run is missed unless it gets a node by this time. null if it has no due time, or is being retried."}
    RunList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/Run"}}
        next_cursor: {"type": "string", "nullable": true}
    RunOrNull:
      type: "object"
      nullable: true
      description: "One execution of a non-permanent child, or due times that did not start one."
      required: ["number", "state", "reason", "due_at", "due_count", "last_due_at", "create_index", "attempts", "release", "node", "epoch", "exit", "failure", "started_at", "ended_at", "withdrawn", "start_by_at"]
      properties:
        number: {"type": "integer", "format": "int64", "description": "Starts at 1 for each child."}
        state: {"type": "string", "enum": ["pending", "running", "succeeded", "failed", "stopped", "skipped", "missed"]}
        reason: {"type": "string"}
        due_at: {"type": "string", "format": "date-time", "nullable": true, "description": "null if the run was started by a request."}
        due_count: {"type": "integer", "format": "int64", "nullable": true, "description": "For a skipped or missed run: the number of due times that it stands for."}
        last_due_at: {"type": "string", "format": "date-time", "nullable": true, "description": "The last of those due times."}
        create_index: {"type": "integer", "format": "int64"}
        attempts: {"type": "integer", "format": "int64", "description": "How many times the run was assigned to a node."}
        release: {"type": "integer", "format": "int64", "nullable": true, "description": "The release that the last attempt ran. node, epoch and exit also refer to the last attempt."}
        node: {"type": "string", "nullable": true}
        epoch: {"type": "integer", "format": "int64", "nullable": true, "description": "Selects its output in the child's logs."}
        exit:
          type: "object"
          required: ["code", "signal", "oom", "at"]
          properties:
            code: {"type": "integer", "format": "int64", "nullable": true}
            signal: {"type": "string", "nullable": true}
            oom: {"type": "boolean"}
            at: {"type": "string", "format": "date-time", "nullable": true}
          nullable: true
        failure: {"type": "string", "enum": ["none", "crash", "bad_command", "bad_user", "bad_directory", "bad_artifact", "start_failed", "fenced", "lost", "start_timeout", "health", "out_of_memory", "port_taken", "stop_timeout", "interrupted", "data_missing", "time_limit", "unfinished", "hook", null], "nullable": true, "description": "The failure class, as that of a child."}
        started_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When the run's first process started. The time is from the node's clock."}
        ended_at: {"type": "string", "format": "date-time", "nullable": true}
        withdrawn: {"type": "boolean", "description": "Its release was rolled back or aborted, or missed its deadline, so it gets no further attempt."}
        start_by_at: {"type": "string", "format": "date-time", "nullable": true, "description": "The run is missed unless it gets a node by this time. null if it has no due time, or is being retried."}
    Sandbox:
      type: "object"
      nullable: true
      description: "Confinement of the child's processes."
      additionalProperties: false
      properties:
        no_new_privileges: {"type": "boolean", "x-default": false, "description": "Ignores set-user-ID bits and file capabilities."}
        private_tmp: {"type": "boolean", "x-default": false, "description": "Gives the child its own empty `/tmp` and `/var/tmp`."}
        read_only: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Absolute paths of read-only trees. An isolated child sees these in addition to the system and its program."}
        writable: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Exceptions to `read_only`, or further trees for an isolated child. The child's `directories` and `BROOD_DATA_DIR` are always writable."}
    SaveResponse:
      type: "object"
      description: "The response to a save."
      required: ["result"]
      properties:
        result: {"type": "string", "enum": ["committed", "out_of_sequence", "fenced", "needs_base", "deferred"]}
        version: {"$ref": "#/components/schemas/FilesVersion"}
        unsaved: {"type": "boolean", "nullable": true, "description": "With OUT_OF_SEQUENCE: as in FilesAssignment, but also for a child that is not assigned."}
        reason: {"type": "string", "nullable": true, "description": "With DEFERRED: why."}
    SaveResponses:
      type: "object"
      description: "In the order of the saves."
      required: ["responses"]
      properties:
        responses: {"type": "array", "items": {"$ref": "#/components/schemas/SaveResponse"}}
    SavedFile:
      type: "object"
      description: "An entry of a directory in a version."
      required: ["name", "kind", "size_bytes", "mode", "modified_at", "target"]
      properties:
        name: {"type": "string", "description": "Bytes that are not UTF-8 are replaced by U+FFFD."}
        kind: {"type": "string", "enum": ["file", "directory", "link", "fifo"]}
        size_bytes: {"type": "integer", "format": "int64", "description": "The length of a file, with its holes; otherwise 0."}
        mode: {"type": "integer", "format": "int64", "description": "The permission bits; 420 is 0644."}
        modified_at: {"type": "string", "format": "date-time"}
        target: {"type": "string", "nullable": true, "description": "What a symbolic link points to."}
    Saves:
      type: "object"
      nullable: true
      description: "How the files of a child with `files: saved` are saved."
      additionalProperties: false
      properties:
        interval_ms: {"type": "integer", "format": "int64", "minimum": 100, "maximum": 2592000000, "x-default": 10000, "description": "The time between two saves of a running child. Nothing is saved if nothing has changed."}
        keep_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 7776000000, "x-default": 604800000, "description": "How far back the files and the stored state can be restored."}
        durable_responses: {"type": "boolean", "nullable": true, "description": "Holds each response and stored state until the writes before it are saved. The default is `true` with `channel`, and otherwise `false`."}
        exclude: {"type": "array", "maxItems": 32, "items": {"type": "string", "maxLength": 255}, "description": "Paths that are not saved, such as `cache` or `**/*.tmp`."}
    ScaleRequest:
      type: "object"
      required: ["count"]
      additionalProperties: false
      properties:
        count: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 1000}
        pace: {"$ref": "#/components/schemas/Pace"}
        by: {"type": "string", "maxLength": 1024, "description": "Who makes the request, for the rollout's `by`."}
    Schedule:
      type: "object"
      nullable: true
      description: "Makes the child a job that runs at these times (docs/guides/schedules.md). It has either cron or every_ms."
      additionalProperties: false
      properties:
        cron: {"type": "string", "maxLength": 1024, "nullable": true, "description": "A five-field cron expression, or a name such as `@daily`."}
        time_zone: {"type": "string", "x-default": "UTC", "description": "The time zone of `cron`, such as `Europe/Berlin`."}
        every_ms: {"type": "integer", "format": "int64", "minimum": 1000, "maximum": 31622400000, "nullable": true, "description": "The interval between due times, counted from 1970."}
        overlap: {"type": "string", "enum": ["skip", "queue", "replace"], "x-default": "skip", "description": "What happens if the previous run is still in progress: the new run is skipped, waits for the previous run, or stops it."}
        missed: {"type": "string", "enum": ["run_once", "skip"], "x-default": "run_once", "description": "What happens to runs that were due while the cluster had no leader. At most one of these runs is started, the most recent. With `run_once`, that run may be up to `missed_deadline_ms` late. With `skip`, it must also be no more than a minute late."}
        missed_deadline_ms: {"type": "integer", "format": "int64", "minimum": 1000, "maximum": 31622400000, "x-default": 86400000, "description": "A run is not started if more than this time has passed since it was due, including the wait for a node."}
    SecretState:
      type: "object"
      description: "A variable that gets its value from a secret of the application. In a request, the JSON is this object, a string (which also sets the value) or null (the variable is left out)."
      additionalProperties: false
      properties:
        set: {"type": "boolean", "x-default": true}
        set_at: {"type": "string", "format": "date-time", "nullable": true}
        sealed_with: {"type": "string", "nullable": true, "description": "The id of its key. Only a node is told, when the value cannot be decrypted."}
        name: {"type": "string", "description": "The name of the application's secret, if it differs from that of the variable."}
        withheld: {"type": "boolean", "description": "Only in a dry run: the real request will have a value."}
        value: {"type": "string", "description": "Sets the secret's value."}
    SecretsKeyDelivery:
      type: "object"
      description: "What a server sends to another one that lacks the newest secrets key."
      required: ["key"]
      additionalProperties: false
      properties:
        key: {"type": "string", "description": "The key, as a line of a `--secrets-key-file`."}
    SecretsKeyUse:
      type: "object"
      description: "The stored secrets that one key has sealed."
      required: ["key", "secrets", "names", "name_count"]
      properties:
        key: {"type": "string", "nullable": true, "description": "The id of a key; null for secrets that are unencrypted."}
        secrets: {"type": "integer", "format": "int64", "description": "Distinct pairs of a variable and a value."}
        names: {"type": "array", "items": {"type": "string"}, "description": "The first ten services and children that have them, in any release or rollout."}
        name_count: {"type": "integer", "format": "int64", "description": "The total number of those services and children."}
    Selection:
      type: "object"
      description: "What a name means."
      required: ["kind", "name", "application", "workloads"]
      properties:
        kind: {"type": "string", "enum": ["service", "child", "rollout", "application", "node"]}
        name: {"type": "string"}
        application: {"type": "string", "nullable": true, "description": "The application of a service or child."}
        workloads:
          type: "array"
          items:
            type: "object"
            required: ["name"]
            properties:
              name: {"type": "string"}
          description: "The services and single children of an application. Empty for other kinds."
    Self:
      type: "object"
      description: "A server's identity: stored in server.json, and sent to the other initial servers of its cluster."
      required: ["id", "raft", "http", "phase", "members", "token", "cluster", "former_ids", "known", "cluster_id", "era_id"]
      properties:
        id: {"type": "integer", "format": "int64"}
        raft: {"type": "string"}
        http: {"type": "string"}
        phase: {"type": "string", "enum": ["prepared", "initialised"]}
        members: {"type": "array", "items": {"type": "object"}}
        token: {"type": "string", "nullable": true, "description": "Identifies the data directory; set once the server has requested to join a running cluster."}
        cluster: {"type": "string", "nullable": true, "description": "The cluster's name among peers, on a server that joined later."}
        former_ids: {"type": "array", "items": {"type": "integer", "format": "int64"}, "description": "The ids that the server had before its files were lost."}
        known: {"type": "array", "items": {"type": "string"}, "description": "The HTTP addresses of all servers, as last seen."}
        cluster_id: {"type": "string", "nullable": true, "description": "As last seen."}
        era_id: {"type": "integer", "format": "int64", "nullable": true, "description": "The era that the server belongs to."}
    SendResponse:
      type: "object"
      required: ["name"]
      properties:
        name: {"type": "string"}
    Server:
      type: "object"
      required: ["id", "raft", "http", "role", "reachable"]
      properties:
        id: {"type": "integer", "format": "int64"}
        raft: {"type": "string", "nullable": true, "description": "null in the response to a removal that is already complete."}
        http: {"type": "string", "nullable": true, "description": "null whenever `raft` is."}
        role: {"type": "string", "enum": ["voter", "standby", "spare"]}
        reachable: {"type": "boolean", "nullable": true}
    ServerEra:
      type: "object"
      description: "The cluster and the era that a server belongs to."
      required: ["cluster_id", "era_id"]
      additionalProperties: true
      properties:
        cluster_id: {"type": "string"}
        era_id: {"type": "integer", "format": "int64", "description": "As in `GET /v1/cluster`."}
    ServerReport:
      type: "object"
      description: "What a server reports of itself to the leader."
      required: ["version"]
      additionalProperties: true
      properties:
        machine: {"type": "string", "description": "The name of its machine. Ignored if the server has a name, or another server has this one."}
        version: {"type": "string", "description": "Such as 0.1.0."}
        format: {"type": "integer", "format": "int64", "description": "The newest format that it supports."}
        key_file_error: {"type": "string", "description": "Why it cannot add a key to its `--secrets-key-file`."}
        secrets_keys: {"type": "array", "items": {"type": "string"}, "description": "The ids of the keys in its `--secrets-key-file`, in that order."}
        raft: {"type": "string", "description": "Its present Raft address, as host:port. Default: unchanged."}
        http: {"type": "string", "description": "Its present API address, as host:port. Default: unchanged."}
        admin_sha256: {"type": "string", "pattern": "^[0-9a-f]{64}$", "description": "The SHA-256 of the admin token that root on its machine uses."}
        lacks_space: {"type": "boolean", "description": "Its disk has hardly any room for saves, and no backup is left to give way."}
        deleted_backup_at: {"type": "string", "format": "date-time", "description": "The time of the last backup that it has deleted to make room. Default: unchanged."}
    ServerRequest:
      type: "object"
      description: "A request to add a server, from that server (with its token) or from another client (without)."
      required: ["id", "raft", "http"]
      additionalProperties: false
      properties:
        id: {"type": "integer", "format": "int64", "minimum": 1, "description": "Never used before in this cluster."}
        raft: {"type": "string", "description": "host:port, where the other servers reach it."}
        http: {"type": "string", "description": "host:port of its API."}
        token: {"type": "string", "description": "Generated by the joining server. If omitted, the server is announced now and added when it starts."}
        replaces: {"type": "integer", "format": "int64", "description": "The id of a server at the same address that has lost its files. It is removed, and the new server takes its place."}
    Service:
      type: "object"
      description: "A template, and a number of replicas that run it (docs/guides/services.md)."
      required: ["state", "name", "spec", "count", "per_node", "on_demand", "sleeping", "state_bytes", "data_bytes", "update", "desired", "replicas", "ready", "outdated", "surplus", "mixed", "rollout", "ran_well", "create_index", "modify_index", "single", "deployed", "release", "url", "restore", "inbox"]
      properties:
        state: {"type": "string", "enum": ["ready", "degraded", "down", "updating", "mixed", "stopped", "job", "unknown"], "description": "A summary of the other fields (docs/reference/outcomes.md)."}
        name: {"type": "string"}
        spec: {"$ref": "#/components/schemas/StoredChildSpec"}
        count: {"type": "integer", "format": "int64", "description": "The number of replicas that the service should have; with `per_node`, the nodes that currently match. With `on_demand`, the workers that are ready or cannot run."}
        per_node: {"type": "boolean"}
        on_demand: {"type": "boolean"}
        sleeping: {"type": "integer", "format": "int64", "description": "Workers that sleep. The other numbers do not include them."}
        state_bytes: {"type": "integer", "format": "int64", "description": "The total size of the states that are stored for its workers."}
        data_bytes: {"type": "integer", "format": "int64", "description": "The total size of the saved files and the stored states of its keys, without earlier versions."}
        update: {"$ref": "#/components/schemas/StoredUpdatePolicy"}
        desired: {"type": "string", "enum": ["running", "stopped"]}
        replicas: {"type": "integer", "format": "int64", "description": "Replicas that exist, without surge replicas and those that are being removed."}
        ready: {"type": "integer", "format": "int64", "description": "How many of those replicas are ready."}
        outdated: {"type": "integer", "format": "int64", "description": "Replicas that have an earlier spec."}
        surplus: {"type": "integer", "format": "int64", "description": "Replicas in excess of `count`."}
        mixed: {"type": "boolean", "description": "Some replicas are outdated or surplus, and no rollout is changing that."}
        rollout: {"type": "string", "nullable": true, "description": "The running or paused rollout that changes it."}
        ran_well: {"type": "boolean", "description": "Whether `spec` has run well, so that a later rollback may choose it."}
        create_index: {"type": "integer", "format": "int64"}
        modify_index: {"type": "integer", "format": "int64"}
        outcome: {"$ref": "#/components/schemas/Outcome"}
        detail: {"type": "string", "description": "Only with `wait`: explains an outcome other than `succeeded`."}
        single: {"type": "boolean", "description": "The workload has no `count`, so its only instance has the same name."}
        deployed: {"type": "boolean", "description": "false for a child that no manifest has changed. Its removal cannot be undone."}
        release: {"$ref": "#/components/schemas/ReleaseLabelOrNull"}
        url: {"type": "string", "nullable": true, "description": "With `expose`: where visitors reach it. For an on-demand service, `KEY` stands for a key."}
        restore: {"$ref": "#/components/schemas/RestoreOrNull"}
        inbox: {"$ref": "#/components/schemas/InboxCounts"}
    ServiceList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/ListedService"}}
        next_cursor: {"type": "string", "nullable": true}
    ServicePatch:
      type: "object"
      description: "The body of PATCH /v1/services/{name} and of PATCH /v1/applications/{name}/secrets."
      additionalProperties: false
      properties:
        secrets: {"type": "object", "additionalProperties": {"x-one-of": [{"type": "string", "nullable": true}, {"$ref": "#/components/schemas/SecretState"}]}, "description": "A string sets the value of a secret, and null removes the secret. Those that are omitted do not change (docs/guides/secrets.md).", "example": {"DB_PASSWORD": "correct horse"}}
        by: {"type": "string", "maxLength": 1024, "description": "Who makes the request, for the rollout's `by`."}
    SignalRequest:
      type: "object"
      required: ["signal"]
      additionalProperties: false
      properties:
        signal: {"type": "string", "description": "A signal name, such as SIGHUP."}
    StateRequest:
      type: "object"
      description: "Changes or fetches the stored state of a child that is assigned to the node."
      required: ["name"]
      properties:
        name: {"type": "string"}
        epoch: {"type": "integer", "format": "int64"}
        change: {"$ref": "#/components/schemas/StoredState"}
        handoff: {"type": "boolean", "description": "The change includes the child's response to a hand-off."}
        load: {"type": "boolean", "description": "The response must include the stored state."}
        resend: {"type": "boolean", "description": "The change includes a committed state, which a restore from a backup may have lost."}
        has_served: {"type": "boolean", "description": "The child has served someone through its channel. This ends its trial, even if the change is refused."}
        patch:
          type: "object"
          description: "Takes the place of the change's `text`."
          properties:
            base_index: {"type": "integer", "format": "int64", "description": "The `index` that the stored state must have."}
            pieces:
              type: "array"
              items:
                type: "object"
                description: "A part of a new state: `text`, followed by `size` bytes of the stored state from `offset`."
                properties:
                  text: {"type": "string"}
                  offset: {"type": "integer", "format": "int64"}
                  size: {"type": "integer", "format": "int64"}
        operations: {"type": "array", "items": {"$ref": "#/components/schemas/InboxOperation"}, "description": "Committed with the change, whose `operation_total` is the number of the last one."}
        inbox: {"$ref": "#/components/schemas/InboxPart"}
        awaited: {"$ref": "#/components/schemas/AwaitedCalls"}
        alarm_is_interrupted: {"type": "boolean", "description": "The change clears `alarm_is_begun` for a handler that will never finish."}
        is_adopted: {"type": "boolean", "description": "With `load`: an earlier agent has given the state to the process, so this one cannot tell what that has handled."}
    StateResponse:
      type: "object"
      required: ["name", "epoch"]
      properties:
        name: {"type": "string"}
        epoch: {"type": "integer", "format": "int64"}
        refusal: {"type": "string", "enum": ["none", "not_assigned", "limit", "no_space", "stale_patch", "inbox_full", "stale_inbox"], "x-default": "none"}
        stored: {"$ref": "#/components/schemas/StoredStateOrNull"}
        index: {"type": "integer", "format": "int64", "nullable": true, "description": "The `index` of the stored state after the change."}
        inbox: {"$ref": "#/components/schemas/InboxPartOrNull"}
        inbox_is_stale: {"type": "boolean", "nullable": true, "description": "In `Assignments`: the inbox has changed in a way that `inbox` does not show, so the agent must load it again."}
    Step:
      type: "object"
      description: "What a write does, or would do, to the object in its path."
      required: ["name", "action", "rollout"]
      properties:
        name: {"type": "string"}
        action: {"type": "string", "enum": ["create", "update", "delete", "none"]}
        rollout: {"type": "string", "nullable": true, "description": "The rollout that carries it out, if any."}
        outcome: {"$ref": "#/components/schemas/Outcome"}
        detail: {"type": "string", "description": "Only with `wait`: explains an outcome other than `succeeded`."}
        result: {"$ref": "#/components/schemas/Rollout"}
        plan: {"$ref": "#/components/schemas/PlanSteps"}
        place: {"$ref": "#/components/schemas/RoutePlace"}
        kept: {"$ref": "#/components/schemas/RemovedKey"}
    StoredApiAccess:
      type: "object"
      nullable: true
      description: "The rights of a child's own token. Each value is a scope: `all`, `application:NAME`, `group:NAME` or `prefix:TEXT`."
      required: ["read", "visit", "call", "operate", "deploy"]
      properties:
        read: {"type": "string", "maxLength": 80, "nullable": true, "description": "The scope of the right `read`."}
        visit: {"type": "string", "maxLength": 80, "nullable": true, "description": "The scope of the right `visit`. With `all`, the child may use its node's proxy."}
        call: {"type": "string", "maxLength": 80, "nullable": true, "description": "The scope of the right `call`."}
        operate: {"type": "string", "maxLength": 80, "nullable": true, "description": "The scope of the right `operate`."}
        deploy: {"type": "string", "maxLength": 80, "nullable": true, "description": "The scope of the right `deploy`, without any allowed user."}
    StoredArtifact:
      type: "object"
      description: "A file that the node fetches before it starts the child: either url and sha256, or blob, or text."
      required: ["url", "sha256", "blob", "text", "unpack", "to"]
      properties:
        url: {"type": "string", "nullable": true, "description": "An `http` or `https` URL without a password."}
        sha256: {"type": "string", "nullable": true, "description": "The checksum, required with `url`."}
        blob: {"type": "string", "nullable": true, "description": "The checksum of an uploaded file, or `${BROOD_PARAM_<NAME>}`."}
        text: {"type": "string", "maxLength": 65536, "nullable": true, "description": "The file's content. Requires `to`."}
        unpack: {"type": "boolean", "description": "Unpacks a zip or tar archive (plain, gzip, xz or zstd)."}
        to: {"type": "string", "nullable": true, "description": "The relative path to write or unpack to. A file's default is the URL's last part."}
    StoredBackoff:
      type: "object"
      required: ["initial_ms", "factor", "max_ms", "jitter", "reset_after_ms", "min_ms"]
      properties:
        initial_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "description": "The delay before the second restart."}
        factor: {"type": "number", "minimum": 1, "maximum": 100, "description": "The factor for each further delay."}
        max_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "description": "The longest delay, also when the child is rescheduled."}
        jitter: {"type": "number", "minimum": 0, "maximum": 1, "description": "The fraction by which a delay varies randomly."}
        reset_after_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "description": "Running this long resets the delay."}
        min_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "description": "The minimum delay before every restart, including the first."}
    StoredBusyCheck:
      type: "object"
      nullable: true
      description: "Runs before an unused worker is put to sleep. If it passes, the worker stays awake."
      required: ["port", "path", "command", "timeout_ms"]
      properties:
        port: {"x-one-of": [{"type": "string", "nullable": true}, {"type": "integer", "format": "int64"}], "description": "The port of an HTTP check, as in `health`. A status from 200 to 299 passes."}
        path: {"type": "string", "description": "The path of the HTTP request."}
        command: {"type": "array", "maxItems": 512, "items": {"type": "string"}, "description": "Instead of `port`: a command, which passes by exiting with 0."}
        timeout_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 86400000, "description": "The timeout of the check."}
    StoredChildSpec:
      type: "object"
      description: "How to run a child. `name` is required, unless it is in the path."
      required: ["name", "application", "groups", "meta", "service", "command", "cwd", "user", "user_of", "isolation", "umask", "env", "env_files", "secrets", "ports", "local_ports", "expose", "may_call", "channel", "handoff_timeout_ms", "artifacts", "image", "restart", "success_exit_codes", "success_signals", "retries", "backoff", "restart_limit", "stop_signal", "stop_mode", "shutdown_ms", "stop_delay_ms", "stop_before", "ready", "health", "time_limit_ms", "keep_runs", "retain_ms", "schedule", "on_demand", "files", "saves", "placement", "partition", "may_run_twice", "limits", "logs", "directories", "process", "sandbox", "api", "hooks", "reload"]
      properties:
        name: {"type": "string", "description": "The child's name, unique in the cluster. Required."}
        application: {"type": "string", "nullable": true, "description": "The workloads of an application share their releases, secrets and restart strategy. A workload without one is its own application."}
        groups: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Groups that clients can look up and send messages to."}
        meta: {"type": "object", "maxProperties": 64, "additionalProperties": {"type": "string", "maxLength": 1024}, "description": "Your own metadata, such as a `description`. A key may have 128 bytes."}
        service: {"type": "string", "nullable": true, "readOnly": true, "description": "The service that the child is a replica of. The servers set this field. Use `count` to create a service."}
        command: {"type": "array", "minItems": 1, "maxItems": 512, "items": {"type": "string"}, "description": "The program and its arguments. Required."}
        cwd: {"type": "string", "maxLength": 4095, "nullable": true, "description": "The working directory: by default `/`, or `BROOD_DATA_DIR` for a key and with isolation. It begins with `/`, `${BROOD_ARTIFACTS}` or `${BROOD_DATA_DIR}`."}
        user: {"type": "string", "maxLength": 256, "nullable": true, "description": "`USER` or `USER:GROUP`, by name or ID. In a secured cluster, the default is the application's own user, and otherwise the agent's user."}
        user_of: {"type": "string", "nullable": true, "description": "Shares the user of this workload, which requires the right to deploy it. `brood run --like` sets it."}
        isolation: {"$ref": "#/components/schemas/StoredIsolation"}
        umask: {"type": "string", "description": "The file mode creation mask, in octal."}
        env: {"type": "object", "maxProperties": 512, "additionalProperties": {"type": "string"}, "description": "Environment variables. The prefix `BROOD_` is reserved."}
        env_files: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Absolute paths of files on the node, as in systemd's `EnvironmentFile=`. They override `env`. The prefix `-` makes a file optional."}
        secrets: {"type": "object", "maxProperties": 64, "additionalProperties": {"$ref": "#/components/schemas/StoredSecretState"}, "description": "Environment variables that get their values from the application's secrets: a list of names, or a map. In the map, a string also sets the value, as do `{from_env: VARIABLE}` and `{from_file: PATH}` in a file for `brood apply`. `{name: OTHER}` selects a secret whose name differs from the variable's."}
        ports: {"type": "object", "maxProperties": 16, "additionalProperties": {"type": "integer", "format": "int64", "minimum": 0, "maximum": 65535}, "description": "Maps a label (up to 32 of `a-z0-9_-`) to a port, or to 0 for any free port. The child gets `BROOD_PORT_<LABEL>`."}
        local_ports: {"type": "array", "maxItems": 16, "items": {"type": "string"}, "description": "The labels of the ports that serve only their own machine. They are checked on loopback, and discovery does not publish them with the node's address."}
        expose: {"$ref": "#/components/schemas/StoredExpose"}
        may_call: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "The children and services that this child may call over its channel: `NAME` under its own application, or `APPLICATION/NAME`. Requires `channel`."}
        channel: {"type": "boolean", "description": "Gives the child a socket for messages, in `BROOD_CHANNEL_FD` and at `BROOD_CHANNEL_SOCKET`. Each line is one JSON object."}
        handoff_timeout_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "description": "Enables hand-offs: the time for calls to finish in a planned stop, and then again for the response."}
        artifacts: {"type": "array", "maxItems": 16, "items": {"$ref": "#/components/schemas/StoredArtifact"}, "description": "Files that the node puts into `BROOD_ARTIFACTS` before the start."}
        image: {"$ref": "#/components/schemas/StoredImage"}
        restart: {"type": "string", "enum": ["permanent", "transient", "temporary"], "description": "A `permanent` child is always restarted, and a `transient` child only after a failure. A `temporary` child is a job."}
        success_exit_codes: {"type": "array", "maxItems": 256, "items": {"type": "integer", "format": "int64", "minimum": 0, "maximum": 255}, "description": "Successful exit codes besides 0."}
        success_signals: {"type": "array", "maxItems": 256, "items": {"type": "string"}, "description": "Fatal signals that count as success."}
        retries: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 100, "nullable": true, "description": "How often a failing child is retried before it is `failed`. The default is 0 for jobs, and otherwise unlimited."}
        backoff: {"$ref": "#/components/schemas/StoredBackoff"}
        restart_limit: {"$ref": "#/components/schemas/StoredRestartLimit"}
        stop_signal: {"type": "string", "description": "The signal that stops the child."}
        stop_mode: {"type": "string", "enum": ["main", "all"], "description": "With `main`, the main process gets the signal first, and the other processes get it after the main process has exited. With `all`, all processes get it at once."}
        shutdown_ms: {"type": "integer", "format": "int64", "minimum": -1, "maximum": 2592000000, "description": "How long the processes have to exit before they are killed. `shutdown_ms: -1` waits without a limit. A change also applies to a stop in progress."}
        stop_delay_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "description": "How long a ready child keeps running after it is removed from discovery, so that clients can switch to other replicas. The stop hooks and the signal follow. There is no delay after a failed check or when the lease expires, and a drain's deadline shortens it."}
        stop_before: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "The children and services that this child needs until it has exited. If they are stopped together with it, they are signalled after it has exited. In a manifest, the default is derived from `after`."}
        ready: {"$ref": "#/components/schemas/StoredReadyCheck"}
        health: {"$ref": "#/components/schemas/StoredHealthCheck"}
        time_limit_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 2592000000, "nullable": true, "description": "A job's attempt that runs longer is stopped and fails."}
        keep_runs: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 1000, "description": "The number of finished runs to keep."}
        retain_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "nullable": true, "description": "Deletes the child this long after it has finished, unless it has failed. A manifest entry without `initial_state` ignores this field. Otherwise the next `brood apply` would recreate the deleted job and run it again."}
        schedule: {"$ref": "#/components/schemas/StoredSchedule"}
        on_demand: {"$ref": "#/components/schemas/StoredOnDemand"}
        files: {"type": "string", "enum": ["disposable", "local", "saved", null], "nullable": true, "description": "What happens to the child's files. `saved` files follow it to any node, `local` ones bind it to their node, and `disposable` ones are left behind. The default is `local` with a `state` directory that is not `shared`, otherwise `saved` for an on-demand service, and otherwise `disposable`."}
        saves: {"$ref": "#/components/schemas/StoredSaves"}
        placement: {"$ref": "#/components/schemas/StoredPlacement"}
        partition: {"type": "string", "enum": ["fence", "hold", "overlap", "auto"], "description": "When the node is cut off, `fence` stops the child and starts it elsewhere, `hold` leaves it running, and `overlap` runs it in both places. `auto` holds a child that is bound to its data, has a shared directory or is on the only node, and fences others."}
        may_run_twice: {"type": "boolean", "description": "Allows a command whose work brood cannot stop, such as `docker run`, and gives up the promise of at most one instance. The partition policy `auto` then means `hold`, and `fence` is refused."}
        limits: {"$ref": "#/components/schemas/StoredLimits"}
        logs: {"$ref": "#/components/schemas/StoredLogLimits"}
        directories: {"type": "array", "maxItems": 32, "items": {"$ref": "#/components/schemas/StoredManagedDirectory"}, "description": "Directories that are created for the child's user before each start."}
        process: {"$ref": "#/components/schemas/StoredProcessSpec"}
        sandbox: {"$ref": "#/components/schemas/StoredSandbox"}
        api: {"$ref": "#/components/schemas/StoredApiAccess"}
        hooks: {"$ref": "#/components/schemas/StoredHooks"}
        reload: {"$ref": "#/components/schemas/StoredReloadSpec"}
    StoredExpose:
      type: "object"
      nullable: true
      required: ["port", "hosts", "timeout_ms", "publish"]
      properties:
        port: {"x-one-of": [{"type": "string", "nullable": true}, {"type": "integer", "format": "int64"}], "description": "A label from `ports`. The default is the only port, or else `http`, which is declared if there are no ports. It is the default for `ready.port`, and the `ready` type `none` becomes `tcp`. For an isolated child, this port exists only inside its network: any number can be used, and 0 means 8080."}
        hosts: {"type": "array", "maxItems": 16, "items": {"type": "string"}, "description": "Further host names. In `*.DOMAIN`, the first label is the key."}
        timeout_ms: {"type": "integer", "format": "int64", "minimum": 100, "maximum": 86400000, "nullable": true, "description": "How long a request may wait for a process, or make no progress. The default is the proxy's `--timeout`. Waiting for other starts does not count."}
        publish: {"type": "boolean", "description": "Also opens the port at the node's address and publishes it for discovery, which bypasses any login."}
    StoredFilesStore:
      type: "object"
      description: "Where the versions of saved files are stored."
      required: ["url", "region", "access_key_id", "secret_access_key", "migrating", "abandon_data"]
      properties:
        url: {"type": "string", "maxLength": 4096, "description": "`http[s]://HOST[:PORT]/BUCKET[/PREFIX]` of an S3-compatible server. An empty string selects the servers' disks."}
        region: {"type": "string", "maxLength": 1024}
        access_key_id: {"type": "string", "maxLength": 1024, "nullable": true}
        secret_access_key: {"type": "string", "maxLength": 1024, "nullable": true, "description": "Responses never contain it."}
        migrating: {"type": "boolean", "nullable": true, "readOnly": true, "description": "Versions are still being moved here from the previous store."}
        abandon_data: {"type": "boolean", "nullable": true, "description": "Only in a request. Gives up the bucket that is being left, and the versions and blobs that exist only there."}
    StoredHealthCheck:
      type: "object"
      nullable: true
      description: "A periodic check, which must pass once before the child is ready. After the given number of consecutive failures the child is stopped, and its restart policy applies. notify is a watchdog: the child must send WATCHDOG=1 at least once every interval_ms · failures."
      required: ["type", "port", "path", "headers", "status", "command", "interval_ms", "timeout_ms", "failures", "on_failure", "start_period_ms"]
      properties:
        type: {"type": "string", "enum": ["http", "tcp", "command", "notify"], "description": "As in `ready`, except that `notify` expects `WATCHDOG=1` at least every `interval_ms` times `failures`."}
        port: {"x-one-of": [{"type": "string", "nullable": true}, {"type": "integer", "format": "int64"}], "description": "For `http` and `tcp`: a label from `ports`, or a number. The listener must belong to the child."}
        path: {"type": "string", "description": "The path of the HTTP request."}
        headers: {"type": "object", "maxProperties": 16, "additionalProperties": {"type": "string", "maxLength": 1024}, "description": "The headers of the HTTP request. `Host` defaults to `localhost:PORT`."}
        status: {"type": "integer", "format": "int64", "minimum": 200, "maximum": 599, "nullable": true, "description": "The HTTP status that passes. By default, any status from 200 to 299 does."}
        command: {"type": "array", "maxItems": 512, "items": {"type": "string"}, "description": "The command, which must exit with 0."}
        interval_ms: {"type": "integer", "format": "int64", "minimum": 100, "maximum": 86400000, "description": "The time between checks."}
        timeout_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 86400000, "description": "The timeout of one check."}
        failures: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 1000, "description": "After this many consecutive failures, `on_failure` applies."}
        on_failure: {"type": "string", "enum": ["stop", "unready"], "description": "`stop` stops the child, and its restart policy applies. `unready` marks it not ready until a check passes."}
        start_period_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 86400000, "description": "Added to `ready.timeout_ms` as time for the first successful check. Not allowed with `notify`."}
    StoredHook:
      type: "object"
      description: "A command that runs beside the program, with its environment, attributes and cgroup. See docs/reference/daemons.md."
      required: ["command", "timeout_ms", "ignore_failure", "privileges"]
      properties:
        command: {"type": "array", "minItems": 1, "maxItems": 512, "items": {"type": "string"}, "description": "The command, which may use `${MAINPID}`. Required."}
        timeout_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 86400000, "description": "A hook that runs longer is killed and fails."}
        ignore_failure: {"type": "boolean", "description": "Continues even if the hook fails."}
        privileges: {"type": "string", "enum": ["user", "root", "full"], "description": "As `process.privileges`."}
    StoredHooks:
      type: "object"
      nullable: true
      description: "Each list runs in order, and stops at the first failure."
      required: ["before_start", "after_start", "stop", "after_stop"]
      properties:
        before_start: {"type": "array", "maxItems": 32, "items": {"$ref": "#/components/schemas/StoredHook"}, "description": "Hooks before each start. A failure fails the start."}
        after_start: {"type": "array", "maxItems": 32, "items": {"$ref": "#/components/schemas/StoredHook"}, "description": "Hooks after the readiness check. A failure fails the start."}
        stop: {"type": "array", "maxItems": 32, "items": {"$ref": "#/components/schemas/StoredHook"}, "description": "Hooks before the stop signal, within `shutdown_ms`."}
        after_stop: {"type": "array", "maxItems": 32, "items": {"$ref": "#/components/schemas/StoredHook"}, "description": "Hooks after all processes have exited, even in a crash."}
    StoredImage:
      type: "object"
      nullable: true
      description: "A container image that has been flattened into one archive. It is the root directory of an isolated child."
      required: ["blob", "reference", "digest", "architecture", "data_path"]
      properties:
        blob: {"type": "string", "description": "The checksum of the uploaded archive. Required."}
        reference: {"type": "string", "maxLength": 1024, "nullable": true, "description": "Where the image came from: its name in a registry, or the path of a layout or an archive."}
        digest: {"type": "string", "nullable": true, "description": "The digest of the image's manifest."}
        architecture: {"type": "string", "nullable": true, "description": "The value of the label `arch` on the nodes that can run the image, such as `amd64`."}
        data_path: {"type": "string", "maxLength": 4095, "description": "Where `BROOD_DATA_DIR` appears in the image."}
    StoredIsolation:
      type: "object"
      nullable: true
      required: ["enabled", "network", "allow"]
      properties:
        enabled: {"type": "boolean", "nullable": true, "description": "It is true unless it is given."}
        network: {"type": "string", "enum": ["outbound", "none", "host"], "description": "With `outbound`, the child can connect to the internet, but not to private networks or to its own node. With `host`, it shares the node's network."}
        allow: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Further destinations that the child may connect to, as `ADDRESS[/BITS][:PORT]`, such as `10.0.0.0/8:5432` or `[fd00::/8]:443`. Only a rule with a port applies to the child's own node and to the cluster's `node_networks`."}
    StoredKeyParameter:
      type: "object"
      required: ["name", "default", "pattern"]
      properties:
        name: {"type": "string", "description": "Up to 32 of `a-z0-9_`. The worker gets `BROOD_PARAM_<NAME>`. Required."}
        default: {"type": "string", "maxLength": 256, "nullable": true, "description": "Without a default, the parameter is required."}
        pattern: {"type": "string", "maxLength": 200, "description": "A regular expression that all of a given value must match."}
    StoredLimits:
      type: "object"
      nullable: true
      description: "Each limit is enforced by the best mechanism that the node has; see the child's limits_in_force."
      required: ["memory_bytes", "cpu_millis", "pids", "nofile", "disk_bytes", "output_rate_bytes"]
      properties:
        memory_bytes: {"type": "integer", "format": "int64", "minimum": 1048576, "maximum": 1125899906842624, "nullable": true, "description": "The memory limit. The child is placed only on a node that has this much memory uncommitted, unless it is a key."}
        cpu_millis: {"type": "integer", "format": "int64", "minimum": 10, "maximum": 1000000, "nullable": true, "description": "The CPU limit, in thousandths of a CPU."}
        pids: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 4194304, "nullable": true, "description": "The maximum number of processes and threads."}
        nofile: {"type": "integer", "format": "int64", "minimum": 16, "maximum": 1073741824, "nullable": true, "description": "The soft and hard limit on open files."}
        disk_bytes: {"type": "integer", "format": "int64", "minimum": 1048576, "maximum": 1125899906842624, "nullable": true, "description": "The space for the files of an isolated child on its node. It needs quotas."}
        output_rate_bytes: {"type": "integer", "format": "int64", "minimum": 4096, "maximum": 1099511627776, "nullable": true, "description": "How much output is read per second from stdout, and from stderr. A child that writes more has to wait."}
    StoredLogLimits:
      type: "object"
      required: ["max_bytes", "keep"]
      properties:
        max_bytes: {"type": "integer", "format": "int64", "minimum": 4096, "maximum": 1099511627776, "description": "A log file is rotated at this size."}
        keep: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 100, "description": "The number of rotated files to keep."}
    StoredMachineResources:
      type: "object"
      nullable: true
      description: "What a machine has left. Bytes and inodes are those of the data directory's file system. Pids are those of the machine or of the cgroup, whichever has fewer left. A total of 0 means that no limit is known."
      required: ["free_bytes", "total_bytes", "free_inodes", "total_inodes", "free_pids", "total_pids", "read_only", "free_memory_bytes", "total_memory_bytes"]
      properties:
        free_bytes: {"type": "integer", "format": "int64"}
        total_bytes: {"type": "integer", "format": "int64"}
        free_inodes: {"type": "integer", "format": "int64"}
        total_inodes: {"type": "integer", "format": "int64"}
        free_pids: {"type": "integer", "format": "int64"}
        total_pids: {"type": "integer", "format": "int64"}
        read_only: {"type": "boolean", "description": "The file system is read-only, or has failed."}
        free_memory_bytes: {"type": "integer", "format": "int64", "description": "The memory that children can still get without swapping: that of the machine or of their cgroup, whichever has less left."}
        total_memory_bytes: {"type": "integer", "format": "int64"}
    StoredManagedDirectory:
      type: "object"
      description: "Created before each start, for the child's user, like systemd's RuntimeDirectory= etc. and their variables."
      required: ["type", "path", "mode", "preserve", "shared", "confined"]
      properties:
        type: {"type": "string", "enum": ["runtime", "state", "cache", "logs", "configuration"], "description": "Selects the parent directory: `/run`, `/var/lib`, `/var/cache`, `/var/log` or `/etc`."}
        path: {"type": "string", "description": "A relative path, such as `db-${BROOD_REPLICA}`. Required."}
        mode: {"type": "string", "nullable": true, "description": "The permissions, in octal. The default is `0700` for a `state` directory and for those of an isolated child, and otherwise `0755`."}
        preserve: {"type": "boolean", "description": "Keeps a `runtime` directory after a stop. Other types are never deleted."}
        shared: {"type": "boolean", "description": "This `state` directory is on storage that several nodes mount."}
        confined: {"type": "boolean", "nullable": true, "description": "The directory takes nothing from the system or from other users. It is set for a directory that is added by a token that may not deploy as root, and later specs inherit it."}
    StoredOnDemand:
      type: "object"
      nullable: true
      description: "The limits of a service with `count: on_demand` (docs/guides/on-demand.md)."
      required: ["auto_create", "parameters", "key_pattern", "idle_ms", "max_background_ms", "busy", "wait_for_sleep_ms", "expire_ms", "max_running", "max_workers", "max_state_bytes"]
      properties:
        auto_create: {"type": "boolean", "description": "If false, calls and the proxy get 404 for an unknown key, and only a `PUT` creates it."}
        parameters: {"type": "array", "maxItems": 16, "items": {"$ref": "#/components/schemas/StoredKeyParameter"}, "description": "The values that each key can set."}
        key_pattern: {"type": "string", "maxLength": 200, "description": "A regular expression that all of a new key must match."}
        idle_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "description": "A worker sleeps after this time without use. 0 disables this."}
        max_background_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 315360000000, "description": "A worker that computes stays awake and keeps its place for at most this long after its last other use. With 0, CPU time is not use."}
        busy: {"$ref": "#/components/schemas/StoredBusyCheck"}
        wait_for_sleep_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "description": "How long a release or a drain waits for a worker to fall asleep before stopping it."}
        expire_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 315360000000, "description": "A key is deleted, with its state, after sleeping for this long without an alarm. 0 disables this."}
        max_running: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 10000, "description": "The limit on workers that are awake. The one that has been unused longest gives way. Keys for which other workers are waiting can exceed it."}
        max_workers: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 1000000, "description": "The limit on keys, awake or asleep."}
        max_state_bytes: {"type": "integer", "format": "int64", "minimum": 1024, "maximum": 268435456, "description": "At this total of stored state, new keys and larger states are refused. Earlier versions of the states get as much again."}
    StoredPace:
      type: "object"
      nullable: true
      description: "Overrides these fields of the update policy for one rollout."
      required: ["max_parallel", "stable_ms"]
      properties:
        max_parallel: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 1000, "nullable": true, "description": "0: all at once, regardless of the availability budget."}
        stable_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 86400000, "nullable": true}
    StoredPlacement:
      type: "object"
      required: ["require", "prefer", "apart_from", "same_node_as", "strategy"]
      properties:
        require: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Constraints that the node's labels must meet, such as `zone == a`, `cores >= 4`, `zone in (a, b)`, `ssd` or `!ssd`. The label `node` is the name of the node."}
        prefer: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Constraints that preferred nodes meet."}
        apart_from: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Children, or `group:NAME`, whose nodes are excluded."}
        same_node_as: {"type": "string", "nullable": true, "description": "The name of another child. This child runs only on the same node, and moves with the other child. It is pending while the other child has no node. The name of a service is rejected, and so is a cycle. It requires the right `operate` for that name."}
        strategy: {"type": "string", "enum": ["spread", "ring", "binpack"], "description": "`spread` chooses the least loaded node, and `binpack` the fullest. `ring` chooses by a hash of the name."}
    StoredProcessSpec:
      type: "object"
      nullable: true
      description: "Attributes of the child's processes."
      required: ["expand_variables", "forking", "pid_file", "accept_main_pid", "privileges", "supplementary_groups", "ambient_capabilities", "nice", "oom_score_adjust", "rlimits"]
      properties:
        expand_variables: {"type": "boolean", "description": "Expands `$X` and `${X}` (in a manifest, `$${X}`) in the command and hooks, as systemd does."}
        forking: {"type": "boolean", "description": "The command exits and leaves a daemon running."}
        pid_file: {"type": "string", "nullable": true, "description": "The PID file's absolute path. Requires `forking`."}
        accept_main_pid: {"type": "boolean", "description": "Accepts `MAINPID=` on `NOTIFY_SOCKET`. Excludes `forking`."}
        privileges: {"type": "string", "enum": ["user", "root", "full"], "description": "`root` runs the command as the agent's user; `full` also disables the sandbox."}
        supplementary_groups: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Additional Unix groups, by name or ID."}
        ambient_capabilities: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Ambient capabilities, such as `CAP_NET_BIND_SERVICE`."}
        nice: {"type": "integer", "format": "int64", "minimum": -20, "maximum": 19, "description": "The nice value."}
        oom_score_adjust: {"type": "integer", "format": "int64", "minimum": -1000, "maximum": 1000, "description": "The adjustment of the OOM score. For a key, 500 is added to it."}
        rlimits: {"type": "object", "additionalProperties": {"type": "string"}, "description": "Maps a resource of prlimit(1) to `LIMIT` or `SOFT:HARD`: numbers or `infinity`, lowered to what the node allows."}
    StoredReadyCheck:
      type: "object"
      description: "When the child counts as running. notify: once it sends READY=1 to NOTIFY_SOCKET; http: once a GET returns 2xx; tcp: once its port accepts a connection; command: once the command exits with 0. Its health check, if any, must then pass too. A child that is not ready within timeout_ms is stopped, and its restart policy applies."
      required: ["type", "port", "path", "headers", "status", "command", "timeout_ms", "stable_ms"]
      properties:
        type: {"type": "string", "enum": ["none", "notify", "http", "tcp", "command"], "description": "The check passes when the child sends `READY=1` (`notify`), answers a request (`http`), accepts a connection (`tcp`) or passes a `command`. With `none`, only the health check applies. The default becomes `command` if a command is given, and `http` if a port is."}
        port: {"x-one-of": [{"type": "string", "nullable": true}, {"type": "integer", "format": "int64"}], "description": "For `http` and `tcp`: a label from `ports`, or a number. The listener must belong to the child."}
        path: {"type": "string", "description": "The path of the HTTP request."}
        headers: {"type": "object", "maxProperties": 16, "additionalProperties": {"type": "string", "maxLength": 1024}, "description": "The headers of the HTTP request. `Host` defaults to `localhost:PORT`."}
        status: {"type": "integer", "format": "int64", "minimum": 200, "maximum": 599, "nullable": true, "description": "The HTTP status that passes. By default, any status from 200 to 299 does."}
        command: {"type": "array", "maxItems": 512, "items": {"type": "string"}, "description": "The command, which must exit with 0."}
        timeout_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 86400000, "description": "The start fails if the child is not ready by then. Waiting for other starts does not count."}
        stable_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 2592000000, "description": "How long the child must run after passing the check."}
    StoredReloadSpec:
      type: "object"
      nullable: true
      description: "How the child is reloaded."
      required: ["commands", "signal", "config_version", "settle_ms"]
      properties:
        commands: {"type": "array", "maxItems": 32, "items": {"$ref": "#/components/schemas/StoredHook"}, "description": "Hooks that `brood reload` runs first."}
        signal: {"type": "string", "nullable": true, "description": "A signal that is then sent to the main process."}
        config_version: {"type": "string", "maxLength": 1024, "nullable": true, "description": "Any text; changing it reloads the child. Requires `commands` or `signal`."}
        settle_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 86400000, "nullable": true, "description": "How long the program may take to begin its reload. Readiness is checked after this time, or after `RELOADING=1`. The default is 2 seconds, or 10 seconds with `ready: notify`."}
    StoredRestartLimit:
      type: "object"
      description: "The child moves to another node after more restarts than this within the window."
      required: ["max", "within_ms"]
      properties:
        max: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 10000, "description": "The restarts allowed per period."}
        within_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 2592000000, "description": "The period."}
    StoredRestoreRequest:
      type: "object"
      description: "Which version each child is to get. Exactly one of the first four fields is required."
      required: ["version", "at", "before_release", "undo", "abandon_data"]
      properties:
        version: {"type": "integer", "format": "int64", "minimum": 1, "nullable": true, "description": "The version with this number. Not for a whole service."}
        at: {"type": "string", "format": "date-time", "nullable": true, "description": "The newest version that was saved at or before this time."}
        before_release: {"type": "integer", "format": "int64", "minimum": 1, "nullable": true, "description": "The checkpoint of this release."}
        undo: {"type": "integer", "format": "int64", "minimum": 1, "nullable": true, "description": "The version that the restore with this id has replaced."}
        abandon_data: {"type": "boolean", "description": "Proceed even if the present data cannot be kept."}
    StoredRoutePlace:
      type: "object"
      description: "Where a child runs. Without `node` and `epoch`, it runs nowhere."
      required: ["name", "node", "epoch"]
      properties:
        name: {"type": "string"}
        node: {"type": "string", "nullable": true}
        epoch: {"type": "integer", "format": "int64", "nullable": true}
    StoredRule:
      type: "object"
      required: ["right", "scope", "users"]
      properties:
        right: {"type": "string", "enum": ["read", "operate", "deploy", "admin", "metrics", "backup", "call", "visit"], "description": "Each of the first four rights includes those before it. `read` includes `metrics`, and `admin` includes `backup`. `metrics` and `backup` include no other right, and require the scope `all`. `call` is part of `operate`, and `visit` is part of `call`."}
        scope: {"type": "string"}
        users: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "For `deploy`, and for `admin` in a scope other than `all`: the values of `user` that its specs may have. `default` allows specs without one, and `root` allows any spec."}
    StoredSandbox:
      type: "object"
      nullable: true
      description: "Confinement of the child's processes."
      required: ["no_new_privileges", "private_tmp", "read_only", "writable"]
      properties:
        no_new_privileges: {"type": "boolean", "description": "Ignores set-user-ID bits and file capabilities."}
        private_tmp: {"type": "boolean", "description": "Gives the child its own empty `/tmp` and `/var/tmp`."}
        read_only: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Absolute paths of read-only trees. An isolated child sees these in addition to the system and its program."}
        writable: {"type": "array", "maxItems": 32, "items": {"type": "string"}, "description": "Exceptions to `read_only`, or further trees for an isolated child. The child's `directories` and `BROOD_DATA_DIR` are always writable."}
    StoredSaves:
      type: "object"
      nullable: true
      description: "How the files of a child with `files: saved` are saved."
      required: ["interval_ms", "keep_ms", "durable_responses", "exclude"]
      properties:
        interval_ms: {"type": "integer", "format": "int64", "minimum": 100, "maximum": 2592000000, "description": "The time between two saves of a running child. Nothing is saved if nothing has changed."}
        keep_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 7776000000, "description": "How far back the files and the stored state can be restored."}
        durable_responses: {"type": "boolean", "nullable": true, "description": "Holds each response and stored state until the writes before it are saved. The default is `true` with `channel`, and otherwise `false`."}
        exclude: {"type": "array", "maxItems": 32, "items": {"type": "string", "maxLength": 255}, "description": "Paths that are not saved, such as `cache` or `**/*.tmp`."}
    StoredSchedule:
      type: "object"
      nullable: true
      description: "Makes the child a job that runs at these times (docs/guides/schedules.md). It has either cron or every_ms."
      required: ["cron", "time_zone", "every_ms", "overlap", "missed", "missed_deadline_ms"]
      properties:
        cron: {"type": "string", "maxLength": 1024, "nullable": true, "description": "A five-field cron expression, or a name such as `@daily`."}
        time_zone: {"type": "string", "description": "The time zone of `cron`, such as `Europe/Berlin`."}
        every_ms: {"type": "integer", "format": "int64", "minimum": 1000, "maximum": 31622400000, "nullable": true, "description": "The interval between due times, counted from 1970."}
        overlap: {"type": "string", "enum": ["skip", "queue", "replace"], "description": "What happens if the previous run is still in progress: the new run is skipped, waits for the previous run, or stops it."}
        missed: {"type": "string", "enum": ["run_once", "skip"], "description": "What happens to runs that were due while the cluster had no leader. At most one of these runs is started, the most recent. With `run_once`, that run may be up to `missed_deadline_ms` late. With `skip`, it must also be no more than a minute late."}
        missed_deadline_ms: {"type": "integer", "format": "int64", "minimum": 1000, "maximum": 31622400000, "description": "A run is not started if more than this time has passed since it was due, including the wait for a node."}
    StoredSecretState:
      type: "object"
      description: "A variable that gets its value from a secret of the application. In a request, the JSON is this object, a string (which also sets the value) or null (the variable is left out)."
      required: ["set"]
      properties:
        set: {"type": "boolean"}
        set_at: {"type": "string", "format": "date-time", "nullable": true}
        sealed_with: {"type": "string", "nullable": true, "description": "The id of its key. Only a node is told, when the value cannot be decrypted."}
        name: {"type": "string", "description": "The name of the application's secret, if it differs from that of the variable."}
        withheld: {"type": "boolean", "description": "Only in a dry run: the real request will have a value."}
    StoredServerEra:
      type: "object"
      description: "The cluster and the era that a server belongs to."
      required: ["cluster_id", "era_id"]
      properties:
        cluster_id: {"type": "string"}
        era_id: {"type": "integer", "format": "int64", "description": "As in `GET /v1/cluster`."}
    StoredState:
      type: "object"
      description: "What is stored for a child with a channel, or a change to that. In a change, an absent field stays as it is."
      properties:
        text: {"type": "string", "nullable": true, "description": "The child's state, as one line of JSON."}
        alarm_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When its alarm is due; 0: it has none."}
        receipts: {"type": "string", "nullable": true, "description": "A line for each recent call with an Idempotency-Key, oldest first. A change has only the new ones."}
        receipt_total: {"type": "integer", "format": "int64", "nullable": true, "description": "The number of the last receipt, by which a repeated change is recognised."}
        from_reply: {"type": "boolean", "nullable": true, "description": "The child stores its state with its replies, so it loses nothing without a hand-off."}
        index: {"type": "integer", "format": "int64", "nullable": true, "description": "The index of the last write."}
        archive: {"type": "string", "nullable": true, "description": "The older receipts, without their replies. A change adds to them."}
        deletes_key: {"type": "boolean", "nullable": true, "description": "The worker's key is deleted with this change."}
        changed_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When `text` or `alarm_at` last changed. Only the servers set it."}
        operation_total: {"type": "integer", "format": "int64", "nullable": true, "description": "The number of the last InboxOperation that was stored with it, by which a repeated one is recognised."}
        alarm_is_begun: {"type": "boolean", "nullable": true, "description": "The handler of an alarm has committed a part of its work, and has not finished."}
    StoredStateOrNull:
      type: "object"
      nullable: true
      description: "What is stored for a child with a channel, or a change to that. In a change, an absent field stays as it is."
      properties:
        text: {"type": "string", "nullable": true, "description": "The child's state, as one line of JSON."}
        alarm_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When its alarm is due; 0: it has none."}
        receipts: {"type": "string", "nullable": true, "description": "A line for each recent call with an Idempotency-Key, oldest first. A change has only the new ones."}
        receipt_total: {"type": "integer", "format": "int64", "nullable": true, "description": "The number of the last receipt, by which a repeated change is recognised."}
        from_reply: {"type": "boolean", "nullable": true, "description": "The child stores its state with its replies, so it loses nothing without a hand-off."}
        index: {"type": "integer", "format": "int64", "nullable": true, "description": "The index of the last write."}
        archive: {"type": "string", "nullable": true, "description": "The older receipts, without their replies. A change adds to them."}
        deletes_key: {"type": "boolean", "nullable": true, "description": "The worker's key is deleted with this change."}
        changed_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When `text` or `alarm_at` last changed. Only the servers set it."}
        operation_total: {"type": "integer", "format": "int64", "nullable": true, "description": "The number of the last InboxOperation that was stored with it, by which a repeated one is recognised."}
        alarm_is_begun: {"type": "boolean", "nullable": true, "description": "The handler of an alarm has committed a part of its work, and has not finished."}
    StoredSweep:
      type: "object"
      description: "In a request, what an agent has of children that are not assigned to it. In the response, what it should do with that."
      required: ["names", "sent_at", "copies", "complete", "session"]
      properties:
        names: {"type": "array", "items": {"type": "string"}, "description": "The children whose empty data directory or old output it wants to remove, and those for which it may."}
        sent_at: {"type": "string", "format": "date-time", "nullable": true, "description": "In a request, the node's time. Nothing of `names` may be removed while that is wrong by more than an hour."}
        copies: {"type": "array", "items": {"$ref": "#/components/schemas/FilesCopy"}, "description": "The response has the same ones in the same order."}
        complete: {"type": "boolean", "nullable": true, "description": "In a request: with this one, the agent has reported all of its copies since it registered."}
        session: {"type": "integer", "format": "int64", "nullable": true}
    StoredUpdatePolicy:
      type: "object"
      nullable: true
      description: "The `update` of a manifest."
      required: ["max_parallel", "stable_ms", "deadline_ms", "max_failures", "on_failure", "start_first", "canary"]
      properties:
        max_parallel: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 1000, "description": "How many children are replaced at a time; 0 means all. Unless it is given, workers on demand are replaced in large batches once a few have passed."}
        stable_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 86400000, "description": "How long a new process must stay ready."}
        deadline_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 86400000, "description": "The longest time that the rollout waits for progress. After this time, the children that are not ready count as failed. The time starts again whenever a child has stayed ready for `stable_ms` or has failed."}
        max_failures: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 1000, "description": "A new child fails after this many crashes or failed checks. A first release defaults to 3, or to one missed `ready.timeout`."}
        on_failure: {"type": "string", "enum": ["rollback", "pause", "continue"], "description": "What follows when a child fails. A first release defaults to `continue`."}
        start_first: {"type": "boolean", "description": "A temporary copy with the new spec, `NAME.next`, serves while a child is replaced. Jobs are exempt."}
        canary: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 1000, "description": "Pauses for promotion after this many replicas of each service. Excludes `on_failure: continue`."}
    Sweep:
      type: "object"
      description: "In a request, what an agent has of children that are not assigned to it. In the response, what it should do with that."
      additionalProperties: true
      properties:
        names: {"type": "array", "items": {"type": "string"}, "description": "The children whose empty data directory or old output it wants to remove, and those for which it may."}
        sent_at: {"type": "string", "format": "date-time", "nullable": true, "description": "In a request, the node's time. Nothing of `names` may be removed while that is wrong by more than an hour."}
        copies: {"type": "array", "items": {"$ref": "#/components/schemas/FilesCopy"}, "description": "The response has the same ones in the same order."}
        complete: {"type": "boolean", "nullable": true, "description": "In a request: with this one, the agent has reported all of its copies since it registered."}
        session: {"type": "integer", "format": "int64", "nullable": true}
    TargetGroup:
      type: "object"
      description: "An item of Prometheus' HTTP service discovery."
      required: ["targets", "labels"]
      properties:
        targets: {"type": "array", "items": {"type": "string"}, "description": "One host:port."}
        labels: {"type": "object", "additionalProperties": {"type": "string"}, "description": "See docs/guides/monitoring.md."}
    Token:
      type: "object"
      description: "An access token. Its secret is never stored."
      required: ["id", "name", "kind", "rules", "expires_at", "created_at", "created_by", "revoked_at", "revoked_index", "key_sha256", "server"]
      properties:
        id: {"type": "string", "nullable": true}
        name: {"type": "string"}
        kind: {"type": "string", "enum": ["user", "join", "node", "server_join", "server", "anonymous"]}
        rules: {"type": "array", "items": {"$ref": "#/components/schemas/StoredRule"}}
        expires_at: {"type": "string", "format": "date-time", "nullable": true}
        created_at: {"type": "string", "format": "date-time", "nullable": true, "description": "Null for a node."}
        created_by: {"type": "string", "nullable": true}
        revoked_at: {"type": "string", "format": "date-time", "nullable": true, "description": "For a node: certificates that were valid before this time are refused."}
        revoked_index: {"type": "integer", "format": "int64", "nullable": true}
        key_sha256: {"type": "string", "nullable": true}
        server: {"type": "integer", "format": "int64", "nullable": true, "description": "The server whose machine holds this token. The token ends when that server is removed."}
        secret: {"type": "string", "nullable": true, "description": "Only when it is created, and only if the request had no `sha256`."}
        join_token: {"type": "string", "nullable": true, "description": "Only when a join token is created: the text for `brood join`. It ends with the secret; a client that has sent `sha256` appends the secret itself."}
        enforced: {"type": "boolean", "description": "Only from /v1/tokens/self: whether this server requires tokens."}
    TokenList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/Token"}}
        next_cursor: {"type": "string", "nullable": true}
    TokenRequest:
      type: "object"
      description: "The body of POST /v1/tokens."
      required: ["name"]
      additionalProperties: false
      properties:
        name: {"type": "string", "description": "Shown in events."}
        kind: {"type": "string", "enum": ["user", "join", "server_join"], "x-default": "user"}
        rules: {"type": "array", "maxItems": 32, "items": {"$ref": "#/components/schemas/Rule"}, "description": "At least one; none for a join token."}
        ttl_ms: {"type": "integer", "format": "int64", "minimum": 1, "description": "Default: the token never expires. For a join token, the default is 24 hours, or one hour for servers. It is shortened to the caller's own expiry."}
        sha256: {"type": "string", "pattern": "^[0-9a-f]{64}$", "description": "The SHA-256 of a random secret of 32 to 512 characters that the client has generated. Default: the server generates the secret."}
    Tolerance:
      type: "object"
      nullable: true
      description: "What the cluster can survive in its present condition."
      required: ["server_failures", "survives_outage", "shares_machines", "nodes_at_risk", "at_risk", "detail"]
      properties:
        server_failures: {"type": "integer", "format": "int64", "description": "How many more servers may fail without a loss of quorum."}
        survives_outage: {"type": "boolean", "nullable": true, "description": "Every live node would keep its children in an outage of the servers; null until there are witnesses."}
        shares_machines: {"type": "boolean", "description": "Servers and witnesses share machines, so that a loss of machines that breaks the quorum can also stop the children of the remaining nodes."}
        nodes_at_risk: {"type": "integer", "format": "int64", "description": "How many nodes would stop their children in an outage."}
        at_risk:
          type: "array"
          maxItems: 20
          items:
            type: "object"
            description: "A node that would stop its children in an outage of the servers."
            required: ["name", "cause", "witnesses"]
            properties:
              name: {"type": "string"}
              cause: {"type": "string", "enum": ["witnesses_off", "witness_down", "loopback", "unreachable"]}
              witnesses: {"type": "array", "items": {"type": "string"}, "description": "The witnesses that are down, or that the node cannot reach."}
          description: "The first of those nodes."
        detail: {"type": "string", "description": "A human-readable summary."}
    Traffic:
      type: "object"
      description: "The requests that have passed the proxies, counted in consecutive intervals."
      required: ["start_at", "interval_ms", "requests", "errors"]
      properties:
        start_at: {"type": "string", "format": "date-time", "description": "When the first interval began: an hour ago, or when the leader was elected."}
        interval_ms: {"type": "integer", "format": "int64", "description": "The length of an interval. The last one is still in progress."}
        requests: {"type": "array", "items": {"type": "integer", "format": "int64"}, "description": "The number of requests that ended in each interval."}
        errors: {"type": "array", "items": {"type": "integer", "format": "int64"}, "description": "How many of those had a 5xx status or an incomplete response."}
    UpdatePolicy:
      type: "object"
      description: "The `update` of a manifest."
      additionalProperties: false
      properties:
        max_parallel: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 1000, "x-default": 1, "description": "How many children are replaced at a time; 0 means all. Unless it is given, workers on demand are replaced in large batches once a few have passed."}
        stable_ms: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 86400000, "x-default": 2000, "description": "How long a new process must stay ready."}
        deadline_ms: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 86400000, "x-default": 300000, "description": "The longest time that the rollout waits for progress. After this time, the children that are not ready count as failed. The time starts again whenever a child has stayed ready for `stable_ms` or has failed."}
        max_failures: {"type": "integer", "format": "int64", "minimum": 1, "maximum": 1000, "x-default": 1, "description": "A new child fails after this many crashes or failed checks. A first release defaults to 3, or to one missed `ready.timeout`."}
        on_failure: {"type": "string", "enum": ["rollback", "pause", "continue"], "x-default": "rollback", "description": "What follows when a child fails. A first release defaults to `continue`."}
        start_first: {"type": "boolean", "x-default": false, "description": "A temporary copy with the new spec, `NAME.next`, serves while a child is replaced. Jobs are exempt."}
        canary: {"type": "integer", "format": "int64", "minimum": 0, "maximum": 1000, "x-default": 0, "description": "Pauses for promotion after this many replicas of each service. Excludes `on_failure: continue`."}
    Usage:
      type: "object"
      description: "The response to GET /v1/usage, of a server and of an agent."
      required: ["nodes", "children"]
      properties:
        nodes: {"type": "array", "items": {"$ref": "#/components/schemas/NodeUsage"}, "description": "Sorted by name."}
        children: {"type": "array", "items": {"$ref": "#/components/schemas/ChildUsage"}, "description": "Sorted by node, and then by name."}
    UsagePoint:
      type: "object"
      description: "Agents keep these in memory; they are never replicated. A value that is not known is unset."
      required: ["at", "cpu_millis", "memory_bytes"]
      properties:
        at: {"type": "string", "format": "date-time"}
        cpu_millis: {"type": "integer", "format": "int64", "nullable": true, "description": "The average since the previous point."}
        memory_bytes: {"type": "integer", "format": "int64", "nullable": true}
    Verdict:
      type: "object"
      description: "Whether a write has achieved what it was meant to (docs/reference/outcomes.md)."
      required: ["outcome", "detail", "notes", "warnings", "on_timeout", "bounded", "epoch", "exit_status", "failed_child", "urls"]
      properties:
        outcome: {"$ref": "#/components/schemas/Outcome"}
        detail: {"type": "string", "description": "A human-readable explanation; empty for `succeeded`."}
        notes: {"type": "array", "items": {"type": "string"}, "description": "Further remarks for people, such as what a release has not verified."}
        warnings: {"type": "array", "items": {"type": "string"}, "description": "What went wrong without preventing the requested state, such as an unsuccessful exit during a stop."}
        on_timeout: {"allOf": [{"$ref": "#/components/schemas/Outcome"}], "description": "With `pending`: the outcome for a client that stops waiting now."}
        bounded: {"type": "boolean", "description": "With `pending`: the current phase has a time limit of its own, so a default timeout should not run."}
        epoch: {"type": "integer", "format": "int64", "nullable": true, "description": "With `run`: the epoch of its last attempt, which selects its output."}
        exit_status: {"type": "integer", "format": "int64", "nullable": true, "description": "With `run`, once it has ended: the exit code of its process, or 128 plus the number of the signal."}
        failed_child: {"type": "string", "nullable": true, "description": "A child that has failed, and whose output may explain why. A rollout lists its own in `failing`."}
        urls: {"type": "array", "items": {"$ref": "#/components/schemas/WorkloadUrl"}, "description": "The exposed workloads of a release, or the child that was started, once the requested state is reached."}
    Version:
      type: "object"
      description: "A child's saved files, stored state and alarm, as they were at one moment."
      required: ["number", "saved_at", "replaced_at", "expires_at", "size_bytes", "state_bytes", "alarm_at", "release", "origin", "checkpoint_of", "replaced_by", "lost"]
      properties:
        number: {"type": "integer", "format": "int64", "description": "Increases with each version of the child."}
        saved_at: {"type": "string", "format": "date-time"}
        replaced_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When the next version was made; null for the newest."}
        expires_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When `saves.keep` lets it expire. It may give way earlier if space is short."}
        size_bytes: {"type": "integer", "format": "int64", "description": "The space that its files take, without their holes."}
        state_bytes: {"type": "integer", "format": "int64", "description": "The size of its stored state; 0 if it has none."}
        alarm_at: {"type": "string", "format": "date-time", "nullable": true}
        release: {"type": "integer", "format": "int64", "description": "The release that wrote it."}
        origin: {"type": "string", "enum": ["save", "upload", "copy", "restore", "deletion"]}
        checkpoint_of: {"type": "array", "items": {"type": "integer", "format": "int64"}, "description": "The releases that first started the child on this version."}
        replaced_by: {"type": "integer", "format": "int64", "nullable": true, "description": "The id of the restore, or of another request, that has replaced it."}
        lost: {"type": "boolean", "description": "Some of its files were found to be missing or damaged in the store."}
    Witness:
      type: "object"
      description: "A node that can vouch for the leases of others. A registration without it comes from a node that cannot."
      properties:
        name: {"type": "string"}
        address: {"type": "string", "description": "Its UDP socket, a numeric host:port."}
        key: {"type": "string", "description": "Its Ed25519 public key, in base64."}
        confirmed_dead: {"type": "boolean", "nullable": true, "description": "An operator confirmed the node dead while a recovered cluster was settling."}
    Worker:
      type: "object"
      description: "A key of an on-demand service (docs/guides/on-demand.md). It does not include the stored state."
      required: ["key", "service", "name", "asleep", "state", "reason", "node", "address", "ports", "state_bytes", "data_bytes", "alarm_at", "slept_at", "create_index", "parameters", "url", "inbox"]
      properties:
        key: {"type": "string"}
        service: {"type": "string"}
        name: {"type": "string", "description": "The name of its child, which exists while it is awake. Its output is always available under this name."}
        asleep: {"type": "boolean"}
        state: {"allOf": [{"$ref": "#/components/schemas/ChildState"}], "description": "The state of its child; `stopped` while it is asleep."}
        reason: {"type": "string", "description": "Why it is not running."}
        node: {"type": "string", "nullable": true, "description": "Where it runs, or where it last ran."}
        address: {"type": "string", "nullable": true, "description": "null while it is asleep."}
        ports: {"type": "object", "additionalProperties": {"type": "integer", "format": "int64"}, "description": "Map from label to port number."}
        state_bytes: {"type": "integer", "format": "int64", "description": "The size of its stored state."}
        data_bytes: {"type": "integer", "format": "int64", "nullable": true, "description": "The size of its saved files and its stored state. null if it has local files, which only their node can measure."}
        alarm_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When its alarm is due."}
        slept_at: {"type": "string", "format": "date-time", "nullable": true, "description": "When it fell asleep; null while it is awake."}
        create_index: {"type": "integer", "format": "int64"}
        parameters: {"type": "object", "additionalProperties": {"type": "string"}, "description": "The parameters that were given for the key, without defaults."}
        url: {"type": "string", "nullable": true, "description": "With `expose`: where visitors reach it, if a host name leads to its key."}
        inbox: {"$ref": "#/components/schemas/InboxCounts"}
    WorkerList:
      type: "object"
      required: ["items", "next_cursor"]
      properties:
        items: {"type": "array", "items": {"$ref": "#/components/schemas/Worker"}}
        next_cursor: {"type": "string", "nullable": true}
    WorkerPut:
      type: "object"
      additionalProperties: false
      properties:
        parameters: {"type": "object", "additionalProperties": {"type": "string"}, "description": "Values for the service's `on_demand.parameters`. The key's other values are kept."}
    WorkloadUrl:
      type: "object"
      description: "Where visitors reach an exposed workload."
      required: ["name", "url", "example_url", "missing"]
      properties:
        name: {"type": "string"}
        url: {"type": "string", "description": "For an on-demand service, `KEY` stands for a key, unless the proxy takes keys from a header.", "example": "https://KEY--notes.apps.example.com"}
        example_url: {"type": "string", "nullable": true, "description": "A URL to try instead, if `url` contains `KEY` or has a host name that may not resolve yet.", "example": "https://alice--notes.apps.example.com"}
        missing: {"type": "string", "nullable": true, "description": "What visitors still lack, such as a proxy or a domain."}
    WorkloadsRequest:
      type: "object"
      description: "The body of POST /v1/workloads."
      required: ["verb"]
      additionalProperties: false
      properties:
        verb: {"type": "string", "enum": ["start", "stop", "restart", "reload", "signal", "remove"]}
        names: {"type": "array", "maxItems": 1000, "items": {"type": "string"}, "description": "Services and single children."}
        applications: {"type": "array", "maxItems": 1000, "items": {"type": "string"}, "description": "Each stands for those of its workloads to which the verb applies."}
        pace: {"$ref": "#/components/schemas/Pace"}
        by: {"type": "string", "maxLength": 1024, "description": "Who makes the request, for the rollout's `by`."}
        discard_state: {"type": "boolean", "description": "For `restart`: start the new processes without the state of the old ones (docs/reference/state.md)."}
        purge: {"type": "boolean", "description": "For `remove`: also erase their specs, secrets, states and saved files. This cannot be undone."}
        signal: {"type": "string", "description": "For `signal`: a signal name, such as SIGHUP."}
    WorkloadsResponse:
      type: "object"
      description: "The response to a request for an application or a set of workloads."
      required: ["workloads", "skipped", "rollout"]
      properties:
        workloads: {"type": "array", "items": {"type": "string"}, "description": "The services and children that it acts on."}
        skipped: {"type": "array", "items": {"type": "string"}, "description": "The workloads of the applications to which the verb does not apply."}
        rollout: {"type": "string", "nullable": true, "description": "The rollout of a restart, a reload, or a removal that can be undone; null in a dry run."}
        outcome: {"$ref": "#/components/schemas/Outcome"}
        detail: {"type": "string", "description": "Only with `wait`: explains an outcome other than `succeeded`."}
        result: {"$ref": "#/components/schemas/Rollout"}
        plan: {"$ref": "#/components/schemas/PlanSteps"}
