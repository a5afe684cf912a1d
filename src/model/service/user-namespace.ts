// Decides which services run in user namespaces. See docs/design/user-namespaces.md.

import { claimingStack } from '../access/volume-claims.ts';
import { containerLabelValue } from '../labels/container.ts';
import { cleanPath } from '../secret/payload-files.ts';
import { DOCKER_SOCKETS, hasViewerSocket } from '../spec/api-socket.ts';
import type { ContainerSpec, Mount } from '../spec/container-spec.ts';
import { CDI_RESOURCE_PREFIX } from '../spec/generic-resources.ts';
import type { ServiceSpec } from '../spec/service-spec.ts';
import { isWithinPath } from '../volume/local-volumes.ts';
import { capabilityName } from './equivalence.ts';
import { taskNetworks } from './policies.ts';

/** These work in a user namespace. A hardened service often drops all capabilities, and adds some of these again. */
const NAMESPACED_CAPABILITIES: ReadonlySet<string> = new Set(
  'CHOWN DAC_OVERRIDE FOWNER FSETID KILL NET_BIND_SERVICE SETFCAP SETGID SETPCAP SETUID SYS_CHROOT SYS_PTRACE'.split(
    ' ',
  ),
);

/** These directories have file systems that cannot be idmapped. */
const SYSTEM_DIRECTORIES = ['/dev', '/proc', '/run', '/sys', '/var/run'];

/** Returns a spec with the decision whether its tasks get user namespaces. Its container labels must have been accepted. */
export function chooseUserNamespace(spec: ServiceSpec): ServiceSpec {
  const UserNamespace = findHostUserOption(spec) === undefined ? 'private' : 'host';
  const ContainerSpec = { ...spec.TaskTemplate?.ContainerSpec, UserNamespace } as const;
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
}

/** Reports whether the tasks of a stored spec get user namespaces on the nodes that support them. */
export function hasUserNamespace(spec: ServiceSpec): boolean {
  return spec.TaskTemplate?.ContainerSpec?.UserNamespace === 'private';
}

/** Reports whether a stored spec is from before version 0.5, so that its tasks have no user namespaces without an opt-out. */
export function predatesUserNamespaces(spec: ServiceSpec): boolean {
  return spec.TaskTemplate?.ContainerSpec?.UserNamespace === undefined;
}

/**
 * Names an option that needs the node's user namespace, such as `the capability NET_ADMIN`.
 *
 * Each of these options must require a privilege that can lead to root. Otherwise, any operator could use it to leave the user namespace.
 */
export function findHostUserOption(spec: ServiceSpec): string | undefined {
  const [first] = hostUserOptions(spec);
  return first;
}

function* hostUserOptions(spec: ServiceSpec): Generator<string> {
  const { ContainerSpec: container = {}, Resources } = spec.TaskTemplate ?? {};
  yield* labelOptions(container);
  if (taskNetworks(spec).some(({ Target }) => Target === 'host')) yield 'the host network';
  for (const name of (container.CapabilityAdd ?? []).map(capabilityName).sort())
    if (!NAMESPACED_CAPABILITIES.has(name)) yield `the capability ${name}`;
  for (const { NamedResourceSpec, DiscreteResourceSpec } of Resources?.Reservations?.GenericResources ?? [])
    if ((NamedResourceSpec ?? DiscreteResourceSpec)?.Kind?.startsWith(CDI_RESOURCE_PREFIX)) yield 'its devices';
  // The read-only API socket replaces these mounts.
  const replaced: readonly string[] = hasViewerSocket(spec.Labels) ? DOCKER_SOCKETS : [];
  const mounts = (container.Mounts ?? []).filter(({ Source = '' }) => !replaced.includes(Source));
  yield* mounts.flatMap((mount) => mountOption(mount) ?? []).sort();
}

function* labelOptions(container: ContainerSpec): Generator<string> {
  if (containerLabelValue(container, 'ruche.container.userns') === 'host') yield 'its own setting';
  if (containerLabelValue(container, 'ruche.container.privileged')) yield 'privileged mode';
  if (containerLabelValue(container, 'ruche.container.pid') === 'host') yield "the node's PID namespace";
  if (containerLabelValue(container, 'ruche.container.ipc') === 'host') yield "the node's IPC namespace";
  for (const option of ['devices', 'device-cgroup-rules', 'gpus'] as const)
    if (containerLabelValue(container, `ruche.container.${option}`)?.length) yield 'its devices';
}

function mountOption({ Type, Source = '', Target, BindOptions, VolumeOptions }: Mount): string | undefined {
  if (Type === 'volume') {
    const { Name = 'local', Options = {} } = VolumeOptions?.DriverConfig ?? {};
    const isPlain = Name === 'local' && Object.keys(Options).length === 0;
    return isPlain ? undefined : `the driver or the options of the volume at ${Target}`;
  }
  if (Type !== 'bind') return undefined;
  // A mount that arrives later would not be idmapped.
  if (!(BindOptions?.Propagation ?? 'rprivate').endsWith('private')) return `the mount propagation of ${Source}`;
  const source = cleanPath(Source);
  const isSystem = source === '/' || SYSTEM_DIRECTORIES.some((directory) => isWithinPath(source, directory));
  return isSystem ? `the bind mount of ${Source}` : undefined;
}

/** A node reports at most this many services that have opted out there. */
export const MAX_UNMAPPED_SERVICES = 256;

/** Returns the targets of the mounts that opt out if a node cannot idmap them. Each needs the privilege `bind` or `volume`. */
export function optOutTargets({ Mounts = [] }: ContainerSpec): string[] {
  const isExternal = (mount: Mount) =>
    mount.Type === 'volume' && Boolean(mount.Source) && claimingStack(mount) === undefined;
  return Mounts.filter((mount) => mount.Type === 'bind' || isExternal(mount)).map(({ Target = '' }) =>
    cleanPath(Target),
  );
}

function capabilityHint(action: string, capability: string): string {
  return `A task in a user namespace cannot ${action}. To allow that, add the capability ${capability}, which turns the user namespace off.`;
}

const RAW_SOCKET_HINT = capabilityHint('open raw sockets', 'NET_RAW');
const LARGE_ID_HINT =
  'A task in a user namespace cannot use user or group IDs of 3000000000 or more, or change the files that have them. ' +
  'If that is the cause, use smaller IDs, or set "userns_mode: host".';
const GENERAL_HINT =
  'A task in a user namespace may not do some things that Docker allows, such as changing a device file. ' +
  'If the program works under Docker, set "userns_mode: host".';

/** What programs print when their user namespace is in the way. Each pattern of an entry must match some line. */
const KNOWN_ERRORS = [
  {
    patterns: [/ping6?: permission denied \(are you root\?\)/],
    hint: capabilityHint('open the raw socket that this ping needs (those of Alpine and iputils need none)', 'NET_RAW'),
  },
  {
    patterns: [/permission denied \(are you root\?\)|socket.*(operation not permitted|must run as root)/i],
    hint: RAW_SOCKET_HINT,
  },
  // Python prints the call and its error on different lines.
  { patterns: [/SOCK_RAW|_socket\.socket\.__init__/, /PermissionError: \[Errno 1\]/], hint: RAW_SOCKET_HINT },
  { patterns: [/mknod.*operation not permitted/i], hint: capabilityHint('create device files', 'MKNOD') },
  // This is EOVERFLOW, in the words of glibc and of musl.
  { patterns: [/value too large for (defined )?data type/i], hint: LARGE_ID_HINT },
  {
    patterns: [/(chown|chgrp|ownership|set(res|re|e)?[ug]id|setgroups|failed switching to).*invalid argument/i],
    hint: LARGE_ID_HINT,
  },
  // The first entry that matches is used, so this one must be last.
  { patterns: [/operation not permitted|\bEPERM\b/i], hint: GENERAL_HINT },
];

/** Returns advice if the output of a failed task suggests that its user namespace was the cause. */
export function userNamespaceHint(output: readonly string[]): string | undefined {
  const isInOutput = (pattern: RegExp) => output.some((line) => pattern.test(line));
  return KNOWN_ERRORS.find(({ patterns }) => patterns.every(isInOutput))?.hint;
}
