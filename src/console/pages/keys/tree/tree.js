// The tree of keys: an ARIA tree that keeps the focus itself and points to its active row, since rows come and go as it scrolls.
import { useId, useLayoutEffect, useMemo, useRef, useState } from "../../../vendor/hooks.js";
import { get, isRefusal } from "../../../core/api.js";
import { subscribe } from "../../../core/changes.js";
import { parseName } from "../../../core/entries.js";
import { html } from "../../../core/html.js";
import { connection } from "../../../core/session.js";
import { useStore } from "../../../core/store.js";
import { Problem } from "../../../parts/feedback.js";
import { Item, linkOf } from "./item.js";
import { TreeModel } from "./model.js";
import { findRow, folderRow, idOf, isPlaceholder, keyRow } from "./rows.js";
import { ROW_HEIGHT, useViewport } from "./viewport.js";

/** @typedef {import("./rows.js").Row} Row */
/** @typedef {import("../../../core/key-links.js").Target} Target */

/** Whether only one pane is shown. page.css has the same width. */
export const isOnePane = () => matchMedia("(width < 900px)").matches;

/** Returns the tree's state for a prefix, and keeps it current. @param {string} scope @param {{ prefixes: string[], keys: string[] }} parts */
export function useTreeModel(scope, parts) {
  const { model, stop } = useMemo(() => {
    const stop = new AbortController();
    return { stop, model: new TreeModel(scope, parts, (query) => get("/v1/kv", query, stop.signal)) };
  }, [scope, JSON.stringify(parts)]);
  useLayoutEffect(() => {
    const unsubscribe = subscribe(scope, (change) => model.applyChange(change));
    return () => {
      unsubscribe();
      model.stop();
      stop.abort();
    };
  }, [model]);
  return model;
}

/** Returns the row that the address names. @param {Target} target */
function rowOf({ kind, path }) {
  if (kind === "key") {
    try {
      return keyRow(parseName(path), null);
    } catch {
      // The address has bad base64, which the key's panel reports.
      return undefined;
    }
  }
  return path === "" ? undefined : folderRow(path, null);
}

/** @param {{ model: TreeModel, target: Target, empty: import("../../../core/html.js").Children }} props */
export function Tree({ model, target, empty }) {
  const [, setVersion] = useState(0);
  model.onUpdate = () => setVersion((version) => version + 1);
  const { rows, error } = model;
  const treeId = useId();
  const isLive = useStore(connection).state === "live";
  const viewport = useViewport(rows);
  const { start, end, isShown, scrollTo } = viewport;
  useLayoutEffect(() => model.setScreen(start, end), [model, start, end]);

  // The active row is remembered by its name. Its index counts while it is not loaded, and once it is gone.
  const [active, setActive] = useState(/** @type {{ row?: Row, index: number, isAwaited?: boolean }} */ ({ index: 0 }));
  const activeIndex = useMemo(() => {
    const found = active.row ? findRow(rows, active.row) : -1;
    return found >= 0 ? found : Math.min(active.index, rows.length - 1);
  }, [rows, active]);
  const activate = (/** @type {number} */ index, toMiddle = false) => {
    const at = Math.min(Math.max(index, 0), rows.length - 1);
    setActive(isPlaceholder(rows[at]) ? { index: Math.max(index, 0), isAwaited: true } : { row: rows[at], index: at });
    scrollTo(at, toMiddle);
  };
  useLayoutEffect(() => void (active.isAwaited && rows.length > 0 && activate(active.index)), [rows]);

  const selected = useMemo(() => rowOf(target), [target.kind, target.path]);
  const toReveal = useRef(selected);
  useLayoutEffect(() => {
    // With one pane, the user may go back to the tree before the row is loaded. It is still revealed then.
    if (!selected) return;
    toReveal.current = selected;
    model.reveal(selected);
  }, [model, selected]);
  useLayoutEffect(() => {
    const index = toReveal.current ? findRow(rows, toReveal.current) : -1;
    if (index < 0) return;
    toReveal.current = undefined;
    activate(index, true);
  }, [rows]);
  useLayoutEffect(() => void (isShown && active.row && scrollTo(activeIndex, true)), [isShown]);

  const isSelected = (/** @type {Row} */ row) => row.name === selected?.name && row.kind === selected.kind;

  /** Shows a row in the other pane. A folder that is shown already opens or closes. @param {Row} row */
  const choose = (row) => {
    const link = linkOf(row);
    if (link && !isSelected(row)) location.hash = link;
    else if (row.kind === "folder") model.setOpen(row, !model.isOpen(row));
  };

  /** @param {MouseEvent} event @param {number} index */
  const click = (event, index) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    viewport.ref.current?.focus({ preventScroll: true });
    activate(index);
    const [row, part] = [rows[index], /** @type {Element} */ (event.target)];
    // With one pane, showing a folder would hide the tree, so that has an arrow of its own.
    const onlyToggles = isOnePane() ? !part.closest(".tree-enter") : part.closest(".tree-toggle");
    if (row.kind === "folder" && onlyToggles) model.setOpen(row, !model.isOpen(row));
    else choose(row);
  };

  /** @param {KeyboardEvent} event */
  const press = (event) => {
    const row = rows[activeIndex];
    const goToParent = () => {
      const index = row.parent === null ? -1 : findRow(rows, folderRow(row.parent, null));
      if (index >= 0) activate(index);
    };
    /** @type {Record<string, () => unknown>} */
    const actions = {
      ArrowDown: () => activate(activeIndex + 1),
      ArrowUp: () => activate(activeIndex - 1),
      PageDown: () => activate(activeIndex + viewport.pageSize),
      PageUp: () => activate(activeIndex - viewport.pageSize),
      Home: () => activate(0),
      End: () => activate(Infinity),
      ArrowRight: () => (model.isOpen(row) ? activate(activeIndex + 1) : row.kind === "folder" && model.setOpen(row, true)),
      ArrowLeft: () => (model.isOpen(row) ? model.setOpen(row, false) : goToParent()),
      Enter: () => choose(row),
      " ": () => choose(row),
    };
    if (!actions[event.key] || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    toReveal.current = undefined;
    actions[event.key]();
  };

  // A row keeps its id when others come or go, so that screen readers do not read it out again.
  const idAt = (/** @type {number} */ index) => `${treeId}-${isPlaceholder(rows[index]) ? index : encodeURIComponent(idOf(rows[index]))}`;
  const indexes = Array.from({ length: Math.max(0, end - start) }, (_, at) => start + at);
  // Screen readers need the active row in the document, also when it is off the screen.
  if (activeIndex >= 0 && activeIndex < start) indexes.unshift(activeIndex);
  else if (activeIndex >= end) indexes.push(activeIndex);
  return html`
    ${isLive && html`<${Problem} error=${error} />`}
    ${rows.length === 0 && empty}
    <div ref=${viewport.ref} class="tree" role="tree" aria-label="Keys" tabindex="0" hidden=${rows.length === 0 || isRefusal(error)}
      aria-activedescendant=${activeIndex >= 0 ? idAt(activeIndex) : undefined} onScroll=${viewport.onScroll} onKeyDown=${press}>
      <div role="none" style=${{ height: `${rows.length * ROW_HEIGHT}px` }}>
        ${indexes.map((index) => html`<${Item} key=${idAt(index)} id=${idAt(index)}
          row=${rows[index]} index=${index} model=${model} isActive=${index === activeIndex} isSelected=${isSelected(rows[index])}
          onClick=${(/** @type {MouseEvent} */ event) => click(event, index)} />`)}
      </div>
    </div>
  `;
}
