import type { Command } from 'commander';
import { formatList } from '../../../base/index.ts';
import { fetchApi } from '../../../client/index.ts';
import { type ServiceSummary, v1 } from '../../../contract/index.ts';
import { resolveDaemon } from '../../shared/connection.ts';
import { followOperation, reportOperation } from '../../shared/follow/operation.ts';
import { pickServices, readInventory } from '../../shared/inventory.ts';
import { parseSeconds } from '../../shared/options.ts';
import { printable, printPlain } from '../../shared/output.ts';
import { requireStack } from '../../shared/project/project.ts';
import { confirm } from '../../shared/prompt.ts';
import { everydayCliError } from '../errors.ts';
import { type ChangeFlags, readRollout, waitForChange, withChangeOptions } from './wait.ts';

export function registerRestart(program: Command): void {
  withChangeOptions(program.command('restart [services...]'))
    .summary('Restart services')
    .description(
      "Replace the tasks of services (default: the project's), and keep their images and settings. A job runs again only if you name it",
    )
    .option('-y, --yes', 'Do not prompt before restarting a whole stack or repeating a job')
    .action(restart);
}

const isRestartable = ({ Mode, DesiredTasks }: ServiceSummary) => !Mode.endsWith('job') && DesiredTasks > 0;
const isRepeatable = ({ Mode, Completed, Run }: ServiceSummary) => (Mode.endsWith('job') || Completed) && !Run;
const formatNames = (names: readonly string[]) => printable(formatList(names));

async function restart(names: readonly string[], flags: ChangeFlags & { readonly yes?: true }): Promise<void> {
  const timeoutSeconds = parseSeconds('--timeout', flags.timeout);
  const stack = names.length > 0 ? undefined : await requireStack(flags.stack, 'a service');
  const daemon = await resolveDaemon(flags);
  const inventory = await readInventory(daemon, ['service']);
  const selected = pickServices(inventory, names, stack);
  const jobs = stack === undefined ? selected.filter(isRepeatable).map(({ Name }) => Name) : [];
  const requested = [...selected.filter(isRestartable).map(({ Name }) => Name), ...jobs];
  const skipped = selected.map(({ Name }) => Name).filter((name) => !requested.includes(name));
  if (requested.length === 0 || (stack === undefined && skipped.length > 0))
    throw everydayCliError('restart-without-replicas', { names: formatNames(skipped) });
  const submit = (DryRun: boolean) => {
    const body = { Services: requested, Repeats: jobs.length > 0, TimeoutSeconds: Math.max(1, timeoutSeconds), DryRun };
    return fetchApi(daemon, v1('POST /operations/restart', { body }));
  };
  if (stack !== undefined && !flags.yes)
    await confirm(`Restart ${formatNames((await submit(true)).Restarts.map(({ Name }) => Name))}?`);
  if (jobs.length > 0 && !flags.yes) await confirm(`Run ${formatNames(jobs)} again, with the present data?`);

  const { Operation: ID, Restarts } = await submit(false);
  for (const { Name, Trigger } of Restarts)
    printPlain(
      `Restarting ${Name}${Trigger === undefined ? '' : `, because it depends on ${Trigger} with "restart: true"`}.`,
    );
  if (flags.detach) return;
  if (ID !== undefined) return reportOperation('restart', await followOperation(daemon, { ID, Kind: 'restart' }));
  const started = await readRollout(daemon, requested[0] ?? '');
  await waitForChange(daemon, { kind: jobs.length > 0 ? 'repeat' : 'update', started }, timeoutSeconds);
}
