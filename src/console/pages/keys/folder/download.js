// Saves a folder as the file that `tenure export` writes and `tenure import` reads.
import { useState } from "../../../vendor/hooks.js";
import { toast } from "../../../core/announce.js";
import { ApiError, call, get } from "../../../core/api.js";
import { shellQuote, tenureCommand } from "../../../core/commands.js";
import { count, plural } from "../../../core/format.js";
import { useDebounced, useLoaded, useUnmountSignal } from "../../../core/hooks.js";
import { html } from "../../../core/html.js";
import { mayMissSecrets } from "../../../core/rights.js";
import { FormDialog } from "../../../parts/controls.js";
import { Command, CopyAsCurl, saveFile } from "../../../parts/copy.js";
import { Loaded, Notice } from "../../../parts/feedback.js";
import { Facts } from "../../../parts/layout.js";
import { MomentFields, toPoint } from "./moment.js";

const PROBLEM_BYTES_MAX = 16_384;
const NEWLINE = 10;

/** @param {string} prefix @param {number} revision */
const exportOptions = (prefix, revision) => ({ query: { prefix, revision }, headers: { accept: "application/x-ndjson" } });

/** @param {string} prefix @param {number} revision */
const fileName = (prefix, revision) => `${prefix.match(/[\p{L}\p{N}_]+/gu)?.join("-").slice(0, 60) ?? "keys"}-${revision}.ndjson`;

/** Returns the whole file, or throws. @param {string} prefix @param {number} revision @param {AbortSignal} signal */
async function readExport(prefix, revision, signal) {
  const response = await call("GET", "/v1/kv", { ...exportOptions(prefix, revision), signal, timeoutMs: 0, secrets: "mark" });
  const file = await response.blob().catch((cause) => {
    throw new Error("The download was interrupted, so no file was saved. Try again.", { cause });
  });
  // A listing that fails midway ends with the problem instead of an entry.
  const lastLine = (await file.slice(-PROBLEM_BYTES_MAX).text()).trimEnd().split("\n").pop() ?? "";
  if (lastLine.startsWith('{"type":"problem"')) throw new ApiError(JSON.parse(lastLine).problem);
  return file;
}

/**
 * Adds the marks by which `tenure import` notices a file that was cut short, as `shell/formats/export_marks.rs` defines them.
 * @param {Blob} file @param {number} total
 */
async function addMarks(file, total) {
  const bytes = new Uint8Array(await file.arrayBuffer());
  let lines = 0;
  for (let at = bytes.indexOf(NEWLINE); at >= 0; at = bytes.indexOf(NEWLINE, at + 1)) lines += 1;
  if (lines < total) throw new Error("The download was interrupted, so no file was saved. Try again.");
  if (lines < 2) return file;
  const firstBrace = bytes.indexOf(NEWLINE) - 1;
  const mark = lines.toString(2).replaceAll("1", "\t").replaceAll("0", " ");
  return new Blob([file.slice(0, firstBrace), mark, file.slice(firstBrace, -2), " }\n"], { type: file.type });
}

/** @param {string} prefix @param {string | number} point @param {AbortSignal} signal */
async function planDownload(prefix, point, signal) {
  /** @type {{ from: import("./moment.js").PastRevision } | undefined} */
  const past = point === "now" ? undefined : await get("/v1/diff", { prefix, from: point, to: point, limit: 1, keys_only: true }, signal);
  /** @type {import("./trees.js").Listing} */
  const listing = await get("/v1/kv", { prefix, count_only: true, revision: past?.from.revision }, signal);
  return { revision: past?.from.revision ?? listing.revision, total: listing.count };
}

/** @param {{ prefix: string, onClose: () => void }} props */
export function DownloadDialog({ prefix, onClose }) {
  const [moment, setMoment] = useState({ kind: "now", text: "" });
  const closed = useUnmountSignal();
  const point = toPoint(moment);
  const isSettled = useDebounced(point) === point && point !== undefined;
  const state = useLoaded(async (signal) => (isSettled ? planDownload(prefix, point, signal) : undefined), [prefix, point, isSettled], { watch: prefix });
  const plan = state.data;
  const download = async () => {
    const { revision, total } = /** @type {NonNullable<typeof plan>} */ (plan);
    saveFile(fileName(prefix, revision), await addMarks(await readExport(prefix, revision, closed), total));
    toast(`Downloaded ${plural(total, "key")} at revision ${revision}.`);
  };
  return html`<${FormDialog} title=${`Download ${prefix || "all keys"}`} submit="Download" disabled=${!plan?.total} onSubmit=${download} onClose=${onClose}
    actions=${plan && html`<${CopyAsCurl} path="/v1/kv" options=${exportOptions(prefix, plan.revision)} />`}>
    <div class="row folder-fields"><${MomentFields} hasNow label="State" value=${moment} onChange=${setMoment} /></div>
    ${point !== undefined && html`<${Loaded} state=${state}>${(/** @type {NonNullable<typeof plan>} */ { revision, total }) => html`
      <${Facts} items=${{ Keys: count(total), Revision: String(revision), File: fileName(prefix, revision) }} />
      ${mayMissSecrets(prefix)
        ? html`<${Notice} tone="warn" title="Secret values will be missing">
          <p>You may read secrets here only masked. The file names them without their values, and an import skips them.</p>
        <//>`
        : html`<p class="dim">Secrets are in the file with their real values, and an import marks them as secret again.</p>`}
      <p class="dim">The file has one key per line, with its value and content type, all from one revision. To load it again:</p>
      <${Command} text=${tenureCommand(`import ${shellQuote(fileName(prefix, revision))}`)} />
    `}<//>`}
  <//>`;
}
