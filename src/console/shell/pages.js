// The list of pages. A page's code and styles are loaded when it is first opened.

/**
 * @typedef {{ path: string, folder: string, title: string, icon: import("../parts/icon.js").IconName, key: string, group: string,
 *   worksUnconfirmed?: boolean }} Page `key` is the letter that follows `g`. With `worksUnconfirmed`, it opens before the user is known.
 * @typedef {import("../vendor/preact.js").FunctionComponent<{ rest: string }>} PageComponent
 */

const RETRY_MS = 1000;

/** @type {Page[]} */
export const PAGES = [
  { path: "", folder: "overview", title: "Overview", icon: "layout-dashboard", key: "o", group: "", worksUnconfirmed: true },
  { path: "services", folder: "services", title: "Services", icon: "boxes", key: "s", group: "Data" },
  { path: "keys", folder: "keys", title: "Keys", icon: "key-round", key: "k", group: "Data" },
  { path: "coordination", folder: "coordination", title: "Coordination", icon: "lock", key: "c", group: "Data" },
  { path: "live", folder: "live", title: "Live", icon: "radio", key: "l", group: "Data" },
  { path: "members", folder: "members", title: "Members", icon: "server", key: "e", group: "Cluster", worksUnconfirmed: true },
  { path: "metrics", folder: "metrics", title: "Metrics", icon: "chart-line", key: "m", group: "Cluster" },
  { path: "backups", folder: "backups", title: "Backups", icon: "archive", key: "b", group: "Cluster" },
  { path: "access", folder: "access", title: "Access", icon: "users", key: "a", group: "Administration" },
  { path: "stores", folder: "namespaces", title: "Namespaces", icon: "layers", key: "n", group: "Administration" },
  { path: "audit", folder: "audit", title: "Audit log", icon: "scroll-text", key: "u", group: "Administration" },
];

/**
 * Waits out an outage. A browser does not fetch a module again that has failed to load, but it does fetch styles again.
 * So the styles come first, and show that the member responds.
 * @param {Page} page @param {() => boolean} isWanted @returns {Promise<PageComponent>}
 */
export async function loadPage({ folder }, isWanted) {
  for (;;) {
    try {
      await loadStyles(`pages/${folder}/page.css`);
      break;
    } catch (error) {
      await new Promise((resume) => setTimeout(resume, RETRY_MS));
      if (!isWanted()) throw error;
    }
  }
  return (await import(`../pages/${folder}/page.js`)).default;
}

/** @param {string} href */
function loadStyles(href) {
  const known = /** @type {HTMLLinkElement | null} */ (document.querySelector(`link[href="${href}"]`));
  if (known?.sheet) return;
  known?.remove();
  const link = Object.assign(document.createElement("link"), { rel: "stylesheet", href });
  return new Promise((resolve, reject) => {
    link.onload = resolve;
    link.onerror = () => {
      link.remove();
      reject(new Error(`${href} could not be loaded`));
    };
    document.head.append(link);
  });
}
