import { setTimeout as sleep } from 'node:timers/promises';
import { stripVTControlCharacters } from 'node:util';
import { type Command, InvalidArgumentError } from 'commander';
import { RucheError, sanitizeText } from '../../../base/index.ts';
import { type DaemonAddress, linesOf, streamTransport } from '../../../client/index.ts';
import { type FoundLine, type LogMessage, type QueryOf, v1 } from '../../../contract/index.ts';
import { fixedTimestamp, parseTimestamp } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../../shared/connection.ts';
import { PROBLEM_STATUS } from '../../shared/exit-status.ts';
import { pickServices, readInventory } from '../../shared/inventory.ts';
import { parseTime } from '../../shared/options.ts';
import { paint, printableJson, printNote, writeLog } from '../../shared/output.ts';
import { POLL_MS, retryDuringOutage } from '../../shared/polling.ts';
import { requireStack, type StackFlag, StackOption } from '../../shared/project/project.ts';
import { composeOption } from '../../shared/spellings.ts';
import { everydayCliError } from '../errors.ts';
import { LogCursor } from './cursor.ts';

type LogsFlags = ConnectionOptions &
  StackFlag &
  Omit<QueryOf<'GET /logs'>, 'service' | 'tail'> & {
    readonly tail?: number | 'all';
    readonly json?: true;
    readonly raw?: true;
    readonly color: boolean;
  };

/** The command gives up after this many responses in a row that break before they deliver anything new. */
const MAX_FRUITLESS_RESPONSES = 5;
const SHORT_ID_CHARACTERS = 8;
/** The length of a time up to its milliseconds. */
const MILLISECONDS_END = 23;

/** Registers `ruche logs`. */
export function registerLogs(program: Command): void {
  withConnection(program.command('logs'))
    .summary('Search the logs of current and past tasks')
    .description(
      'Show the logs of services in order of time, including those of tasks and services that have been removed. ' +
        'Exits with 2 if lines may be missing',
    )
    .argument('[services...]', 'Names or IDs of services (default: all current services of the stack)')
    .addOption(new StackOption())
    .option('--access', "Show the requests to the services' HTTP routes instead of the output of their tasks")
    .option('--since <time>', 'Show lines from this time on, such as 2h, 7d or 2030-01-31T08:00Z', parseExactTime)
    .option('--until <time>', 'Show lines before this time', parseExactTime)
    .option('-g, --grep <pattern>', 'Show only lines that match this regular expression')
    .option('-i, --ignore-case', 'Ignore the case of letters in --grep')
    .option('-p, --previous', "Show only each replica's most recent task that has ended")
    .option('--task <id>', 'Show only the task whose ID starts with this text')
    .option('-n, --tail <count>', 'Show only this many of the last matching lines, or "all"', parseTail)
    .option('-f, --follow', 'Keep showing new lines, including those of new tasks')
    .option('--raw', 'Print only the text of each line, with its control characters')
    .option('--no-color', 'Do not style the output')
    .option('--json', 'Print each line as JSON')
    .addOption(composeOption('-t, --timestamps').conflicts('raw'))
    .action(showLogs);
}

/** Like `parseTime`, but keeps nanoseconds, so that a time that the command has printed selects exactly that line. */
function parseExactTime(text: string): string {
  const exact = parseTimestamp(text) === undefined ? undefined : fixedTimestamp(text);
  return exact ?? parseTime(text);
}

function parseTail(text: string): number | 'all' {
  if (text === 'all') return text;
  if (!/^\d{1,9}$/.test(text)) throw new InvalidArgumentError('Use a whole number or "all".');
  return Number(text);
}

async function showLogs(names: readonly string[], flags: LogsFlags): Promise<void> {
  if (flags.raw && flags.json) throw everydayCliError('logs-options-invalid', { reason: 'use either --raw or --json' });
  if (flags.ignoreCase && !flags.grep)
    throw everydayCliError('logs-options-invalid', { reason: '--ignore-case needs --grep' });
  const { since, until, grep, ignoreCase, previous, task, follow, access } = flags;
  const tail = flags.tail === 'all' ? undefined : flags.tail;
  const daemon = await resolveDaemon(flags);
  const services = names.length > 0 ? names : await servicesOfStack(daemon, flags);
  const query = { service: services, since, until, grep, ignoreCase, previous, task, tail, follow, access };
  let chunks = await openSearch(daemon, query);
  process.stdout.on('error', () => process.exit());
  const cursor = new LogCursor(query);
  const printer = new LogPrinter(flags, cursor);
  for (let fruitlessResponses = 0; ;) {
    const { hasEnded, hasNewLines, failure } = await printer.printResponse(chunks);
    if (hasEnded && !flags.follow) return;
    const interrupted = (cause: unknown) => everydayCliError('logs-interrupted', { lastTime: printer.lastTime, cause });
    fruitlessResponses = hasEnded || hasNewLines ? 0 : fruitlessResponses + 1;
    if (fruitlessResponses >= MAX_FRUITLESS_RESPONSES) throw interrupted(failure);
    await sleep(POLL_MS);
    const remaining = cursor.resume();
    chunks = await retryDuringOutage('search', () => openSearch(daemon, remaining)).catch((error: unknown) => {
      throw error instanceof RucheError && error.code === 'watch-failed' ? interrupted(error.cause) : error;
    });
  }
}

async function servicesOfStack(daemon: DaemonAddress, flags: StackFlag): Promise<string[]> {
  const stack = await requireStack(flags.stack, 'a service');
  return pickServices(await readInventory(daemon, ['service']), [], stack).map(({ Name }) => Name);
}

/** Prints the responses of one search. */
class LogPrinter {
  /** The time of the last printed line. */
  lastTime: string | undefined;
  readonly #flags: LogsFlags;
  readonly #cursor: LogCursor;
  readonly #format: (line: FoundLine) => string;

  constructor(flags: LogsFlags, cursor: LogCursor) {
    this.#flags = flags;
    this.#cursor = cursor;
    this.#format = lineFormatter(flags);
  }

  /** Resolves when the response ends or breaks. `hasEnded` means that it had all existing lines. */
  async printResponse(chunks: AsyncIterable<Uint8Array>) {
    const result = { hasEnded: false, hasNewLines: false, failure: undefined as unknown };
    const warnings: string[] = [];
    try {
      for await (const records of linesOf(chunks)) {
        let output = '';
        for (const message of records.map((record) => JSON.parse(record) as LogMessage)) {
          if (!this.#cursor.accept(message)) continue;
          if (message.Type === 'line') {
            output += `${this.#format(message)}\n`;
            this.lastTime = message.Time;
            result.hasNewLines = true;
            continue;
          }
          await write(output);
          output = '';
          warnings.push(...this.#describe(message));
          if (message.Type === 'missing') process.exitCode = PROBLEM_STATUS;
          if (message.Type === 'end') result.hasEnded = true;
          // Warnings come after the existing lines, which would scroll them out of sight.
          if (result.hasEnded) for (const text of warnings.splice(0)) note(text);
        }
        await write(output);
      }
    } catch (error) {
      result.failure = error;
    }
    for (const text of warnings) note(text);
    return result;
  }

  #describe(message: Exclude<LogMessage, FoundLine>): string[] {
    if (message.Type === 'resumed') return [`node ${message.Node} is responding again`];
    if (message.Type === 'missing') {
      const origin = message.Node === undefined ? '' : ` from node ${message.Node}`;
      return [`lines${origin} may be missing (${message.Error})`];
    }
    if (this.lastTime !== undefined || this.#flags.follow) return [];
    return [this.#flags.previous ? 'no lines were found in tasks that have ended' : 'no lines were found'];
  }
}

async function openSearch(daemon: DaemonAddress, query: QueryOf<'GET /logs'>): Promise<AsyncIterable<Uint8Array>> {
  return (await streamTransport(daemon).open(v1('GET /logs', { query }).path, new AbortController().signal)).chunks;
}

function lineFormatter({ json, raw, color }: LogsFlags): (line: FoundLine) => string {
  if (json) return ({ Type: _, ...line }) => printableJson(JSON.stringify(line));
  if (raw) return ({ Text }) => Text;
  const [dimStart, dimEnd] = color ? paint('dim', '\0').split('\0') : ['', ''];
  return ({ Time, Task, TaskID, Node, Text }) => {
    const source = TaskID === '' ? Task : `${Task}.${TaskID.slice(0, SHORT_ID_CHARACTERS)}`;
    const origin = `${Time.slice(0, MILLISECONDS_END)}Z ${source}@${Node} |`;
    return `${dimStart}${origin}${dimEnd} ${sanitizeText(stripVTControlCharacters(Text))}`;
  };
}

async function write(text: string): Promise<void> {
  if (text !== '') await writeLog('stdout', text);
}

function note(text: string): void {
  printNote(`ruche: ${text}`);
}
