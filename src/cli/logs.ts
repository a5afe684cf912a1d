import { once } from 'node:events';
import { stripVTControlCharacters } from 'node:util';
import type { Command } from 'commander';
import type { FoundLine, LogMessage } from '../api/index.ts';
import { RucheError, sanitizeText } from '../base/index.ts';
import { clientError, formatAddress, linesOf, streamTransport } from '../client/index.ts';
import { errorCode } from '../os/index.ts';
import { parseTime } from './audit.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from './connection.ts';
import { cliError } from './errors.ts';
import { paint, printable } from './output.ts';

const queryOptions = ['since', 'until', 'grep', 'ignoreCase', 'previous', 'task', 'tail', 'follow'] as const;
type LogsFlags = ConnectionOptions &
  Partial<Record<(typeof queryOptions)[number], string | true>> & { readonly json?: true; readonly raw?: true };

const EXIT_INCOMPLETE = 2;
const SHORT_ID_CHARACTERS = 8;
/** The length of a time up to its milliseconds. */
const MILLISECONDS_END = 23;

/** Registers `ruche logs`. */
export function registerLogs(program: Command): void {
  withConnection(program.command('logs'))
    .summary('Search the logs of current and past tasks')
    .description(
      'Show the logs of services in order of time, including those of tasks and services that have been removed. ' +
        'Exits with 2 if a node does not respond',
    )
    .argument('<services...>', 'Names or IDs of services')
    .option('--since <time>', 'Show lines from this time on, such as 2h, 7d or 2030-01-31T08:00Z', parseTime)
    .option('--until <time>', 'Show lines before this time', parseTime)
    .option('-g, --grep <pattern>', 'Show only lines that match this regular expression')
    .option('-i, --ignore-case', 'Ignore the case of letters in --grep')
    .option('-p, --previous', "Show only each replica's most recent task that has ended")
    .option('--task <id>', 'Show only the task whose ID starts with this text')
    .option('-n, --tail <count>', 'Show only this many of the last matching lines')
    .option('-f, --follow', 'Keep showing new lines, including those of new tasks')
    .option('--raw', 'Print only the text of each line, with its control characters')
    .option('--json', 'Print each line as JSON')
    .action(showLogs);
}

async function showLogs(services: readonly string[], flags: LogsFlags): Promise<void> {
  if (flags.raw && flags.json) throw cliError('logs-options-invalid', { reason: 'use either --raw or --json' });
  if (flags.ignoreCase && !flags.grep) throw cliError('logs-options-invalid', { reason: '--ignore-case needs --grep' });
  const query = new URLSearchParams(services.map((service): [string, string] => ['service', service]));
  for (const name of queryOptions) if (flags[name] !== undefined) query.set(name, String(flags[name]));
  const chunks = await openSearch(flags, query);
  // A reader such as `head` can close the pipe early.
  process.stdout.on('error', (error) => {
    if (errorCode(error) !== 'EPIPE') throw error;
    process.exit();
  });
  const format = lineFormatter(flags);
  const missing: string[] = [];
  let lastTime: string | undefined;
  let hasEnded = false;
  const onNotice = (message: Exclude<LogMessage, FoundLine>) => {
    if (message.Type === 'resumed') note(`node ${message.Node} is responding again`);
    else if (message.Type === 'missing') {
      const origin = message.Node === undefined ? '' : ` from node ${message.Node}`;
      missing.push(`lines${origin} may be missing (${message.Error})`);
      process.exitCode = EXIT_INCOMPLETE;
    } else {
      hasEnded = true;
      if (lastTime === undefined && !flags.follow) note(flags.previous ? NO_PREVIOUS_LINES : 'no lines were found');
    }
    // Warnings come after the existing lines, which would scroll them out of sight.
    if (hasEnded) for (const text of missing.splice(0)) note(text);
  };
  let failure: unknown;
  try {
    for await (const records of linesOf(chunks)) {
      let output = '';
      for (const message of records.map((record) => JSON.parse(record) as LogMessage)) {
        if (message.Type === 'line') {
          output += `${format(message)}\n`;
          lastTime = message.Time;
        } else {
          await print(output);
          output = '';
          onNotice(message);
        }
      }
      await print(output);
    }
  } catch (error) {
    failure = error;
  }
  for (const text of missing) note(text);
  if (!hasEnded || flags.follow) throw cliError('logs-interrupted', { lastTime, cause: failure });
}

const NO_PREVIOUS_LINES = 'no lines were found in tasks that have ended';

async function openSearch(flags: ConnectionOptions, query: URLSearchParams): Promise<AsyncIterable<Uint8Array>> {
  const daemon = await resolveDaemon(flags);
  try {
    return (await streamTransport(daemon).open(`/ruche/v1/logs?${query}`, new AbortController().signal)).chunks;
  } catch (error) {
    const isUnknownPath = error instanceof RucheError && error.params.text === 'page not found';
    throw isUnknownPath ? clientError('daemon-too-old', { address: formatAddress(daemon), release: '0.3' }) : error;
  }
}

function lineFormatter({ json, raw }: LogsFlags): (line: FoundLine) => string {
  if (json) return ({ Type: _, ...line }) => JSON.stringify(line);
  if (raw) return ({ Text }) => Text;
  const [dimStart, dimEnd] = paint('dim', '\0').split('\0');
  return ({ Time, Task, TaskID, Node, Text }) => {
    const origin = `${Time.slice(0, MILLISECONDS_END)}Z ${Task}.${TaskID.slice(0, SHORT_ID_CHARACTERS)}@${Node} |`;
    return `${dimStart}${origin}${dimEnd} ${sanitizeText(stripVTControlCharacters(Text))}`;
  };
}

async function print(text: string): Promise<void> {
  if (text !== '' && !process.stdout.write(text)) await once(process.stdout, 'drain');
}

function note(text: string): void {
  process.stderr.write(`ruche: ${printable(text)}\n`);
}
