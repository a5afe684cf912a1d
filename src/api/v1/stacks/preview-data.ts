/** Plans the restores that fill the volumes of a new preview, for `ruche deploy --with-data`. See docs/design/previews.md. */
import { compareText, formatList } from '../../../base/index.ts';
import { describeSnapshot, type Plan, type VolumeRecordInfo } from '../../../contract/index.ts';
import { type DeploymentPlan, type Finding, finding, findPasswordConflict, warning } from '../../../control/index.ts';
import {
  advise,
  type BackupSnapshot,
  END_OF_TIME,
  type Explanation,
  isInHistory,
  localVolumeMounts,
  nameInPreview,
  orRun,
  type PreviewName,
  parsePreviewStack,
  type ServiceSpec,
  stackId,
  type VolumeStep,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { authorizeVolumeAccess } from '../../access/backup-rules.ts';
import { denied, invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import type { ApiPorts } from '../../ports.ts';
import { backupRemedy } from '../volumes/backup-remedy.ts';
import { availableBackups } from '../volumes/choice/catalog.ts';
import { openCatalog } from '../volumes/choice/routes.ts';
import { authorizeReading, prepareRestore } from '../volumes/restores.ts';
import type { PlannedSteps } from './data-moves.ts';

/** The data of one volume of the preview. */
interface DataSource {
  readonly volume: string;
  readonly snapshot: BackupSnapshot;
  /** Whether the members of the service copy their data from each other. */
  readonly isReplicated: boolean;
}

type SourceRecord = Pick<VolumeRecordInfo, 'ID' | 'Name' | 'IsReplicated' | 'Branches'>;

/** Returns why a volume of the preview must not get a snapshot. */
type FindConflict = (snapshot: BackupSnapshot, volume: string) => Explanation | undefined;

const unavailable = (reason: Explanation) => invalid(advise`the preview cannot start with data, because ${reason}`);
const isDump = ({ snapshot }: DataSource) => snapshot.Kind === 'dump';

/**
 * Returns the steps that precede the rest of a preview's first complete deployment, so that its jobs migrate the data.
 *
 * @param forecast Predicts the node of each volume.
 */
export async function planPreviewData(
  ports: ApiPorts,
  exchange: Exchange,
  draft: DeploymentPlan,
  forecast: () => Promise<Plan>,
): Promise<PlannedSteps> {
  const { view, proposed } = draft;
  const { stack } = proposed;
  const preview = parsePreviewStack(stack);
  if (preview === undefined) throw unavailable(`${stack} is not a preview`);
  if (view.get('stack', stackId(stack))?.Preview?.IsComplete) {
    const message = advise`The preview keeps its data. For a new copy, remove it first with "${{ Kind: 'remove-preview', Stack: preview.parent, Preview: preview.name }}".`;
    return { steps: [], findings: [finding('note', 'data', stack, message)] };
  }
  if (exchange.identity?.permissions.operates(preview.parent) === false)
    throw denied(`reading the data of ${preview.parent} requires the operator role for that stack itself`);

  const { Fit } = await forecast();
  const nodes = new Map(Fit?.Volumes?.map(({ Name, NodeID }) => [Name, NodeID]));
  if (nodes.size === 0) throw unavailable(Fit?.Reason ?? 'the plan places no volume on a node');
  const placed = [...nodes.keys()];
  const specs = proposed.content.Services.map(({ Spec }) => Spec);
  const conflictOf: FindConflict = (snapshot, volume) => findPasswordConflict(proposed.view, snapshot, volume, specs);
  const { sources, findings } = await findSources(ports, exchange, view, preview, placed, conflictOf);
  for (const volume of unplacedVolumes(stack, specs, placed))
    findings.push(startsEmpty(volume, 'the deployment starts no task that mounts it'));

  const steps: VolumeStep[] = [];
  for (const [volume, node] of nodes) {
    const source = sources.find((each) => each.volume === volume);
    if (source === undefined || isDump(source)) continue;
    const request = { Stack: stack, Name: volume, Node: node };
    const { plan, step } = await prepareRestore(ports, exchange, request, { view, snapshots: [source.snapshot] });
    steps.push(step);
    // The data of a preview is disposable, but that of another stack which mounts its volume is not.
    const others = plan.Services.filter((service) => !service.startsWith(`${stack}_`));
    if (others.length > 0)
      findings.push(finding('question', 'data-at-risk', volume, `this replaces the data of ${formatList(others)}`));
  }
  const dumps = Map.groupBy(sources.filter(isDump), ({ snapshot }) => nameInPreview(preview, snapshot.Service ?? ''));
  for (const [loader, group] of dumps) {
    if (!specs.some(({ Name }) => Name === loader)) throw unavailable(`the project must have ${loader}`);
    steps.push(loadStep(exchange, draft, loader, group));
    findings.push(finding('note', 'data', loader, `${loader} starts first, to load its dump`));
  }
  return { steps, findings };
}

/** The loader does not exist yet, so this authorizes only the dump and the volumes. The deployment covers the services. */
function loadStep(
  exchange: Exchange,
  { view, proposed: { stack } }: DeploymentPlan,
  loader: string,
  sources: readonly DataSource[],
): VolumeStep {
  const newest = sources.reduce((a, b) => (compareText(b.snapshot.Time, a.snapshot.Time) > 0 ? b : a));
  authorizeReading(view, exchange, newest.snapshot);
  const names = sources.map(({ volume }) => volume);
  const permissions = exchange.identity?.permissions;
  const Volumes = names.map((Name) => authorizeVolumeAccess(view, permissions, { Name, Stack: stack }, []));
  return {
    Kind: 'restore',
    Snapshots: [newest.snapshot],
    Stack: stack,
    Loader: loader,
    ...(!newest.isReplicated && { Volumes: names }),
    Approved: { ServiceIDs: [], Volumes },
  };
}

/** Returns the volumes of a stack for which a plan has no node, such as those that only a scheduled job mounts. */
export function unplacedVolumes(stack: string, specs: readonly ServiceSpec[], placed: readonly string[]): string[] {
  const mounts = specs.flatMap(({ TaskTemplate }) => localVolumeMounts(TaskTemplate));
  const names = new Set(mounts.map(({ Source = '' }) => Source));
  // The names of a template are known only for the replicas that the plan has.
  return [...names].filter((each) => each.startsWith(`${stack}_`) && !each.includes('{{') && !placed.includes(each));
}

function startsEmpty(volume: string, reason: string): Finding {
  return warning('data-not-restored', volume, `${volume} starts empty, because ${reason}`);
}

async function findSources(
  ports: ApiPorts,
  exchange: Exchange,
  view: View,
  preview: PreviewName,
  volumes: readonly string[],
  conflictOf: FindConflict,
) {
  const { parent } = preview;
  const catalog = await openCatalog(ports, exchange);
  const { Snapshots: local } = await catalog.local();
  const saved = await (local.length === 0 ? catalog.backups() : availableBackups(catalog));
  const sources = chooseSources(preview, volumes, catalog.records, [...saved, ...local], conflictOf);
  if (sources.length === 0) {
    const advice = advise`add the label ruche.volume.snapshots${orRun(backupRemedy(view))}`;
    const facts = [`the volumes of ${parent} have no snapshot`, ...catalog.notes].join('; ');
    throw unavailable(advise`${facts}; ${advice}`);
  }
  const findings = volumes.map((volume): Finding => {
    const source = sources.find((each) => each.volume === volume);
    if (source === undefined) return startsEmpty(volume, `${parent} has no snapshot of that volume`);
    return finding('note', 'data', volume, `${volume} gets ${describeSnapshot(source.snapshot)}`);
  });
  for (const note of catalog.notes) findings.push(warning('data-not-restored', parent, note));
  return { sources, findings };
}

/**
 * Returns the newest snapshot or dump for each volume of a preview that has one. Only the present volumes of its stack count, because
 * a repository can also have those of removed stacks and of other clusters.
 *
 * @throws {RucheError} If all snapshots of a volume have a conflict.
 */
export function chooseSources(
  preview: PreviewName,
  volumes: readonly string[],
  records: readonly SourceRecord[],
  snapshots: readonly BackupSnapshot[],
  conflictOf: FindConflict = () => undefined,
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
    const candidates = oldestFirst.filter(
      ({ Kind, VolumeIDs = [] }) => kinds.includes(Kind) && originals.some(({ ID }) => VolumeIDs.includes(ID)),
    );
    const snapshot = candidates.findLast((each) => conflictOf(each, volume) === undefined);
    if (snapshot !== undefined) return { volume, snapshot, isReplicated };
    const conflict = candidates[0] && conflictOf(candidates[0], volume);
    if (conflict !== undefined) throw unavailable(conflict);
    return [];
  });
}
