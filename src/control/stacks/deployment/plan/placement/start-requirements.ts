/**
 * What a node needs to start a task, beyond what the scheduler checks. A plan asks the nodes about it.
 *
 * A group is a set of services that must run on one node, with their volumes there.
 */
import {
  isApiSocket,
  isOverlappingData,
  limits,
  type Node,
  pinnedHostname,
  projectDirectories,
  type Service,
  type ServiceSpec,
} from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { servicesRequiredBy, servicesTiedTo } from '../../../../placement/groups/index.ts';
import { findRejection } from '../../../../placement/scheduler/index.ts';
import { isGlobal, isLive } from '../../../../replicas/tasks/index.ts';
import { nameOfSpec } from '../../revisions/lookup.ts';

interface StartRequirements {
  /** The sources of bind mounts that must exist before the deployment. */
  readonly paths: readonly string[];
  /** The ulimits that the node must allow. A `hard` limit of -1 is unlimited. */
  readonly ulimits: ReadonlyArray<{ readonly name: string; readonly hard: number }>;
  /** The CPU limit, or 0. An engine rejects one that exceeds the node's CPUs. */
  readonly nanoCpus: number;
  /** The options that only a Docker Engine supports, as phrases. */
  readonly dockerOptions: readonly string[];
}

/** A service whose new tasks have requirements, with the nodes that may get them. */
export interface StartCheck extends StartRequirements {
  readonly service: string;
  readonly nodes: readonly Node[];
  /** Whether each of the nodes gets a task. Otherwise, the scheduler chooses among them. */
  readonly needsAllNodes: boolean;
  /** Identifies the group of the service, if it must run on one node with others. All members have the same value. */
  readonly group?: string;
}

/** What a node has reported for a plan. */
export interface HostState {
  readonly missingPaths: ReadonlySet<string>;
  /** The highest hard limit by the name of the ulimit. Those without an entry have no known maximum. */
  readonly ulimitCeilings: Readonly<Record<string, number>>;
}

/**
 * Returns what to check for a service, or `undefined` if there is nothing.
 *
 * @param forecast The state after the deployment.
 * @param stack The specs of all services in the new revision.
 * @param withData The names of the services that stay with data that exists already.
 */
export function startCheckOf(
  forecast: View,
  service: Service,
  stack: readonly ServiceSpec[],
  withData: ReadonlySet<string>,
): StartCheck | undefined {
  const { Spec } = service;
  const requirements = requirementsOf(Spec, stack);
  if (isEmpty(requirements)) return undefined;
  const assigned = new Set([...forecast.tasksOfService(service.ID)].filter(isLive).map(({ NodeID }) => NodeID));
  const required = servicesRequiredBy(forecast, service).map((member) => member.Spec);
  const hasFixedNode = (spec: ServiceSpec) => withData.has(nameOfSpec(spec)) || pinnedHostname(spec) !== undefined;
  const needsAllNodes = isGlobal(service) || required.some(hasFixedNode);
  const group =
    servicesTiedTo(forecast, [service])
      .map((member) => nameOfSpec(member.Spec))
      .sort()[0] ?? '';
  // These filters depend on where the forecast has put other tasks, and the real scheduler may choose differently.
  const ignored = ['resource', 'hostPort', 'maxReplicas', 'affinity'] as const;
  const isAlternative = (node: Node) =>
    !needsAllNodes && findRejection(forecast, node, [service], { ignored }) === undefined;
  const nodes = [...forecast.list('node')].filter((node) => assigned.has(node.ID) || isAlternative(node));
  return assigned.size === 0 ? undefined : { ...requirements, service: Spec.Name ?? '', nodes, needsAllNodes, group };
}

/** Reports whether a node could reject any service of a revision. Unlike `startCheckOf`, it needs no forecast. */
export function hasStartRequirements(stack: readonly ServiceSpec[]): boolean {
  return stack.some((spec) => !isEmpty(requirementsOf(spec, stack)));
}

function isEmpty({ paths, ulimits, nanoCpus, dockerOptions }: StartRequirements): boolean {
  return paths.length === 0 && ulimits.length === 0 && nanoCpus === 0 && dockerOptions.length === 0;
}

/**
 * Returns what a node needs in order to start a service's tasks: host paths, ulimits, CPUs and an engine.
 *
 * @param stack The specs of all services in the revision.
 */
export function requirementsOf(spec: ServiceSpec, stack: readonly ServiceSpec[]): StartRequirements {
  const { TaskTemplate = {} } = spec;
  const otherBinds = stack.filter(({ Name }) => Name !== spec.Name).flatMap(bindMounts);
  // A service that starts earlier can create the path, by mounting it or by writing to a directory above it.
  const mayAppear = (path: string) =>
    otherBinds.some(({ Source = '', ReadOnly, BindOptions }) =>
      BindOptions?.CreateMountpoint ? isOverlappingData(Source, path) : !ReadOnly && path.startsWith(`${Source}/`),
    );
  const paths = bindMounts(spec)
    .filter(({ BindOptions }) => !BindOptions?.CreateMountpoint)
    .map(({ Source = '' }) => Source)
    .filter((path) => !path.includes('{{') && !isApiSocket(path) && !mayAppear(path));
  const ulimits = (TaskTemplate.ContainerSpec?.Ulimits ?? [])
    .map(({ Name = '', Hard = 0 }) => ({ name: Name, hard: Number(Hard) }))
    // An unlimited number of open files selects the node's maximum.
    .filter(({ name, hard }) => name !== 'nofile' || hard >= 0);
  return { paths, ulimits, nanoCpus: limits(TaskTemplate).nanoCpus, dockerOptions: dockerOptionsOf(spec) };
}

function dockerOptionsOf({ TaskTemplate }: ServiceSpec): string[] {
  const { Mounts = [], Privileges } = TaskTemplate?.ContainerSpec ?? {};
  const options: string[] = [];
  // The agent resolves the paths in a project's directories itself, on any engine.
  const projectVolumes = new Set(projectDirectories(TaskTemplate).map(({ Volume }) => Volume));
  for (const { Source = '', Target, VolumeOptions } of Mounts) {
    if (projectVolumes.has(Source)) continue;
    const { Name: driver, Options } = VolumeOptions?.DriverConfig ?? {};
    const isLocal = !driver || driver === 'local';
    if (VolumeOptions?.Subpath) options.push(`the subpath of the volume at ${Target}`);
    if (isLocal && Options?.size !== undefined) options.push(`the size of the volume at ${Target}`);
  }
  const label = Privileges?.SELinuxContext ?? {};
  if (!label.Disable && (label.User || label.Role || label.Type || label.Level)) options.push('the SELinux label');
  return options;
}

function bindMounts({ TaskTemplate }: ServiceSpec) {
  return (TaskTemplate?.ContainerSpec?.Mounts ?? []).filter(({ Type = 'bind' }) => Type === 'bind');
}

/** Returns the reasons why a node would reject a task, each with its remedy. */
export function startObstacles(requirements: StartRequirements, node: Node, host: HostState): string[] {
  const { paths, ulimits, nanoCpus, dockerOptions } = requirements;
  const obstacles = paths
    .filter((path) => host.missingPaths.has(path))
    .map((path) => `the host path ${path} does not exist (put the file or the directory there, or remove the mount)`);
  for (const { name, hard } of ulimits) {
    const ceiling = host.ulimitCeilings[name];
    if (ceiling !== undefined && (hard < 0 || hard > ceiling))
      obstacles.push(`the ulimit ${name} can be at most ${ceiling} (lower it, or raise the node's limit)`);
  }
  const available = Number(node.Description?.Resources?.NanoCPUs ?? 0);
  if (available > 0 && nanoCpus > available)
    obstacles.push(`the limit of ${nanoCpus / 1e9} CPUs is too high (lower it to ${available / 1e9})`);
  if (node.Description?.Internal?.Runc?.Engine === 'embedded')
    for (const option of dockerOptions)
      obstacles.push(`the embedded engine does not support ${option} (remove it, or use a Docker Engine there)`);
  return obstacles;
}
