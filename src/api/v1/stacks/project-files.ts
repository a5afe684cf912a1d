/** Finds out what a revision does to the files in the volumes of project directories, before it changes anything. */

import { messageOf, plural, sanitizeLine, withTimeout } from '../../../base/index.ts';
import type { DeploymentPlan } from '../../../control/index.ts';
import {
  baseRevision,
  controlError,
  type Finding,
  finding,
  hostnameOfData,
  type ProjectFileUpdate,
  projectFileUpdates,
  warning,
} from '../../../control/index.ts';
import {
  type ConflictResolution,
  type FileComparison,
  labelValue,
  type PayloadFile,
  payloadOf,
  projectFileSets,
  projectFileVersions,
  type ServiceSpec,
  UNTRACKED_FILES_LABEL,
  type VolumeRecord,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { ApiPorts } from '../../ports.ts';
import { requireVolumes } from '../../volumes-port.ts';

const NODE_TIMEOUT_MS = 60_000;

export interface FilePolicy {
  /** Without it, a conflict is an error. */
  readonly resolution: ConflictResolution | undefined;
  /** The volumes whose directories have files that Git does not track. */
  readonly unversioned: readonly string[];
  /** Whether those directories are in a Git checkout. */
  readonly isCheckout?: boolean | undefined;
  /** The volumes in which only tracked files differ from the running revision. */
  readonly verified?: readonly string[] | undefined;
  readonly isRollback?: true;
}

/**
 * Queries the nodes about each volume whose files change. Unless this is a dry run, they note the resolution of the conflicts. The decision must
 * have been authorized.
 *
 * @throws {RucheError} `stack-conflict` if there is a conflict and no resolution.
 */
export async function checkProjectFiles(
  ports: ApiPorts,
  { proposed, submission }: DeploymentPlan,
  { isDryRun, ...policy }: FilePolicy & { readonly isDryRun: boolean },
  signal: AbortSignal,
): Promise<Finding[]> {
  const { stack, viewBeforeMoves: view = proposed.view } = proposed;
  const read = ({ kind, id }: PayloadFile) => {
    const stored = view.get(kind, id);
    return Buffer.from(stored === undefined ? '' : payloadOf(stored).Data, 'base64');
  };
  const compare = ({ volume, current, next }: ProjectFileUpdate, { NodeID }: VolumeRecord, protectsFiles: boolean) => {
    const filesOf = (spec: ServiceSpec | undefined) =>
      projectFileSets(spec?.TaskTemplate, stack, read).find(({ directory }) => directory.Volume === volume.Name);
    const request = { volume, protectsFiles, resolution: isDryRun ? undefined : policy.resolution };
    const deadline = { timeoutMs: NODE_TIMEOUT_MS, what: `comparing the files in volume ${volume.Name}`, signal };
    return withTimeout(ports.clock, deadline, (inner) =>
      requireVolumes(ports).compareFiles(NodeID, request, { current: filesOf(current), next: filesOf(next) }, inner),
    );
  };

  const findings: Finding[] = [];
  const report = (severity: Finding['severity'], message: string) =>
    findings.push(finding(severity, 'file-conflict', stack, message));
  const warn = (message: string) => findings.push(warning('file-conflict', stack, message));
  const unresolved: string[] = [];
  for (const update of projectFileUpdates(view, submission.changes)) {
    const risks = isVerified(view, stack, update, policy) ? NO_RISKS : assessRisks(update, policy);
    for (const record of update.copies) {
      const subject = `${sanitizeLine(update.directory.Path)} on ${hostnameOfData(view, record)}`;
      if (view.get('node', record.NodeID)?.Status.State !== 'ready') {
        warn(`${subject}: the node is not ready, so its files are checked only when a task starts there`);
        continue;
      }
      const found = await compare(update, record, risks.hasVanished || risks.mayDeleteUntracked).catch((error) => {
        // Nothing unknown blocks a rollback. Without a resolution, the node overwrites no file that has changed there.
        if (!policy.isRollback || signal.aborted) throw error;
        warn(`${subject}: its files are checked only when a task starts there: ${messageOf(error)}`);
      });
      if (found === undefined || found.written + found.deleted === 0) continue;
      const summary = `${subject}: the project has ${plural(found.written, 'new or changed file')} and ${found.deleted} deleted`;
      const concern = reasonToConfirm(risks, policy, found);
      if (concern === undefined) report('note', summary);
      else report('question', `${summary}, ${concern}`);
      if (found.conflictCount === 0) continue;
      const conflict = `${subject}: ${conflictCause(risks, found)} ${listConflicts(found)}`;
      if (policy.resolution === undefined) unresolved.push(conflict);
      else if (policy.resolution === 'keep') warn(`${conflict}; the volume's version stays`);
      else report('question', `${conflict}; the volume's version is lost, and does not go to the trash`);
    }
  }
  if (unresolved.length === 0) return findings;
  const advice = `to leave these files as they are, add "--file-conflicts keep", or to apply the project's changes, add "--file-conflicts overwrite"`;
  throw controlError('stack-conflict', { reason: [...unresolved, advice].join('; ') });
}

/** The ways in which an update could destroy files that Git cannot bring back. */
interface FileRisks {
  readonly isUnversioned: boolean;
  readonly hasVanished: boolean;
  readonly hasUntracked: boolean;
  readonly mayDeleteUntracked: boolean;
}

const NO_RISKS: FileRisks = {
  isUnversioned: false,
  hasVanished: false,
  hasUntracked: false,
  mayDeleteUntracked: false,
};

/** The client has compared with the running revision. After a failed deployment, the volume can have other files. */
function isVerified(view: View, stack: string, { volume, current }: ProjectFileUpdate, policy: FilePolicy): boolean {
  if (current === undefined || !policy.verified?.includes(volume.Name)) return false;
  const versionIn = (spec: ServiceSpec) => projectFileVersions(spec.TaskTemplate).get(volume.Name);
  const services = baseRevision(view, stack)?.content.Services ?? [];
  return services.some(({ Spec }) => versionIn(Spec) === versionIn(current));
}

function assessRisks(update: ProjectFileUpdate, policy: FilePolicy): FileRisks {
  const { Volume, Image } = update.directory;
  const isUnversioned = policy.unversioned.includes(Volume);
  // The directory may have been the data of a server, which this client does not have.
  const hasVanished = isUnversioned && Image === undefined;
  // The same goes for files that an earlier deployment sent, if Git now ignores them or this checkout never had them.
  const hasUntracked = mayHaveUntrackedFiles(update);
  const usesGit = !isUnversioned || policy.isCheckout === true;
  const mayDeleteUntracked = usesGit && !policy.isRollback && hasUntracked;
  return { isUnversioned, hasVanished, hasUntracked, mayDeleteUntracked };
}

function reasonToConfirm(risks: FileRisks, policy: FilePolicy, found: FileComparison): string | undefined {
  if (risks.isUnversioned) return 'and not all of its files are in Git';
  // A rollback must be able to remove a file that broke the release. The newer revision still has that file.
  if (policy.isRollback && risks.hasUntracked && found.deleted > 0)
    return 'which may not be in Git; a rollback to the current revision restores them';
  return undefined;
}

function conflictCause(risks: FileRisks, found: FileComparison): string {
  if (risks.hasVanished) return 'the project no longer has any file there, which would delete';
  if (risks.mayDeleteUntracked && found.deleted > 0)
    return 'the volume may have files that are not in Git, and the project would delete or replace';
  return 'the application has also created or changed';
}

/** For a volume that no service mounts, it is unknown where the files came from. */
function mayHaveUntrackedFiles({ current, volume }: ProjectFileUpdate): boolean {
  return current === undefined || (labelValue(current, UNTRACKED_FILES_LABEL) ?? '').split(',').includes(volume.Name);
}

function listConflicts({ conflicts, conflictCount }: FileComparison): string {
  const more = conflictCount > conflicts.length ? ` and ${conflictCount - conflicts.length} more` : '';
  return sanitizeLine(conflicts.join(', ')) + more;
}
