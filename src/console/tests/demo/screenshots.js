// Takes pictures of a running `npm run demo`: wide, dark and on a phone.
// usage: npm run screenshots -- ORIGIN DIRECTORY [ROUTE...]
import { join } from "node:path";
import { PAGES } from "../../shell/pages.js";
import { PHONE, WIDE, launchBrowser, logIn } from "../support/browser.js";

const VIEWS = { wide: [WIDE, "light"], dark: [WIDE, "dark"], phone: [PHONE, "light"] };

const [origin, directory, ...routes] = process.argv.slice(2);
const browser = await launchBrowser();
const context = await browser.newContext();
await logIn(context, origin, { user: "root" });
for (const route of routes.length > 0 ? routes : PAGES.map(({ path }) => path)) {
  const page = await context.newPage();
  page.on("pageerror", (error) => console.error(`#/${route}: ${error.stack}`));
  await page.goto(`${origin}/ui/#/${route}`);
  await page.waitForFunction(() => document.querySelector("h1") && !document.querySelector(".loading"));
  // Charts and the doctor's advice follow the first view.
  await page.waitForTimeout(2000);
  for (const [name, [viewport, colorScheme]] of Object.entries(VIEWS)) {
    await page.setViewportSize(viewport);
    await page.emulateMedia({ colorScheme });
    await page.waitForTimeout(300);
    await page.screenshot({ path: join(directory, `${route.replaceAll(/\W+/g, "-") || "overview"}-${name}.png`), fullPage: name === "phone" });
  }
  await page.close();
}
await browser.close();
