/**
 * Extends `ruche.volume.standby` to the services that must run beside one with the label. See docs/design/standby.md.
 *
 * A group is a set of services that must run on one node, with their volumes there.
 */

import { formatList, messageOf } from '../../../../../base/index.ts';
import {
  COPIED_VOLUME_LABEL,
  checkExclusiveSpec,
  couldUseStandby,
  countsAsWritable,
  declinesLease,
  desiredReplicas,
  hasSnapshots,
  hasStandby,
  isExclusive,
  isHostPath,
  isIgnoredMount,
  isJob,
  labelValue,
  localVolumeMounts,
  MIN_MANAGERS_FOR_LEASES,
  type Mount,
  OFF,
  parentStackOf,
  potentialDataMounts,
  projectDirectories,
  recordedMounts,
  type ServiceSpec,
  STACK_LABEL,
  standbyObstacle,
} from '../../../../../model/index.ts';
import { SpecRules } from '../../../../placement/groups/index.ts';
import { finding, findingsAbout, warning } from '../../../../runtime/write-context.ts';
import { invalidStack } from '../../revisions/errors.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { isGlobal, listNames } from '../placement/single-host-needs.ts';
import { type ProposedRevision, withFindings } from '../proposed-revision.ts';

const LABEL = 'ruche.volume.standby';
const ACTION_LABEL = 'ruche.unreachable.action';
const MANUAL_ADVICE = `to fail over only by hand, set the service label ${ACTION_LABEL}=keep`;

/**
 * Adds `ruche.volume.standby` to each service with data that shares its node with a service that has this label, so
 * that they fail over together. With three managers, it also gives all members of such a group leases, unless one of
 * them has `ruche.unreachable.action=keep`. It reads the placement labels, so the services must have been colocated
 * first.
 *
 * @throws {RucheError} `stack-invalid` if a standby could not have the data of such a service, or the service cannot
 *   have a lease.
 */
export function withStandbyGroups(proposed: ProposedRevision): ProposedRevision {
  const { view, stack, content, kept } = proposed;
  const specs = content.Services.map(({ Spec }) => Spec).filter((spec) => !isGlobal(spec));
  const intervalOf = (spec: ServiceSpec) => labelValue(spec, LABEL) ?? 0;
  const labeled = specs.filter(hasStandby).sort((a, b) => intervalOf(a) - intervalOf(b));
  if (labeled.length === 0) return proposed;

  const groups = new SpecRules(specs).groups();
  const liveServices = servicesOfStack(view, stack);
  const intervals = new Map<ServiceSpec, string>();
  const leased = new Set<ServiceSpec>();
  const notes: string[] = [];
  const followers = new Set<ServiceSpec>();
  /** The member that claims each volume which its group only reads, by the name of the volume. */
  const claimants = new Map<string, ServiceSpec>();
  const isKept = (spec: ServiceSpec) => kept?.has(nameOfSpec(spec)) === true;
  const managers = [...view.list('node')].filter(({ Spec }) => Spec.Role === 'manager').length;
  for (const origin of labeled) {
    const companions = (groups.get(origin) ?? []).filter((spec) => spec !== origin);
    for (const spec of companions) {
      followers.add(spec);
      checkCompanion(origin, spec);
    }
    const added = companions.filter(
      (spec) => hasVolumeData(spec) && !hasStandby(spec) && !intervals.has(spec) && !isKept(spec),
    );
    for (const spec of added) intervals.set(spec, origin.Labels?.[LABEL] ?? '');
    if (added.length > 0)
      notes.push(
        `The standby of ${origin.Name} also gets the data of ${listNames(added)}, so that they fail over together.`,
      );

    for (const [name, spec] of chooseClaimants(proposed, [origin, ...companions])) claimants.set(name, spec);

    const members = [origin, ...companions].filter((spec) => !isJob(spec));
    if (members.some(({ Labels }) => declinesLease(Labels))) continue;
    const liveSpecOf = (spec: ServiceSpec) => liveServices.get(nameOfSpec(spec))?.Spec;
    const hadStandby = hasStandby(liveSpecOf(origin) ?? {});
    // The lease label replaces a task, unless its service gets the standby label with it. That takes data.
    const keepsTasks = (spec: ServiceSpec) => hadStandby || !hasVolumeData(spec);
    const unleased = members
      .filter((spec) => !isExclusive(spec.Labels) && !leased.has(spec) && !isKept(spec))
      .filter((spec) => getsLeaseLabel(keepsTasks(spec) ? liveSpecOf(spec) : undefined, managers));
    for (const spec of unleased) leased.add(spec);
    const isNew = unleased.some((spec) => !isExclusive(liveServices.get(nameOfSpec(spec))?.Spec.Labels));
    if (isNew) notes.push(describeLeases(unleased));
  }
  const Services = content.Services.map((service) => {
    const interval = intervals.get(service.Spec);
    const claiming = withClaims(service.Spec, claimants);
    const Spec = leased.has(service.Spec) ? withLease(claiming) : claiming;
    return { ...service, Spec: interval === undefined ? Spec : withLabel(Spec, LABEL, interval) };
  });
  // Warn only about the services that get snapshots through their group. One that has the label itself gets the same
  // warning when its spec is checked.
  const unlabeled = [...followers].filter((spec) => !hasSnapshots(spec) && !intervals.has(spec));
  const warnings = [
    ...unlabeled.flatMap(uncopiedVolumeWarnings),
    ...readOnlyVolumeWarnings([...labeled, ...followers], claimants),
  ];
  const findings = [...findingsAbout('note', stack, { placement: notes }), ...warnings];
  return withFindings({ ...proposed, content: { ...content, Services } }, findings);
}

/** Throws unless a standby can have the data of a service that must run beside `origin`. */
function checkCompanion(origin: ServiceSpec, spec: ServiceSpec): void {
  const isDeclined = spec.Labels?.[LABEL] === OFF && hasVolumeData(spec);
  const obstacle = isDeclined
    ? `has it set to ${OFF}; list its paths in ruche.volume.ignore instead`
    : standbyObstacle(spec);
  if (obstacle !== undefined)
    throw invalidStack(`${origin.Name} has the label ${LABEL} and must run beside ${spec.Name}, which ${obstacle}`);
}

/**
 * Decides whether a member of a standby group gets the label `ruche.unreachable.action=stop`.
 *
 * A change of that label replaces the tasks, so a running member keeps what it has. One with the label keeps it while
 * one of three managers is being replaced. One without it gets its lease from the leader once there are three.
 *
 * @param live The member's current spec, if a change of the label would cause a restart of its own.
 */
function getsLeaseLabel(live: ServiceSpec | undefined, managers: number): boolean {
  if (live === undefined || declinesLease(live.Labels)) return managers >= MIN_MANAGERS_FOR_LEASES;
  return isExclusive(live.Labels) && managers >= MIN_MANAGERS_FOR_LEASES - 1;
}

/**
 * Adds a note that suggests `ruche.volume.standby` to a plan that creates a service with data, if the cluster is large
 * enough for a failover.
 */
export function withStandbyAdvice(proposed: ProposedRevision): ProposedRevision {
  const { view, stack, content } = proposed;
  const isNew = (spec: ServiceSpec) => [...view.byName('service', nameOfSpec(spec))].length === 0;
  const unprotected = content.Services.map(({ Spec }) => Spec).filter((spec) => couldUseStandby(spec) && isNew(spec));
  // The warning about a stack that is only partly protected gives the same advice.
  const isPartlyProtected = content.Services.some(({ Spec }) => hasStandby(Spec));
  if (unprotected.length === 0 || isPartlyProtected || parentStackOf(stack) !== undefined) return proposed;
  const nodes = [...view.list('node')];
  const withPool = nodes.filter(({ Description }) => !Description?.Internal?.PoolUnsupported);
  if (nodes.length < MIN_MANAGERS_FOR_LEASES || withPool.length < 2) return proposed;
  const advice = `${listNames(unprotected)}: the data is on one node; to survive its failure, add "x-ruche: {standby: 10s}" to the Compose file`;
  return withFindings(proposed, [finding('note', 'placement', stack, advice)]);
}

/** Warns that a failover does not copy a service's plugin volumes and network volumes. */
function uncopiedVolumeWarnings(spec: ServiceSpec) {
  const local = localVolumeMounts(spec.TaskTemplate);
  const targets = mountsOf(spec)
    .filter((mount) => mount.VolumeOptions?.DriverConfig !== undefined && !local.includes(mount))
    .filter((mount) => mount.ReadOnly !== true && !isIgnoredMount(spec, mount))
    .map(({ Target = '' }) => Target);
  if (targets.length === 0) return [];
  const message = `${spec.Name}: the standby gets no copy of ${formatList(targets)}, so its volume driver must provide that data there`;
  return [warning('data-left-behind', nameOfSpec(spec), message)];
}

function mountsOf(spec: ServiceSpec): readonly Mount[] {
  return spec.TaskTemplate?.ContainerSpec?.Mounts ?? [];
}

/** Returns the local volumes that a service mounts, except for the read-only directories of a project, which every node fetches itself. */
function neededVolumes(spec: ServiceSpec): Mount[] {
  const fetched = projectDirectories(spec.TaskTemplate).flatMap(({ Kind, Volume }) =>
    Kind === 'content' ? Volume : [],
  );
  // Pretend that the service has required volume affinity, because the recorded mounts then include those that it only
  // reads.
  const mounts = recordedMounts(withLabel(spec, 'ruche.volume.affinity', 'require'));
  return mounts.filter(({ Source = '' }) => !isHostPath(Source) && !fetched.includes(Source));
}

/**
 * Chooses a member to claim each volume that a group only reads, because a standby gets only claimed volumes. A claimed volume leaves its
 * node with the group, so it must be a plain volume of the stack that no other service mounts.
 */
function chooseClaimants(
  { stack, content, kept }: ProposedRevision,
  members: readonly ServiceSpec[],
): Map<string, ServiceSpec> {
  const specs = content.Services.map(({ Spec }) => Spec);
  const otherMounts = specs.flatMap((spec) =>
    mountsOf(spec).filter((mount) => !members.includes(spec) || countsAsWritable(mount)),
  );
  const unavailable = new Set(otherMounts.map(({ Source }) => Source));
  const candidates = specs.filter(
    (spec) =>
      members.includes(spec) && hasVolumeData(spec) && desiredReplicas(spec) <= 1 && !kept?.has(nameOfSpec(spec)),
  );
  const claimants = new Map<string, ServiceSpec>();
  for (const spec of candidates) {
    for (const { Source = '', VolumeOptions: { Labels, DriverConfig } = {} } of neededVolumes(spec)) {
      const isPlain = Object.keys(DriverConfig?.Options ?? {}).length === 0;
      if (isPlain && Labels?.[STACK_LABEL] === stack && !unavailable.has(Source)) claimants.set(Source, spec);
    }
  }
  return claimants;
}

function withClaims(spec: ServiceSpec, claimants: ReadonlyMap<string, ServiceSpec>): ServiceSpec {
  const isClaimed = ({ Source = '' }: Mount) => claimants.get(Source) === spec;
  if (!mountsOf(spec).some(isClaimed)) return spec;
  const Mounts = mountsOf(spec).map((mount) => {
    const Labels = { ...mount.VolumeOptions?.Labels, [COPIED_VOLUME_LABEL]: 'true' };
    return isClaimed(mount) ? { ...mount, VolumeOptions: { ...mount.VolumeOptions, Labels } } : mount;
  });
  const { TaskTemplate } = spec;
  return { ...spec, TaskTemplate: { ...TaskTemplate, ContainerSpec: { ...TaskTemplate?.ContainerSpec, Mounts } } };
}

function readOnlyVolumeWarnings(members: readonly ServiceSpec[], claimants: ReadonlyMap<string, ServiceSpec>) {
  const written = members.flatMap(potentialDataMounts).map(({ Source }) => Source);
  return [...new Set(members)].flatMap((spec) => {
    const uncopied = neededVolumes(spec).filter(
      ({ Source = '' }) => !written.includes(Source) && !claimants.has(Source),
    );
    return uncopied.map(({ Source, Target }) => {
      const message = `${spec.Name}: the standby gets no copy of volume ${Source}, which is only read, so there is no automatic failover; mount it writable, or list ${Target} in the label ruche.volume.ignore`;
      return warning('data-left-behind', nameOfSpec(spec), message);
    });
  });
}

function withLabel(spec: ServiceSpec, label: string, value: string): ServiceSpec {
  return { ...spec, Labels: { ...spec.Labels, [label]: value } };
}

/**
 * Returns a spec whose tasks stop when their node is cut off from the managers. Its updates and rollbacks stop the old
 * task first, unless a later step restores an order that the file asks for.
 */
function withLease(spec: ServiceSpec): ServiceSpec {
  const { UpdateConfig, RollbackConfig } = spec;
  const leased: ServiceSpec = {
    ...withLabel(spec, ACTION_LABEL, 'stop'),
    ...(UpdateConfig?.Order === 'start-first' && { UpdateConfig: { ...UpdateConfig, Order: 'stop-first' } }),
    ...(RollbackConfig?.Order === 'start-first' && { RollbackConfig: { ...RollbackConfig, Order: 'stop-first' } }),
  };
  try {
    checkExclusiveSpec(leased);
  } catch (error) {
    throw invalidStack(`${spec.Name} needs a lease to fail over: ${messageOf(error)}; ${MANUAL_ADVICE}`);
  }
  return leased;
}

function describeLeases(specs: readonly ServiceSpec[]): string {
  const names = listNames(specs);
  return specs.length === 1
    ? `If its server fails, ${names} continues on another one. It stops while most managers are down.`
    : `If their server fails, ${names} continue on another one. They stop while most managers are down.`;
}

function hasVolumeData(spec: ServiceSpec): boolean {
  const volumes = localVolumeMounts(spec.TaskTemplate);
  return potentialDataMounts(spec).some((mount) => volumes.includes(mount));
}
