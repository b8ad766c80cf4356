// Uses the types that openapi-typescript generates, with openapi-fetch, against the node at TENURE_URL.

import assert from "node:assert/strict";
import createClient from "openapi-fetch";
import type { paths } from "./tenure.js";

const client = createClient<paths>({ baseUrl: process.env.TENURE_URL });

async function put(key: string, value: string | Uint8Array<ArrayBuffer>) {
  const { data, error } = await client.PUT("/v1/kv/{key}", {
    params: { path: { key } },
    headers: { "Content-Type": typeof value === "string" ? "text/plain" : "application/octet-stream" },
    body: value,
    // By default, openapi-fetch encodes every body as JSON.
    bodySerializer: () => value,
  });
  assert(data && "version" in data, error?.detail);
  return data;
}

async function checkValues() {
  const key = "typescript/a b/value";
  const params = { path: { key } };

  assert.equal((await put(key, "grüße")).key, key);
  assert.equal((await client.GET("/v1/kv/{key}", { params, parseAs: "text" })).data, "grüße");

  const binary = Uint8Array.of(0, 0xff, 0xfe, 10);
  assert.equal((await put(key, binary)).version, 2);
  assert.deepEqual((await client.GET("/v1/kv/{key}", { params, parseAs: "arrayBuffer" })).data, binary.buffer);

  const missing = await client.GET("/v1/kv/{key}", { params: { path: { key: "typescript/missing" } } });
  assert.equal(missing.error?.code, "key-not-found");
}

async function checkWatch() {
  const key = "typescript/watched";
  const before = await put(key, "old");
  const [{ data, error }, written] = await Promise.all([
    client.GET("/v1/watch", { params: { query: { key: [key], after: before.revision, wait: "10s" } } }),
    put(key, "new"),
  ]);
  assert(typeof data === "object" && "events" in data, error?.detail);
  const seen = data.events.map((event) => [event.type, event.key, event.value, event.revision]);
  assert.deepEqual(seen, [["put", key, "new", written.revision]]);
}

async function checkLock() {
  const name = "typescript";
  const acquire = (owner: string) =>
    client.POST("/v1/locks/{name}", { params: { path: { name } }, body: { ttl: "60s", owner } });

  const first = (await acquire("first")).data;
  assert.equal(first?.state, "held");

  const conflict = (await acquire("second")).error;
  assert.equal(conflict?.code, "lock-held");
  assert.equal(conflict.holder?.token, first.token);

  const params = { path: { name, lease: first.lease } };
  assert.equal((await client.DELETE("/v1/locks/{name}/claims/{lease}", { params })).data?.released, true);

  const second = (await acquire("second")).data;
  assert.equal(second?.state, "held");
  assert(second.token > first.token);
}

async function checkLockLoop() {
  const name = "typescript-loop";
  await put("_tenure/guards/typescript/guarded/", name);

  const claim = (id: string, query: { token?: number } = {}) =>
    client.PUT("/v1/locks/{name}/claims/{lease}", {
      params: { path: { name, lease: id }, query: { ttl: "60s", ...query } },
    });
  const write = (header: { "Tenure-Fence"?: string }) =>
    client.PUT("/v1/kv/{key}", { params: { path: { key: "typescript/guarded/value" }, header }, body: 1 });

  const held = (await claim("first")).data;
  assert(held?.token && held.fence);

  const waiting = (await claim("second")).data;
  assert.deepEqual([waiting?.state, waiting?.fence], ["waiting", undefined]);

  assert.equal((await write({})).error?.code, "fence-required");
  assert.equal((await write({ "Tenure-Fence": held.fence })).response.status, 201);

  assert.equal((await claim("first", { token: held.token })).data?.fence, held.fence);

  const params = { path: { name, lease: "first" } };
  assert.equal((await client.DELETE("/v1/locks/{name}/claims/{lease}", { params })).data?.released, true);
  assert.equal((await claim("first", { token: held.token })).error?.code, "claim-lost");
}

await checkValues();
await checkWatch();
await checkLock();
await checkLockLoop();
