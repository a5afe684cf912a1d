/** `ruche restore`, which returns data to an earlier time, or brings it back from the trash. */

import { statSync } from 'node:fs';
import { type Command, Option } from 'commander';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { type StackRestorePlan, type TrashedStackInfo, type VolumeOperationInfo, v1 } from '../../contract/index.ts';
import { COMMAND, commandLine, commandOf, describeVolumes, quoteCommand } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { deploymentReader, followRestore, followVolumeSteps } from '../shared/follow/operation.ts';
import { reportResult, watchDeployment } from '../shared/follow/wait.ts';
import { collect, parseTime } from '../shared/options.ts';
import { formatUtcTime, printable, printNote, printPlain } from '../shared/output.ts';
import { requireStack, selectedStack } from '../shared/project/project.ts';
import { confirm } from '../shared/prompt.ts';
import { usageError } from '../shared/volumes/errors.ts';
import { START_OPTIONS } from '../shared/volumes/operation.ts';
import { backupCliError } from './errors.ts';
import { fetchTrashedPayloads, restorePayload } from './trashed-payloads.ts';
import { restore, restoreVolumes } from './volume/restore.ts';
import { chooseTrashedVolume, fetchTrashedStacks } from './volume/trash.ts';

interface RestoreFlags extends ConnectionOptions {
  /** An RFC 3339 time. */
  readonly at?: string;
  readonly snapshot?: readonly string[];
  readonly fromTrash?: true;
  readonly allowEmptyVolumes?: true;
  readonly node?: string;
  readonly dryRun?: true;
  readonly yes?: true;
}

export function registerRestore(program: Command): void {
  withConnection(program.command('restore'))
    .summary('Return the data of an application to an earlier time, or bring it back from the trash')
    .description(
      'Return the data of a stack, a service or a volume to an earlier time, from its snapshots or backups. With --from-trash, bring a removed stack back with its data, variables and secrets, or one volume, secret or config',
    )
    .argument('[volume-or-service-or-stack]', 'What to restore (default: the stack of the project in this directory)')
    .option(
      '--at <time>',
      'Time to return to, such as 10m (ago). With --from-trash, choose the first removal after it',
      parseTime,
    )
    .addOption(
      new Option('--snapshot <id>', 'Snapshot to restore. Repeat it to restore several volumes together')
        .argParser(collect)
        .conflicts(['at', 'fromTrash']),
    )
    .option('--from-trash', 'Restore what was removed or replaced last')
    .option(
      '--allow-empty-volumes',
      'With --from-trash, start a removed stack even if one of its volumes is not in the trash',
    )
    .addOption(
      new Option(
        '--node <node>',
        'Node to restore to; the services follow their data (default: where the data is)',
      ).conflicts('fromTrash'),
    )
    .option('--dry-run', 'Print the plan, and change nothing')
    .option('-y, --yes', 'Do not prompt before replacing data, or after a warning')
    // A service can have the name of its stack, so the argument is also needed as it was typed.
    .action((name: string | undefined, flags: RestoreFlags, command: Command) =>
      restoreByName(name, command.args[0], flags),
    );
}

async function restoreByName(
  fullName: string | undefined,
  typed: string | undefined,
  flags: RestoreFlags,
): Promise<void> {
  if (flags.allowEmptyVolumes && !flags.fromTrash) throw usageError('--allow-empty-volumes needs --from-trash');
  if (flags.snapshot !== undefined) return await restore(fullName, flags);
  if (flags.at === undefined && !flags.fromTrash) {
    const isFile = typed !== undefined && statSync(typed, { throwIfNoEntry: false })?.isFile();
    throw usageError(
      isFile
        ? `to restore a manager from a file, run: ${commandLine(COMMAND.clusterRestore, '--offline', typed)}`
        : `choose a time, as in "${COMMAND.restore} --at 10m", or undo a removal with --from-trash`,
    );
  }
  // A short name from the project must never reach another stack that happens to have that name.
  const meansStack = fullName === typed || typed === (await selectedStack(undefined));
  const stack = await requireStack(meansStack ? typed : fullName, 'a stack, a service or a volume');
  if (!flags.fromTrash) return await restore(fullName, flags, stack);
  await restoreFromTrash(await resolveDaemon(flags), stack, fullName ?? stack, flags);
}

async function restoreFromTrash(
  daemon: DaemonAddress,
  name: string,
  volume: string,
  flags: RestoreFlags,
): Promise<void> {
  const removals = (await fetchTrashedStacks(daemon)).filter(({ Name }) => Name === name);
  const removal = chooseByTime(removals, ({ RemovedAt }) => RemovedAt, flags.at);
  if (flags.at === undefined && removals.length > 1)
    printNote(
      `The trash also has earlier removals of ${name}. To choose one, add --at with a time from: ${commandOf({ Kind: 'list-trash' })}`,
    );
  if (removal !== undefined) return await restoreStack(daemon, removal, flags);

  const copy = await chooseTrashedVolume(daemon, volume, flags.at);
  if (copy !== undefined) return await restoreVolumes(daemon, [copy], flags);

  const visible = await fetchTrashedPayloads(daemon);
  const payloads = visible?.filter(({ ID, Name }) => [ID, Name].includes(name)) ?? [];
  const payload = chooseByTime(payloads, ({ RemovedAt }) => RemovedAt, flags.at);
  if (payload !== undefined) return await restorePayload(daemon, payload, flags);
  const subject = `${name}${removals.length + payloads.length > 0 ? ' from after that time' : ''}`;
  const problem =
    visible === undefined
      ? `the trash has no stack or volume ${subject}, and only an administrator can restore a secret or config`
      : `the trash has no stack, volume, secret or config ${subject}`;
  throw usageError(`${problem}; to list it, run: ${commandOf({ Kind: 'list-trash' })}`);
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

async function restoreStack(daemon: DaemonAddress, removal: TrashedStackInfo, flags: RestoreFlags): Promise<void> {
  const { Name: name, RemovedAt } = removal;
  const request = { RemovedAt, ...(flags.allowEmptyVolumes && { AllowEmptyVolumes: true }) };
  const submit = (DryRun: boolean) =>
    fetchApi(daemon, v1('POST /stacks/{name}/restore', { name, body: { ...request, DryRun } }), START_OPTIONS);
  const plan = await submit(true);
  printPlain(...describePlan(removal, plan));
  if (flags.dryRun) return;
  if (plan.Warnings.length > 0 && !flags.yes) await confirm('Restore?');

  const { Deployment, Operation, Obstacle } = await submit(false);
  const report = ({ Volumes, Target }: VolumeOperationInfo) =>
    printPlain(`Restored ${describeVolumes(Volumes)} on ${Target}.`);
  if (Deployment !== undefined) {
    await followVolumeSteps(daemon, deploymentReader(daemon, name, Deployment), 'restore', report);
    printPlain('', `Deploying revision ${Deployment} of ${name}.`);
    return reportResult(name, await watchDeployment(daemon, name, Deployment), {});
  }
  if (Operation !== undefined) await followRestore(daemon, Operation, report);
  if (Obstacle !== undefined) throw backupCliError('stack-not-started', { name, reason: printable(Obstacle) });
  printPlain(`To start the stack, run ${quoteCommand({ Kind: 'deploy' })} in its project.`);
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
