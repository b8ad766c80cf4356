// The list of pages. A page's code and styles are loaded when it is first opened.

/**
 * @typedef {{ path: string, folder: string, title: string, icon: import("../parts/icon.js").IconName, key: string, group: string }} Page
 *   `key` is the letter that follows `g`.
 * @typedef {import("../vendor/preact.js").FunctionComponent<{ rest: string }>} PageComponent
 */

/** @type {Page[]} */
export const PAGES = [
  { path: "", folder: "overview", title: "Overview", icon: "layout-dashboard", key: "o", group: "" },
  { path: "services", folder: "services", title: "Services", icon: "boxes", key: "s", group: "Data" },
  { path: "keys", folder: "keys", title: "Keys", icon: "key-round", key: "k", group: "Data" },
  { path: "coordination", folder: "coordination", title: "Coordination", icon: "lock", key: "c", group: "Data" },
  { path: "live", folder: "live", title: "Live", icon: "radio", key: "l", group: "Data" },
  { path: "members", folder: "members", title: "Members", icon: "server", key: "e", group: "Cluster" },
  { path: "metrics", folder: "metrics", title: "Metrics", icon: "chart-line", key: "m", group: "Cluster" },
  { path: "backups", folder: "backups", title: "Backups", icon: "archive", key: "b", group: "Cluster" },
  { path: "access", folder: "access", title: "Access", icon: "users", key: "a", group: "Administration" },
  { path: "stores", folder: "namespaces", title: "Namespaces", icon: "layers", key: "n", group: "Administration" },
  { path: "audit", folder: "audit", title: "Audit log", icon: "scroll-text", key: "u", group: "Administration" },
];

/** @param {Page} page @returns {Promise<PageComponent>} */
export async function loadPage({ folder }) {
  const [module] = await Promise.all([import(`../pages/${folder}/page.js`), loadStyles(`pages/${folder}/page.css`)]);
  return module.default;
}

/** @param {string} href */
function loadStyles(href) {
  if (document.querySelector(`link[href="${href}"]`)) return;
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
