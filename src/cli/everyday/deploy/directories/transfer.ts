/** Sends the project's directories to the cluster: their files as images, and their local data directly into volumes. */
import { hash } from 'node:crypto';
import { posix } from 'node:path';
import { formatBytes, formatShellArgument } from '../../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../../client/index.ts';
import { type Plan, v1 } from '../../../../contract/index.ts';
import { COMMAND, projectImageName } from '../../../../model/index.ts';
import { importNewVolume } from '../../../backups/volume/transfer.ts';
import { showLayerProgress, uploadImage } from '../../../shared/image-upload.ts';
import { printable, printNote } from '../../../shared/output.ts';
import { choose } from '../../../shared/prompt.ts';
import { type PackedDirectory, type PackedStack, sendsUntrackedFiles } from './attach.ts';
import { directoryError } from './errors.ts';

const choices = ['copy', 'skip'] as const;
/** A smaller layer is sent before anyone could read its progress. */
const MIN_PROGRESS_BYTES = 1024 * 1024;

export interface LocalDataFlags {
  readonly localData?: readonly string[];
  readonly dryRun?: true;
  readonly yes?: true;
}

/** Returns the names of the volumes that the cluster keeps track of. */
export async function listVolumeNames(daemon: DaemonAddress): Promise<Set<string>> {
  const records = await fetchApi(daemon, v1('GET /volume-records'));
  return new Set(records.map(({ Name }) => Name));
}

/** Uploads what the cluster lacks. That changes no service, because specs name the images by their IDs. */
export async function uploadDirectories(daemon: DaemonAddress, { stack, directories }: PackedStack): Promise<void> {
  for (const { path, key, image } of directories) {
    if (image === undefined) continue;
    const { sentLayers } = await uploadImage(daemon, {
      name: `${projectImageName(path)}:${hash('sha256', key).slice(0, 8)}`,
      stack: stack.name,
      images: [image],
      isForDeployment: true,
      signal: new AbortController().signal,
      onProgress: (layer, readBytes) => layer.sizeBytes >= MIN_PROGRESS_BYTES && showLayerProgress(layer, readBytes),
    });
    const sentBytes = sentLayers.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
    if (sentBytes > 0) printNote(`Uploaded ${printable(path)}: sent ${formatBytes(sentBytes)}.`);
  }
}

/**
 * Decides which directories are copied with their local data. That happens only before their volumes exist.
 *
 * @throws {RucheError} `directory-choice-missing` if the user has not chosen and cannot be prompted.
 */
export async function chooseLocalData(
  directories: readonly PackedDirectory[],
  existingVolumes: ReadonlySet<string>,
  flags: LocalDataFlags,
): Promise<{ copied: PackedDirectory[]; warnings: string[] }> {
  const chosen = parseChoices(flags.localData ?? [], directories);
  const copied: PackedDirectory[] = [];
  const warnings: string[] = [];
  const findings: string[] = [];
  for (const directory of directories) {
    const { path, volume, localData } = directory;
    let choice = chosen.get(path) ?? chosen.get(undefined);
    if (localData === undefined) {
      if (!directory.hasUntrackedFiles || !sendsUntrackedFiles(directory) || existingVolumes.has(volume)) continue;
      // Only a copy keeps all owners and modification times.
      if (choice === 'copy') copied.push(directory);
      warnings.push(
        `${printable(path)} has files that are not in Git. They are sent with every release. If they are data, make Git ignore them.`,
      );
      continue;
    }
    const finding = printable(`${path} has ${localData}.`);
    if (existingVolumes.has(volume)) {
      const advice = adviceForExistingVolume(directory, choice === 'copy');
      warnings.push(`${finding} They are not sent, because the volume ${volume} exists. ${advice}`);
      continue;
    }
    if (process.stdin.isTTY && !flags.dryRun && !flags.yes)
      choice ??= await choose(`${finding}\nCopy them to the cluster, or start without them?`, choices);
    if (choice === 'copy') {
      copied.push(directory);
      warnings.push(`${finding} They are copied to the volume ${volume}, only this once.`);
    } else if (choice === 'skip') warnings.push(`${finding} The volume ${volume} starts without them.`);
    else if (flags.dryRun) warnings.push(`${finding} The deployment needs "--local-data copy" or "--local-data skip".`);
    else findings.push(finding);
  }
  if (findings.length > 0) throw directoryError('directory-choice-missing', { findings });
  return { copied, warnings };
}

function adviceForExistingVolume({ path, volume }: PackedDirectory, wantsCopy: boolean): string {
  return wantsCopy
    ? `To replace its data, run "${COMMAND.volumeImport} ${formatShellArgument(volume)} ${printable(formatShellArgument(path))}".`
    : 'To send a file of settings, give it a mount of its own.';
}

/** Returns the choice for each path. The one for all other directories has no path. */
function parseChoices(
  values: readonly string[],
  directories: readonly PackedDirectory[],
): Map<string | undefined, string> {
  const chosen = new Map<string | undefined, string>();
  for (const value of values) {
    const [, written, choice] = /^(?:(.+)=)?(copy|skip)$/.exec(value) ?? [];
    const named =
      written && directories.find(({ kind, path }) => kind === 'data' && posix.relative(path, written) === '');
    if (choice === undefined || (written && !named)) throw directoryError('directory-choice-invalid', { value });
    chosen.set(named ? named.path : undefined, choice);
  }
  return chosen;
}

/** Creates the volumes of some directories from all of their files, on the nodes that the plan predicts for them. */
export async function copyLocalData(
  daemon: DaemonAddress,
  directories: readonly PackedDirectory[],
  plan: Plan,
): Promise<void> {
  const imports = directories.map(({ source, path, volume }) => {
    const [site, other] = plan.Fit?.Volumes?.filter(({ Name }) => Name === volume) ?? [];
    if (site === undefined || other !== undefined)
      throw directoryError('directory-node-unknown', { path, volume, stack: plan.Stack });
    return { source, volume: { name: volume, node: site.NodeID, stack: plan.Stack } };
  });
  for (const { source, volume } of imports) await importNewVolume(daemon, volume, source);
}
