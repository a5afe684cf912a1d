import type { Command } from 'commander';
import {
  describeCircumstances,
  describeIncomplete,
  describeLog,
  type HistoryEntry,
  type HistoryReport,
} from '../api/index.ts';
import { fetchApi } from '../client/index.ts';
import { errorCode } from '../os/index.ts';
import { parseTime } from './audit.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from './connection.ts';
import { cliError } from './errors.ts';
import { paint, printable } from './output.ts';

const filters = ['stack', 'node', 'kind', 'since', 'until', 'limit'] as const;
type HistoryFlags = ConnectionOptions &
  Partial<Record<(typeof filters)[number], string>> & { readonly logs: boolean; readonly json?: true };

const EXIT_INCOMPLETE = 2;
const colors = { warning: 'yellow', error: 'red' } as const;

/** Registers `ruche history`. */
export function registerHistory(program: Command): void {
  withConnection(program.command('history [service]'))
    .summary('Show past failures, deployments and node changes')
    .description(
      'Show the task failures, deployments, scaling and node changes of the last 30 days. Exits with 2 if entries may be missing',
    )
    .option('--since <time>', 'Show entries from this time on, such as 2h, 1d or 2030-01-31T08:00Z', parseTime)
    .option('--until <time>', 'Show entries up to this time', parseTime)
    .option('--stack <name>', 'Show only this stack')
    .option('--node <name>', 'Show only this node and the failures on it')
    .option(
      '--kind <kinds>',
      'Show only these kinds, separated by commas: failure, deployment, scaling, node, condition',
    )
    .option('-n, --limit <count>', 'Number of most recent entries to show', '100')
    .option('--no-logs', 'Leave out the log lines of failures')
    .option('--json', 'Print the history as JSON')
    .action(showHistory);
}

async function showHistory(service: string | undefined, flags: HistoryFlags): Promise<void> {
  // An unset shell variable must not select the whole cluster.
  if (service === '') throw cliError('history-name-empty');
  const query = new URLSearchParams(service === undefined ? {} : { service });
  for (const name of filters) if (flags[name] !== undefined) query.set(name, flags[name]);
  const path = `/ruche/v1/history?${query}`;
  const report = await fetchApi<HistoryReport>(await resolveDaemon(flags), path, { since: '0.3' });
  const Entries = flags.logs ? report.Entries : report.Entries.map(({ Logs: _logs, ...entry }) => entry);
  // A reader such as `head` can close the pipe early.
  process.stdout.on('error', (error) => {
    if (errorCode(error) !== 'EPIPE') throw error;
  });
  const text = flags.json ? JSON.stringify({ ...report, Entries }, undefined, 2) : formatTimeline(Entries);
  process.stdout.write(`${text}\n`);
  const note = (line: string) => process.stderr.write(`${printable(line)}\n`);
  if (report.Omitted > 0) note(`Older entries are not shown (${report.Omitted}). Raise --limit, or use --until.`);
  for (const period of report.Incomplete) note(`ruche: ${describeIncomplete(period, localTime)}`);
  // Every history starts somewhere. That is an error only if the user has asked for an earlier time.
  if (report.Incomplete.some(({ IsStart }) => !IsStart)) process.exitCode = EXIT_INCOMPLETE;
}

/** Formats a time in the local time zone, as `2030-01-31 08:00:00`. */
const localTime = (time: string) => new Date(time).toLocaleString('sv-SE');

/** Formats one line per entry. The details and the log of a failure follow on indented lines. */
export function formatTimeline(entries: readonly HistoryEntry[], formatTime = localTime): string {
  if (entries.length === 0) return 'No entries match.';
  const widthOf = (cell: (entry: HistoryEntry) => string) => Math.max(...entries.map((entry) => cell(entry).length));
  const [subjectWidth, actionWidth] = [widthOf(subjectOf), widthOf(actionOf)];
  const lines = entries.flatMap((entry) => {
    const { Time, Kind, Severity, Message, Logs = [] } = entry;
    const action = actionOf(entry).padEnd(actionWidth);
    const cells = [
      paint('dim', formatTime(Time)),
      paint('bold', subjectOf(entry).padEnd(subjectWidth)),
      Severity === 'info' ? action : paint(colors[Severity], action),
      printable(Message),
    ];
    const details = [
      ...(Kind === 'failure' ? [describeCircumstances(entry, formatTime)] : []),
      ...Logs.flatMap((log) => [describeLog(log, formatTime), ...(log.Lines ?? []).map((line) => `| ${line}`)]),
    ];
    return [cells.join('  '), ...details.map((line) => `    ${printable(line)}`)];
  });
  return lines.join('\n');
}

const subjectOf = ({ Service, Stack, Nodes }: HistoryEntry) => printable(Service ?? Stack ?? Nodes?.[0] ?? '');
const actionOf = ({ Action, Count }: HistoryEntry) => printable(Count > 1 ? `${Action} x${Count}` : Action);
