import { setTimeout as sleep } from 'node:timers/promises';
import { type Command, Option } from 'commander';
import { formatList, messageOf, plural } from '../../base/index.ts';
import { callApi, type DaemonAddress, fetchApi, responseError } from '../../client/index.ts';
import { type RebalancePlan, type RebalanceStatus, v1 } from '../../contract/index.ts';
import { commandOf } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { alignColumns, paint, print, printable, printResult, writeError } from '../shared/output.ts';
import { POLL_MS, retryDuringOutage } from '../shared/polling.ts';
import { confirm } from '../shared/prompt.ts';

interface RebalanceOptions extends ConnectionOptions {
  readonly dryRun?: true;
  readonly yes?: true;
  readonly detach?: true;
  readonly cancel?: true;
  readonly json?: true;
}

export function registerRebalance(program: Command): void {
  withConnection(program.command('rebalance'))
    .summary('Move running tasks to restore their spread')
    .description('Move running tasks to restore their spread, for example after a node is back online')
    .argument('[service...]', 'The services to move. The default is all that you operate')
    .option('--dry-run', 'Print the plan, and change nothing')
    .addOption(new Option('--json', 'Print the plan as JSON, and change nothing').conflicts(['yes', 'detach']))
    .option('-y, --yes', 'Apply the plan without a prompt')
    .option('-d, --detach', 'Do not wait until the tasks have moved')
    .addOption(new Option('--cancel', 'Cancel the remaining moves of a rebalancing').conflicts(['dryRun', 'json']))
    .action(async (services: readonly string[], options: RebalanceOptions) => {
      const daemon = await resolveDaemon(options);
      const hasSucceeded = options.cancel ? await cancel(daemon, services) : await rebalance(daemon, services, options);
      if (!hasSucceeded) process.exitCode = 1;
    });
}

/** Returns false if a planned move was not made, or if a service that the user named could not be considered. */
async function rebalance(daemon: DaemonAddress, names: readonly string[], options: RebalanceOptions): Promise<boolean> {
  // This request also tells the user if the daemon is too old.
  await listRebalancings(daemon);
  const plan = await fetchApi(daemon, v1('GET /rebalance/plan', { query: { service: names } }), { timeoutMs: 0 });
  printResult(options, plan, formatPlan(plan));
  const coversRequest = names.length === 0 || plan.Skipped.length === 0;
  if (options.dryRun || options.json || plan.Services.length === 0) return coversRequest;
  if (!options.yes) {
    writeError('\n');
    await confirm('Move these tasks?');
  }

  const start = async (service: RebalancePlan['Services'][number]) => {
    const body = { Moves: service.Moves.map(({ Task, To }) => ({ Task, To })) };
    const response = await callApi(daemon, v1('POST /services/{id}/rebalance', { id: service.ID, body }));
    if (!response.ok) print(paint('red', printable(`${service.Name}: ${messageOf(responseError(response))}`)));
    return response.ok ? [service] : [];
  };
  const started = (await Promise.all(plan.Services.map(start))).flat();
  if (started.length === 0) return false;
  print(
    `\nThe cluster moves the tasks, even if this command ends. To stop it, run: ${commandOf({ Kind: 'cancel-rebalance' })}`,
  );
  const hasFinished = options.detach || (await follow(daemon, started));
  return hasFinished && coversRequest && started.length === plan.Services.length;
}

function formatPlan({ Services, Skipped }: RebalancePlan): string {
  const rows = Services.flatMap(({ Name, Moves }) =>
    Moves.map(({ Slot, FromName, ToName }) => [`${Name}.${Slot}`, FromName, ToName]),
  );
  const nothing = Skipped.length === 0 ? 'The tasks are balanced.' : 'No other task needs to move.';
  const moves = rows.length === 0 ? [nothing] : alignColumns([['TASK', 'FROM', 'TO'], ...rows]);
  const skipped = Array.from(
    Map.groupBy(Skipped, ({ Reason }) => Reason),
    ([reason, services]) => printable(`Skipping ${formatList(services.map(({ Name }) => Name))}: ${reason}.`),
  );
  const partial = Services.filter(({ IsPartial }) => IsPartial).map(({ Name, Moves }) =>
    printable(`One run moves at most ${Moves.length} tasks of ${Name}. Run the command again afterward.`),
  );
  const sections = [skipped, moves, partial].filter((lines) => lines.length > 0);
  return sections.map((lines) => lines.join('\n')).join('\n\n');
}

/** Prints the progress until all services have ended. Returns whether all of their moves were made. */
async function follow(daemon: DaemonAddress, services: RebalancePlan['Services']): Promise<boolean> {
  const unfinished = new Map(services.map(({ ID, Name }) => [ID, { name: Name, moved: 0 }]));
  let hasSucceeded = true;
  while (unfinished.size > 0) {
    await sleep(POLL_MS);
    const list = await retryDuringOutage('rebalancing', () => listRebalancings(daemon));
    const statuses = new Map(list.map((status) => [status.ServiceID, status]));
    for (const [id, progress] of unfinished) {
      const status = statuses.get(id);
      if (status !== undefined && status.Moved > progress.moved) {
        progress.moved = status.Moved;
        print(printable(`${progress.name}: moved ${status.Moved} of ${plural(status.Planned, 'task')}`));
      }
      if (status?.State === 'moving') continue;
      unfinished.delete(id);
      if (status?.State === 'completed') continue;
      hasSucceeded = false;
      const reason = status?.Reason ?? 'the service was removed';
      print(paint('red', printable(`${progress.name}: the rebalancing stopped, because ${reason}`)));
    }
  }
  return hasSucceeded;
}

function listRebalancings(daemon: DaemonAddress): Promise<readonly RebalanceStatus[]> {
  return fetchApi(daemon, v1('GET /rebalance'));
}

/** Returns false if any cancellation was rejected. */
async function cancel(daemon: DaemonAddress, names: readonly string[]): Promise<boolean> {
  const moving = (await listRebalancings(daemon)).filter(({ State }) => State === 'moving');
  const targets = names.length > 0 ? names : moving.map(({ ServiceName }) => ServiceName);
  if (targets.length === 0) print('No service is being rebalanced.');
  const cancelOne = async (name: string) => {
    const response = await callApi(daemon, v1('POST /services/{id}/rebalance/cancel', { id: name }));
    print(printable(`${name}: ${response.ok ? 'canceled' : messageOf(responseError(response))}`));
    return response.ok;
  };
  return (await Promise.all(targets.map(cancelOne))).every(Boolean);
}
