// Compiled, not run: the types that openapi-typescript generates with its default options need no cast and no narrowing.
import type { components, operations } from "./schema.js";

type Put = operations["putChild"];
type Request = Put["requestBody"]["content"]["application/json"];
type Response = Put["responses"][200 | 201]["content"]["application/json"];

const minimal: Request = { name: "web", command: ["/bin/true"] };
const nested: Request = { ...minimal, health: { port: "http" }, hooks: { stop: [{ command: ["/bin/true"] }] } };
const manifest: components["schemas"]["Manifest"] = { children: [{ ...nested, count: 2 }], update: { canary: 1 } };
// @ts-expect-error: the server requires a command
const incomplete: Request = { name: "web" };

function read(child: Response): [string, string, number, boolean] {
    return [child.state, child.spec.restart, child.spec.backoff.max_ms, child.spec.secrets.PASSWORD.set];
}

function probe(child: Response): string {
    return child.spec.health === null ? "none" : child.spec.health.path;
}

function edit(child: Response): Request {
    return { ...child.spec, meta: { note: "changed" } };
}
