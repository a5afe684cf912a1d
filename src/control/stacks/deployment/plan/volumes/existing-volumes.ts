/**
 * What a deployment does about data that is already on the nodes.
 *
 * A volume record is the entry in the cluster's store that tracks which node has the current data of a volume.
 */

import { formatList } from '../../../../../base/index.ts';
import {
  advise,
  COMMAND,
  COMPOSE_HOSTNAME_ADVICE,
  cancellationOfOperation,
  changesNode,
  describeVolumes,
  desiredReplicas,
  isHostPath,
  type NodeId,
  orRun,
  parentStackOf,
  quoteCommand,
  type Remedy,
  recordedMounts,
  type Service,
  type ServiceSpec,
  type VolumeRecord,
} from '../../../../../model/index.ts';
import type { Transaction, View } from '../../../../../store/index.ts';
import { controlError } from '../../../../errors.ts';
import { StagedView } from '../../../../runtime/staged-view.ts';
import type { WriteContext } from '../../../../runtime/write-context.ts';
import { type Finding, finding, warning, warningsAbout } from '../../../../runtime/write-context.ts';
import {
  activeOperations,
  adviseOnOwner,
  copiesOf,
  describeRecordProblem,
  describeSplit,
  type ExpandedMount,
  findNewerData,
  findVolumeRecord,
  hasRun,
  hostnameOfData,
  isForeign,
  isLeftBehind,
  isOutdatedMark,
  isVolumeVerified,
  locateReplica,
  mayHaveData,
  mountsOfReplica,
  namedAfter,
  placeOf,
  RecordWrites,
  satisfiesConstraints,
} from '../../../../volumes/records/index.ts';
import type { ServiceChange } from '../../revisions/compare.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { checkedSlots } from '../../revisions/stack-volumes.ts';
import { type ProposedRevision, withViolations } from '../proposed-revision.ts';

/** A volume that a node has reported. */
export interface FoundVolume {
  readonly NodeID: NodeId;
  readonly Name: string;
  readonly Stack?: string;
  /** Whether it is a plugin's volume or a network volume, whose data is not on one node. */
  readonly IsShared?: boolean;
  /** Whether it is a host path without files. */
  readonly IsEmpty?: boolean;
  /** The volume record and the generation whose data it has, according to its node. */
  readonly Mark?: Pick<VolumeRecord, 'ID' | 'Generation'>;
}

export interface VolumeInventory {
  readonly volumes: readonly FoundVolume[];
  /** The hostnames of the nodes that have not responded. */
  readonly unreachable: readonly string[];
}

interface AdoptionContext extends WriteContext {
  readonly allowsEmptyVolumes: boolean;
  /** Those of the inventory's volumes that running tasks have as anonymous volumes. */
  readonly anonymous?: readonly FoundVolume[];
}

interface VolumeLookup {
  readonly spec: ServiceSpec;
  readonly live: Service | undefined;
  readonly mount: ExpandedMount;
  /** The number of replicas that mount this name. */
  readonly replicas: number;
  /** Whether the service has already run with this mount. */
  readonly isDeployed: boolean;
  /** Whether this deployment adds the mount, or the whole service. */
  readonly isNew: boolean;
}

/**
 * Returns the volumes to look up on the nodes: those that may exist without a record, and external ones that several
 * replicas use.
 */
export function volumesToLookUp(view: View, stack: string, specs: readonly ServiceSpec[]): VolumeLookup[] {
  const liveServices = servicesOfStack(view, stack);
  // Skip a volume whose name is a template with the node's name or ID, because it is not known before the task has a
  // node.
  const hasFixedNames = (spec: ServiceSpec) =>
    !recordedMounts(spec).some(({ Source = '' }) => /\.(Node\.|Service\.ID)/.test(Source));
  const mountsOfSpec = (Spec: ServiceSpec) =>
    checkedSlots(Spec).flatMap((slot) => mountsOfReplica({ Spec }, slot, undefined));
  return specs.filter(hasFixedNames).flatMap((spec) => {
    const live = liveServices.get(nameOfSpec(spec));
    // A service that has run needs no lookup. Its data gets records on the nodes of its tasks, once the service has
    // `ruche.volume.affinity=require`.
    const hasHistory = live !== undefined && [...view.tasksOfService(live.ID)].some(hasRun);
    const liveMounts = live === undefined ? [] : mountsOfSpec({ ...live.Spec, Labels: spec.Labels ?? {} });
    return [...Map.groupBy(mountsOfSpec(spec), ({ name }) => name).values()].flatMap(([mount, ...others]) => {
      if (mount === undefined) return [];
      const isNew = !liveMounts.some(({ name }) => name === mount.name);
      const isDeployed = hasHistory && !isNew;
      const isKnown = knownCopies(view, mount).length > 0;
      const needsLookup =
        mount.stack === undefined ? !isKnown || others.length > 0 : !isKnown && !isDeployed && mount.isWritable;
      return needsLookup ? [{ spec, live, mount, replicas: others.length + 1, isDeployed, isNew }] : [];
    });
  });
}

/**
 * Creates records for the volumes that the nodes already have, such as those of `docker compose up` or `docker stack deploy`.
 *
 * The scheduler knows about data only from these records. Without one, it could place a database on another node, where the
 * engine would create an empty volume with the same name. The records are therefore committed before the revision. If more
 * nodes have a volume than replicas need it, only the user knows which copy is the right one, so the deployment is refused.
 *
 * A node that does not respond may have such a volume too. The service would then start empty elsewhere, which looks like a loss
 * of data, and its new writes would have to be merged with the old ones. So that deployment is refused as well, unless the user
 * has said that the volumes are new. A question would not be enough, because scripts answer all questions with `--yes`.
 *
 * A worker can report any volume, and so attract a service that would start on its files. The user must confirm a volume that
 * `isVolumeVerified` does not accept. That is no refusal, because the store may only be older than the volume.
 *
 * A volume with a mark but no record is left over, as on a node that was down when it was removed. The deployment is refused if
 * the store still knows a later generation. Otherwise, the user must confirm that volume, even on a manager.
 */
export function withExistingVolumes(
  proposed: ProposedRevision,
  inventory: VolumeInventory,
  { allowsEmptyVolumes, anonymous = [], ...context }: AdoptionContext,
): ProposedRevision {
  const view = new StagedView(proposed.view);
  const preparations = [...proposed.preparations];
  const findings: Finding[] = [];
  for (const lookup of volumesToLookUp(
    view,
    proposed.stack,
    proposed.content.Services.map(({ Spec }) => Spec),
  )) {
    const { spec, live, mount } = lookup;
    const found = inventory.volumes.filter((volume) => volume.Name === mount.name && !isForeign(volume, mount));
    const usable = found.filter((volume) => !volume.IsShared && isUsableCopy(view, spec, volume));
    const copies = preferFilled(usable);
    const leftovers = copies.filter(({ Mark, NodeID, Name }) => Mark && !findVolumeRecord(view, NodeID, Name));
    const outdated = leftovers.filter(({ Mark }) => isOutdatedMark(view, Mark));
    if (outdated.length > 0) {
      findings.push(...outdated.map((copy) => describeOutdatedCopy(view, proposed.stack, spec, copy)));
      continue;
    }
    const silent = silentCandidates(view, lookup, copies, inventory);
    if (silent.length > 0) findings.push(describeSilentNodes(proposed.stack, lookup, silent, allowsEmptyVolumes));
    // One node's report of a shared volume must not hide the data that another node has under that name.
    if (copies.length === 0 && found.some(({ IsShared }) => IsShared)) continue;
    if (copies.length > lookup.replicas && copies.every(({ IsEmpty }) => IsEmpty)) continue;
    // A path that has files on every node is probably shared storage, or has been prepared on all of them.
    const isEverywhere =
      isHostPath(mount.name) &&
      found.length + inventory.unreachable.length >= view.count('node') &&
      copies.length === usable.length;
    const ambiguity =
      knownCopies(view, mount).length === 0 ? describeAmbiguity(view, lookup, copies, inventory) : undefined;
    if (ambiguity !== undefined) {
      const isAccepted = lookup.isDeployed || isEverywhere;
      const note = warning('setting', proposed.stack, ambiguity);
      findings.push(isAccepted ? note : finding('refusal', 'setting', proposed.stack, ambiguity));
      continue;
    }
    findings.push(...warningsAbout(proposed.stack, { setting: adviseOnHostname(view, lookup, copies) }));
    const claimed = copies.filter((copy) => !anonymous.includes(copy) && !isVolumeVerified(view, spec, live, copy));
    const doubtful = [...new Set([...claimed, ...leftovers])];
    if (doubtful.length > 0 && !isOnlyCandidate(view, lookup, usable, inventory))
      findings.push(describeClaimedCopies(view, proposed.stack, lookup, doubtful, inventory));
    for (const transaction of copies.flatMap((copy) => adoptCopy(view, mount, copy, claimed.includes(copy), context))) {
      view.add(transaction);
      preparations.push(transaction);
    }
  }
  findings.push(...warningsAbout(proposed.stack, { volume: describeUnownedVolumes(view, proposed) }));
  return withViolations({ ...proposed, view, preparations }, 'existing-volumes', findings);
}

/**
 * Warns when a stack begins to use an existing volume that it declares but does not own, such as one from `docker volume create`
 * or from Compose. Later plans do not repeat it, because such a volume works.
 */
function describeUnownedVolumes(view: View, { stack, content }: ProposedRevision): string[] {
  const declaredBy = (services: Iterable<{ readonly Spec: ServiceSpec }>) => {
    const mounts = [...services].flatMap(({ Spec }) => mountsOfReplica({ Spec }, 1, undefined));
    return new Map(mounts.filter((mount) => mount.stack === stack).map((mount) => [mount.name, mount]));
  };
  const deployed = declaredBy(servicesOfStack(view, stack).values());
  return [...declaredBy(content.Services).values()]
    .filter(({ name }) => !deployed.has(name) && !isHostPath(name))
    .filter((mount) => knownCopies(view, mount).some(({ Stack }) => Stack === undefined))
    .map(
      ({ name }) =>
        `the existing volume ${name} belongs to no stack, so operators cannot see it, and "${COMMAND.rollback} --data" and "${COMMAND.stackRm} --volumes" leave it out; ${adviseOnOwner(stack)}`,
    );
}

/** Reports whether the project says that some data exists, as an external volume or a host path, and only one node has it. */
function isOnlyCandidate(
  view: View,
  { mount }: VolumeLookup,
  usable: readonly FoundVolume[],
  { unreachable }: VolumeInventory,
): boolean {
  const isExpected = mount.stack === undefined || isHostPath(mount.name);
  return isExpected && usable.length === 1 && unreachable.length === 0 && knownCopies(view, mount).length === 0;
}

function describeOutdatedCopy(view: View, stack: string, spec: ServiceSpec, copy: FoundVolume): Finding {
  const removal: Remedy = { Kind: 'remove-copy', Volumes: [copy.Name], Node: copy.NodeID };
  const restore: Remedy = { Kind: 'restore-volume', Volume: copy.Name };
  const fact = `the volume ${copy.Name} on ${hostnameOfData(view, { ...copy, Hostname: '' })} is an outdated copy from before a failover, a move or a restore`;
  const advice = advise`move it to the trash with "${removal}", and then deploy to start empty, or first bring back the newest data with "${restore}"`;
  return finding('refusal', 'data-at-risk', stack, advise`${spec.Name}: ${fact}; ${advice}`);
}

function describeClaimedCopies(
  view: View,
  stack: string,
  { spec, mount }: VolumeLookup,
  claimed: readonly FoundVolume[],
  { unreachable }: VolumeInventory,
): Finding {
  const hostnames = formatList(claimed.map((copy) => hostnameOfData(view, { ...copy, Hostname: '' })).sort());
  const silence = unreachable.length === 0 ? '' : `, and ${formatList(unreachable)} did not respond`;
  const fact = `the ${describeVolumes([mount.name])} exists already on ${hostnames}, but the cluster has no record of it${silence}`;
  const advice =
    'if that is not your data, remove it there, or choose the node with the service label ruche.volume.nodes';
  return finding(
    'question',
    'data-at-risk',
    stack,
    `${spec.Name}: ${fact}; the service starts there with those files; ${advice}`,
  );
}

function preferFilled(copies: readonly FoundVolume[]): readonly FoundVolume[] {
  const filled = copies.filter(({ IsEmpty }) => !IsEmpty);
  return filled.length > 0 ? filled : copies;
}

function isUsableCopy(view: View, spec: ServiceSpec, volume: FoundVolume): boolean {
  const record = findVolumeRecord(view, volume.NodeID, volume.Name);
  if (record !== undefined && (record.State === 'new' || isLeftBehind(record))) return false;
  const declared = spec.Labels?.['ruche.volume.nodes']?.split(',').map((name) => name.trim());
  const hostname = hostnameOfData(view, { ...volume, Hostname: '' });
  return satisfiesConstraints(view, spec, volume) && (declared?.includes(hostname) ?? true);
}

/** Returns the hostnames of the nodes that have not responded, and that may have a volume which no other node has. */
function silentCandidates(
  view: View,
  { spec, mount }: VolumeLookup,
  copies: readonly FoundVolume[],
  { unreachable }: VolumeInventory,
): string[] {
  // A volume without a stack is external. If it is missing, the deployment fails, so it cannot start empty.
  if (mount.stack === undefined || copies.some(({ IsEmpty }) => !IsEmpty)) return [];
  return unreachable.filter((hostname) =>
    view.byName('node', hostname).some(({ ID }) => isUsableCopy(view, spec, { NodeID: ID, Name: mount.name })),
  );
}

function describeSilentNodes(
  stack: string,
  { spec, mount, isNew }: VolumeLookup,
  hostnames: readonly string[],
  allowsEmptyVolumes: boolean,
): Finding {
  const volume = `${spec.Name}: the ${describeVolumes([mount.name])}`;
  const doubt = `${formatList(hostnames)} did not respond and may have data there`;
  const advice = 'wait for that node, or name it in the service label ruche.volume.nodes';
  // A mount that is not new was accepted by an earlier deployment, and the data of a preview is disposable.
  if (allowsEmptyVolumes || !isNew || parentStackOf(stack) !== undefined)
    return warning('setting', stack, `${volume} starts empty, but ${doubt}; if so, ${advice}`);
  const ifNew = `if the data is new, deploy with --allow-empty-volumes, or remove a node that is gone with "${COMMAND.nodeRm}"`;
  return finding(
    'refusal',
    'data-at-risk',
    stack,
    `${volume} would start empty, but ${doubt}; if so, ${advice}; ${ifNew}`,
  );
}

/**
 * Advises setting `hostname` for a service that adopts an existing volume. Some servers file their data under their
 * hostname, and Ruche cannot know which one the container of Compose had.
 */
function adviseOnHostname(
  view: View,
  { spec, mount, isDeployed }: VolumeLookup,
  copies: readonly FoundVolume[],
): string[] {
  if (isDeployed || !mount.isWritable || spec.TaskTemplate?.ContainerSpec?.Hostname) return [];
  const isFromElsewhere = ({ NodeID, Name, Stack, IsEmpty }: FoundVolume) =>
    Stack === undefined && !IsEmpty && findVolumeRecord(view, NodeID, Name) === undefined;
  if (!copies.some(isFromElsewhere)) return [];
  return [`${spec.Name}: the ${describeVolumes([mount.name])} exists already. ${COMPOSE_HOSTNAME_ADVICE}`];
}

function describeAmbiguity(
  view: View,
  { spec, mount, replicas }: VolumeLookup,
  copies: readonly FoundVolume[],
  { unreachable }: VolumeInventory,
): string | undefined {
  if (copies.length > replicas) {
    const hostnames = formatList(copies.map((copy) => hostnameOfData(view, { ...copy, Hostname: '' })).sort());
    return `${spec.Name}: the ${describeVolumes([mount.name])} exists on ${hostnames}; name the node that has the right data in the service label ruche.volume.nodes`;
  }
  if (copies.length > 0 || mount.stack !== undefined) return undefined;
  const exception =
    unreachable.length === 0 ? '' : `, unless it is on ${formatList(unreachable)}, which did not respond`;
  return `${spec.Name}: the external volume ${mount.name} is on no node that the service may run on${exception}; create it there with ${quoteCommand({ Kind: 'create-volume', Volume: mount.name })}`;
}

function adoptCopy(
  view: View,
  mount: ExpandedMount,
  copy: FoundVolume,
  isClaimed: boolean,
  context: WriteContext,
): Transaction[] {
  const node = view.get('node', copy.NodeID);
  if (node === undefined) return [];
  const writes = new RecordWrites(view, context);
  // An existing volume belongs to this stack only if the node says so. Mounting it does not transfer its ownership.
  const names = namedAfter({
    name: mount.name,
    stack: copy.Stack === mount.stack || isHostPath(mount.name) ? mount.stack : undefined,
  });
  const events = isClaimed ? [{ kind: 'adopted', nodeId: node.ID } as const] : [];
  const record =
    findVolumeRecord(view, node.ID, mount.name) ??
    writes.create({ ...names, ...placeOf(node), State: 'unmarked', IsRequired: true }, ...events);
  if (mount.stack === undefined) writes.update(record, { IsExternal: true });
  return writes.transactions();
}

function knownCopies(view: View, mount: ExpandedMount): VolumeRecord[] {
  return copiesOf(view, mount).filter((record) => mayHaveData(view, record) && !isLeftBehind(record));
}

/** Returns a refusal for each service whose tasks would be stopped although their replacements cannot get their data. */
export function findUnusableData(view: View, changes: readonly ServiceChange[]): Finding[] {
  return changes.flatMap(({ name, live, desired, startsTasks }) => {
    if (desired === undefined || !startsTasks || desiredReplicas(desired.Spec) === 0) return [];
    const slots = checkedSlots(desired.Spec);
    const problems = slots.flatMap((slot) => {
      const data = locateReplica(view, { ID: live?.ID, Spec: desired.Spec }, slot);
      if (data.kind === 'split') return describeSplit(view, data);
      // Check only services with a single replica. The lost data of one replica must not block the releases of a
      // replicated database.
      const records = data.kind === 'node' && slots.length === 1 ? data.records : [];
      return records.flatMap((record) => describeRecordProblem(view, record) ?? findNewerData(view, record) ?? []);
    });
    return problems.map((problem) => finding('refusal', 'data-unusable', name, `${name}: ${problem}`));
  });
}

/**
 * Refuses to change a stack while a restore or an import is about to replace its data. That would silently undo a migration, or
 * bring back the volumes that a removal has moved to the trash. During the restore of a dump, no new task could start at all.
 *
 * @param usesData Whether the change can write to the data or remove it. Removing only the services does not.
 * @throws {RucheError} `stack-conflict`
 */
export function checkNoRestore(view: View, stack: string, usesData: boolean): void {
  const restore = activeOperations(view).find(({ Spec: { Stack, Source, HeldSlots } }) => {
    if (Stack !== stack || changesNode(Source) || Source.Kind === 'conversion') return false;
    // A restore that stops no task is into a volume that no service uses. Any new user waits for it.
    return Source.Kind === 'dump' || (usesData && HeldSlots.length > 0);
  });
  if (restore === undefined) return;
  const activity = restore.Spec.Source.Kind === 'upgrade' ? 'upgraded' : 'restored';
  const reason = advise`data is being ${activity} in the stack ${stack}; wait for that${orRun(cancellationOfOperation(restore))}`;
  throw controlError('stack-conflict', { reason });
}

/** @throws {RucheError} `stack-conflict` while a stack waits for lost data, because its new tasks could not start. */
export function checkNoRecovery(view: View, stack: string): void {
  if ([...view.find('recovery', 'stack', stack)].length === 0) return;
  const reason = advise`the stack ${stack} is waiting for its data; to see what is missing, run: ${{ Kind: 'show-status' }}`;
  throw controlError('stack-conflict', { reason });
}
