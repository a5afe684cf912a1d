import { existsSync } from 'node:fs';
import { formatBytes } from '../../base/index.ts';
import { type DaemonAddress, downloadTo, fetchApi } from '../../client/index.ts';
import { describeRestorePlan, describeSnapshot, type RestoreRequest, v1 } from '../../contract/index.ts';
import { type BackupSnapshot, describeVolumes } from '../../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../connection.ts';
import { cliError } from '../errors.ts';
import { printPlain, writeError } from '../output.ts';
import { confirm } from '../prompt.ts';
import { usageError } from './errors.ts';
import { awaitOperation, cancelOperation, START_OPTIONS } from './operation.ts';
import { chooseSnapshots, listSnapshots, type SnapshotChoice } from './snapshots.ts';

interface RestoreFlags extends ConnectionOptions, SnapshotChoice {
  readonly toStack?: string;
  readonly node?: string;
  readonly as?: string;
  readonly volume?: string[];
  readonly output?: string;
  readonly dryRun?: true;
  readonly yes?: true;
  readonly cancel?: string;
  readonly json?: true;
}

export async function restore(name: string | undefined, flags: RestoreFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  if (flags.cancel !== undefined) return printPlain(await cancelOperation(daemon, flags.cancel, flags.yes === true));
  const hasRestoreOption =
    (flags.node ?? flags.as ?? flags.toStack ?? flags.volume ?? flags.output ?? flags.dryRun ?? flags.yes) !==
    undefined;
  const hasChoice = (flags.snapshot ?? flags.at) !== undefined;
  if (hasRestoreOption && !hasChoice)
    throw usageError(
      'choose what to restore with --snapshot or --at; to list the snapshots, run: ruche volume snapshot ls',
    );
  // This is the old spelling of `ruche volume snapshot ls`.
  if (!hasChoice) return await listSnapshots(name, flags);
  if (flags.output !== undefined && existsSync(flags.output))
    throw cliError('output-file-exists', { file: flags.output });

  const snapshots = await chooseSnapshots(daemon, name, flags);
  if (flags.output === undefined) return await restoreVolumes(daemon, snapshots, flags);

  const [snapshot, other] = snapshots;
  if (snapshot === undefined || other !== undefined) throw usageError('--output needs exactly one snapshot');
  if (snapshot.Local === undefined) writeError(`Downloading ${formatBytes(snapshot.SizeBytes)}\n`);
  await downloadTo(flags.output, daemon, v1('POST /snapshots/{id}/export', { id: snapshot.ID }).path, {});
  printPlain(`Saved ${describeSnapshot(snapshot)} to ${flags.output}.`);
}

export async function restoreVolumes(daemon: DaemonAddress, snapshots: readonly BackupSnapshot[], flags: RestoreFlags) {
  const submit = (options: Omit<RestoreRequest, 'Snapshots'>) => {
    const body = {
      Snapshots: snapshots.map(({ ID }) => ID),
      ...(flags.as !== undefined && { Name: flags.as }),
      ...(flags.toStack !== undefined && { Stack: flags.toStack }),
      ...(flags.volume !== undefined && { Volumes: flags.volume }),
      ...options,
    };
    return fetchApi(daemon, v1('POST /volume-operations/restore', { body }), START_OPTIONS);
  };
  const plan = await submit({ ...(flags.node !== undefined && { Node: flags.node }), DryRun: true });
  printPlain(...describeRestorePlan(plan, snapshots), ...plan.Warnings.map((warning) => `Warning: ${warning}.`));
  if (flags.dryRun) return;
  if (plan.NeedsConfirmation && !flags.yes) await confirm('Restore?');

  const { ID = '' } = await submit({ Node: plan.NodeID, Confirmed: plan.NeedsConfirmation });
  await awaitOperation(daemon, 'restore', ID, ({ Volumes, Target, UndoCommand }) => {
    printPlain(`Restored ${describeVolumes(Volumes)} on ${Target}.`);
    if (UndoCommand !== undefined) printPlain(`To undo this, run: ${UndoCommand}`);
  });
}
