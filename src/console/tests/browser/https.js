// The console over TLS: at a member, and behind nginx with the configuration of docs/production.md.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { X509Certificate, createHash } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setUpConsole } from "../support/browser.js";
import { binary, eventually } from "../support/cluster.js";
import { button, field } from "../support/locators.js";

const directory = mkdtempSync(join(tmpdir(), "tenure-https-"));
const tlsFile = (name) => join(directory, "tls", name);
after(() => rmSync(directory, { recursive: true }));

/** Issues a server certificate, and returns the hash by which Chromium trusts its key. */
function issueCertificate(name) {
  execFileSync(binary, ["cert", "issue", "--init", "--server", name, "--san", "tenure.example"], { cwd: directory, stdio: "ignore" });
  const { publicKey } = new X509Certificate(readFileSync(tlsFile(`${name}.crt`)));
  return createHash("sha256").update(publicKey.export({ type: "spki", format: "der" })).digest("base64");
}

const suite = setUpConsole({
  size: 3,
  // The launcher and the second client use plain HTTP.
  flags: () => ["--tls-cert", tlsFile("member.crt"), "--tls-key", tlsFile("member.key"), "--tls-mode", "allow"],
  browserFlags: [`--ignore-certificate-errors-spki-list=${["member", "proxy"].map(issueCertificate)}`],
  prepare: (cluster) => cluster.enableAuth(),
});

/** Logs in, follows and saves a key with an awkward name, reloads, and logs out. */
async function useConsole(port) {
  const key = encodeURIComponent(`app//${port}/../a b%`);
  await suite.api("PUT", `/v1/kv/${key}`, "old");
  const page = await suite.open(`keys/${key}`, { origin: `https://localhost:${port}` });
  await field(page, "User").fill("root");
  await field(page, "Password").fill("rootpw");
  await button(page, "Log in").click();
  const value = page.locator(".key-panel textarea");
  await value.fill("saved");
  await button(page, "Save").click();
  await eventually(async () => (await suite.api("GET", `/v1/kv/${key}`)) === "saved");
  const [{ secure, httpOnly }] = await page.context().cookies();
  assert.deepEqual({ secure, httpOnly }, { secure: true, httpOnly: true });

  // Live has no timer to fall back on, so this shows that the stream is not buffered.
  await page.getByRole("link", { name: "Live" }).click();
  await page.reload();
  await page.getByText("Following", { exact: true }).waitFor();
  await suite.api("PUT", `/v1/kv/streamed/${port}`, "1");
  await page.getByText(`streamed/${port}`).waitFor();
  await page.getByRole("link", { name: "Members" }).click();
  await page.getByText("3 of 3 voters are up").waitFor();
  await button(page, "Log out").click();
  await button(page, "Log in").waitFor();
  assert.deepEqual(await page.context().cookies(), []);
}

test("the console works over TLS", () => useConsole(suite.cluster.members[0].port));

test("the console works behind nginx, which spreads its requests over the members", async (context) => {
  const { members, unusedPort } = suite.cluster;
  const manual = readFileSync(new URL("../../../../docs/production.md", import.meta.url), "utf8");
  const documented = /^```nginx$(.*?)^```$/ms.exec(manual)[1]
    .replace(/10\.0\.0\.(\d):2379/g, (_, number) => `127.0.0.1:${members[number - 1].port}`)
    .replace("listen 2379", `listen 127.0.0.1:${unusedPort}`)
    .replaceAll("/etc/tenure", directory);
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path ${kind};`).join(" ");
  writeFileSync(join(directory, "nginx.conf"), `daemon off; master_process off; pid nginx.pid; events {} http { access_log off; ${temporary} ${documented} }`);
  const nginx = spawn("nginx", ["-p", directory, "-c", "nginx.conf", "-e", "nginx.log"], { stdio: "inherit" });
  context.after(() => nginx.kill());
  await eventually(() => fetch(`http://127.0.0.1:${unusedPort}/`));
  await useConsole(unusedPort);
});
