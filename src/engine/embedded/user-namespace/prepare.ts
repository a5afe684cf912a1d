// This runs in a launcher that only starts the monitors of containers with user namespaces.
import * as fs from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../../../base/index.ts';
import { taskFilesCapacity } from '../../../model/index.ts';
import {
  attachMountSync,
  bindMountSync,
  changeMountSync,
  cloneMountSync,
  createUserNamespace,
  errorCode,
  forbidClonesSync,
  inNewNamespaces,
  makeSpecialFileSync,
  mountSync,
  withFileSystemId,
} from '../../../os/index.ts';
import { O_PATH } from '../rootfs/descriptors.ts';
import { lowerDirectories } from '../rootfs/overlay.ts';
import {
  describeUnmappedId,
  OPT_OUT_HINT,
  STAGE,
  STAGED_LAYERS,
  STAGED_ROOT,
  STAGED_USER_NAMESPACE,
  type StagedBind,
  type StagePlan,
  toHostId,
} from './stage.ts';

const STAGED_PROC = join(STAGE, 'proc');
const STAGED_SYSFS = join(STAGE, 'sysfs');
const STAGED_MQUEUE = join(STAGE, 'mqueue');

/** The container's own settings are at fault, so another attempt would fail too. */
export class StageError extends Error {
  /** The mount point of the source that cannot be idmapped, if that is the cause. */
  readonly unmappedTarget: string | undefined;

  constructor(message: string, unmappedTarget?: string) {
    super(message);
    this.unmappedTarget = unmappedTarget;
  }
}

/**
 * Prepares the namespaces and mounts of a container, and calls `startMonitor` in them. It must create its process synchronously.
 *
 * @throws {StageError} If a mount or a sysctl is not possible.
 */
export async function startOnStage<Result>(plan: StagePlan, startMonitor: () => Promise<Result>): Promise<Result> {
  using descriptors = new DisposableStack();
  const userNamespace = descriptors.adopt(createUserNamespace(plan.quota), fs.closeSync);
  const mounts = new Map<string, number>();
  mounts.set(STAGED_USER_NAMESPACE, descriptors.adopt(cloneMountSync(userNamespace, false), fs.closeSync));
  for (const bind of [...layerBinds(plan), ...plan.binds]) {
    if (bind.owners === 'copied') continue;
    // Only this lookup can hang on a file server, so it must not block the starts of other containers.
    await using source = await open(bind.source, O_PATH).catch((cause: unknown) => rejectBind(bind, messageOf(cause)));
    const mount = descriptors.adopt(cloneMountSync(source.fd, bind.isRecursive), fs.closeSync);
    configureMount(mount, bind, userNamespace);
    // If crun cannot clear the flags of a read-only mount, it keeps them only if there is a second one.
    if (plan.forbidsClones) changeMountSync(mount, { isRecursive: false, forbidsDevices: true });
    mounts.set(bind.path, mount);
  }
  fs.mkdirSync(STAGED_ROOT, { recursive: true });
  const copied = plan.binds.filter(({ owners }) => owners === 'copied');
  const sizeBytes = taskFilesCapacity(copied.map((bind) => statCopied(bind).size));
  return await inNewNamespaces(plan.network, () => {
    mountSync('tmpfs', STAGE, ['nosuid', 'nodev'], `mode=711,size=${sizeBytes}`);
    fs.mkdirSync(join(STAGED_LAYERS, 'l'), { recursive: true, mode: 0o700 });
    for (const [path, mount] of mounts) attach(mount, path);
    for (const bind of copied) mountCopy(bind);
    mountKernelFileSystems();
    mountProc();
    if (plan.hasOwnNullDevice) replaceNullDevice();
    for (const [name, value] of Object.entries(plan.sysctls)) writeSysctl(name, value);
    mountRoot(plan.layerCount);
    // The runtime makes the mounts private again in the container's own mount namespace.
    if (plan.forbidsClones)
      for (const path of [STAGED_SYSFS, STAGED_MQUEUE, ...plan.binds.map((bind) => bind.path)]) forbidClonesSync(path);
    return startMonitor();
  });
}

function rejectBind({ source, destination }: StagedBind, reason: string, unmappedTarget?: string): never {
  throw new StageError(`cannot mount ${source} at ${destination}: ${reason}`, unmappedTarget);
}

function layerBinds({ bundle, layerCount }: StagePlan): StagedBind[] {
  const common = { destination: '/', isRecursive: false, readOnly: 'no', owners: 'idmapped' } as const;
  const layers = Array.from({ length: layerCount }, (_, index) => `l/${index}`);
  return [
    // overlayfs needs its upper and work directories on one mount.
    { ...common, source: bundle, path: join(STAGED_LAYERS, 'bundle') },
    ...layers.map((layer) => ({ ...common, source: join(bundle, layer), path: join(STAGED_LAYERS, layer) })),
  ];
}

function configureMount(mount: number, bind: StagedBind, idMap: number): void {
  try {
    const isReadOnly = bind.readOnly === 'recursive';
    changeMountSync(mount, { isRecursive: true, isReadOnly, ...(bind.owners === 'idmapped' && { idMap }) });
  } catch (error) {
    // EPERM means that the mount is idmapped already.
    if (errorCode(error) !== 'EINVAL' && errorCode(error) !== 'EPERM') throw error;
    const reason = `its file system, or one below it, does not support idmapped mounts; ${OPT_OUT_HINT}`;
    rejectBind(bind, reason, bind.destination);
  }
  if (bind.readOnly === 'top') changeMountSync(mount, { isRecursive: false, isReadOnly: true });
}

function attach(mount: number, path: string): void {
  if (fs.fstatSync(mount).isDirectory()) fs.mkdirSync(path);
  else fs.writeFileSync(path, '');
  attachMountSync(mount, path);
}

function statCopied(bind: StagedBind): fs.Stats {
  return fs.statSync(bind.source, { throwIfNoEntry: false }) ?? rejectBind(bind, 'no such file or directory');
}

/** Both the source and the stage are in memory. */
function mountCopy(bind: StagedBind): void {
  const { source, path } = bind;
  const stats = statCopied(bind);
  const reason = describeUnmappedId([stats.uid, stats.gid]);
  if (reason !== undefined) rejectBind(bind, reason);
  fs.copyFileSync(source, path);
  fs.chownSync(path, toHostId(stats.uid), toHostId(stats.gid));
  fs.chmodSync(path, stats.mode);
  // A later time would look like a change by the task.
  fs.utimesSync(path, stats.atime, stats.mtime);
  using descriptors = new DisposableStack();
  const copy = descriptors.adopt(fs.openSync(path, O_PATH), fs.closeSync);
  const mount = descriptors.adopt(cloneMountSync(copy, false), fs.closeSync);
  changeMountSync(mount, { isRecursive: false, isReadOnly: bind.readOnly !== 'no' });
  attachMountSync(mount, path);
}

/** Only the owner of the network and IPC namespaces may mount these. */
function mountKernelFileSystems(): void {
  fs.mkdirSync(STAGED_SYSFS);
  mountSync('sysfs', STAGED_SYSFS, ['ro', 'nosuid', 'nodev', 'noexec']);
  fs.mkdirSync(STAGED_MQUEUE);
  mountSync('mqueue', STAGED_MQUEUE, ['nosuid', 'nodev', 'noexec']);
  fs.chownSync(STAGED_MQUEUE, toHostId(0), toHostId(0));
}

/**
 * A node that is itself a container can have a read-only `/proc/sys`. The sysctls cannot be written there, and the kernel
 * lets runc mount `/proc` in a user namespace only if it already sees one that nothing covers.
 */
function mountProc(): void {
  fs.mkdirSync(STAGED_PROC, { mode: 0o700 });
  mountSync('proc', STAGED_PROC, ['nosuid', 'nodev', 'noexec']);
}

function replaceNullDevice(): void {
  // The stage itself allows no devices.
  const directory = join(STAGE, 'dev');
  fs.mkdirSync(directory);
  mountSync('tmpfs', directory, ['nosuid', 'noexec'], 'mode=700,size=4096');
  using descriptors = new DisposableStack();
  const open = (path: string) => descriptors.adopt(fs.openSync(path, O_PATH), fs.closeSync);
  makeSpecialFileSync(open(directory), Buffer.from('null'), {
    kind: 'characterDevice',
    deviceMajor: 1,
    deviceMinor: 3,
  });
  fs.chmodSync(join(directory, 'null'), 0o666);
  bindMountSync(open(join(directory, 'null')), '/dev/null');
}

/** `resolveSysctls` has checked that the name belongs to one of the container's namespaces. */
function writeSysctl(name: string, value: string): void {
  try {
    fs.writeFileSync(`${STAGED_PROC}/sys/${name.replaceAll('.', '/')}`, value);
  } catch (cause) {
    throw new StageError(`cannot set the sysctl ${name}: ${messageOf(cause)}`);
  }
}

function mountRoot(layerCount: number): void {
  fs.mkdirSync(STAGED_ROOT);
  // The options must fit in one page, so their paths are relative.
  process.chdir(STAGED_LAYERS);
  const options = `lowerdir=${lowerDirectories(layerCount)},upperdir=bundle/upper,workdir=bundle/work`;
  // overlayfs writes as the user who mounted it. The host's root has no ID on an idmapped mount, and would get a read-only overlay.
  withFileSystemId(toHostId(0), () => mountSync('overlay', STAGED_ROOT, [], options));
}
