#!/bin/bash
# openapi-typescript 7.13.0 with TypeScript 5.8.3. A schema that adds `required` to a nullable object through `allOf` is valid
# OpenAPI 3.0, and the generator accepts it. But its output does not compile: it writes WithRequired<Base, "size">, where Base is
# `{...} | null` and therefore has no keys. The same description without `nullable` on the base compiles.
#
# Seen: "error TS2344: Type '"size"' does not satisfy the constraint 'never'".
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
npm install --prefix . --ignore-scripts --no-audit --no-fund openapi-typescript@7.13.0 typescript@5.8.3 >/dev/null

compile() {
    cat >api.yaml <<END
openapi: 3.0.3
info: {title: example, version: "1"}
paths: {}
components:
  schemas:
    Base: {type: object, nullable: $1, properties: {size: {type: integer}}}
    Complete: {required: [size], allOf: [{\$ref: "#/components/schemas/Base"}]}
END
    node_modules/.bin/openapi-typescript api.yaml --output api.ts >/dev/null
    node_modules/.bin/tsc --strict --noEmit api.ts
}

compile false
compile true | grep TS2344
