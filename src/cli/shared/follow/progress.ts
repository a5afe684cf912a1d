/** Shows the progress of a deployment: as a table that is redrawn in a terminal, and as lines that are appended in a log. */
import { commandOf, type DeploymentStatus, progressRow, type ProgressRow as Row } from '../../../contract/index.ts';
import { isInProgress } from '../../../model/index.ts';
import { paint, printable, type Style, terminalText } from '../output.ts';
import { type ReadLastLine, VisitorNotice } from './visitor-notice.ts';

type Entry = DeploymentStatus['Services'][number];

const FRAME_MS = 100;
const SPINNER = '⠋⠙⠹⠸⠼⠴⠦⠧⠇⠏';
/** A log gets a line after this much silence, because some CI systems end a job that prints nothing. */
const HEARTBEAT_MS = 30_000;
/** A log gets the line of a service that waits or starts once it has been the same for this long. */
const ROUTINE_MS = 4_000;
/** This long after the time of a normal start, the user learns how to end the wait. */
const STALL_MARGIN_MS = 10_000;
/** A check that fails for less time than this is part of a normal start, even without a start period. */
const NORMAL_START_MS = 30_000;
/** The length of the longest state. */
const STATE_WIDTH = 'interrupted'.length;

export interface Screen {
  readonly isTTY?: boolean;
  readonly columns?: number;
  readonly rows?: number;
  write(text: string): unknown;
}

export interface ProgressDisplay {
  update(status: DeploymentStatus): void;
  /** Prints a line that stays. */
  announce(line: string): void;
  /** Says what the command waits for after the last update. A terminal shows only the lines of the latest call. */
  showWait(lines: readonly string[]): void;
  /** Stops the timers, and leaves the last state on the screen. */
  close(): void;
}

/** Shows one phase: the deployment, or its rollback. */
interface Renderer {
  /** @param notice Tells the user what to do, if the deployment waits for a person. */
  show(rows: readonly Row[], notice: readonly string[]): void;
  announce(line: string): void;
  showWait(lines: readonly string[]): void;
  close(): void;
}

export function progressDisplay(
  stack: string,
  screen: Screen,
  env = process.env,
  readLastLine: ReadLastLine = async () => undefined,
): ProgressDisplay {
  const startedAt = performance.now();
  // Some CI systems provide a terminal, but they record every frame.
  const isLive = screen.isTTY === true && env.TERM !== 'dumb' && !env.CI;
  const open = () => (isLive ? new LiveTable(screen, startedAt) : new AppendedLines(screen, startedAt));
  let renderer: Renderer = open();
  let isRollback = false;
  const announce = (line: string) => renderer.announce(line);
  const stall = new DelayedNotice(announce);
  const advice = new DelayedNotice(announce);
  const visitors = new VisitorNotice(announce, readLastLine);
  const quiet = normalStartFilter();
  return {
    update(status) {
      const unready = unreadyServices(status);
      const { Revision, Services, Rollback, Advice } = status;
      const [firstDue] = unready.toSorted((a, b) => normalStartMs(a) - normalStartMs(b));
      const progress = unready.map(({ Name, Ready }) => `${Name} ${Ready}`).join();
      stall.update(stallNotice(stack, firstDue), normalStartMs(firstDue) + STALL_MARGIN_MS, progress);
      advice.update(Advice === undefined ? [] : [printable(Advice.Message)], normalStartMs(Advice));
      const hasRollback = Rollback.length > 0;
      const hasEnded = !isInProgress(Revision.State);
      if (!isRollback) {
        const isOver = hasEnded || Revision.Failure !== undefined;
        const rows = Services.map((entry) => rowOf(quiet(entry), { isRollback, isOver }));
        renderer.show(rows, isOver ? [] : canaryNotice(Services));
      }
      visitors.update(stack, status);
      if (hasRollback && !isRollback) {
        isRollback = true;
        renderer.close();
        renderer = open();
        const target = Revision.RollbackTo === undefined ? '' : ` to revision ${Revision.RollbackTo}`;
        const cause = Revision.Failure?.Service === undefined ? '' : `, because ${Revision.Failure.Service} failed`;
        const condition = status.ComparesData ? ' The release stays if it has changed its volumes.' : '';
        screen.write(terminalText(`\n${paint('yellow', printable(`Rolling back${target}${cause}.${condition}`))}\n`));
      }
      if (hasRollback)
        renderer.show(
          Rollback.map((entry) => rowOf(quiet(entry), { isRollback, isOver: hasEnded })),
          [],
        );
    },
    announce,
    showWait: (lines) => renderer.showWait(lines),
    close() {
      stall.close();
      advice.close();
      visitors.close();
      renderer.close();
    },
  };
}

function normalStartMs({ StartPeriodSeconds = 0 }: Pick<Entry, 'StartPeriodSeconds'> = {}): number {
  return Math.max(NORMAL_START_MS, StartPeriodSeconds * 1_000);
}

/** Returns a function that hides the output of a failing check, such as "connection refused", while a start is still normal. */
function normalStartFilter(): (entry: Entry) => Entry {
  const firstSeenAt = new Map<string, number>();
  return (entry) => {
    // `VisitorNotice` has the details.
    if (entry.HasErrors) return { ...entry, Message: 'responding with errors', Routine: true };
    if (!entry.AwaitsCheck) return entry;
    const task = entry.TaskID ?? entry.Name;
    const since = firstSeenAt.get(task) ?? performance.now();
    firstSeenAt.set(task, since);
    const isNormal = performance.now() - since < normalStartMs(entry);
    return isNormal ? { ...entry, Message: 'waiting for the task to become ready' } : entry;
  };
}

/** Prints a notice at most once, when it has applied for some time without any progress. */
class DelayedNotice {
  readonly #announce: (line: string) => void;
  #progress = '';
  #timer: NodeJS.Timeout | undefined;
  #wasPrinted = false;

  constructor(announce: (line: string) => void) {
    this.#announce = announce;
  }

  /** @param progress A change of this text starts the delay again. */
  update(lines: readonly string[], delayMs: number, progress = lines.join()): void {
    if (this.#wasPrinted || progress === this.#progress) return;
    this.#progress = progress;
    clearTimeout(this.#timer);
    if (lines.length > 0) this.#timer = setTimeout(() => this.#show(lines), delayMs).unref();
  }

  close(): void {
    clearTimeout(this.#timer);
  }

  #show(lines: readonly string[]): void {
    this.#wasPrinted = true;
    for (const line of lines) this.#announce(line);
  }
}

function unreadyServices({ Revision, Services, Suspended }: DeploymentStatus): Entry[] {
  const isDeploying = Revision.State === 'deploying' && Revision.Failure === undefined && !Suspended;
  return Services.filter(({ State, Ready, Desired }) => isDeploying && State === 'rolling' && Ready < Desired);
}

/** Names no cause, because the task may be crashing, or it may be initializing a database. */
function stallNotice(stack: string, first: Entry | undefined): string[] {
  if (first === undefined) return [];
  const service = printable(first.Name);
  return [
    `${service} is not ready yet. The deployment waits for it until its --timeout (10 minutes by default).`,
    `  To see its output:  ${commandOf({ Kind: 'read-logs', Service: service })}`,
    `  To stop waiting:    ${commandOf({ Kind: 'cancel-deployment', Stack: stack })}`,
  ];
}

function rowOf(...args: Parameters<typeof progressRow>): Row {
  const row = progressRow(...args);
  return { ...row, name: printable(row.name), message: printable(row.message) };
}

function canaryNotice(entries: readonly Entry[]): string[] {
  const names = entries.filter(({ AwaitsPromotion }) => AwaitsPromotion).map(({ Name }) => printable(Name));
  return names.flatMap((name) => [
    `The canary of ${name} is running, and the deployment waits for its promotion.`,
    `  To continue:   ${commandOf({ Kind: 'promote-canary', Service: name })}`,
    `  To roll back:  ${commandOf({ Kind: 'cancel-canary', Service: name })}`,
  ]);
}

function formatColumns(rows: readonly Row[]): (row: Row) => string {
  const nameWidth = Math.max(...rows.map(({ name }) => name.length));
  const countWidth = Math.max('0/0'.length, ...rows.map(({ count }) => count.length));
  return ({ name, state, count, message }) =>
    [name.padEnd(nameWidth), state.padEnd(STATE_WIDTH), count.padEnd(countWidth), message].join('  ').trimEnd();
}

function formatElapsed(startedAt: number): string {
  const seconds = Math.floor((performance.now() - startedAt) / 1_000);
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
}

/** Identifies a line of a log. One that differs only in its numbers, such as those of ready tasks or of bytes, is a repeat. */
function eventOf({ name, state, message }: Row): string {
  return [name, state, message.replaceAll(/\b\d[\d.]*( ?[kKMG]?i?B)?/g, '')].join(' ');
}

/** Reports whether a row shows a state that every release passes through, and that matters only if it lasts. */
function isPassing({ kind, state, message, isRoutine }: Row): boolean {
  return isRoutine || state === 'waiting' || (kind === 'active' && message === '');
}

class AppendedLines implements Renderer {
  readonly #screen: Screen;
  readonly #startedAt: number;
  readonly #heartbeat = setInterval(() => this.#repeatActive(), HEARTBEAT_MS).unref();
  /** The `eventOf` each line that was printed. */
  readonly #printed = new Set<string>();
  /** The current routine message of each service, with the timer that prints it. */
  readonly #deferred = new Map<string, { readonly event: string; readonly timer: NodeJS.Timeout }>();
  #rows: readonly Row[] = [];
  #notice = '';

  constructor(screen: Screen, startedAt: number) {
    this.#screen = screen;
    this.#startedAt = startedAt;
  }

  show(rows: readonly Row[], notice: readonly string[]): void {
    this.#rows = rows;
    for (const row of rows) {
      this.#defer(row);
      if (!isPassing(row) && row.state !== 'unchanged') this.#printOnce(row);
    }
    const text = notice.join('\n');
    if (text !== '' && text !== this.#notice) this.#screen.write(terminalText(`\n${text}\n\n`));
    this.#notice = text;
  }

  announce(line: string): void {
    this.#screen.write(terminalText(`[${formatElapsed(this.#startedAt)}] ${line}\n`));
    this.#heartbeat.refresh();
  }

  showWait(lines: readonly string[]): void {
    for (const line of lines) this.announce(line);
  }

  close(): void {
    clearInterval(this.#heartbeat);
    for (const { timer } of this.#deferred.values()) clearTimeout(timer);
  }

  #printOnce(row: Row): void {
    const event = eventOf(row);
    if (!this.#printed.has(event)) this.announce(formatColumns(this.#rows)(row));
    this.#printed.add(event);
  }

  #defer(row: Row): void {
    const event = eventOf(row);
    const previous = this.#deferred.get(row.name);
    if (previous?.event === event) return;
    clearTimeout(previous?.timer);
    this.#deferred.delete(row.name);
    if (!isPassing(row)) return;
    const printLatest = () => this.#printOnce(this.#rows.find(({ name }) => name === row.name) ?? row);
    this.#deferred.set(row.name, { event, timer: setTimeout(printLatest, ROUTINE_MS).unref() });
  }

  #repeatActive(): void {
    const active = this.#rows.filter(({ kind }) => kind === 'active');
    for (const line of active.map(formatColumns(this.#rows))) this.announce(line);
    if (active.length === 0) this.announce('The deployment is still in progress.');
  }
}

class LiveTable implements Renderer {
  readonly #screen: Screen;
  readonly #startedAt: number;
  readonly #timer = setInterval(() => this.#draw(), FRAME_MS).unref();
  #rows: readonly Row[] = [];
  #notice: readonly string[] = [];
  /** The number of lines above the cursor that the next frame replaces. */
  #height = 0;

  constructor(screen: Screen, startedAt: number) {
    this.#screen = screen;
    this.#startedAt = startedAt;
  }

  show(rows: readonly Row[], notice: readonly string[]): void {
    this.#rows = rows;
    this.#notice = notice;
    this.#draw();
  }

  announce(line: string): void {
    this.#replace([]);
    this.#screen.write(terminalText(`${line}\n`));
    this.#draw();
  }

  showWait(lines: readonly string[]): void {
    this.show(this.#rows, lines);
  }

  close(): void {
    clearInterval(this.#timer);
    const hasSucceeded = this.#rows.every(({ kind, message }) => kind === 'done' && message === '');
    this.#replace(hasSucceeded ? [] : [...this.#formatRows(this.#rows, '-'), ...this.#formatNotice()]);
    // The lines of a frame do not wrap, but this one must.
    if (hasSucceeded) for (const line of summarize(this.#rows)) this.#screen.write(terminalText(`${line}\n`));
    this.#height = 0;
  }

  #draw(): void {
    if (this.#rows.length === 0) return;
    const frame = Math.floor((performance.now() - this.#startedAt) / FRAME_MS);
    const notice = this.#formatNotice();
    // The cursor cannot return to a line that has left the screen. It takes one line itself, and the footer another.
    const height = (this.#screen.rows || 24) - 2;
    const rows = mostRelevant(this.#rows, Math.max(0, height - notice.length));
    const omitted = rows.length < this.#rows.length ? `${this.#rows.length - rows.length} more services. ` : '';
    const footer = paint('dim', this.#clip(`${formatElapsed(this.#startedAt)}  ${omitted}Ctrl-C detaches.`));
    const lines = [...this.#formatRows(rows, SPINNER.charAt(frame % SPINNER.length)), ...notice];
    this.#replace([...lines.slice(0, Math.max(0, height)), footer]);
  }

  #formatRows(rows: readonly Row[], spinner: string): string[] {
    const marks = { idle: '·', active: spinner, done: '✓', failed: '✗' };
    const styles: Record<Row['kind'], Style> = { idle: 'dim', active: 'yellow', done: 'green', failed: 'red' };
    const format = formatColumns(this.#rows);
    return rows.map((row) => {
      const text = this.#clip(`  ${format(row)}`).slice(1);
      const style = row.state === 'unchanged' ? 'dim' : styles[row.kind];
      const mark = marks[row.kind];
      return style === 'dim' || style === 'red' ? paint(style, mark + text) : paint(style, mark) + text;
    });
  }

  #formatNotice(): string[] {
    if (this.#notice.length === 0) return [];
    return ['', ...this.#notice.map((line) => paint('bold', paint('yellow', this.#clip(line)))), ''];
  }

  #clip(text: string): string {
    const width = (this.#screen.columns || 80) - 1;
    return text.length > width ? `${text.slice(0, width - 1)}…` : text;
  }

  /** Wrapping is off during the write, so that wide characters cannot add lines. The cursor stays visible after a kill. */
  #replace(lines: readonly string[]): void {
    const up = this.#height === 0 ? '' : `\x1b[${this.#height}A`;
    this.#screen.write(
      `\r${up}\x1b[?7l${lines.map((line) => `\x1b[2K${terminalText(line)}\n`).join('')}\x1b[?7h\x1b[J`,
    );
    this.#height = lines.length;
  }
}

/** Returns a line such as `✓ completed: shop_migrate; ready: shop_web, shop_worker`, unless all services are unchanged. */
function summarize(rows: readonly Row[]): string[] {
  const changed = rows.filter(({ state }) => state !== 'unchanged');
  const parts = Array.from(
    Map.groupBy(changed, ({ state }) => state),
    ([state, group]) => `${state}: ${group.map(({ name }) => name).join(', ')}`,
  );
  return parts.length === 0 ? [] : [`${paint('green', '✓')} ${parts.join('; ')}`];
}

/** Keeps the order of the rows, and leaves out first those that need no attention. */
function mostRelevant(rows: readonly Row[], limit: number): readonly Row[] {
  const ranks = { failed: 0, active: 1, idle: 2, done: 3 };
  const chosen = new Set(rows.toSorted((a, b) => ranks[a.kind] - ranks[b.kind]).slice(0, limit));
  return rows.filter((row) => chosen.has(row));
}
