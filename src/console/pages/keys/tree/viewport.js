// Scrolling through many rows of one height, of which only those on the screen are in the document.
import { useLayoutEffect, useRef, useState } from "../../../vendor/hooks.js";
import { findRow, isPlaceholder } from "./rows.js";

/** page.css has the same height. */
export const ROW_HEIGHT = 30;
const EXTRA_ROWS = 10;

/** Returns the rows to render, from `start` to `end`. `ref` and `onScroll` go to the element that scrolls. @param {import("./rows.js").Row[]} rows */
export function useViewport(rows) {
  const ref = useRef(/** @type {HTMLElement | null} */ (null));
  const [first, setFirst] = useState(0);
  const [height, setHeight] = useState(0);
  const element = () => /** @type {HTMLElement} */ (ref.current);
  const onScroll = () => setFirst(Math.floor(element().scrollTop / ROW_HEIGHT));
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([{ target }]) => setHeight(target.clientHeight));
    observer.observe(element());
    return () => observer.disconnect();
  }, []);

  // What the user looks at stays in place when rows come or go above it.
  const previous = useRef(rows);
  const topBefore = previous.current === rows ? 0 : (ref.current?.scrollTop ?? 0);
  useLayoutEffect(() => {
    const was = Math.floor(topBefore / ROW_HEIGHT);
    const anchor = previous.current[was];
    previous.current = rows;
    const now = topBefore > 0 && anchor && !isPlaceholder(anchor) && rows[was] !== anchor ? findRow(rows, anchor) : -1;
    if (now >= 0 && now !== was) element().scrollTop = topBefore + (now - was) * ROW_HEIGHT;
    onScroll();
  }, [rows]);

  /** Scrolls a row into view: just far enough, or else to the middle. @param {number} index */
  const scrollTo = (index, toMiddle = false) => {
    const { scrollTop, clientHeight } = element();
    const nearest = Math.min(index * ROW_HEIGHT, Math.max(scrollTop, (index + 1) * ROW_HEIGHT - clientHeight));
    if (nearest === scrollTop) return;
    const isOffScreen = Math.abs(nearest - scrollTop) >= ROW_HEIGHT;
    element().scrollTop = toMiddle && isOffScreen ? index * ROW_HEIGHT - clientHeight / 2 : nearest;
    onScroll();
  };

  const pageSize = Math.floor(height / ROW_HEIGHT);
  const [start, end] = [Math.max(0, first - EXTRA_ROWS), Math.min(rows.length, first + pageSize + EXTRA_ROWS)];
  return { ref, onScroll, scrollTo, start, end, pageSize, isShown: height > 0 };
}
