// An invented shop's cluster: configuration, services, locks, users and namespaces, and programs that keep using them.
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { startCluster } from "../support/cluster.js";

const SERVICES = { checkout: 4, catalog: 6, payments: 3, search: 2, gateway: 3, mailer: 1, inventory: 2 };
const ZONES = ["eu-1a", "eu-1b", "eu-1c"];
const FLAGS = ["one-click-buy", "gift-cards", "new-ranking", "saved-carts", "express-delivery", "price-alerts"];
const CLAIMS = [
  "locks/deploy/claims/ci-4812?",
  "locks/deploy/claims/ci-4813?",
  "locks/deploy/claims/ci-4815?",
  "locks/schema-migration/claims/migrator-1?",
  "locks/nightly-export/claims/cron-2?",
  "semaphores/image-builds/claims/builder-1?limit=4&permits=2&",
  "semaphores/image-builds/claims/builder-2?limit=4&permits=1&",
  "semaphores/image-builds/claims/builder-3?limit=4&permits=2&",
  "elections/scheduler/claims/scheduler-1?value=10.0.4.11:9000&",
  "elections/scheduler/claims/scheduler-2?value=10.0.4.12:9000&",
  "elections/indexer/claims/search-1?value=10.0.6.21:9200&",
];

const databaseSettings = (service, poolSize) =>
  JSON.stringify({ host: `${service}-db.internal`, port: 5432, database: service, pool: { min: 4, max: poolSize, idle_timeout: "5m" }, replicas: [`${service}-ro-1.internal`, `${service}-ro-2.internal`], tls: true }, null, 2);

function initialKeys() {
  const keys = {};
  for (const service of Object.keys(SERVICES)) {
    for (const stage of ["production", "staging"]) {
      const folder = `config/${stage}/${service}`;
      Object.assign(keys, {
        [`${folder}/database`]: databaseSettings(service, 16),
        [`${folder}/log-level`]: stage === "production" ? "info" : "debug",
        [`${folder}/request-timeout`]: "2500ms",
        [`${folder}/workers`]: "8",
      });
    }
    keys[`releases/${service}`] = "2.14.0";
  }
  for (const [at, flag] of FLAGS.entries()) keys[`flags/${flag}`] = JSON.stringify({ enabled: at % 3 > 0, percent: at * 20 });
  for (let shard = 0; shard < 256; shard++) keys[`shards/orders/${String(shard).padStart(3, "0")}`] = `orders-db-${shard % 8}`;
  for (let store = 1; store <= 90; store++) keys[`stores/store-${store}/region`] = ZONES[store % 3];
  return Object.entries(keys).map(([key, value]) => JSON.stringify({ key, value })).join("\n");
}

async function fill({ api, enableAuth }) {
  const lines = { headers: { "content-type": "application/x-ndjson" } };
  await api("POST", "/v1/import", initialKeys(), lines);
  await enableAuth();
  for (const name of ["analytics", "storefront"]) {
    await api("POST", "/v1/namespaces", { name });
    await api("POST", `/v1/import?ns=${name}`, initialKeys().split("\n").slice(0, name.length * 9).join("\n"), lines);
  }
  await api("POST", "/v1/users?ns=storefront", { name: "owner", password: "ownerpw", roles: ["root"] });
  await api("PUT", "/v1/roles/deployer", { rules: [...["config/", "releases/"].map((prefix) => ({ actions: ["read", "write"], prefix })), { actions: ["take"], locks: "deploy" }] });
  await api("PUT", "/v1/roles/flag-editor", { rules: [{ actions: ["read", "write"], prefix: "flags/" }] });
  for (const [name, role] of [["ci", "deployer"], ["product", "flag-editor"], ["pager", "on-call"]]) {
    await api("POST", "/v1/users", { name, password: `${name}pw`, roles: [role] });
  }
  await api("POST", "/v1/tokens", { name: "dashboards", roles: ["reader"], ttl: "90d" });
  await api("POST", "/v1/tokens", { name: "release-pipeline", roles: ["deployer"], ttl: "30d" });
  const asCi = { headers: { authorization: `Basic ${btoa("ci:cipw")}`, "content-type": "application/json" } };
  for (const size of [24, 32]) await api("PUT", "/v1/kv/config/production/checkout/database", databaseSettings("checkout", size), asCi);
}

/** The requests that register an instance or make a claim. Sent again, they renew it. */
function listRenewals() {
  const registrations = Object.entries(SERVICES).flatMap(([service, instances], row) =>
    Array.from({ length: instances }, (_, at) => [
      `/v1/kv/services/${service}/${service}-${at + 1}?ttl=60s&renew`,
      { address: `http://10.0.${row + 1}.${at + 11}:8080`, node: `app-${(row + at) % 9}`, meta: { version: "2.14.0", zone: ZONES[at % 3] } },
    ]),
  );
  return [...registrations, ...CLAIMS.map((claim) => [`/v1/${claim}ttl=60s&owner=${/claims\/([^?]*)/.exec(claim)[1]}`])];
}

async function makeTraffic({ api, members }, signal) {
  const renewals = listRenewals();
  for (let tick = 1; !signal.aborted; tick++) {
    const member = members[Math.floor(Math.random() ** 1.5 * members.length)];
    const requests = [api("GET", `/v1/kv/flags/${FLAGS[tick % FLAGS.length]}`, undefined, { member })];
    if (tick % 23 === 0) requests.push(api("PUT", `/v1/kv/jobs/${["export", "reindex", "invoices"][tick % 3]}/cursor`, `${tick}`, { member }));
    if (tick % 5 === 0) requests.push(api("PUT", ...renewals[(tick / 5) % renewals.length]));
    await Promise.allSettled(requests);
    await sleep(50 + 25 * Math.sin(tick / 400));
  }
}

/** Starts three members with the data. Each user's password is the name followed by `pw`. */
export async function startDemo() {
  const flags = (name, directory) => ["--audit-log", join(directory, `${name}.audit`), "--backup-to", join(directory, "backups")];
  const cluster = await startCluster({ size: 3, flags });
  await fill(cluster);
  for (const renewal of listRenewals()) await cluster.api("PUT", ...renewal);
  const stop = new AbortController();
  const traffic = makeTraffic(cluster, stop.signal);
  return { ...cluster, stop: () => (stop.abort(), traffic.then(cluster.stop)) };
}
