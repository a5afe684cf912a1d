import { median } from '../runner/statistics.ts';
import {
  type Cell,
  formatCell,
  formatDates,
  formatValue,
  formatVersions,
  type Results,
  summarizeResults,
  systemIds,
  systemNames,
} from './results.ts';
import type { Row } from './rows.ts';

/** Renders the results as a Markdown table, followed by the conditions of the run and numbered notes. */
export function renderTable(results: Results): string {
  const { systems, rows } = summarizeResults(results);
  const notes: string[] = [];
  const reference = (note: string | undefined) => {
    if (note === undefined) return '';
    if (!notes.includes(note)) notes.push(note);
    return ` <sup>${notes.indexOf(note) + 1}</sup>`;
  };
  const renderCell = (cell: Cell, unit: Row['unit']) => {
    const text = formatCell(cell, unit);
    if (cell.status !== 'ok') return text + reference(`${systemNames[cell.system]}: ${formatReason(cell.reason)}`);
    const range = [Math.min(...cell.samples), Math.max(...cell.samples)].map((value) => formatValue(value, unit));
    const suffix = cell.samples.length > 1 ? ` (${range.join(' to ')})` : '';
    return (cell.isBest ? `**${text}**` : text) + suffix;
  };
  const line = (cells: readonly string[]) => `| ${cells.join(' | ')} |`;
  const table = [
    line(['Workload', ...systems.map((id) => systemNames[id])]),
    `|---|${'--:|'.repeat(systems.length)}`,
    ...rows.map(({ title, note, cells, unit }) =>
      line([title + reference(note), ...cells.map((cell) => renderCell(cell, unit))]),
    ),
  ];
  const footnotes = notes.map((note, index) => `${index + 1}. ${note}`);
  return [table, describeRun(results), footnotes]
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.join('\n'))
    .join('\n\n');
}

function describeRun(results: Results): string[] {
  const { machine, missing } = results;
  const { rows } = summarizeResults(results);
  const counts = rows.flatMap(({ cells }) =>
    cells.flatMap((cell) => (cell.status === 'ok' ? cell.samples.length : [])),
  );
  const [fewest, most] = [Math.min(...counts), Math.max(...counts)];
  const rounds =
    most > 1 ? `the median of ${fewest === most ? most : `${fewest} to ${most}`} rounds` : 'from a single round';
  return [
    `Lower is better, and the best result in each row is bold. Each value is ${rounds}.`,
    ...describeSpread(results),
    `Measured on ${formatDates(results)} with ${machine.cpus} CPUs (${machine.cpuModel}), ${machine.memoryGib} GiB of memory and Linux ${machine.kernel}.`,
    formatVersions(results),
    ...systemIds.flatMap((id) => {
      const reason = missing[id];
      return reason === undefined ? [] : `${systemNames[id]} was left out: ${formatReason(reason)}`;
    }),
  ];
}

/** Summarizes how much the rounds differ. Returns no lines if every cell has a single round. */
function describeSpread(results: Results): string[] {
  const spreads = summarizeResults(results).rows.flatMap(({ title, cells }) =>
    cells.flatMap((cell) => {
      if (cell.status !== 'ok' || cell.samples.length < 2) return [];
      const percent = (100 * (Math.max(...cell.samples) - Math.min(...cell.samples))) / cell.value;
      return { percent, place: `${systemNames[cell.system]} in "${title}"` };
    }),
  );
  const [widest] = spreads.toSorted((a, b) => b.percent - a.percent);
  if (widest === undefined) return [];
  const typical = median(spreads.map(({ percent }) => percent));
  return [
    `The best and the worst round typically differ by ${Math.round(typical)}% of the value, and at most by ${Math.round(widest.percent)}% (${widest.place}).`,
  ];
}

/** Keeps the first line of an error, because the rest is usually a log excerpt. */
function formatReason(reason: string): string {
  return `${reason.split('\n')[0]?.replace(/\.$/, '').replaceAll('<', '&lt;')}.`;
}

/**
 * Replaces the text between the comments `<!-- compare:start -->` and `<!-- compare:end -->`.
 *
 * @throws {Error} If the page does not have both markers in that order.
 */
export function replaceSection(page: string, content: string): string {
  const [startMarker, endMarker] = ['<!-- compare:start -->', '<!-- compare:end -->'];
  const [start, end] = [page.indexOf(startMarker), page.indexOf(endMarker)];
  if (start < 0 || end < start) throw new Error(`the page must contain ${startMarker} and then ${endMarker}`);
  return `${page.slice(0, start)}${startMarker}\n\n${content}\n\n${page.slice(end)}`;
}
