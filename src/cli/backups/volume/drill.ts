/** `ruche backup drill`, and the results of drills in `ruche backup ls`. */
import { type Command, Option } from 'commander';
import { formatMs } from '../../../base/index.ts';
import { callApi, type DaemonAddress, fetchApi, responseError } from '../../../client/index.ts';
import {
  type CloneInfo,
  describeCloneData,
  describeCloneResults,
  describeDrilledBackup,
  describeOutcome,
  v1,
} from '../../../contract/index.ts';
import { commandOf } from '../../../model/index.ts';
import { CloneSession } from '../../shared/clone.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../../shared/connection.ts';
import { formatUtcTime, printable, printPlain, printResult, printTable } from '../../shared/output.ts';
import { requireStack } from '../../shared/project/project.ts';
import { usageError } from '../../shared/volumes/errors.ts';

interface DrillFlags extends ConnectionOptions {
  readonly detach?: true;
  readonly cancel?: true;
  readonly json?: true;
}

export function registerDrill(backup: Command): void {
  withConnection(backup.command('drill'))
    .description(
      "Restore a stack's newest backup into a sealed, temporary copy, start it, and run the commands in the label ruche.backup.check",
    )
    .argument('[stack]', 'Name of the stack (default: the project in this directory)')
    .addOption(new Option('-d, --detach', 'Return as soon as the drill has started').conflicts('cancel'))
    .addOption(new Option('--cancel', 'Cancel the drill in progress').conflicts('json'))
    .option('--json', 'Print the result as JSON')
    .action(drill);
}

async function drill(stack: string | undefined, flags: DrillFlags): Promise<void> {
  const name = await requireStack(stack);
  const daemon = await resolveDaemon(flags);
  if (flags.cancel) return await cancelDrill(daemon, name);
  const started = await fetchApi(daemon, v1('POST /stacks/{name}/drill', { name, query: { lease: !flags.detach } }));
  if (flags.detach) {
    const advice = `Started a drill of ${name}. To see its result, run: ${commandOf({ Kind: 'list-backups' })}`;
    return printResult(flags, started, advice);
  }
  await using session = new CloneSession(daemon, started);
  const clone = await session.follow();
  const data = clone.Snapshots.length === 0 ? [] : ['The backup:', ...describeCloneData(clone)];
  const lines = [...data, ...describeCloneResults(clone), describeOutcome(clone)];
  printResult(flags, clone, ...lines.map(printable));
  if (clone.State !== 'passed') process.exitCode = 1;
}

async function cancelDrill(daemon: DaemonAddress, stack: string): Promise<void> {
  const running = (await fetchDrills(daemon)).find(({ Stack, EndedAt }) => Stack === stack && EndedAt === undefined);
  if (running === undefined) throw usageError(`no drill of ${stack} is running`);
  await fetchApi(daemon, v1('POST /clones/{name}/cancel', { name: running.Name }));
  printPlain(`The drill of ${stack} is canceled.`);
}

/** Returns the kept drills, oldest first. A manager of version 0.6 has none. */
export async function fetchDrills(daemon: DaemonAddress): Promise<CloneInfo[]> {
  const response = await callApi(daemon, v1('GET /clones', { query: { purpose: 'drill' } }));
  if (response.ok) return response.body;
  if (response.status === 404) return [];
  throw responseError(response);
}

/** Prints the last verdict of each stack, and any later attempt. */
export function printDrills(drills: readonly CloneInfo[]): void {
  const latest = [...Map.groupBy(drills, ({ Stack }) => Stack).values()].flatMap((ofStack) => {
    const verdict = ofStack.findLast(({ State }) => State === 'passed' || State === 'failed');
    return [...new Set([verdict, ofStack.at(-1)])].filter((each) => each !== undefined);
  });
  if (latest.length === 0) return;
  const rows = latest.map((each) => [
    each.Stack,
    formatUtcTime(each.StartedAt),
    each.EndedAt === undefined ? 'running' : each.State,
    each.DurationMs === undefined ? '-' : formatMs(each.DurationMs),
    each.Snapshots.length === 0 ? '-' : describeDrilledBackup(each),
  ]);
  printPlain('');
  printTable(['STACK', 'DRILL', 'RESULT', 'DURATION', 'DATA'], rows);
  for (const each of latest.filter(({ EndedAt }) => EndedAt !== undefined))
    printPlain(
      ...describeCloneResults(each),
      ...each.Notes,
      ...(each.State === 'passed' ? [] : [describeOutcome(each)]),
    );
}
