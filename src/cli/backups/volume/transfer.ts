import { clientError, type DaemonAddress, fetchApi, openDownload, putBytes } from '../../../client/index.ts';
import {
  describeSnapshot,
  type TransferPlan,
  type V1Request,
  type VolumeOperationInfo,
  v1,
} from '../../../contract/index.ts';
import { commandOf } from '../../../model/index.ts';
import { errorCode } from '../../../os/index.ts';
import { type ConnectionOptions, resolveDaemon } from '../../shared/connection.ts';
import { cancelOnInterrupt } from '../../shared/interrupt.ts';
import { printNote, printPlain } from '../../shared/output.ts';
import { confirm } from '../../shared/prompt.ts';
import { usageError } from '../../shared/volumes/errors.ts';
import { awaitOperation, START_OPTIONS } from '../../shared/volumes/operation.ts';
import { withByteProgress } from '../../shared/volumes/output.ts';
import { checkDestination, saveExport } from './export-destination.ts';
import { type ImportSource, openDirectory, openImportSource } from './import-source.ts';
import { ownerOfVolume } from './owner.ts';
import { chooseSnapshots, type SnapshotChoice } from './snapshots.ts';

const planOptions = { timeoutMs: 0 };

interface TransferFlags extends ConnectionOptions, SnapshotChoice {
  readonly node?: string;
  readonly stack?: string;
  readonly dryRun?: true;
  readonly yes?: true;
}

export async function importVolume(name: string, path: string, flags: TransferFlags): Promise<void> {
  const daemon = await resolveDaemon(flags);
  const volume = { name, node: flags.node, stack: await ownerOfVolume(daemon, name, flags.stack) };
  const plan = await fetchApi(daemon, v1('GET /volume-operations/import/plan', { query: volume }), START_OPTIONS);
  printNote(`Reading ${path === '-' ? 'the standard input' : path}`);
  const source = await openImportSource(path);
  if (!(await confirmPlan(plan, source.warning, flags))) return;
  const query = { ...volume, ...confirmationOf(plan), size: source.sizeBytes };
  const { ID } = await upload(daemon, v1('PUT /volume-operations/import', { query }), source);
  await awaitOperation(daemon, 'import', ID, ({ Target }) => printPlain(`Imported volume ${name} on ${Target}.`));
}

/** Creates a volume from a directory of a project. The manager refuses if that would replace data. */
export async function importNewVolume(
  daemon: DaemonAddress,
  volume: Readonly<Record<'name' | 'node' | 'stack', string>>,
  path: string,
): Promise<void> {
  printNote(`Reading ${path}`);
  const source = openDirectory(path, '.git');
  const { ID } = await upload(
    daemon,
    v1('PUT /volume-operations/import', { query: { ...volume, size: source.sizeBytes } }),
    source,
  );
  await awaitOperation(daemon, 'import', ID, ({ Target }) => printNote(`Imported volume ${volume.name} on ${Target}.`));
}

/** A source that fails cuts the request off, as Ctrl-C does, and the manager then discards what it has received. */
async function upload(
  daemon: DaemonAddress,
  request: V1Request<VolumeOperationInfo>,
  source: ImportSource,
): Promise<VolumeOperationInfo> {
  const ended = new AbortController();
  async function* archive() {
    try {
      yield* withByteProgress('Sent', source.read(ended.signal));
    } catch (error) {
      ended.abort(error);
      throw error;
    }
  }
  try {
    return await putBytes(daemon, request, archive(), ended.signal);
  } catch (error) {
    // The error of the source is the cause of the connection's.
    ended.signal.throwIfAborted();
    throw error;
  } finally {
    ended.abort();
  }
}

export async function exportVolume(name: string, path: string, flags: TransferFlags): Promise<void> {
  const losesOwners = checkDestination(path) === 'directory' && process.getuid?.() !== 0;
  const warning = losesOwners
    ? 'the files will belong to you; to keep their owners, export to a .tar file or run as root'
    : undefined;
  const daemon = await resolveDaemon(flags);
  const readsSnapshot = (flags.snapshot ?? flags.at) !== undefined;
  const { plan, request } = await (readsSnapshot ? planSnapshotExport : planExport)(daemon, name, flags);
  if (!(await confirmPlan(plan, warning, flags))) return;

  const ended = new AbortController();
  async function* archive() {
    try {
      yield* await openDownload(daemon, request.path, {}, ended.signal);
    } catch (cause) {
      throw errorCode(cause) === 'ECONNRESET' ? clientError('download-incomplete', { file: path, cause }) : cause;
    }
  }
  const saving = saveExport(path, withByteProgress('Received', archive()), ended.signal).finally(() => ended.abort());
  const cancel = async () => {
    ended.abort();
    await Promise.allSettled([saving]);
    return 'The export was interrupted.';
  };
  await cancelOnInterrupt(cancel, () => saving);
  printPlain(`Exported volume ${name} on ${plan.Hostname} to ${path}.`);
}

async function planExport(daemon: DaemonAddress, name: string, { node }: TransferFlags) {
  const plan = await fetchApi(daemon, v1('GET /volume-export/plan', { query: { name, node } }), planOptions);
  return { plan, request: v1('POST /volume-export', { query: { name, ...confirmationOf(plan) } }) };
}

async function planSnapshotExport(daemon: DaemonAddress, name: string, choice: SnapshotChoice) {
  const { Steps } = await chooseSnapshots(daemon, { name }, choice, 'export');
  const [snapshot, other] = Steps.flat().filter(({ Volume }) => Volume === name);
  if (snapshot === undefined || other !== undefined)
    throw usageError(
      `an export needs one snapshot of the files of a volume; to list them, run: ${commandOf({ Kind: 'search-snapshots', Name: name })}`,
    );
  const { ID, NodeID, Hostname } = snapshot;
  const plan: TransferPlan = {
    NodeID,
    Hostname,
    Steps: [`Export ${describeSnapshot(snapshot)}.`],
    NeedsConfirmation: false,
  };
  return { plan, request: v1('POST /snapshots/{id}/export', { id: ID }) };
}

/** Returns the query parameters that carry out a plan. */
const confirmationOf = (plan: TransferPlan) => ({ node: plan.NodeID, confirmed: plan.NeedsConfirmation });

/** Prints a plan, and prompts if necessary. Returns false in a dry run. */
async function confirmPlan(plan: TransferPlan, warning: string | undefined, flags: TransferFlags): Promise<boolean> {
  printPlain(...plan.Steps);
  if (warning !== undefined) printPlain(`Warning: ${warning}.`);
  if (flags.dryRun) return false;
  if ((plan.NeedsConfirmation || warning !== undefined) && !flags.yes) await confirm('Continue?');
  return true;
}
