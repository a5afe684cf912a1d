import type { Command } from 'commander';
import { fetchApi } from '../../client/index.ts';
import {
  describeCircumstances,
  describeIncomplete,
  describeLog,
  type HistoryEntry,
  type QueryOf,
  v1,
} from '../../contract/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { PROBLEM_STATUS } from '../shared/exit-status.ts';
import { parseTime } from '../shared/options.ts';
import { formatUtcTime, paint, printable, printNote, printResult } from '../shared/output.ts';
import { monitoringCliError } from './errors.ts';

type HistoryFlags = ConnectionOptions & QueryOf<'GET /history'> & { readonly logs: boolean; readonly json?: true };

const colors = { warning: 'yellow', error: 'red' } as const;

/** Registers `ruche history`. */
export function registerHistory(program: Command): void {
  withConnection(program.command('history [service]'))
    .summary('Show past failures, deployments and node changes')
    .description(
      'Show the task failures, deployments, scaling and node changes of the last 30 days. Exits with 2 if entries may be missing',
    )
    .option('--since <time>', 'Show entries from this time on, such as 2h, 7d or 2030-01-31T08:00Z', parseTime)
    .option('--until <time>', 'Show entries up to this time', parseTime)
    .option('--stack <name>', 'Show only this stack')
    .option('--node <node>', 'Show only this node and the failures on it')
    .option(
      '--kind <kinds>',
      'Show only these kinds, separated by commas: failure, deployment, scaling, failover, node, condition, drill',
    )
    .option('-n, --limit <count>', 'Number of newest entries to show', '100')
    .option('--no-logs', 'Leave out the log lines of failures')
    .option('--json', 'Print the history as JSON')
    .action(showHistory);
}

async function showHistory(service: string | undefined, flags: HistoryFlags): Promise<void> {
  // An unset shell variable must not select the whole cluster.
  if (service === '') throw monitoringCliError('history-name-empty');
  const { stack, node, kind, since, until, limit } = flags;
  const query = { service, stack, node, kind, since, until, limit };
  const report = await fetchApi(await resolveDaemon(flags), v1('GET /history', { query }));
  const Entries = flags.logs ? report.Entries : report.Entries.map(({ Logs: _logs, ...entry }) => entry);
  printResult(flags, { ...report, Entries }, formatTimeline(Entries));
  if (report.Omitted > 0) printNote(`Older entries are not shown (${report.Omitted}). Raise --limit, or use --until.`);
  for (const period of report.Incomplete) printNote(`ruche: ${describeIncomplete(period, formatUtcTime)}`);
  // Every history starts somewhere. That is an error only if the user has asked for an earlier time.
  if (report.Incomplete.some(({ IsStart }) => !IsStart)) process.exitCode = PROBLEM_STATUS;
}

/** Formats one line per entry. The details and the log of a failure follow on indented lines. */
function formatTimeline(entries: readonly HistoryEntry[]): string {
  if (entries.length === 0) return 'No entries match.';
  const widthOf = (cell: (entry: HistoryEntry) => string) => Math.max(...entries.map((entry) => cell(entry).length));
  const [subjectWidth, actionWidth] = [widthOf(subjectOf), widthOf(actionOf)];
  const lines = entries.flatMap((entry) => {
    const { Time, Kind, Severity, Message, Logs = [] } = entry;
    const action = actionOf(entry).padEnd(actionWidth);
    const cells = [
      paint('dim', formatUtcTime(Time)),
      paint('bold', subjectOf(entry).padEnd(subjectWidth)),
      Severity === 'info' ? action : paint(colors[Severity], action),
      printable(Message),
    ];
    const details = [
      ...(Kind === 'failure' ? [describeCircumstances(entry, formatUtcTime)] : []),
      ...Logs.flatMap((log) => [describeLog(log, formatUtcTime), ...(log.Lines ?? []).map((line) => `| ${line}`)]),
    ];
    return [cells.join('  '), ...details.map((line) => `    ${printable(line)}`)];
  });
  return lines.join('\n');
}

const subjectOf = ({ Service, Stack, Nodes }: HistoryEntry) => printable(Service ?? Stack ?? Nodes?.[0] ?? '');
const actionOf = ({ Action, Count }: HistoryEntry) => printable(Count > 1 ? `${Action} x${Count}` : Action);
