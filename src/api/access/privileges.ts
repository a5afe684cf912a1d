/**
 * The allowlists of spec fields for operators. A field that is not named here requires the admin role, so a new field is
 * safe until someone has reviewed it.
 */

import { findRouteSecret, stackOf } from '../../control/index.ts';
import {
  CONTAINER_NAME_LABEL,
  type Config,
  type ContainerSpec,
  claimingStack,
  classifyContainerLabels,
  configReferences,
  DEFAULT_DATA_PATH_PORT,
  DOCKER_SOCKETS,
  type Grant,
  grantableNames,
  isClusterWide,
  isPredefinedNetwork,
  isSet,
  LOG_ATTRIBUTE_OPTIONS,
  labelPrivileges,
  type Mount,
  MTU_OPTION,
  type NetworkSpec,
  type PayloadKind,
  Permissions,
  type Privilege,
  parentStackOf,
  payloadPath,
  predatesUserNamespaces,
  routeSecretNames,
  type Secret,
  type SecretSpec,
  type ServiceSpec,
  STACK_LABEL,
  STACK_NAME,
  secretReferences,
  type TaskSpec,
  taskNetworks,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { findNetwork } from '../lookup/networks.ts';
import { allowedPorts } from '../manager/stack-claims.ts';
import { endpointOf } from './identity.ts';

/** What a spec requires beyond the operator role: a privilege, or the admin role because of a field. */
export type Requirement = Privilege | { readonly field: string };

/** The full state, the part of it that the user may see, and the permissions that choose among the names of a rotated secret. */
interface Views {
  readonly view: () => View;
  readonly visible: () => View;
  readonly permissions: Permissions | undefined;
}

const words = (text: string): ReadonlySet<string> => new Set(text.split(/\s+/));

const reviewedFields = {
  service: words('Name Labels TaskTemplate Mode UpdateConfig RollbackConfig Networks EndpointSpec'),
  task: words('ContainerSpec Resources RestartPolicy Placement Networks LogDriver ForceUpdate'),
  container: words(`Image Labels Command Args Hostname Env Dir User Groups Privileges Init StopSignal TTY OpenStdin
    ReadOnly Mounts StopGracePeriod Healthcheck Hosts DNSConfig Secrets Configs Sysctls CapabilityAdd CapabilityDrop
    Ulimits OomScoreAdj EnabledLabels UserNamespace`),
  mount: words('Type Source Target ReadOnly BindOptions VolumeOptions TmpfsOptions'),
  volume: words('NoCopy Labels Subpath DriverConfig'),
  network: words('Name Labels CheckDuplicate Driver Scope EnableIPv4 EnableIPv6 IPAM Internal Attachable Options'),
  payload: words('Name Labels Data Templating'),
};

const safeLogDrivers = words('default json-file local none');
/** The options of collectors are not safe, because the daemon connects to their addresses and reads their files as root. */
const safeLogOptions = words(`max-size max-file compress cache-max-size cache-max-file cache-compress mode
  max-buffer-size ${LOG_ATTRIBUTE_OPTIONS.join(' ')}`);
/** These limits let a process take scheduling priority over the node's own processes. */
const priorityLimits = words('rtprio nice');
/** The usual ports of the Docker API, the managers, the metrics and the DNS server. */
const WELL_KNOWN_PORTS = [2375, 2376, 2377, 9323, 10_053];

/**
 * Yields the requirements of a service spec in its stored form. Its networks may be names or IDs.
 *
 * @param isStored A stored spec refers to objects by ID, so those that have been removed require nothing.
 * @param current The stored spec that `spec` is, or replaces. The container labels that it ignores require nothing.
 */
export function* serviceRequirements(
  views: Views,
  spec: ServiceSpec,
  isStored = false,
  current?: ServiceSpec,
): Generator<Requirement> {
  const stack = stackOf({ Spec: spec });
  const { TaskTemplate: task = {} } = spec;
  const { ContainerSpec: container = {} } = task;
  yield* unreviewed(spec, reviewedFields.service);
  yield* unreviewed(task, reviewedFields.task);
  yield* unreviewed(container, reviewedFields.container);
  for (const labels of [spec.Labels ?? {}, classifyContainerLabels(spec, current).effective])
    for (const [label, value] of Object.entries(labels)) yield* labelPrivileges(label, value);
  if ((container.Labels?.[STACK_LABEL] ?? stack) !== stack) yield `label:${STACK_LABEL}`;
  if (!isStored) yield* containerNameRequirements(views, spec);
  for (const name of container.CapabilityAdd ?? []) yield `capability:${name.toUpperCase().replace(/^CAP_/, '')}`;
  // An engine takes this for the start of an image ID. A few guesses would find the images that other stacks uploaded.
  if (/(^|\/)sha256:[0-9a-f]{1,11}$/.test(container.Image ?? '')) yield 'images';
  if (weakensSecurity(container) || coversKernelFile(container)) yield 'security-options';
  if (task.Resources?.Reservations?.GenericResources?.length) yield 'devices';
  yield* logRequirements(task);
  for (const mount of container.Mounts ?? []) yield* mountRequirements(mount, stack);
  for (const { PublishedPort: port = 0 } of spec.EndpointSpec?.Ports ?? [])
    if (port !== 0 && isReservedPort(views.view(), port)) yield `port:${port}`;
  yield* referenceRequirements(views, spec, isStored, current);
}

/**
 * The API socket cannot tell which stack calls it, so a `container_name` can attract the commands that another stack means for
 * its own container. Only a user who may mount that socket, and could therefore reach those containers anyway, can choose one freely.
 */
function* containerNameRequirements({ view, permissions }: Views, spec: ServiceSpec): Generator<Requirement> {
  const nameOf = (each: ServiceSpec | undefined) => each?.TaskTemplate?.ContainerSpec?.Labels?.[CONTAINER_NAME_LABEL];
  const [live] = view().byName('service', spec.Name ?? '');
  if (nameOf(spec) === undefined || nameOf(spec) === nameOf(live?.Spec)) return;
  const mayMountSocket = DOCKER_SOCKETS.some((path) => permissions?.allowsIn(stackOf({ Spec: spec }), `bind:${path}`));
  if (!mayMountSocket) yield `label:${CONTAINER_NAME_LABEL}`;
}

/**
 * Yields what it requires to replace a service with an earlier spec. A spec from before version 0.5 runs without a user
 * namespace although no option says so. Only a service that still runs like that may continue to.
 *
 * @param current Absent if the service does not exist.
 */
export function* olderSpecRequirements(spec: ServiceSpec, current?: ServiceSpec): Generator<Requirement> {
  if (!predatesUserNamespaces(spec)) return;
  if (current === undefined || !predatesUserNamespaces(current)) yield 'host-namespace:user';
}

/**
 * Returns the privileges, and the fields that require the admin role, that a stored spec needs beyond the grants of an author.
 * The host names of a preview do not count, because it runs the content of its stack, whose authors have other host names.
 */
export function missingPrivileges(view: View, spec: ServiceSpec, grants: readonly Grant[]): Set<string> {
  const permissions = new Permissions(grants);
  const stack = stackOf({ Spec: spec });
  const missing = new Set<string>();
  for (const requirement of serviceRequirements(
    { view: () => view, visible: () => view, permissions },
    spec,
    true,
    spec,
  ))
    if (typeof requirement !== 'string') missing.add(requirement.field);
    else if (!permissions.allowsIn(stack, requirement)) missing.add(requirement);
  if (parentStackOf(stack) === undefined) return missing;
  return new Set([...missing].filter((privilege) => !privilege.startsWith('host:')));
}

/** Yields the requirements of a new network. Other drivers and chosen subnets can capture the traffic of a node. */
export function* networkRequirements(spec: NetworkSpec): Generator<Requirement> {
  yield* unreviewed(spec, reviewedFields.network);
  const { Driver: ipamDriver, ...ipam } = spec.IPAM ?? {};
  const hasOptions = Object.keys(spec.Options ?? {}).some((name) => name !== 'encrypted' && name !== MTU_OPTION);
  if (spec.Driver !== 'overlay' || hasOptions || isSet(ipam) || (ipamDriver || 'default') !== 'default')
    yield 'network-options';
}

/** Yields the requirements of a secret or config. */
export function payloadRequirements(spec: SecretSpec): Iterable<Requirement> {
  return unreviewed(spec, reviewedFields.payload);
}

function* unreviewed(object: object, reviewed: ReadonlySet<string>): Generator<Requirement> {
  for (const [field, value] of Object.entries(object)) if (!reviewed.has(field) && isSet(value)) yield { field };
}

function weakensSecurity({ Privileges = {}, OomScoreAdj = 0, Ulimits = [] }: ContainerSpec): boolean {
  const { NoNewPrivileges: _, Seccomp, AppArmor, ...others } = Privileges;
  return (
    isSet(others) ||
    [Seccomp, AppArmor].some((profile) => (profile?.Mode ?? 'default') !== 'default') ||
    OomScoreAdj < 0 ||
    Ulimits.some(({ Name = '' }) => priorityLimits.has(Name.toLowerCase()))
  );
}

/** An engine allows bind mounts in /proc and /sys, because they need a privilege. Secrets and configs are bind mounts too. */
function coversKernelFile({ Secrets = [], Configs = [] }: ContainerSpec): boolean {
  const paths = [
    ...Secrets.map(({ File }) => payloadPath('secret', File?.Name ?? '')),
    ...Configs.map(({ File }) => payloadPath('config', File?.Name ?? '')),
  ];
  return paths.some((path) => /^\/(proc|sys)\//.test(path));
}

function* logRequirements({ LogDriver: { Name = 'default', Options = {} } = {} }: TaskSpec): Generator<Requirement> {
  if (!safeLogDrivers.has(Name) || Object.keys(Options).some((name) => !safeLogOptions.has(name)))
    yield `log-driver:${Name}`;
}

function* mountRequirements(mount: Mount, stack: string | undefined): Generator<Requirement> {
  const { Type, Source = '', VolumeOptions = {}, TmpfsOptions } = mount;
  yield* unreviewed(mount, reviewedFields.mount);
  yield* unreviewed(VolumeOptions, reviewedFields.volume);
  if (Type === 'bind') yield `bind:${Source}`;
  else if (Type !== 'volume' && Type !== 'tmpfs') yield { field: `Mounts.Type=${Type}` };
  if (TmpfsOptions?.Options?.some((option) => !/^(no)?exec$/.test(option.join('=')))) yield 'volume-options';
  const { Name: driver = 'local', Options = {} } = VolumeOptions.DriverConfig ?? {};
  if (driver !== 'local' || Object.keys(Options).length > 0) yield 'volume-options';
  // Managers do not know the volumes of a node. The label makes the agent check a volume that already exists.
  const isOwn = STACK_NAME.test(stack ?? '') && claimingStack(mount) === stack;
  // The label decides who owns a volume, so an anonymous one must not be given to another stack.
  if (Source === '' && (VolumeOptions.Labels?.[STACK_LABEL] ?? stack) !== stack) yield `label:${STACK_LABEL}`;
  if (Type === 'volume' && Source !== '' && !isOwn) yield `volume:${Source}`;
}

function* referenceRequirements(
  views: Views,
  spec: ServiceSpec,
  isStored: boolean,
  current: ServiceSpec = {},
): Generator<Requirement> {
  yield* payloadReferenceRequirements(views, spec, isStored);
  yield* attachmentRequirements(views, spec, isStored, current);
}

/** Yields a requirement for each secret and config that is not in the stack of the service. */
function* payloadReferenceRequirements(views: Views, spec: ServiceSpec, isStored: boolean): Generator<Requirement> {
  const view = views.view();
  const stack = stackOf({ Spec: spec });
  const container = spec.TaskTemplate?.ContainerSpec ?? {};
  // A missing object needs a privilege too, unless the spec was accepted earlier.
  const isForeign = (object: Secret | Config | undefined) =>
    object === undefined ? !isStored : stackOf(object) !== stack;
  const privilegeFor = (table: PayloadKind, name: string, object: Secret | Config | undefined): Privilege => {
    const names = object?.Spec.Name === name ? grantableNames(object) : [];
    return `${table}:${names.find((each) => views.permissions?.allowsIn(stack, `${table}:${each}`)) ?? name}`;
  };
  for (const table of ['secret', 'config'] as const) {
    // The handler rejects a reference whose name does not belong to its ID.
    for (const { id, name } of (table === 'secret' ? secretReferences : configReferences)(container)) {
      const object = view.get(table, id);
      if (isForeign(object)) yield privilegeFor(table, name, object);
    }
  }
  for (const name of routeSecretNames(spec)) {
    const secret = findRouteSecret(view, name);
    if (isForeign(secret)) yield privilegeFor('secret', name, secret);
  }
}

/** Yields a requirement for each network that is not a cluster-wide network in the stack of the service. */
function* attachmentRequirements(
  views: Views,
  spec: ServiceSpec,
  isStored: boolean,
  current: ServiceSpec,
): Generator<Requirement> {
  const [view, visible] = [views.view(), views.visible()];
  // The user can see the networks of a stored spec in its tasks. Any other network must be visible to be found.
  const attached = new Set(taskNetworks(current).map(({ Target }) => Target));
  const stack = stackOf({ Spec: spec });
  for (const { Target = '' } of taskNetworks(spec)) {
    const network = isPredefinedNetwork(Target)
      ? undefined
      : findNetwork(attached.has(Target) ? view : visible, Target);
    if (network === undefined && isStored && !isPredefinedNetwork(Target)) continue;
    if (network === undefined || stackOf(network) !== stack) yield `network:${network?.Spec.Name ?? Target}`;
    else if (!isClusterWide(network.Spec)) yield 'network-options';
  }
}

function isReservedPort(view: View, port: number): boolean {
  // The two ports after the VXLAN port carry encrypted networks.
  const offset = port - (view.cluster()?.DataPathPort || DEFAULT_DATA_PATH_PORT);
  return (
    (port < 1024 && !allowedPorts(view)(port)) ||
    WELL_KNOWN_PORTS.includes(port) ||
    (offset >= 0 && offset <= 2) ||
    port === endpointOf(view)?.Spec.Port ||
    [...view.find('node', 'has', 'managerStatus')].some(({ ManagerStatus }) => ManagerStatus?.Addr.endsWith(`:${port}`))
  );
}
