import type { Point } from './dimension.ts';

export interface Panel {
  readonly title: string;
  readonly points: readonly Point[];
}

const COLUMNS = 3;
const PANEL_WIDTH = 310;
/** The plot area within a panel. The legend is below it. */
const AREA = { left: 52, right: 286, top: 32, bottom: 172 };
const HEADER_HEIGHT = 34;
const LEGEND_LINE_HEIGHT = 14;
/** These colors remain distinct for color-blind readers. */
const COLORS = ['#0072b2', '#d55e00', '#009e73', '#cc79a7', '#e69f00', '#56b4e9', '#000', '#999'];

const escapeXml = (text: string): string => text.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
const formatNumber = (value: number): string => value.toLocaleString('en-US', { maximumSignificantDigits: 3 });
const pixel = (value: number): number => Math.round(value * 10) / 10;

function label(x: number, y: number, text: string, attributes = ''): string {
  return `<text x="${pixel(x)}" y="${pixel(y)}" ${attributes}>${escapeXml(text)}</text>`;
}

/** Returns a function that maps the values from `low` to `high` logarithmically to the pixels from `start` to `end`. */
function logScale(low: number, high: number, start: number, end: number): (value: number) => number {
  return (value) => pixel(start + (end - start) * (high === low ? 0.5 : Math.log(value / low) / Math.log(high / low)));
}

/** Returns grid lines at 1, 3, 10, 30 and so on. They enclose all costs and span a factor of at least ten. */
export function costTicks(costs: readonly number[]): number[] {
  const tick = (step: number): number => (step % 2 === 0 ? 1 : 3) * 10 ** Math.floor(step / 2);
  let first = 2 * Math.floor(Math.log10(Math.min(...costs)));
  if (tick(first + 1) <= Math.min(...costs)) first++;
  const ticks = [tick(first), tick(first + 1), tick(first + 2)];
  while (tick(first + ticks.length - 1) < Math.max(...costs)) ticks.push(tick(first + ticks.length));
  return ticks;
}

function drawPanel({ title, points }: Panel): string[] {
  const sizes = [...new Set(points.map(({ size }) => size))];
  const ticks = costTicks(points.map(({ cpuMs }) => cpuMs));
  const x = logScale(Math.min(...sizes), Math.max(...sizes), AREA.left + 10, AREA.right - 10);
  const y = logScale(Math.min(...ticks), Math.max(...ticks), AREA.bottom, AREA.top);
  const grid = ticks.flatMap((tick) => [
    `<path d="M${AREA.left} ${y(tick)}H${AREA.right}" stroke="#ddd"/>`,
    label(AREA.left - 6, y(tick) + 4, formatNumber(tick), 'text-anchor="end"'),
  ]);
  const sizeLabels = sizes
    // Leave out a label that would overlap the next one.
    .filter((size, index) => x(sizes[index + 1] ?? Number.MAX_VALUE) - x(size) > 28 || index === sizes.length - 1)
    .map((size) => label(x(size), AREA.bottom + 15, formatNumber(size), 'text-anchor="middle"'));
  const lines = [...Map.groupBy(points, ({ series }) => series)].flatMap(([series, line], index) => {
    const color = COLORS[index % COLORS.length];
    const legendY = AREA.bottom + 32 + index * LEGEND_LINE_HEIGHT;
    const corners = line.map(({ size, cpuMs }) => `${x(size)},${y(cpuMs)}`);
    return [
      `<polyline points="${corners.join(' ')}" fill="none" stroke="${color}" stroke-width="2"/>`,
      ...line.map(({ size, cpuMs }) => `<circle cx="${x(size)}" cy="${y(cpuMs)}" r="3" fill="${color}"/>`),
      `<path d="M${AREA.left} ${legendY - 4}h14" stroke="${color}" stroke-width="2"/>`,
      label(AREA.left + 20, legendY, series),
    ];
  });
  return [label(16, 18, title, 'font-size="12" font-weight="bold"'), ...grid, ...sizeLabels, ...lines];
}

/** A panel grows with its legend. */
function panelHeight({ points }: Panel): number {
  return AREA.bottom + 36 + new Set(points.map(({ series }) => series)).size * LEGEND_LINE_HEIGHT;
}

/** Draws the cost per unit against the size as an SVG image, with one panel per dimension and logarithmic axes. */
export function plot(panels: readonly Panel[]): string {
  const width = COLUMNS * PANEL_WIDTH;
  const body: string[] = [];
  let height = HEADER_HEIGHT;
  for (let first = 0; first < panels.length; first += COLUMNS) {
    const row = panels.slice(first, first + COLUMNS);
    for (const [column, panel] of row.entries())
      body.push(`<g transform="translate(${column * PANEL_WIDTH} ${height})">`, ...drawPanel(panel), '</g>');
    height += Math.max(...row.map(panelHeight));
  }
  const heading =
    'CPU time per unit in milliseconds, against size. A flat line means that the total cost grows linearly.';
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" font-family="sans-serif" font-size="11" fill="#222">`,
    `<title>${heading}</title>`,
    `<rect width="${width}" height="${height}" fill="#fff"/>`,
    label(16, 22, heading, 'font-size="13"'),
    ...body,
    '</svg>\n',
  ].join('\n');
}
