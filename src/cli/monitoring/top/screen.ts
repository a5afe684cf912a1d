import { plural } from '../../../base/index.ts';
import { nameOf } from '../../shared/inventory.ts';
import { alignColumns, type Style } from '../../shared/output.ts';
import type { ClusterState } from './cluster.ts';
import type { LogView } from './logs.ts';
import { headings, matches, type Row, type TableView } from './table.ts';

export type View = TableView | LogView;

export interface Line {
  readonly text: string;
  readonly style?: Style | undefined;
}

const keys = {
  service: 'Enter tasks  l logs  s shell  c scale  / filter  o order  q quit',
  node: 'Enter tasks  / filter  o order  q quit',
  task: 'l logs  s shell  h history  / filter  o order  Esc back  q quit',
  log: 'Up/Down scroll  End follow  / filter  Esc back  q quit',
};

export const keyHelp = ({ kind }: View): Line => ({ text: ` ${keys[kind]}`, style: 'inverse' });

/** Returns the two lines at the top, which have the tabs, the totals and the title of the view. */
export function header(state: ClusterState, tab: TableView['kind'], view: View): Line[] {
  let [nodes, ready, tasks] = [0, 0, 0];
  for (const object of state.objects.values()) {
    if (object.Kind === 'service') tasks += object.RunningTasks;
    if (object.Kind === 'node') nodes++;
    if (object.Kind === 'node' && object.State === 'ready') ready++;
  }
  const tabs = Object.keys(headings).map((kind, at) =>
    kind === tab ? `[${at + 1} ${kind}s]` : ` ${at + 1} ${kind}s `,
  );
  const title = [
    view.parent === undefined
      ? `All ${view.kind}s`
      : `${view.kind === 'log' ? 'Log' : 'Tasks'} of ${nameOf(state, view.parent.ID)}`,
    view.kind === 'log' ? view.paused && 'paused' : `by ${view.order}`,
    view.kind === 'task' && view.showsHistory && 'with history',
    view.filter && `matching "${view.filter}"`,
  ];
  return [
    {
      text: ` Ruche  ${tabs.join('')}  ${nodes > 0 ? `${ready}/${nodes} nodes ready, ` : ''}${plural(tasks, 'task')} running`,
      style: 'inverse',
    },
    { text: `  ${title.filter(Boolean).join(', ')}`, style: 'dim' },
  ];
}

/** Returns at most `height` lines of a table. It scrolls the view to its selection, or selects a neighbor if that is gone. */
export function tableLines(view: TableView, rows: readonly Row[], height: number): Line[] {
  const found = rows.findIndex(({ object }) => object.ID === view.selectedId);
  const capacity = Math.max(1, height - 1);
  view.cursor = clamp(found < 0 ? view.cursor : found, 0, rows.length - 1);
  view.selectedId = rows[view.cursor]?.object.ID;
  view.top = clamp(clamp(view.top, view.cursor - capacity + 1, view.cursor), 0, rows.length - capacity);
  if (rows.length === 0) return [{ text: `  There are no ${view.filter && 'matching '}${view.kind}s.` }];
  const visible = rows.slice(view.top, view.top + capacity);
  const [heading, ...texts] = alignColumns([headings[view.kind], ...visible.map(({ cells }) => cells)]);
  return [
    { text: `  ${heading}`, style: 'bold' },
    ...visible.map(
      ({ object, style }, at): Line =>
        object.ID === view.selectedId
          ? { text: `> ${texts[at]}`, style: 'inverse' }
          : { text: `  ${texts[at]}`, style },
    ),
  ];
}

/** Returns at most `height` lines of a log, wrapped at `width`. It limits the scroll offset of the view to the log. */
export function logLines(state: ClusterState, view: LogView, width: number, height: number): Line[] {
  const { paused, filter } = view;
  // The rows are collected newest first, so that the lines above the screen cost nothing.
  const rows: string[] = [];
  for (const { time, taskId, text } of (paused ?? view).lines.toReversed()) {
    if (rows.length >= height + (paused?.offset ?? 0)) break;
    const line = `${new Date(time).toTimeString().slice(0, 8)} ${nameOf(state, taskId)} | ${text}`;
    if (matches(line, filter)) rows.push(...wrap(line, width).reverse());
  }
  if (rows.length === 0) return [{ text: `  There are no ${filter && 'matching '}lines yet.` }];
  if (paused !== undefined) paused.offset = clamp(paused.offset, 0, rows.length - height);
  return rows
    .reverse()
    .slice(0, rows.length - (paused?.offset ?? 0))
    .slice(-height)
    .map((text) => ({ text }));
}

/** East Asian scripts, full-width forms and emoji. A narrow character in these ranges only makes its row end early. */
const WIDE =
  /[\u1100-\u115f\u2e80-\ud7a3\uf900-\ufaff\ufe10-\ufe19\ufe30-\uff60\uffe0-\uffe6\u{16fe0}-\u{3ffff}\p{Emoji_Presentation}]/u;

/** Splits printable text into one or more rows of at most `width` columns. A wide character takes two columns. */
export function wrap(text: string, width: number): string[] {
  const rows: string[] = [];
  let [start, end, used] = [0, 0, 0];
  for (const character of text) {
    const columns = character > '~' && WIDE.test(character) ? 2 : 1;
    if (used + columns > width) {
      rows.push(text.slice(start, end));
      start = end;
      used = 0;
    }
    used += columns;
    end += character.length;
  }
  return [...rows, text.slice(start)];
}

/** The minimum takes precedence. */
function clamp(value: number, min: number, max: number): number {
  return Math.max(min, Math.min(max, value));
}
