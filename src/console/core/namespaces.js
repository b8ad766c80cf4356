// The namespaces that the user can work in.
import { get } from "./api.js";
import { useLoaded } from "./hooks.js";
import { isClusterUser, isRoot } from "./rights.js";
import { identity } from "./session.js";

/** Returns their names. The list is empty for a user who is confined to one namespace. */
export function useNamespaceNames() {
  const canList = isRoot() && isClusterUser();
  const visited = Object.keys(identity.value?.namespace_roles ?? {});
  const { data, reload } = useLoaded(async (signal) => canList && get("/v1/namespaces", {}, signal), [canList], { every: 10_000 });
  /** @type {string[]} */
  const names = data ? data.namespaces.map((/** @type {{ name: string }} */ { name }) => name) : ["default", ...visited];
  return { names: canList || visited.length > 0 ? names : [], reload };
}
