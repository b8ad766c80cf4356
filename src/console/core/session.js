// Who uses this tab, in which namespace, and whether the member still answers. `shell/monitor.js` keeps it current.
import { Store } from "./store.js";

/**
 * @typedef {{ actions: string[], all?: boolean, key?: string, key_base64?: string, prefix?: string, prefix_base64?: string,
 *   start?: string, start_base64?: string, end?: string, end_base64?: string, locks?: string, semaphores?: string,
 *   elections?: string }} Rule
 * @typedef {{ user: string | null, roles: string[], via: string | null, namespace: string, user_namespace?: string,
 *   is_guest?: boolean, namespace_color?: string, namespace_roles?: Record<string, string[]>, rules?: Rule[],
 *   secrets_revision?: number, isUnconfirmed?: boolean }} Identity
 *   Any change of it reloads every `useLoaded`. So a new `secrets_revision` masks a key that has become secret.
 *   With `isUnconfirmed`, it is a placeholder without rights, because the member cannot say who the user is.
 */

const STORAGE_KEY = "tenure.namespace";

/** The namespace that requests name. If it is empty, the member chooses: usually `default`. */
export const namespace = new Store("");

/** The answer of `whoami`: `undefined` until it is known, `null` while the user has to log in. */
export const identity = new Store(/** @type {Identity | null | undefined} */ (undefined));

/** `no-leader`: the member answers, but its data may be behind. `since` is when the state began. */
export const connection = new Store(/** @type {{ state: "live" | "offline" | "no-leader", since: number }} */ ({ state: "live", since: 0 }));

/** The namespace on the screen, also if the member has chosen it. It is empty until that is known. */
export const shownNamespace = () => namespace.value || (identity.value?.namespace ?? "");

/** Returns a text that differs for each user in each namespace. */
export const identifyOwner = () => JSON.stringify([identity.value?.namespace, identity.value?.user_namespace, identity.value?.user]);

const namespaceInAddress = () => new URLSearchParams(location.search).get("ns");

/** Names even `default`, because an address without a namespace means another one to another user. */
function updateAddress() {
  const name = shownNamespace();
  if (name === (namespaceInAddress() ?? "")) return;
  history.replaceState(null, "", `${location.pathname}${name && `?ns=${encodeURIComponent(name)}`}${location.hash}`);
}

/** Takes the namespace from the address, and keeps the two in step. Only an address without a page continues the last visit. */
export function restoreNamespace() {
  const name = namespaceInAddress() ?? (location.hash ? "" : localStorage.getItem(STORAGE_KEY));
  if (name) chooseNamespace(name);
  identity.subscribe(() => identity.value && updateAddress());
  // Back and Forward can lead to an address in another namespace without loading the page again.
  addEventListener("popstate", () => {
    const named = namespaceInAddress() ?? "";
    if (named !== shownNamespace()) chooseNamespace(named);
  });
}

/** Switches the tab to a namespace, and puts it into the address so that links can be shared. @param {string} name */
export function chooseNamespace(name) {
  localStorage.setItem(STORAGE_KEY, name);
  if (name !== namespace.value) {
    // Nothing of the previous namespace may stay on the screen.
    identity.set(undefined);
    namespace.set(name);
  }
  updateAddress();
}
