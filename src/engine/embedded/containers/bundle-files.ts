import { join } from 'node:path';
import type { ImageRunConfig } from '../../../images/index.ts';
import { missingProgramError, readIfExists } from '../../../os/index.ts';
import type { ContainerCreate } from '../../interface/container.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import type { FileStep } from '../host/file-worker.ts';
import { RUNTIME_TRAITS } from '../runtime/differences.ts';
import { sharedSourcePath } from '../runtime/monitor.ts';
import { securityPlan } from '../security/plan.ts';
import { buildConfig, type ContainerPlan } from '../spec/build.ts';
import { hasRecursiveReadOnly } from '../spec/mounts.ts';
import { networkFiles } from '../spec/network-files.ts';
import { encodeOci, type OciConfig } from '../spec/oci.ts';
import { isSharedMount } from '../spec/propagation.ts';
import { resolveResources, resolveSysctls } from '../spec/resources.ts';
import { withUserNamespace } from '../user-namespace/config.ts';
import type { StagedBind, StagePlan } from '../user-namespace/stage.ts';
import { resolveHostAccess } from './host-access.ts';
import { isSecretFile } from './mounts.ts';
import { type ContainerRecord, runtimeNameOf } from './record.ts';

/**
 * Returns the steps that write a bundle's `config.json`, `hosts`, `hostname` and `resolv.conf`.
 *
 * These files derive from the record and the host and are rewritten after a reboot, so they need no fsync. Throws if
 * the host does not support the container's configuration.
 */
export async function bundleFileSteps(context: EngineContext, record: ContainerRecord): Promise<readonly FileStep[]> {
  const { config } = await runtimeConfig(context, record);
  const path = join(context.journal.bundle(record.id), 'config.json');
  return [...(await networkFileSteps(context, record)), { kind: 'file', path, text: encodeOci(config), mode: 0o600 }];
}

/** Returns the runtime's config. For a container with a user namespace, it also returns the stage that the config refers to. */
export async function runtimeConfig(
  context: EngineContext,
  record: ContainerRecord,
): Promise<{ readonly config: OciConfig; readonly stage?: StagePlan }> {
  const { create, image } = record;
  const { host } = context;
  const bundle = context.journal.bundle(record.id);
  const network = networkPlan(record);
  const plan: ContainerPlan = {
    id: record.id,
    rootPath: join(bundle, 'merged'),
    readOnlyRoot: create.HostConfig?.ReadonlyRootfs === true,
    args: record.args,
    env: record.env,
    cwd: workingDirectory(create, image.config),
    tty: create.Tty === true,
    consoleSize: (create.HostConfig?.ConsoleSize ?? []).map(Number),
    user: record.user,
    hostname: record.hostname,
    ...securityPlan(host, create),
    ...(record.state.kind === 'starting' && { hostAccess: await resolveHostAccess(context, create.HostConfig ?? {}) }),
    ipcMode: create.HostConfig?.IpcMode,
    maskedPaths: create.HostConfig?.MaskedPaths ?? undefined,
    readonlyPaths: create.HostConfig?.ReadonlyPaths ?? undefined,
    hooks: record.hooks,
    shmBytes: Number(create.HostConfig?.ShmSize ?? 0),
    resources: resolveResources(create.HostConfig ?? {}, host),
    cgroupVersion: host.cgroupVersion,
    hasRecursiveReadOnly: hasRecursiveReadOnly(host.kernel),
    cgroupsPath: context.cgroups.containerPath(record.id),
    network,
    sysctls: resolveSysctls(create.HostConfig?.Sysctls ?? {}, network.kind !== 'host'),
    mounts: record.mounts.map((mount, index) =>
      isSharedMount(mount) ? { ...mount, source: sharedSourcePath(bundle, index) } : mount,
    ),
    files: networkFilePaths(context.journal.bundle(record.sharedNetwork?.filesOf ?? record.id)),
    ...initOptions(context, create),
  };
  const config = buildConfig(plan);
  if (!record.hasUserNamespace) return { config };
  const ownersOf = (source: string): StagedBind['owners'] => {
    if (isSecretFile(context, source)) return 'copied';
    return source === plan.initPath ? 'unmapped' : 'idmapped';
  };
  const mayChangeLimits = host.capabilities.has('CAP_SYS_RESOURCE');
  const traits = RUNTIME_TRAITS[runtimeNameOf(record)];
  return withUserNamespace(config, {
    id: record.id,
    mayChangeLimits,
    bundle,
    layerCount: image.layers.length,
    forbidsClones: traits.clonesBinds,
    hasOwnNullDevice: traits.chownsNullDevice,
    ownersOf,
  });
}

export function workingDirectory(create: ContainerCreate, image: ImageRunConfig): string {
  const path = create.WorkingDir || image.WorkingDir || '/';
  if (!path.startsWith('/')) throw embeddedError('container-working-directory-invalid', { path });
  return path;
}

function networkPlan({ create, networkNamespace, sandbox, sharedNetwork }: ContainerRecord): ContainerPlan['network'] {
  if (sandbox !== undefined) return { kind: 'joined', path: sandbox.path };
  if (sharedNetwork?.isHost === true) return { kind: 'host' };
  if (sharedNetwork?.pid !== undefined) return { kind: 'joined', path: `/proc/${sharedNetwork.pid}/ns/net` };
  if (networkNamespace !== undefined) return { kind: 'joined', path: networkNamespace };
  return { kind: create.HostConfig?.NetworkMode === 'host' ? 'host' : 'own' };
}

/** Returns the steps that rewrite a running container's /etc/hosts in place. */
export async function hostsFileSteps(context: EngineContext, record: ContainerRecord): Promise<readonly FileStep[]> {
  const { hosts } = networkFilePaths(context.journal.bundle(record.id));
  return (await networkFileSteps(context, record)).filter(({ path }) => path === hosts);
}

function networkFilePaths(bundle: string): ContainerPlan['files'] {
  return {
    hosts: join(bundle, 'files/hosts'),
    hostname: join(bundle, 'files/hostname'),
    resolvConf: join(bundle, 'files/resolv.conf'),
  };
}

async function networkFileSteps(
  { journal, networking }: EngineContext,
  record: ContainerRecord,
): Promise<readonly FileStep[]> {
  const { id, create, hostname, addresses = [], endpoints, sandbox } = record;
  const config = { ...create.HostConfig, ...sandbox?.dns };
  const contents = networkFiles({
    hostname,
    addresses:
      sandbox?.endpoints.flatMap((endpoint) => endpoint.addresses.map((cidr) => cidr.replace(/\/.*/, ''))) ?? addresses,
    domainname: create.Domainname ?? '',
    extraHosts: config.ExtraHosts ?? [],
    ...(config.NetworkMode === 'host' && { hostAddress: '127.0.0.1' }),
    // Recovery has no `networking` yet, and the file is written again at each start.
    ...(endpoints !== undefined && { hostAddress: networking?.hostAddress ?? '127.0.0.1' }),
    dns: config.Dns ?? [],
    dnsSearch: config.DnsSearch ?? [],
    dnsOptions: config.DnsOptions ?? [],
    hostResolvConf: (await readIfExists('/etc/resolv.conf')) ?? '',
    isOnHostNetwork: networkPlan(record).kind === 'host',
  });
  const paths = networkFilePaths(journal.bundle(id));
  const file = (path: string, text: string): FileStep => ({ kind: 'file', path, text, mode: 0o644 });
  return [
    file(paths.hosts, contents.hosts),
    file(paths.hostname, contents.hostname),
    file(paths.resolvConf, contents.resolvConf),
  ];
}

function initOptions(context: EngineContext, create: ContainerCreate): { readonly initPath?: string } {
  if (create.HostConfig?.Init !== true) return {};
  if (context.host.initPath === undefined) throw missingProgramError('catatonit');
  return { initPath: context.host.initPath };
}
