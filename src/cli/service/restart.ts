import type { Command } from 'commander';
import { formatList } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { type RolloutStatus, type ServiceSummary, v1 } from '../../contract/index.ts';
import { resolveDaemon } from '../connection.ts';
import { cliError } from '../errors.ts';
import { detachOnInterrupt } from '../interrupt.ts';
import { type Inventory, pickServices, readInventory } from '../inventory.ts';
import { parseSeconds } from '../options.ts';
import { printable, printNote, printPlain } from '../output.ts';
import { requireStack } from '../project.ts';
import { confirm } from '../prompt.ts';
import { type Dependencies, hasDependent, planRestarts, type RestartStep } from './restart-order.ts';
import { type ChangeFlags, readRollout, waitForChange, withChangeOptions } from './wait.ts';

interface RestartPlan {
  readonly steps: readonly RestartStep[];
  readonly dependencies: Dependencies;
  /** The jobs and the completed services that the user wants to repeat. */
  readonly jobs?: readonly string[];
}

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
const namesOf = (steps: readonly RestartStep[]) => steps.map(({ name }) => name);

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
    throw cliError('restart-without-replicas', { names: formatNames(skipped) });
  const plan = await readRestartPlan(daemon, inventory, { requested });
  if (stack !== undefined && !flags.yes) await confirm(`Restart ${formatNames(namesOf(plan.steps))}?`);
  if (jobs.length > 0 && !flags.yes) await confirm(`Run ${formatNames(jobs)} again, with the present data?`);
  await restartInOrder(daemon, { ...plan, jobs }, { detach: flags.detach, timeoutSeconds });
}

/** Reads the dependencies in the stacks of some services, and plans the restarts as `planRestarts` does. */
export async function readRestartPlan(
  daemon: DaemonAddress,
  inventory: Inventory,
  names: Parameters<typeof planRestarts>[2],
): Promise<RestartPlan> {
  const all = pickServices(inventory, []);
  const named = new Set([...(names.requested ?? []), ...(names.replaced ?? [])]);
  const stacks = new Set(all.filter(({ Name }) => named.has(Name)).map(({ Stack }) => Stack));
  const dependencies = new Map<string, RolloutStatus['DependsOn']>();
  for (const { ID, Name, Stack } of all)
    if (Stack && stacks.has(Stack)) dependencies.set(Name, (await readRollout(daemon, ID)).DependsOn);
  const restartable = new Set(all.filter(isRestartable).map(({ Name }) => Name));
  return { dependencies, steps: planRestarts(dependencies, (name) => restartable.has(name), names) };
}

/**
 * Restarts one service at a time, so that a failure spares the others. With `detach`, it only waits for those that a later
 * one depends on.
 *
 * @throws {RucheError} If a restart is refused or fails. The services that remain have then been printed.
 */
export async function restartInOrder(
  daemon: DaemonAddress,
  { steps, dependencies, jobs = [] }: RestartPlan,
  { detach, timeoutSeconds }: { readonly detach: true | undefined; readonly timeoutSeconds: number },
): Promise<void> {
  const remaining = namesOf(steps);
  const describeRest = () => (remaining.length === 0 ? '' : `Not restarted: ${formatNames(remaining)}`);
  const stopListening = detachOnInterrupt(() => `Detached. The current restart continues. ${describeRest()}`);
  try {
    for (const { name, trigger } of steps) {
      remaining.shift();
      const { ServiceID, Version } = await readRollout(daemon, name);
      const kind = jobs.includes(name) ? 'repeat' : 'update';
      const query = { version: Version, ...(kind === 'repeat' && { repeat: true }) };
      const request = v1('POST /services/{id}/restart', { id: ServiceID, query });
      const started = await fetchApi(daemon, request);
      const reason = trigger === undefined ? '' : `, because it depends on ${trigger} with "restart: true"`;
      printPlain(`Restarting ${name}${reason}.`);
      if (!detach || hasDependent(dependencies, name, remaining))
        await waitForChange(daemon, { kind, started }, timeoutSeconds);
    }
  } finally {
    stopListening();
    if (remaining.length > 0) printNote(describeRest());
  }
}
