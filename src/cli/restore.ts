/** `ruche restore`, which brings a stack or a volume back from the trash. */
import type { Command } from 'commander';
import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { lastStatesOf, type StackRestorePlan, type TrashedStackInfo, v1 } from '../contract/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from './connection.ts';
import { parseTime } from './options.ts';
import { formatUtcTime, printNote, printPlain } from './output.ts';
import { confirm } from './prompt.ts';
import { planAndApply } from './stack/submit.ts';
import { usageError } from './volume/errors.ts';
import { awaitOperation, START_OPTIONS } from './volume/operation.ts';
import { restoreVolumes } from './volume/restore.ts';
import { fetchTrash, fetchTrashedStacks } from './volume/trash.ts';

interface RestoreFlags extends ConnectionOptions {
  /** An RFC 3339 time. */
  readonly at?: string;
  readonly dryRun?: true;
  readonly yes?: true;
}

export function registerRestore(program: Command): void {
  withConnection(program.command('restore <name>'))
    .summary('Bring a removed stack or a volume back from the trash')
    .description(
      'Bring a removed stack back with its data, variables and secrets, and start its last revision. Given the full name of a volume, restore only that',
    )
    .requiredOption('--from-trash', 'Restore what was removed or replaced last')
    .option('--at <time>', 'Restore what was removed or replaced first after a time, such as 2h (ago)', parseTime)
    .option('--dry-run', 'Print the plan, and change nothing')
    .option('-y, --yes', 'Do not prompt before replacing data, or after a warning')
    .action(restoreFromTrash);
}

async function restoreFromTrash(name: string, flags: RestoreFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const removals = (await fetchTrashedStacks(daemon)).filter(({ Name }) => Name === name);
  const removal = chooseByTime(removals, ({ RemovedAt }) => RemovedAt, flags.at);
  if (flags.at === undefined && removals.length > 1)
    printNote(
      `The trash also has earlier removals of ${name}. To choose one, add --at with a time from: ruche volume ls --trash`,
    );
  if (removal !== undefined) return await restoreStack(daemon, removal, flags);

  const { Snapshots, Missing } = await fetchTrash(daemon);
  for (const { Hostname, Reason } of Missing) printNote(`Warning: the trash of ${Hostname} is unknown: ${Reason}`);
  const copies = lastStatesOf(Snapshots).filter(({ Volume }) => Volume === name);
  const copy = chooseByTime(copies, ({ Time }) => Time, flags.at);
  if (copy !== undefined) return await restoreVolumes(daemon, [copy], flags);
  const period = flags.at === undefined ? '' : ` from after ${formatUtcTime(flags.at)}`;
  throw usageError(`the trash has no stack or volume ${name}${period}; to list it, run: ruche volume ls --trash`);
}

/** Returns the entry that was still in use at a time, or else the newest one. */
export function chooseByTime<Entry>(
  entries: readonly Entry[],
  timeOf: (entry: Entry) => string,
  at: string | undefined,
): Entry | undefined {
  const oldestFirst = entries.toSorted((a, b) => Date.parse(timeOf(a)) - Date.parse(timeOf(b)));
  if (at === undefined) return oldestFirst.at(-1);
  return oldestFirst.find((entry) => Date.parse(timeOf(entry)) >= Date.parse(at));
}

/** Each step can be repeated, so running the command again completes a restore that was interrupted. */
async function restoreStack(daemon: DaemonAddress, removal: TrashedStackInfo, flags: RestoreFlags): Promise<void> {
  const { Name: name, RemovedAt } = removal;
  const submit = (DryRun: boolean) =>
    fetchApi(daemon, v1('POST /stacks/{name}/restore', { name, body: { RemovedAt, DryRun } }), START_OPTIONS);
  const plan = await submit(true);
  printPlain(...describePlan(removal, plan));
  if (flags.dryRun) return;
  if (plan.Warnings.length > 0 && !flags.yes) await confirm('Restore?');

  const { Volumes, Revision } = await submit(false);
  for (const { Name, NodeID, Snapshot } of Volumes) {
    const body = { Snapshots: [Snapshot], Node: NodeID, Confirmed: true };
    const { ID = '' } = await fetchApi(daemon, v1('POST /volume-operations/restore', { body }), START_OPTIONS);
    await awaitOperation(daemon, 'restore', ID, ({ Target }) => printPlain(`Restored volume ${Name} on ${Target}.`));
  }
  if (Revision === undefined) return printPlain('To start the stack, run "ruche deploy" in its project.');
  printPlain('');
  await planAndApply(daemon, { name, action: 'rollback', body: { Revision } }, { ...flags, yes: true });
}

function describePlan({ Name, RemovedAt }: TrashedStackInfo, plan: StackRestorePlan): string[] {
  return [
    `Restore the stack ${Name}, which was removed at ${formatUtcTime(RemovedAt)}:`,
    ...(plan.HasVariables ? ['  Put back its variables.'] : []),
    ...plan.Volumes.map((volume) => `  Restore volume ${volume.Name} on ${volume.Hostname}.`),
    ...(plan.Revision === undefined ? [] : [`  Start revision ${plan.Revision} with its secrets and configs.`]),
    ...plan.Warnings.map((warning) => `Warning: ${warning}.`),
  ];
}
