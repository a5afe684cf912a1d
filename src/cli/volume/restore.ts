import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { formatBytes, formatMs } from '../../base/index.ts';
import { type DaemonAddress, downloadTo, fetchApi } from '../../client/index.ts';
import {
  describeRestorePlan,
  describeSnapshot,
  type ResponseOf,
  type RestoreRequest,
  type VolumeOperationInfo,
  v1,
} from '../../contract/index.ts';
import { type BackupSnapshot, describeVolumes } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../connection.ts';
import { cliError } from '../errors.ts';
import { formatUtcTime, printPlain, writeError } from '../output.ts';
import { selectedStack } from '../project.ts';
import { confirm } from '../prompt.ts';
import { followRestore } from '../stack/operation.ts';
import { usageError } from './errors.ts';
import { awaitOperation, cancelOperation, START_OPTIONS } from './operation.ts';
import { ownerOfVolume } from './owner.ts';
import { chooseSnapshots, currentUntil, type SnapshotChoice } from './snapshots.ts';
import { chooseStackState, findStackData, MAX_STATE_AGE_MS, type StackState } from './stack-restore.ts';

interface RestoreFlags extends ConnectionOptions, SnapshotChoice {
  readonly toStack?: string;
  readonly node?: string;
  readonly as?: string;
  readonly volume?: string[];
  readonly output?: string;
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

export async function restore(name: string | undefined, flags: RestoreFlags): Promise<void> {
  if ((flags.snapshot ?? flags.at ?? flags.cancel) === undefined)
    throw usageError(
      'choose what to restore with --snapshot or --at; to list the snapshots, run: ruche volume snapshot ls',
    );
  const daemon = await resolveDaemon(flags);
  if (flags.cancel !== undefined) return printPlain(await cancelOperation(daemon, flags.cancel, flags.yes === true));
  if (flags.output !== undefined && existsSync(flags.output))
    throw cliError('output-file-exists', { file: flags.output });

  if (name !== undefined && flags.at !== undefined && (await restoreIfStack(daemon, name, flags.at, flags))) return;
  const snapshots = await chooseSnapshots(daemon, name, flags);
  if (flags.output === undefined) return await restoreState(daemon, { steps: [snapshots], warnings: [] }, flags);

  const [snapshot, other] = snapshots;
  if (snapshot === undefined || other !== undefined) throw usageError('--output needs exactly one snapshot');
  if (snapshot.Local === undefined) writeError(`Downloading ${formatBytes(snapshot.SizeBytes)}\n`);
  await downloadTo(flags.output, daemon, v1('POST /snapshots/{id}/export', { id: snapshot.ID }).path, {});
  printPlain(`Saved ${describeSnapshot(snapshot)} to ${flags.output}.`);
}

/** Restores all data of a stack to a time. Returns false, and does nothing, if no stack with data has this name. */
export async function restoreIfStack(
  daemon: DaemonAddress,
  stack: string,
  at: string,
  flags: RestoreFlags,
): Promise<boolean> {
  const data = await findStackData(daemon, stack);
  if (data === undefined) return false;
  if ((flags.as ?? flags.volume ?? flags.output) !== undefined)
    throw usageError(`${stack} is a stack, but --as, --volume and --output need a volume or a service`);
  await restoreState(daemon, await chooseStackState(daemon, data, at), flags, { isWholeStack: true });
  return true;
}

export function restoreVolumes(daemon: DaemonAddress, snapshots: readonly BackupSnapshot[], flags: RestoreFlags) {
  // The time of a copy in the trash is that of its removal.
  return restoreState(daemon, { steps: [snapshots], warnings: [] }, { ...flags, at: undefined });
}

/** Shows the plans of all steps, asks once, and then follows them. */
async function restoreState(
  daemon: DaemonAddress,
  { steps, warnings }: StackState,
  flags: RestoreFlags,
  { isWholeStack = false } = {},
): Promise<void> {
  if (flags.at !== undefined) requireRecent(steps.flat(), flags.at);
  const submit = (options: SubmitOptions) =>
    steps.length > 1 ? submitSteps(daemon, steps, flags, options) : submitOne(daemon, steps.flat(), flags, options);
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

/** Throws if a snapshot would discard much more than the user has asked for. */
export function requireRecent(snapshots: readonly BackupSnapshot[], at: string): void {
  const ageOf = (snapshot: BackupSnapshot) => Date.parse(at) - Date.parse(currentUntil(snapshot));
  const stale = snapshots.find((snapshot) => ageOf(snapshot) > MAX_STATE_AGE_MS);
  if (stale === undefined) return;
  // Printed times have whole seconds, and an earlier time would select the snapshot before.
  const newestMs = Math.max(...snapshots.map(({ Time }) => Date.parse(Time)));
  const exact = new Date(Math.ceil(newestMs / 1_000) * 1_000).toISOString();
  const isReachable = snapshots.every((each) => Date.parse(exact) - Date.parse(currentUntil(each)) <= MAX_STATE_AGE_MS);
  const advice = isReachable
    ? `use --at ${formatUtcTime(exact)}`
    : 'name it with --snapshot, and restore each service on its own';
  throw usageError(
    `the best state of ${stale.Volume ?? stale.Service} is ${describeSnapshot(stale)}, which is ${formatMs(ageOf(stale))} older than requested; to accept that, ${advice}`,
  );
}

type SubmitOptions = Pick<RestoreRequest, 'Node' | 'DryRun' | 'Confirmed'>;
type Submitted = Promise<ResponseOf<'POST /operations/restore'>>;

function submitSteps(
  daemon: DaemonAddress,
  steps: StackState['steps'],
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
