import {
  type Cell,
  formatCell,
  formatDates,
  formatVersions,
  type Results,
  type Summary,
  type SystemId,
  summarizeResults,
  systemNames,
} from './results.ts';

// All lengths are in pixels.
const COLUMNS = 3;
const MARGIN = 20;
const HEADER_HEIGHT = 54;
const PANEL_WIDTH = 284;
const PANEL_TITLE_HEIGHT = 22;
const PANEL_GAP = 16;
const LINE_HEIGHT = 18;
const LABEL_WIDTH = 104;
const BAR_HEIGHT = 12;
const MAX_BAR_WIDTH = 108;
/** Keeps the bar of a very small value visible. */
const MIN_BAR_WIDTH = 1;

/** Every bar also has a text label, so the chart does not depend on color vision. */
const colors: Readonly<Record<SystemId, string>> = {
  ruche: '#e69f00',
  'ruche-docker': '#c4601a',
  swarm: '#3d8fd1',
  nomad: '#1a9e77',
};

/**
 * The chart paints its own background, because the color scheme that an image sees can differ from that of the page
 * around it.
 */
const STYLE = `
text { font: 12px -apple-system, "Segoe UI", Helvetica, Arial, sans-serif; fill: #1f2328; }
.background { fill: #ffffff; stroke: #d1d9e0; }
.title { font-size: 13px; font-weight: 600; }
.best { font-weight: 700; }
.muted { fill: #59636e; }
.failed { fill: #d1242f; }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc; }
  .background { fill: #0d1117; stroke: #3d444d; }
  .muted { fill: #9198a1; }
  .failed { fill: #f85149; }
}
`;

/** Renders the results as an SVG image with one bar chart per row. Each has its own linear scale that starts at zero. */
export function renderChart(results: Results): string {
  const { systems, rows } = summarizeResults(results);
  const panelHeight = PANEL_TITLE_HEIGHT + systems.length * LINE_HEIGHT + PANEL_GAP;
  const width = 2 * MARGIN + COLUMNS * PANEL_WIDTH;
  const height = MARGIN + HEADER_HEIGHT + Math.ceil(rows.length / COLUMNS) * panelHeight;
  const { cpus, memoryGib } = results.machine;
  const caption = `Shorter bars are better. Each panel has its own scale. Measured on ${formatDates(results)} with ${cpus} CPUs and ${memoryGib} GiB of memory.`;
  const panels = rows.flatMap((row, index) => {
    const x = MARGIN + (index % COLUMNS) * PANEL_WIDTH;
    const y = MARGIN + HEADER_HEIGHT + Math.floor(index / COLUMNS) * panelHeight;
    return [`<g transform="translate(${x} ${y})">`, ...renderPanel(row), '</g>'];
  });
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" role="img">`,
    `<title>Benchmark results for ${systems.map((id) => systemNames[id]).join(', ')}</title>`,
    `<style>${STYLE}</style>`,
    `<rect class="background" x="0.5" y="0.5" width="${width - 1}" height="${height - 1}" rx="6"/>`,
    text(MARGIN, MARGIN + 12, 'muted', caption),
    text(MARGIN, MARGIN + 12 + LINE_HEIGHT, 'muted', formatVersions(results)),
    ...panels,
    '</svg>\n',
  ].join('\n');
}

function renderPanel({ title, cells, unit }: Summary['rows'][number]): string[] {
  const largest = Math.max(...cells.map((cell) => (cell.status === 'ok' ? cell.value : 0)));
  const lines = cells.flatMap((cell, index) => {
    const top = PANEL_TITLE_HEIGHT + index * LINE_HEIGHT;
    const baseline = top + BAR_HEIGHT - 2;
    const label = text(0, baseline, 'muted', systemNames[cell.system]);
    const value = (x: number) => text(x, baseline, valueClass(cell), formatCell(cell, unit));
    if (cell.status !== 'ok') return [label, value(LABEL_WIDTH)];
    const length = Math.max(MIN_BAR_WIDTH, Math.round((MAX_BAR_WIDTH * cell.value) / largest));
    const bar = `<rect x="${LABEL_WIDTH}" y="${top}" width="${length}" height="${BAR_HEIGHT}" fill="${colors[cell.system]}"/>`;
    return [label, bar, value(LABEL_WIDTH + length + 5)];
  });
  return [text(0, 12, 'title', title), ...lines];
}

function valueClass(cell: Cell): string {
  if (cell.status === 'ok') return cell.isBest ? 'best' : 'value';
  return cell.status === 'failed' ? 'failed' : 'muted';
}

function text(x: number, y: number, className: string, content: string): string {
  const escaped = content.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
  return `<text x="${x}" y="${y}" class="${className}">${escaped}</text>`;
}
