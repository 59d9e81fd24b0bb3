// Draws each [data-chart] element with uPlot. The attribute holds the data, so live updates also update the charts.

const COLORS = ["#14a394", "#6d7cf0", "#e08a1e", "#d6609a", "#3a9fe0", "#8aa62f", "#a070dc", "#d9604c"];
const HEIGHT_PX = 170;
const DAY_S = 86400;
const TICK_STEPS_S = [
  ...[1, 2, 5, 10, 30],
  ...[1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720].map((minutes) => minutes * 60),
  ...[1, 2, 7, 30, 90].map((days) => days * DAY_S),
];
export const numbers = new Intl.NumberFormat("en", { maximumSignificantDigits: 3, notation: "compact" });

export const formatTime = (seconds, start, end) => new Date(seconds * 1000).toISOString().slice(start, end).replace("T", " ");

function describeSeries({ label, number }, chart) {
  const color = COLORS[number % COLORS.length];
  return {
    label,
    stroke: color,
    fill: `${color}14`,
    width: 1.75,
    points: { show: (plot, series) => plot.data[series].filter((value) => value !== null).length < 3 },
    value: (plot, value, series, position) => {
      const shown = position === null ? plot.data[series].slice(-3).findLast((item) => item !== null) : value;
      return shown == null ? "–" : numbers.format(shown) + chart.unit;
    },
  };
}

function formatTick(seconds, stepS) {
  if (seconds % DAY_S === 0 || stepS >= DAY_S) return formatTime(seconds, 5, 10);
  return formatTime(seconds, 11, stepS < 60 ? 19 : 16);
}

// Returns the options for the size and the axes of a plot in `target`.
export function describeAxes(target, height) {
  const style = getComputedStyle(target);
  const axis = {
    stroke: style.color,
    font: `11px ${style.fontFamily}`,
    grid: { stroke: style.borderTopColor, width: 1 },
    ticks: { show: false },
  };
  const formatTicks = (plot, ticks, index, space, stepS) => ticks.map((tick) => formatTick(tick, stepS));
  return {
    width: target.clientWidth,
    height,
    padding: [8, 14, 0, 0],
    tzDate: (seconds) => uPlot.tzDate(new Date(seconds * 1000), "Etc/UTC"),
    axes: [
      { ...axis, size: 26, space: 64, incrs: TICK_STEPS_S, grid: { show: false }, values: formatTicks },
      { ...axis, size: 40, values: (plot, ticks) => ticks.map(numbers.format) },
    ],
  };
}

function createPlot(target, chart) {
  const options = {
    ...describeAxes(target, HEIGHT_PX),
    cursor: { y: false, drag: { x: false, y: false }, sync: { key: "charts" } },
    scales: { y: { range: (plot, min, max) => [0, max > 0 ? max * 1.15 : 1] } },
    series: [
      { label: "UTC", value: (plot, seconds) => (seconds === null ? "now" : formatTime(seconds, 11, 19)) },
      ...chart.lines.map((line) => describeSeries(line, chart)),
    ],
  };
  return new uPlot(options, chart.data, target);
}

// Keeps a plot in each element with the attribute data-`name`. A plot is created again if its layout changes.
export function watchPlots(name, { create, getLayout, getData }) {
  const plots = new Map();
  const resizes = new ResizeObserver((entries) => {
    for (const { target } of entries) {
      const plot = plots.get(target)?.plot;
      if (plot && plot.width !== target.clientWidth) plot.setSize({ width: target.clientWidth, height: plot.height });
    }
  });

  function discard(target) {
    plots.get(target)?.plot.destroy();
    plots.delete(target);
    resizes.unobserve(target);
  }

  function draw() {
    for (const target of plots.keys()) if (!target.isConnected) discard(target);
    for (const element of document.querySelectorAll(`[data-${name}]`)) {
      const [target, text] = [element.firstElementChild, element.dataset[name]];
      const [drawn, chart] = [plots.get(target), JSON.parse(text)];
      const layout = JSON.stringify(getLayout(chart));
      if (drawn?.layout !== layout) {
        discard(target);
        plots.set(target, { plot: create(target, chart), layout, text });
        resizes.observe(target);
      } else if (drawn.text !== text) {
        drawn.text = text;
        drawn.plot.setData(getData(chart));
      }
    }
  }

  function redraw() {
    for (const target of plots.keys()) discard(target);
    draw();
  }

  document.addEventListener("refreshed", draw);
  document.addEventListener("themechange", redraw);
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", redraw);
  draw();
}

watchPlots("chart", { create: createPlot, getLayout: (chart) => chart.lines, getData: (chart) => chart.data });
