// A textarea that looks like a code editor. Its own text is invisible: a copy behind it has the line numbers and the colours.
import { useMemo } from "../../../vendor/hooks.js";
import { plural } from "../../../core/format.js";
import { html } from "../../../core/html.js";
import { Button } from "../../../parts/controls.js";
import { Badge } from "../../../parts/figures.js";
import { findJsonError, formatJson, looksLikeJson, splitJsonLine } from "./text.js";

/** A larger value gets a plain textarea, so that typing stays fast. */
const DECORATED_CHARS_MAX = 40_000;
const DECORATED_LINES_MAX = 999;

/** @param {string} line */
const colour = (line) => splitJsonLine(line).map(({ text, kind }) => (kind ? html`<span class=${`json-${kind}`}>${text}</span>` : text));

/**
 * Without `onChange` the text is read-only. `tools` and `status` go into the bar above it.
 * @param {{ text: string, onChange?: (text: string) => void, contentType?: string, isHexDump?: boolean,
 *   status?: import("../../../core/html.js").Children, tools?: import("../../../core/html.js").Children }} props
 */
export function CodeEditor({ text, onChange, contentType, isHexDump, status, tools }) {
  const { isJson, error, lineCount, copy } = useMemo(() => {
    const isJson = !isHexDump && looksLikeJson(text, contentType);
    const lines = text.split("\n");
    const isDecorated = !isHexDump && text.length <= DECORATED_CHARS_MAX && lines.length <= DECORATED_LINES_MAX;
    const copy = isDecorated && html`<div class="code-copy" aria-hidden="true">${lines.map((line) => html`<div>${isJson ? colour(line) : line}</div>`)}</div>`;
    return { isJson, error: isJson ? findJsonError(text) : undefined, lineCount: lines.length, copy };
  }, [text, contentType, isHexDump]);
  const onInput = (/** @type {{ currentTarget: HTMLTextAreaElement }} */ event) => onChange?.(event.currentTarget.value);
  return html`<div class="code">
    <div class="code-bar row">
      ${isJson && html`<${Badge} tone=${error ? "bad" : "good"} icon=${error ? "x" : "check"}>${error ? "Not valid JSON" : "Valid JSON"}<//>`}
      <span class="dim small">${isHexDump ? "Binary, shown as a hex dump" : plural(lineCount, "line")}</span>
      ${status}
      <span class="code-tools row">
        ${isJson && onChange && html`<${Button} kind="quiet" icon="braces" disabled=${Boolean(error)} onClick=${() => onChange(formatJson(text))}>Format JSON<//>`}
        ${tools}
      </span>
    </div>
    <div class="code-scroll">
      <div class=${copy ? "code-text decorated" : "code-text"}>
        ${copy}
        <textarea aria-label="Value" spellcheck=${false} autocapitalize="off" autocomplete="off" wrap=${isHexDump ? "off" : "soft"}
          readonly=${!onChange} value=${text} onInput=${onInput}></textarea>
      </div>
    </div>
    ${error && html`<p class="code-error small">${error}</p>`}
  </div>`;
}
