// The console in a real browser. CHROMIUM names the browser if it is not on the path.
// With CONSOLE_FROM_DISK=1 the files come from this folder, so that a change needs no new binary.
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { after, afterEach, before } from "node:test";
import { chromium } from "playwright-core";
import { startCluster } from "./cluster.js";
import { startProxy } from "./proxy.js";

export const WIDE = { width: 1440, height: 900 };
export const PHONE = { width: 360, height: 740 };

const AXE = readFileSync(new URL("../../node_modules/axe-core/axe.min.js", import.meta.url), "utf8");

export function launchBrowser(args = []) {
  const candidates = process.env.PATH.split(delimiter).flatMap((folder) => ["chromium", "google-chrome"].map((name) => join(folder, name)));
  return chromium.launch({ executablePath: process.env.CHROMIUM ?? candidates.find(existsSync), args });
}

/** Logs a browser context in, without the form. */
export async function logIn(context, origin, { user, password = `${user}pw`, ns }) {
  const response = await context.request.post(`${origin}/v1/auth/login${ns ? `?ns=${ns}` : ""}`, { data: { user, password, cookie: true } });
  assert.ok(response.ok(), await response.text());
}

/**
 * Gives the tests of a file a cluster and a browser. `prepare(cluster)` runs before the first test. A test fails if a
 * page throws an error, breaks the security policy or asks another host.
 */
export function setUpConsole({ prepare = () => {}, browserFlags, ...clusterOptions } = {}) {
  let browser;
  const opened = [];
  const complaints = [];
  const suite = {
    cluster: undefined,
    api: (...request) => suite.cluster.api(...request),
    /**
     * Opens `#/route`. `page.proxy` stands between the page and its member, unless you give an `origin`. Other options go
     * to the browser context.
     */
    async open(route, { user, password, ns, userNs, member = suite.cluster.members[0], origin, ...options } = {}) {
      const proxy = origin ? { origin, close() {} } : await startProxy(member.port, { fromDisk: Boolean(process.env.CONSOLE_FROM_DISK) });
      const context = await browser.newContext({ viewport: WIDE, ...options });
      opened.push({ proxy, context });
      if (user) await logIn(context, proxy.origin, { user, password, ns: userNs });
      const page = Object.assign(await context.newPage(), { proxy });
      page.on("pageerror", (error) => complaints.push(error.stack));
      page.on("console", (message) => message.type() === "error" && !/^Failed to load resource/.test(message.text()) && complaints.push(message.text()));
      page.on("request", (request) => request.url().includes(proxy.origin) || complaints.push(`a request to ${request.url()}`));
      await page.goto(`${proxy.origin}/ui/${(ns ?? userNs) ? `?ns=${ns ?? userNs}` : ""}#/${route}`);
      return page;
    },
  };
  before(async () => {
    browser = await launchBrowser(browserFlags);
    suite.cluster = await startCluster(clusterOptions);
    await prepare(suite.cluster);
  });
  afterEach(async () => {
    for (const { proxy, context } of opened.splice(0)) {
      await context.close();
      proxy.close();
    }
    assert.deepEqual(complaints.splice(0), []);
  });
  after(() => Promise.all([browser?.close(), suite.cluster?.stop()]));
  return suite;
}

/** Checks what the page shows now against WCAG 2.2 AA: wide and light, then dark on a phone, where it must also fit. */
export async function checkAccessibility(page) {
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(AXE);
  for (const [viewport, colorScheme] of [[PHONE, "dark"], [WIDE, "light"]]) {
    await page.setViewportSize(viewport);
    await page.emulateMedia({ colorScheme });
    const violations = await page.evaluate(async () => {
      await new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve)));
      const runOnly = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"];
      // Preloading would inject styles, which the security policy forbids.
      const { violations } = await window.axe.run({ runOnly, preload: false, resultTypes: ["violations"] });
      const found = violations.flatMap(({ id, nodes }) => nodes.slice(0, 3).map(({ html, failureSummary }) => `${id}: ${html} ${failureSummary}`));
      const isTooWide = [document.documentElement, ...document.querySelectorAll("dialog")].some((box) => box.scrollWidth > box.clientWidth);
      return isTooWide ? [...found, "it scrolls sideways"] : found;
    });
    assert.deepEqual(violations, [], `${page.url()} at ${viewport.width} px, ${colorScheme}`);
  }
}
