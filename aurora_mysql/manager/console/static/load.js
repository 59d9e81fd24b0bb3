// Draws the [data-load] element as stacked bars, one colour for each wait. Dragging across the chart opens that range.

import { describeAxes, formatTime, numbers, watchPlots } from "./charts.js";

const HEIGHT_PX = 240;
const MIN_SELECTION_PX = 4;

// Each series is drawn from zero up to the sum of itself and those below it, so the highest comes first.
function stack({ times, waits }) {
  let sums = times.map(() => 0);
  return [times, ...waits.map(({ values }) => (sums = sums.map((sum, index) => sum + values[index]))).reverse()];
}

function describeWait({ label, number }, style) {
  const color = style.getPropertyValue(`--wait-${number}`);
  return {
    label,
    stroke: color,
    fill: color,
    width: 0,
    points: { show: false },
    paths: uPlot.paths.bars({ align: 1, size: [0.9, Infinity] }),
    value: (plot, sum, series, position) => {
      if (position === null) return "";
      return numbers.format(Math.round(1000 * (sum - (plot.data[series + 1]?.[position] ?? 0))) / 1000);
    },
  };
}

function openSelection(plot) {
  const { left, width } = plot.select;
  if (width < MIN_SELECTION_PX) return;
  const query = new URLSearchParams(location.search);
  query.delete("range");
  query.set("from", formatTime(Math.floor(plot.posToVal(left, "x")), 0, 19));
  query.set("to", formatTime(Math.ceil(plot.posToVal(left + width, "x")), 0, 19));
  location.search = query;
}

function createPlot(target, chart) {
  const style = getComputedStyle(target);
  const findBar = (plot) => {
    const index = Math.floor((plot.posToVal(plot.cursor.left, "x") - plot.data[0][0]) / chart.step);
    return Math.max(0, Math.min(index, plot.data[0].length - 1));
  };
  const options = {
    ...describeAxes(target, HEIGHT_PX),
    padding: [8, 26, 0, 0],
    cursor: { y: false, points: { show: false }, drag: { x: true, y: false, setScale: false }, dataIdx: findBar },
    scales: {
      x: { range: (plot) => [plot.data[0][0], plot.data[0].at(-1) + chart.step] },
      y: { range: (plot, min, max) => [0, Math.max(1, max * 1.15)] },
    },
    series: [
      { label: "UTC", value: (plot, seconds) => (seconds === null ? "–" : formatTime(seconds, 5, 19)) },
      ...chart.waits.map((wait) => describeWait(wait, style)).reverse(),
    ],
    hooks: { setSelect: [openSelection] },
  };
  return new uPlot(options, stack(chart), target);
}

// uPlot draws no axes without a series.
const withAnyWait = (chart) => (chart.waits.length ? chart : { ...chart, waits: [{ label: "CPU", number: 0, values: chart.times.map(() => 0) }] });

watchPlots("load", {
  create: (target, chart) => createPlot(target, withAnyWait(chart)),
  getLayout: (chart) => [chart.step, withAnyWait(chart).waits.map(({ label }) => label)],
  getData: (chart) => stack(withAnyWait(chart)),
});
