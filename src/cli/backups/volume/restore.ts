import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { formatBytes } from '../../../base/index.ts';
import { type DaemonAddress, downloadTo, fetchApi } from '../../../client/index.ts';
import {
  describeRestorePlan,
  describeSnapshot,
  type ResponseOf,
  type RestoreRequest,
  type VolumeOperationInfo,
  v1,
} from '../../../contract/index.ts';
import { type BackupSnapshot, commandOf, describeVolumes } from '../../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../../shared/connection.ts';
import { followRestore } from '../../shared/follow/operation.ts';
import { printPlain, writeError } from '../../shared/output.ts';
import { selectedStack } from '../../shared/project/project.ts';
import { confirm } from '../../shared/prompt.ts';
import { usageError } from '../../shared/volumes/errors.ts';
import { awaitOperation, cancelOperation, START_OPTIONS } from '../../shared/volumes/operation.ts';
import { backupCliError } from '../errors.ts';
import { ownerOfVolume } from './owner.ts';
import { chooseSnapshots, type SnapshotChoice } from './snapshots.ts';

interface RestoreFlags extends ConnectionOptions, SnapshotChoice {
  readonly toStack?: string;
  readonly node?: string;
  readonly as?: string;
  readonly volume?: string[];
  readonly output?: string;
  readonly acceptDataLoss?: true;
  readonly dryRun?: true;
  readonly yes?: true;
  readonly cancel?: string;
}

/**
 * Runs `ruche volume restore`. A service or a volume often has the name of its project, such as `wordpress`. That name
 * means the stack, as it does for `ruche restore`, unless an option applies only to a single volume or service.
 */
export async function restoreAsTyped(fullName: string | undefined, flags: RestoreFlags, { args: [typed] }: Command) {
  const canMeanStack = flags.at !== undefined && (flags.as ?? flags.volume ?? flags.output) === undefined;
  const meansStack = canMeanStack && typed !== fullName && typed === (await selectedStack(undefined));
  await restore(meansStack ? typed : fullName, flags);
}

/** @param stack With `--at`, all data of this stack is restored, if it has any. */
export async function restore(name: string | undefined, flags: RestoreFlags, stack = name): Promise<void> {
  if ((flags.snapshot ?? flags.at ?? flags.cancel) === undefined)
    throw usageError(
      `choose what to restore with --snapshot or --at; to list the snapshots, run: ${commandOf({ Kind: 'search-snapshots' })}`,
    );
  const daemon = await resolveDaemon(flags);
  if (flags.cancel !== undefined) return printPlain(await cancelOperation(daemon, flags.cancel, flags.yes === true));
  if (flags.output !== undefined && existsSync(flags.output))
    throw backupCliError('output-file-exists', { file: flags.output });

  const use = flags.volume === undefined ? 'restore' : 'load';
  const target = (flags.as ?? flags.output) === undefined ? flags.toStack : undefined;
  const choice = await chooseSnapshots(
    daemon,
    { name, stack, target },
    flags,
    flags.output === undefined ? use : 'export',
  );
  if (choice.IsStack && (flags.as ?? flags.volume ?? flags.output) !== undefined)
    throw usageError(`${stack} is a stack, but --as, --volume and --output need a volume or a service`);
  if (flags.output === undefined) return await restoreState(daemon, choice, flags);

  const [snapshot, other] = choice.Steps.flat();
  if (snapshot === undefined || other !== undefined) throw usageError('--output needs exactly one snapshot');
  if (snapshot.Local === undefined) writeError(`Downloading ${formatBytes(snapshot.SizeBytes)}\n`);
  await downloadTo(flags.output, daemon, v1('POST /snapshots/{id}/export', { id: snapshot.ID }).path, {});
  printPlain(`Saved ${describeSnapshot(snapshot)} to ${flags.output}.`);
}

export function restoreVolumes(daemon: DaemonAddress, snapshots: readonly BackupSnapshot[], flags: RestoreFlags) {
  return restoreState(daemon, { Steps: [snapshots], Warnings: [], IsStack: false }, flags);
}

interface Choice {
  readonly Steps: readonly (readonly BackupSnapshot[])[];
  readonly Warnings: readonly string[];
  readonly IsStack: boolean;
}

/** Shows the plans of all steps, asks once, and then follows them. */
async function restoreState(
  daemon: DaemonAddress,
  { Steps: steps, Warnings: warnings, IsStack: isWholeStack }: Choice,
  flags: RestoreFlags,
): Promise<void> {
  const submit = (own: SubmitOptions) => {
    const options = { ...own, ...(flags.acceptDataLoss && { AcceptsDataLoss: true }) };
    return steps.length > 1
      ? submitSteps(daemon, steps, flags, options)
      : submitOne(daemon, steps.flat(), flags, options);
  };
  const { Steps: plans } = await submit({ ...(flags.node !== undefined && { Node: flags.node }), DryRun: true });
  for (const [at, plan] of plans.entries()) {
    // The plan of one step knows nothing of the others, and the state of a stack names the data that all leave out.
    const redundant = isWholeStack
      ? (plan.WarningDetails ?? []).filter(({ Code }) => Code === 'data-not-restored')
      : [];
    const ofStep = plan.Warnings.filter((warning) => !redundant.some(({ Message }) => Message === warning));
    printPlain(...describeRestorePlan(plan, steps[at] ?? []), ...ofStep.map((warning) => `Warning: ${warning}.`));
  }
  for (const warning of warnings) printPlain(`Warning: ${warning}.`);
  if (flags.dryRun) return;
  const Confirmed = plans.some(({ NeedsConfirmation }) => NeedsConfirmation);
  if (Confirmed && !flags.yes) await confirm('Restore?');

  const Node = steps.length > 1 ? flags.node : plans[0]?.NodeID;
  const started = await submit({ ...(Node !== undefined && { Node }), Confirmed });
  if (started.Operation !== undefined) return await followRestore(daemon, started.Operation, printResult);
  await awaitOperation(daemon, 'restore', started.Steps[0]?.ID ?? '', printResult);
}

function printResult({ Volumes, Target, Message, UndoCommand }: VolumeOperationInfo): void {
  printPlain(`Restored ${describeVolumes(Volumes)} on ${Target}.`);
  if (Message !== undefined) printPlain(`Warning: ${Message}.`);
  if (UndoCommand !== undefined) printPlain(`To undo this, run: ${UndoCommand}`);
}

type SubmitOptions = Pick<RestoreRequest, 'Node' | 'DryRun' | 'Confirmed'>;
type Submitted = Promise<ResponseOf<'POST /operations/restore'>>;

function submitSteps(
  daemon: DaemonAddress,
  steps: Choice['Steps'],
  flags: RestoreFlags,
  options: SubmitOptions,
): Submitted {
  const Steps = steps.map((snapshots) => snapshots.map(({ ID }) => ID));
  const body = { Steps, ...(flags.toStack !== undefined && { Stack: flags.toStack }), ...options };
  return fetchApi(daemon, v1('POST /operations/restore', { body }), START_OPTIONS);
}

/** A single step is a volume operation, which is stored on the managers too. */
async function submitOne(
  daemon: DaemonAddress,
  snapshots: readonly BackupSnapshot[],
  flags: RestoreFlags,
  options: SubmitOptions,
): Submitted {
  const Stack = flags.toStack ?? (flags.as && (await ownerOfVolume(daemon, flags.as, undefined)));
  const body = {
    Snapshots: snapshots.map(({ ID }) => ID),
    ...(flags.as !== undefined && { Name: flags.as }),
    ...(Stack !== undefined && { Stack }),
    ...(flags.volume !== undefined && { Volumes: flags.volume }),
    ...options,
  };
  return { Steps: [await fetchApi(daemon, v1('POST /volume-operations/restore', { body }), START_OPTIONS)] };
}
