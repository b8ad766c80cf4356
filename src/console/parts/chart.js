// A line chart over time. uPlot is loaded when the first chart is on the screen. All charts share one cursor.
import { useEffect, useRef, useState } from "../vendor/hooks.js";
import { clock } from "../core/format.js";
import { html } from "../core/html.js";
import { Store, useStore } from "../core/store.js";

/**
 * @typedef {{ name: string, values: (number | null)[] }} Line A null is a gap.
 * @typedef {{ format: (value: number) => string, base?: number, minStep: number }} Unit `base` is 1024 for bytes.
 * @typedef {{ title: string, about: string, unit: Unit, times: number[], lines: Line[] }} ChartProps `times` are evenly spaced.
 */

const HEIGHT = 160;
/** Room for half a time label at the end of the axis. */
const RIGHT_PADDING = 18;
const STEPS = 4;
const COLOURS = 7;

/** The moment under the pointer. */
const cursor = new Store(/** @type {number | null} */ (null));

/** A name keeps its colour for as long as the tab is open. @type {string[]} */
const coloured = [];

/** @param {string} name */
function colourOf(name) {
  if (!coloured.includes(name)) coloured.push(name);
  return `var(--series-${coloured.indexOf(name) % COLOURS})`;
}

/** Returns a round upper end for the value axis. @param {Line[]} lines @param {Unit} unit */
export function axisTop(lines, { base = 1000, minStep }) {
  const least = Math.max(minStep, ...lines.map(({ values }) => Math.max(...values.map(Number)) / STEPS));
  const scale = base ** Math.floor(Math.log(least) / Math.log(base));
  const steps = [1, 2, 3, 5, 10, 15, 20, 30, 50, 100, 150, 200, base / 4, base / 2, base];
  return STEPS * scale * (steps.find((step) => step * scale >= least) ?? base);
}

/** To screen readers it is a slider that moves through time and reads the values out. @param {ChartProps} props */
export function Chart({ title, about, unit, times, lines }) {
  const top = axisTop(lines, unit);
  const box = usePlot({ unit, times, lines, top });
  const last = times.length - 1;
  // When the window slides past the cursor, the cursor stays on the oldest sample.
  const pointed = times.indexOf(Math.max(useStore(cursor) ?? NaN, times[0]));
  const at = pointed < 0 ? last : pointed;
  const valueOf = (/** @type {Line} */ { values }) => (values[at] === null ? null : unit.format(values[at]));
  const moveTo = (/** @type {number} */ index) => cursor.set(times[Math.max(0, Math.min(last, Math.round(index)))]);
  const point = (/** @type {PointerEvent & { currentTarget: HTMLElement }} */ event) => moveTo((event.offsetX / event.currentTarget.clientWidth) * last);
  const press = (/** @type {KeyboardEvent} */ event) => {
    const index = { ArrowLeft: at - 1, ArrowRight: at + 1, PageDown: at - 12, PageUp: at + 12, Home: 0, End: last }[event.key];
    if (event.key === "Escape") cursor.set(null);
    if (index === undefined) return;
    event.preventDefault();
    moveTo(index);
  };
  const legend = () => html`<ul class="plain small">
    ${lines.map((line) => html`<li>
      <span class="dot" style=${{ background: colourOf(line.name) }}></span>${line.name} <strong class="numeric">${valueOf(line) ?? "–"}</strong>
    </li>`)}
  </ul>`;
  const isEmpty = lines.every(({ values }) => values.every((value) => value === null));
  return html`<figure class="card chart" aria-label=${title}>
    <figcaption><strong>${title}</strong><span class="dim small">${pointed < 0 ? about : clock(times[at])}</span></figcaption>
    <div class="chart-plot">
      <div ref=${box} aria-hidden="true"></div>
      <div class="chart-area" role="slider" tabindex="0" aria-label=${`${title} over time`} aria-valuemin="0" aria-valuemax=${last} aria-valuenow=${at}
        aria-valuetext=${`${clock(times[at])}: ${lines.map((line) => `${line.name} ${valueOf(line) ?? "no value"}`).join(", ")}`}
        onPointerMove=${point} onPointerDown=${point} onKeyDown=${press} onFocus=${() => moveTo(at)} onBlur=${() => cursor.set(null)}
        onPointerLeave=${(/** @type {PointerEvent} */ event) => event.pointerType === "touch" || cursor.set(null)}>
        ${isEmpty && html`<p class="dim small" inert>No data in this period</p>`}
        ${pointed >= 0 && html`<div class="chart-cursor" style=${{ left: `${(at / last) * 100}%` }}>
          ${lines.map(({ name, values }) => values[at] !== null &&
            html`<span class="dot" style=${{ bottom: `${(values[at] / top) * 100}%`, background: colourOf(name) }}></span>`)}
          <div class="chart-tip small" style=${{ [at > last / 2 ? "right" : "left"]: 0 }}><span class="dim">${clock(times[at])}</span>${legend()}</div>
        </div>`}
      </div>
    </div>
    ${legend()}
  </figure>`;
}

/** Draws into the element that gets the returned ref. @param {{ unit: Unit, times: number[], lines: Line[], top: number }} shown */
function usePlot(shown) {
  const box = useRef(/** @type {HTMLElement | null} */ (null));
  const newest = useRef(shown);
  newest.current = shown;
  const [plot, setPlot] = useState(/** @type {import("../vendor/uplot.js").default | null} */ (null));
  const { unit, times, lines } = shown;
  useEffect(() => {
    const element = /** @type {HTMLElement} */ (box.current);
    const stop = new AbortController();
    // A canvas does not understand CSS variables.
    const resolve = (/** @type {string} */ colour) => () => ((element.style.color = colour), getComputedStyle(element).color);
    const axis = { stroke: resolve("var(--dim)"), font: `11px ${getComputedStyle(element).fontFamily}`, ticks: { show: false } };
    import("../vendor/uplot.js").then(({ default: Plot }) => {
      if (stop.signal.aborted) return;
      const created = new Plot({
        width: element.clientWidth, height: HEIGHT, ms: 1, padding: [8, RIGHT_PADDING, 0, 0], legend: { show: false }, cursor: { show: false },
        scales: { y: { range: () => [0, newest.current.top] } },
        axes: [
          { ...axis, size: 24, space: 56, grid: { show: false }, incrs: [1, 2, 5, 10, 15, 30].map((minutes) => minutes * 60_000),
            values: (_, ticks) => ticks.map((at) => clock(at, false)) },
          { ...axis, size: 64, grid: { stroke: resolve("var(--line)"), width: 1 }, values: (_, ticks) => ticks.map(unit.format),
            splits: () => Array.from({ length: STEPS + 1 }, (_, step) => (newest.current.top * step) / STEPS) },
        ],
        series: [{}, ...lines.map(({ name }) => {
          const stroke = resolve(colourOf(name));
          return { stroke, width: 1.5, points: { show: false, size: 3, fill: stroke, filter: findLonePoints } };
        })],
      }, [[], ...lines.map(() => [])], element);
      const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: HEIGHT }));
      observer.observe(element);
      addEventListener("themechange", () => created.redraw(false), { signal: stop.signal });
      stop.signal.onabort = () => {
        observer.disconnect();
        created.destroy();
      };
      setPlot(created);
    }, () => (element.textContent = "The chart could not be loaded. Reload the page."));
    return () => stop.abort();
  }, [lines.map(({ name }) => name).join()]);
  useEffect(() => {
    if (plot?.series.length === lines.length + 1) plot.setData([times, ...lines.map(({ values }) => values)]);
  }, [plot, times, lines]);
  return box;
}

/** A value between two gaps makes no line, so it gets a dot. @param {import("../vendor/uplot.js").default} plot @param {number} series */
function findLonePoints(plot, series) {
  const values = Array.from(plot.data[series]);
  return values.flatMap((value, at) => (value !== null && (values[at - 1] ?? values[at + 1] ?? null) === null ? at : []));
}
