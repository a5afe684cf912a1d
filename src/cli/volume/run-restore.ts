import { formatList } from '../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../client/index.ts';
import { type RestorePlanInfo, type RestoreRequest, type VolumeOperationInfo, v1 } from '../../contract/index.ts';
import { describeVolumes } from '../../model/index.ts';
import { printable, printNote } from '../output.ts';
import { confirm } from '../prompt.ts';
import { awaitOperation, START_OPTIONS } from './operation.ts';

/**
 * Runs a restore that is one step of another command. The plan of that command has not said what the restore stops or
 * replaces, so the user is asked if the manager requires a confirmation.
 *
 * @param isAgreed Reports whether the user has already agreed to such a plan, as with `--yes`.
 * @throws {RucheError} If the user declines or cannot be asked, or if the restore fails.
 */
export async function runRestoreStep(
  daemon: DaemonAddress,
  request: Omit<RestoreRequest, 'Confirmed' | 'DryRun'>,
  isAgreed: (plan: RestorePlanInfo) => boolean,
  onSuccess?: (result: VolumeOperationInfo) => void,
): Promise<void> {
  const submit = (body: RestoreRequest) =>
    fetchApi(daemon, v1('POST /volume-operations/restore', { body }), START_OPTIONS);
  const plan = await submit({ ...request, DryRun: true });
  if (plan.NeedsConfirmation && !isAgreed(plan)) {
    for (const line of describeEffects(plan)) printNote(printable(line));
    await confirm('Restore?');
  }
  const { ID = '' } = await submit({ ...request, Node: plan.NodeID, Confirmed: plan.NeedsConfirmation });
  await awaitOperation(daemon, 'restore', ID, onSuccess);
}

function describeEffects({ Volumes, Hostname, Services, Warnings }: RestorePlanInfo): string[] {
  const replaced = Volumes.filter(({ Exists }) => Exists).map(({ Name }) => Name);
  return [
    `The next step restores ${describeVolumes(Volumes.map(({ Name }) => Name))} on ${Hostname}.`,
    ...(replaced.length > 0 ? [`It replaces the data in ${describeVolumes(replaced)}.`] : []),
    ...(Services.length > 0 ? [`It stops ${formatList(Services)}, which then gets the restored data.`] : []),
    ...Warnings.map((warning) => `Warning: ${warning}.`),
  ];
}
