/** `ruche deploy --with-data`. It uses ordinary restores, so the manager checks the right to read each snapshot. */
import { compareText, formatList, messageOf } from '../../base/index.ts';
import { callApi, type DaemonAddress, fetchApi, responseError } from '../../client/index.ts';
import { type Stack, selectServices } from '../../compose/index.ts';
import {
  describeSnapshot,
  type RestorePlanInfo,
  type RestoreRequest,
  type VolumeRecordInfo,
  v1,
} from '../../contract/index.ts';
import {
  type BackupSnapshot,
  isInHistory,
  localVolumeMounts,
  nameInPreview,
  Permissions,
  type PreviewName,
  type StackRequest,
} from '../../model/index.ts';
import { cliError } from '../errors.ts';
import { printable, printNote } from '../output.ts';
import { START_OPTIONS } from '../volume/operation.ts';
import { runRestoreStep } from '../volume/run-restore.ts';
import { dryRun, type SubmitFlags } from './submit.ts';
import { describeResult, watchDeployment } from './wait.ts';

/** The data of one volume of the preview. */
export interface DataSource {
  readonly volume: string;
  readonly snapshot: BackupSnapshot;
  /** Whether the members of the service copy their data from each other. */
  readonly isReplicated: boolean;
}

type SourceRecord = Pick<VolumeRecordInfo, 'ID' | 'Name' | 'IsReplicated' | 'Branches'>;

/** A preview gets the present data, whatever the clock of the client says. */
const END_OF_TIME = '9999-01-01T00:00:00Z';

const unavailable = (reason: string) => cliError('preview-data-unavailable', { reason: printable(reason) });

/**
 * Fills the volumes of a preview before its first complete deployment, so that its jobs migrate the data. The services that load a dump
 * are deployed on their own for that. An interrupted command starts over the next time.
 *
 * @param requestOf Returns the request that deploys some or all of the services.
 */
export async function fillPreview(
  daemon: DaemonAddress,
  preview: PreviewName,
  stack: Stack,
  requestOf: (selection: Stack) => Promise<StackRequest>,
  flags: SubmitFlags,
): Promise<void> {
  const { name } = stack;
  const stored = await callApi(daemon, v1('GET /stacks/{name}', { name }));
  if (!stored.ok && stored.status !== 404) throw responseError(stored);
  if (stored.ok && stored.body.Preview?.IsComplete)
    return printNote('The preview keeps its data. For a new copy, remove it first with "ruche stack rm --preview".');

  const plan = await dryRun(daemon, { name, action: 'deploy', body: await requestOf(stack) });
  const nodes = new Map(plan.Fit?.Volumes?.map(({ Name, NodeID }) => [Name, NodeID]));
  const sources = await findSources(daemon, preview, [...nodes.keys()]);
  for (const { volume, snapshot } of sources) printNote(printable(`${volume} gets ${describeSnapshot(snapshot)}.`));
  for (const volume of unplacedVolumes(stack, [...nodes.keys()]))
    printNote(printable(`Warning: ${volume} starts empty, because the deployment starts no task that mounts it.`));
  if (flags.dryRun) return;

  // The data of a preview is disposable, but that of another stack which mounts its volume is not.
  const isAgreed = ({ Services }: RestorePlanInfo) =>
    flags.yes === true || Services.every((service) => service.startsWith(`${name}_`));
  const restore = (request: RestoreRequest) => runRestoreStep(daemon, request, isAgreed);
  const [dumps, files] = [sources.filter(isDump), sources.filter((source) => !isDump(source))];
  for (const { volume, snapshot } of files)
    await restore({ Snapshots: [snapshot.ID], Stack: name, Name: volume, Node: nodes.get(volume) ?? '' });
  if (dumps.length === 0) return;

  const byService = Map.groupBy(dumps, ({ snapshot }) => nameInPreview(preview, snapshot.Service ?? ''));
  const loaders = stack.services.filter(({ spec }) => byService.has(spec.Name ?? '')).map(({ key }) => key);
  if (loaders.length < byService.size) throw unavailable(`the project must have ${formatList([...byService.keys()])}`);
  printNote(`Starting ${formatList(loaders)} to load the data.`);
  await deployLoaders(daemon, name, await requestOf(selectServices(stack, loaders)), flags);
  for (const group of byService.values()) {
    const [newest] = group.toSorted((a, b) => compareText(b.snapshot.Time, a.snapshot.Time));
    if (newest === undefined) continue;
    const volumes = newest.isReplicated ? {} : { Volumes: group.map(({ volume }) => volume) };
    await restore({ Snapshots: [newest.snapshot.ID], Stack: name, ...volumes });
  }
}

/** Returns the volumes of a stack for which a plan has no node, such as those that only a scheduled job mounts. */
export function unplacedVolumes({ name, services }: Stack, placed: readonly string[]): string[] {
  const mounts = services.flatMap(({ spec }) => localVolumeMounts(spec.TaskTemplate));
  const names = new Set(mounts.map(({ Source = '' }) => Source));
  // The names of a template are known only for the replicas that the plan has.
  return [...names].filter((each) => each.startsWith(`${name}_`) && !each.includes('{{') && !placed.includes(each));
}

const isDump = ({ snapshot }: DataSource) => snapshot.Kind === 'dump';

async function findSources(daemon: DaemonAddress, preview: PreviewName, volumes: readonly string[]) {
  const { parent } = preview;
  const session = await callApi(daemon, v1('GET /session'));
  if (session.ok && !new Permissions(session.body.User.Grants).operates(parent))
    throw unavailable(`reading the data of ${parent} requires the operator role for that stack itself`);
  if (volumes.length === 0) throw unavailable('the plan places no volume on a node');
  const records = await fetchApi(daemon, v1('GET /volume-records'));
  const local = await fetchApi(daemon, v1('GET /local-snapshots'), START_OPTIONS);
  for (const { Hostname, Reason } of local.Missing)
    printNote(printable(`Warning: the snapshots on ${Hostname} are not available: ${Reason}`));
  const saved = await fetchApi(daemon, v1('GET /snapshots'), START_OPTIONS).catch((error: unknown) => {
    if (local.Snapshots.length === 0) throw error;
    printNote(printable(`Warning: only local snapshots are available: ${messageOf(error)}`));
    return [];
  });
  const sources = chooseSources(preview, volumes, records, [...saved, ...local.Snapshots]);
  if (sources.length === 0)
    throw unavailable(
      `the volumes of ${parent} have no snapshot; add the label ruche.volume.snapshots, or run "ruche backup now"`,
    );
  for (const volume of volumes.filter((each) => !sources.some((source) => source.volume === each)))
    printNote(printable(`Warning: ${volume} starts empty, because ${parent} has no snapshot of that volume.`));
  return sources;
}

/**
 * Returns the newest snapshot or dump for each volume of a preview that has one. Only the present volumes of its stack count, because
 * a repository can also have those of removed stacks and of other clusters.
 */
export function chooseSources(
  preview: PreviewName,
  volumes: readonly string[],
  records: readonly SourceRecord[],
  snapshots: readonly BackupSnapshot[],
): DataSource[] {
  const timeOf = ({ Local, Time }: BackupSnapshot) => Date.parse(Local?.UnchangedUntil ?? Time);
  const oldestFirst = snapshots
    .filter((snapshot) => snapshot.Stack === preview.parent && isInHistory(snapshot, records, END_OF_TIME))
    .sort((a, b) => timeOf(a) - timeOf(b));
  return volumes.flatMap((volume) => {
    const originals = records.filter(({ Name }) => nameInPreview(preview, Name) === volume);
    const isReplicated = originals.some(({ IsReplicated }) => IsReplicated);
    // The files of one member would disagree with the others.
    const kinds = isReplicated ? ['dump'] : ['dump', 'files'];
    const snapshot = oldestFirst.findLast(
      ({ Kind, VolumeIDs = [] }) => kinds.includes(Kind) && originals.some(({ ID }) => VolumeIDs.includes(ID)),
    );
    return snapshot === undefined ? [] : { volume, snapshot, isReplicated };
  });
}

async function deployLoaders(daemon: DaemonAddress, name: string, body: StackRequest, flags: SubmitFlags) {
  const { Revision } = await fetchApi(
    daemon,
    v1('POST /stacks/{name}/deploy', { name, body, query: {} }),
    START_OPTIONS,
  );
  const status = await watchDeployment(daemon, name, Revision, flags);
  if (status.Revision.State === 'succeeded') return;
  for (const line of describeResult(name, status)) printNote(line);
  throw unavailable('the services that load the data have not started');
}
