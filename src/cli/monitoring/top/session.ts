import { createInterface, emitKeypressEvents, type Key } from 'node:readline';
import { PassThrough } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf, plural } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { describeSplitRisk, type FeedObject, type ServiceSummary } from '../../../contract/index.ts';
import type { Service } from '../../../model/index.ts';
import { COMMAND, commandLine } from '../../../model/index.ts';
import { spawn, waitForExit } from '../../../os/index.ts';
import { nameOf } from '../../shared/inventory.ts';
import { writeOutput } from '../../shared/output.ts';
import { monitoringCliError } from '../errors.ts';
import { type ClusterState, followCluster, readUsage } from './cluster.ts';
import { followLog } from './logs.ts';
import { header, keyHelp, type Line, logLines, tableLines, type View, wrap } from './screen.ts';
import { createTable, orders, type Row, rowsOf, type TableView } from './table.ts';
import { Terminal } from './terminal.ts';

/** Changes of the cluster are drawn at most this often. Keys are handled immediately. */
const FRAME_MS = 200;
/** How long Esc waits for the rest of a key's sequence. With the default of 500 ms, it would swallow the next key. */
const ESCAPE_MS = 50;
const USAGE_POLL_MS = 4_000;
/** The number of services whose tasks get usage values in one table, starting with those on the screen. */
const MAX_USAGE_SERVICES = 50;
/** The number of lines above and below the body. */
const MARGIN_LINES = 4;

/** The text that the user is typing: a replica count if there is a service, and otherwise a filter. */
interface Prompt {
  readonly service?: ServiceSummary;
  text: string;
}

/** One run of `ruche top`. It owns the terminal, and it ends the process when the user quits. */
export class TopSession {
  readonly #daemon: DaemonAddress;
  readonly #execCommand: readonly string[];
  readonly #state: ClusterState = { objects: new Map(), usage: new Map() };
  readonly #terminal = new Terminal(() => this.#draw());
  /** The views that the user has drilled through, starting with the tab. */
  #views: [TableView, ...View[]] = [createTable('service')];
  /** Stops the requests of the current view. It is unset until the first snapshot has arrived. */
  #requests: AbortController | undefined;
  #rows: readonly Row[] = [];
  #prompt: Prompt | undefined;
  #message: Line | undefined;
  #usageProblem: string | undefined;
  #frame: NodeJS.Timeout | undefined;
  #isInShell = false;

  /** @param execCommand The command line of `ruche exec` for the same daemon, without a task. */
  constructor(daemon: DaemonAddress, execCommand: readonly string[]) {
    this.#daemon = daemon;
    this.#execCommand = execCommand;
  }

  /** Rejects, before it changes the terminal, if the cluster cannot be read. */
  run(): Promise<void> {
    process.on('SIGTERM', () => process.exit(143));
    process.on('SIGINT', () => this.#isInShell || process.exit(130));
    return followCluster(this.#daemon, this.#state, () => {
      if (this.#requests !== undefined) return this.#drawSoon();
      // Node.js accepts the timeout only as part of an interface.
      emitKeypressEvents(process.stdin, createInterface({ input: new PassThrough(), escapeCodeTimeout: ESCAPE_MS }));
      process.stdin.on('keypress', (_, key: Key) => this.#onKey(key));
      this.#showView();
    });
  }

  get #view(): View {
    return this.#views.at(-1) ?? this.#views[0];
  }

  get #bodyHeight(): number {
    return Math.max(2, this.#terminal.size.height - MARGIN_LINES);
  }

  #showView(): void {
    this.#requests?.abort();
    this.#requests = new AbortController();
    const view = this.#view;
    this.#draw();
    if (view.kind === 'log') void followLog(this.#daemon, view, () => this.#drawSoon(), this.#requests.signal);
    else void this.#pollUsage(view, this.#requests.signal);
  }

  async #pollUsage(view: TableView, signal: AbortSignal): Promise<void> {
    const node = view.parent?.Kind === 'node' ? view.parent : undefined;
    while (!signal.aborted) {
      const rows = view.kind === 'node' ? [] : [...this.#rows.slice(view.top), ...this.#rows];
      const services = new Set(rows.map(({ object }) => (object.Kind === 'task' ? object.ServiceID : object.ID)));
      try {
        this.#state.usage = await readUsage(
          this.#daemon,
          view.kind === 'task' ? node : 'cluster',
          [...services].slice(0, MAX_USAGE_SERVICES),
          signal,
        );
        this.#usageProblem = undefined;
      } catch (error) {
        if (!signal.aborted) this.#usageProblem = `The usage is out of date: ${messageOf(error)}`;
      }
      this.#drawSoon();
      await sleep(USAGE_POLL_MS);
    }
  }

  #drawSoon(): void {
    if (this.#frame !== undefined) return;
    this.#frame = setTimeout(() => {
      this.#frame = undefined;
      this.#draw();
    }, FRAME_MS);
  }

  /** `reusesRows` skips the sorting of a large table when only the selection has moved. */
  #draw(reusesRows = false): void {
    if (this.#isInShell || this.#requests === undefined) return;
    const [view, state, { width }] = [this.#view, this.#state, this.#terminal.size];
    const status = this.#status();
    const wrapped = wrap(status.text, width).slice(0, Math.min(3, this.#bodyHeight - 1));
    const length = this.#bodyHeight - wrapped.length + 1;
    if (!reusesRows) this.#rows = view.kind === 'log' ? [] : rowsOf(state, view, Date.now());
    const body = view.kind === 'log' ? logLines(state, view, width, length) : tableLines(view, this.#rows, length);
    this.#terminal.draw([
      ...header(state, this.#views[0].kind, view),
      ...Array.from({ length }, (_, at) => body[at] ?? { text: '' }),
      ...wrapped.map((text) => ({ ...status, text })),
      this.#prompt === undefined ? keyHelp(view) : { text: ' Enter apply  Esc cancel', style: 'inverse' },
    ]);
  }

  #status(): Line {
    const [{ outage, leader }, view] = [this.#state, this.#view];
    if (this.#prompt !== undefined) {
      const { service, text } = this.#prompt;
      return {
        text: `${service ? `Scale ${service.Name} from ${service.DesiredTasks} to` : 'Filter'}: ${text}_`,
        style: 'bold',
      };
    }
    if (outage !== undefined) return { text: `The data is out of date. Reconnecting: ${outage}`, style: 'red' };
    if (leader === undefined)
      return { text: 'This manager has no leader, so the data may be out of date.', style: 'red' };
    return this.#message ?? { text: (view.kind === 'log' ? view.problem : this.#usageProblem) ?? '', style: 'yellow' };
  }

  #onKey({ name = '', sequence = '', ctrl }: Key): void {
    if (this.#isInShell) return;
    // Node.js reports two presses of Esc as one key if they arrive together.
    if (sequence === '\x1b\x1b') this.#onKey({ name });
    if (ctrl && name === 'c') process.exit(0);
    this.#message = undefined;
    const key = /^\P{Cc}$/u.test(sequence) ? sequence : name.length > 1 ? name : '';
    const page = this.#bodyHeight - 1;
    const far = Number.MAX_SAFE_INTEGER;
    const distance = {
      up: -1,
      k: -1,
      down: 1,
      j: 1,
      pageup: -page,
      pagedown: page,
      home: -far,
      g: -far,
      end: far,
      G: far,
    }[key];
    const isMove = this.#prompt === undefined && distance !== undefined;
    if (isMove) this.#move(distance);
    else if (this.#prompt === undefined) this.#runCommand(key);
    else this.#edit(this.#prompt, key);
    this.#draw(isMove);
  }

  #move(distance: number): void {
    const view = this.#view;
    if (view.kind === 'log') {
      const offset = (view.paused?.offset ?? 0) - distance;
      view.paused = offset > 0 ? { lines: (view.paused ?? view).lines, offset } : undefined;
    } else Object.assign(view, { cursor: view.cursor + distance, selectedId: undefined });
  }

  #edit(prompt: Prompt, key: string): void {
    if (key === 'escape') prompt.text = '';
    else if (key === 'backspace') prompt.text = prompt.text.replace(/.$/u, '');
    else if ([...key].length === 1) prompt.text += key;
    if (key === 'escape' || key === 'return') this.#prompt = undefined;
    if (prompt.service === undefined) this.#view.filter = prompt.text;
    else if (key === 'return') void this.#report(this.#scale(prompt.service, prompt.text));
  }

  #runCommand(key: string): void {
    const view = this.#view;
    const tab = ({ '1': 'service', '2': 'node', '3': 'task' } as const)[key];
    if (key === 'q') process.exit(0);
    else if (key === '/') this.#prompt = { text: view.filter };
    else if (key === 'escape' && view.filter !== '') view.filter = '';
    else if (tab !== undefined) {
      this.#views = [createTable(tab)];
      this.#showView();
    } else if ((key === 'escape' || key === 'left') && this.#views.length > 1) {
      this.#views.pop();
      this.#showView();
    } else if (view.kind !== 'log') this.#runTableCommand(view, key);
  }

  #runTableCommand(view: TableView, key: string): void {
    if (key === 'h') view.showsHistory = !view.showsHistory;
    if (key === 'o')
      Object.assign(view, {
        order: orders[orders.indexOf(view.order) + 1] ?? 'name',
        cursor: 0,
        selectedId: undefined,
      });
    const object = this.#rows[view.cursor]?.object;
    if (object === undefined) return;
    if (key === 'return' || key === 'right' || (key === 'l' && object.Kind !== 'node')) {
      const isLog = key === 'l' || object.Kind === 'task';
      this.#views.push(isLog ? { kind: 'log', parent: object, filter: '', lines: [] } : createTable('task', object));
      this.#showView();
    } else if (key === 's' && object.Kind !== 'node') void this.#report(this.#openShell(object));
    else if (key === 'c' && object.Kind === 'service') {
      if (object.Mode === 'replicated') this.#prompt = { service: object, text: '' };
      else
        this.#message = {
          text: `${object.Name} is not a replicated service, so it cannot be scaled here.`,
          style: 'red',
        };
    }
  }

  /** Shows the result or the error of an action in the status line. */
  async #report(action: Promise<string>): Promise<void> {
    this.#message = await action.then(
      (text): Line => ({ text }),
      (error: unknown): Line => ({ text: `Error: ${messageOf(error)}`, style: 'red' }),
    );
    this.#draw();
  }

  async #scale(service: ServiceSummary, count: string): Promise<string> {
    const { ID, Name } = service;
    if (!/^\d{1,9}$/.test(count)) throw monitoringCliError('replica-count-invalid', { count });
    if (describeSplitRisk(service, Number(count)) !== undefined)
      return `Not scaled, because that can split its data. To confirm, run: ${commandLine(COMMAND.scale, `${Name}=${count}`)}`;
    const { Spec, Version } = await fetchApi<Service>(this.#daemon, `/services/${ID}`);
    const body = { ...Spec, Mode: { Replicated: { Replicas: Number(count) } } };
    await fetchApi(this.#daemon, `/services/${ID}/update?version=${Version.Index}`, { body });
    return `Scaled ${Name} to ${plural(Number(count), 'replica')}.`;
  }

  /** Hands the terminal to `ruche exec`. Only its own errors use the standard error, because the shell has a terminal. */
  async #openShell({ ID }: FeedObject): Promise<string> {
    const [program = '', ...args] = this.#execCommand;
    const name = nameOf(this.#state, ID);
    this.#isInShell = true;
    this.#terminal.leave();
    writeOutput(`Opening a shell in ${name}. Exit it to return.\n`);
    const child = spawn(program, [...args, ID], { stdio: ['inherit', 'inherit', 'pipe'] });
    const stop = () => void child.kill();
    process.on('exit', stop);
    try {
      const { stderr: errors, code: status } = await waitForExit(child);
      if (errors !== '') throw monitoringCliError('shell-failed', { reason: errors.replace(/^ruche: /, '').trim() });
      return `The shell in ${name} exited with status ${status}.${status === 126 || status === 127 ? ' The image may have no "sh".' : ''}`;
    } finally {
      process.off('exit', stop);
      this.#isInShell = false;
    }
  }
}
