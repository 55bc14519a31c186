// A pipeline that knows brood only through the client generated from openapi.yaml. It compiles with --strict and has no cast.
import { ok } from "@oazapfts/runtime";
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { userInfo } from "node:os";
import * as brood from "./brood.js";

async function release(version: string, script: string) {
    const program = `#!/bin/sh\n${script}\n`;
    const blob = createHash("sha256").update(program).digest("hex");
    await ok(brood.pushBlob(blob, new Blob([program])));
    const manifest: brood.Manifest = {
        application: "shop",
        update: { max_parallel: 1, stable_ms: 0, on_failure: "rollback" },
        children: [{
            name: "web",
            count: 2,
            user: userInfo().username,
            meta: { version },
            artifacts: [{ blob, to: "web" }],
            command: ["${BROOD_ARTIFACTS}/web"],
            ready: { type: "command", command: ["/bin/sh", "-c", `test -e $BROOD_DATA_DIR/ready-${version}`] },
        }],
    };
    const { plan_id } = await ok(brood.applyManifest(manifest, { dryRun: true }));
    return brood.applyManifest(manifest, { ifPlan: plan_id, wait: "running" });
}

async function runningVersions() {
    const { items } = await ok(brood.listChildren({ application: "shop", state: "running" }));
    return items.map((child) => child.meta.version);
}

brood.defaults.baseUrl = process.argv[2];
assert.equal((await brood.listChildren()).status, 401);
brood.defaults.headers = { Authorization: `Bearer ${process.env.BROOD_TOKEN}` };

for (const version of ["1", "2"]) {
    const good = await ok(release(version, `touch $BROOD_DATA_DIR/ready-${version}; exec sleep 100000`));
    assert.equal(good.result?.state, "succeeded");
    assert.deepEqual(await runningVersions(), [version, version]);
}

const broken = await release("3", "echo no database; exit 3");
assert(broken.status === 409 && broken.data.rollout, JSON.stringify(broken));
const rollout = await ok(brood.getRollout(broken.data.rollout));
assert.equal(rollout.state, "rolled_back");
assert.match(rollout.failing[0].log_tail ?? "", /no database/);
assert.deepEqual(await runningVersions(), ["2", "2"]);
