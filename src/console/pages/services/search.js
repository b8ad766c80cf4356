// What the search field of the Services page finds.
import { formatPairs } from "../../parts/leases.js";

/** @param {import("./model.js").Registration} instance @param {string} search */
export function matchesInstance({ service, name, address, node, meta }, search) {
  return [`${service}/${name}`, address, node, ...formatPairs(meta)].join("\n").toLowerCase().includes(search.trim().toLowerCase());
}

/** @param {import("./model.js").Service} service @param {string} search */
export const matchesService = ({ instances, departures }, search) =>
  search === "" || [...instances, ...departures].some((instance) => matchesInstance(instance, search));
