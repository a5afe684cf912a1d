import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../../../base/index.ts';
import {
  FIRST_TASK_FD,
  isAlive,
  type JailMount,
  runCommand,
  type TaskOptions,
  type TaskOutput,
} from '../../../os/index.ts';
import { engineError } from '../../errors.ts';
import type { Container } from '../containers/container.ts';
import { requireResponsiveMounts } from '../containers/mounts.ts';
import type { EngineContext } from '../context.ts';
import { descriptorPath, O_PATH, toRawName } from '../rootfs/descriptors.ts';
import { rootMount } from '../rootfs/overlay.ts';
import { STAGED_ROOT } from '../user-namespace/stage.ts';
import { volumeError } from '../volumes/errors.ts';
import type { FileInfo, Operation, TreeMount } from './helper/protocol.ts';
import { acquire, type ConfinedTree, runArchiveHelper } from './run-helper.ts';

/** A container's file system, prepared for a jail. Dispose of it after the jail's program has ended. */
export interface ContainerRoot extends ConfinedTree, AsyncDisposable {}

/** `full` is all that the container's processes see. `bare` is its own files, without volumes and other mounts. */
type View = 'full' | 'bare';

/** An exit is detected immediately or, at the latest, by the next sweep. */
const EXIT_TIMEOUT_MS = 10_000;
const VOLUME_TIMEOUT_MS = 15_000;
/** Where a jail has the container's root file system. */
const JAIL_ROOT = '/rootfs';
/** The files in a container's `/etc` that the engine manages. */
const MANAGED_FILES = ['hosts', 'hostname', 'resolv.conf'];

/** Runs an operation of the archive helper on a container's files, and yields its output. */
export async function* accessFiles(
  context: EngineContext,
  container: Container,
  view: View,
  operation: Operation,
  options: Pick<TaskOptions, 'input' | 'signal'> = {},
): AsyncGenerator<TaskOutput<FileInfo>> {
  await using root = await openRoot(context, container, view);
  yield* runArchiveHelper(root, operation, options);
}

/** Prepares a container's file system. A stopped container cannot be started or removed until the result is disposed of. */
export async function openRoot(context: EngineContext, container: Container, view: View): Promise<ContainerRoot> {
  if (view === 'full') await requireResponsiveVolumes(context, container.record);
  const running = await openRunning(container, view);
  if (running !== undefined) return running;
  // If the container is still recorded as running, its init process has exited and its monitor is about to exit.
  await container.waitUntil(() => !container.isRunning, AbortSignal.timeout(EXIT_TIMEOUT_MS));
  const unlock = await acquire(container.lock);
  try {
    // The container may have started while this call waited for the lock.
    const started = await openRunning(container, view);
    if (started !== undefined) {
      unlock();
      return started;
    }
    const { record } = container;
    if (container.isRemoved) throw engineError('api-no-such-container', { id: record.id });
    if (view === 'full') await mountVolumes(context, record);
    return {
      ...stoppedTree(container, view),
      [Symbol.asyncDispose]: () => context.volumes.unmount(record).finally(unlock),
    };
  } catch (cause) {
    unlock();
    throw cause;
  }
}

async function mountVolumes(context: EngineContext, record: Container['record']): Promise<void> {
  const { volumes } = context;
  try {
    await volumes.mount(record);
    await requireResponsiveVolumes(context, record);
  } catch (cause) {
    await volumes.unmount(record);
    throw cause;
  }
}

/**
 * Throws if the file system of a mount hangs. The helper would stall too, but it would occupy one of the limited slots for much longer.
 * For a plugin's volume, the check reads the file system's statistics, which the kernel does not cache.
 */
async function requireResponsiveVolumes(context: EngineContext, { mounts }: Container['record']): Promise<void> {
  for (const mount of mounts) {
    if (mount.kind !== 'volume' || mount.driver === undefined) continue;
    const { volumeName: name = '', driver, source } = mount;
    // The exit code does not matter, because an access that fails does not block.
    await runCommand('stat', ['--file-system', source], { timeoutMs: VOLUME_TIMEOUT_MS }).catch((cause: unknown) => {
      throw volumeError('volume-plugin-unavailable', { action: 'open', name, driver, reason: messageOf(cause), cause });
    });
  }
  await requireResponsiveMounts(context, mounts);
}

async function openRunning(container: Container, view: View): Promise<ContainerRoot | undefined> {
  const { state } = container.record;
  if (state.kind !== 'running' || state.startTicks === undefined || state.monitor === undefined) return undefined;
  // The monitor sees only the overlay mount in the bundle. The container's processes also see the mounts on top of it.
  const init = { pid: state.pid, startTicks: state.startTicks };
  const viewer = view === 'bare' ? state.monitor : init;
  await using handles = new AsyncDisposableStack();
  const opening = view === 'bare' ? open(`/proc/${viewer.pid}/ns/mnt`) : open(`/proc/${viewer.pid}/root`, O_PATH);
  const handle = handles.use(await opening.catch(() => undefined));
  // Verify that the PID was not reused by another process.
  if (handle === undefined || !(await isAlive(viewer))) return undefined;
  let confined: ConfinedTree = { ...runningTree(container, view), inheritFds: [handle.fd] };
  if (container.record.hasUserNamespace) {
    // Outside this namespace, the files of the running container appear with shifted owners.
    const users = handles.use(await open(`/proc/${init.pid}/ns/user`).catch(() => undefined));
    if (users === undefined || !(await isAlive(init))) return undefined;
    const jail = { ...confined.jail, userNamespaceFd: FIRST_TASK_FD + 1 };
    confined = { ...confined, jail, inheritFds: [handle.fd, users.fd] };
  }
  const kept = handles.move();
  return { ...confined, [Symbol.asyncDispose]: () => kept.disposeAsync() };
}

/** The helper inherits the monitor's mount namespace for the bare view, and the container's root directory for the full view. */
function runningTree(container: Container, view: View): ConfinedTree {
  if (view === 'bare') {
    const root: JailMount = {
      kind: 'bind',
      source: container.record.hasUserNamespace ? STAGED_ROOT : join(container.bundle, 'merged'),
      target: JAIL_ROOT,
      readOnly: true,
    };
    return { tree: describeTree(container, JAIL_ROOT, []), jail: { mounts: [root], mountNamespaceFd: FIRST_TASK_FD } };
  }
  // That directory is the top of the container's mount namespace, so even `..` leads nowhere else.
  const mounts = mountsOf(container).map(({ target, readOnly }) => ({ target, readOnly }));
  return { tree: describeTree(container, descriptorPath(FIRST_TASK_FD), mounts), jail: { mounts: [] } };
}

/** The sources of the mounts are beside the root in the jail. The helper looks them up in place of their targets. */
function stoppedTree(container: Container, view: View): ConfinedTree {
  const jailMounts = [rootMount(container.record.image.layers.length, JAIL_ROOT)];
  const treeMounts: TreeMount[] = [];
  for (const [index, { target, readOnly, bind }] of (view === 'full' ? mountsOf(container) : []).entries()) {
    const source = `/mount-${index}`;
    if (bind !== undefined) jailMounts.push({ kind: 'bind', ...bind, target: source, readOnly, optional: true });
    treeMounts.push({ target, readOnly, ...(bind && { source }) });
  }
  return { tree: describeTree(container, JAIL_ROOT, treeMounts), jail: { mounts: jailMounts }, cwd: container.bundle };
}

function describeTree({ record }: Container, root: string, mounts: readonly TreeMount[]): ConfinedTree['tree'] {
  return { name: record.name, root, readOnly: record.create.HostConfig?.ReadonlyRootfs === true, mounts };
}

interface ContainerMount extends Pick<TreeMount, 'target' | 'readOnly'> {
  /** Absent for a tmpfs. */
  readonly bind?: { readonly source: string; readonly recursive: boolean };
}

/** Returns the managed files and then the user's mounts, which take precedence. */
function mountsOf({ record, bundle }: Container): ContainerMount[] {
  const managed = MANAGED_FILES.map((name) => ({
    target: `/etc/${name}`,
    readOnly: false,
    bind: { source: join(bundle, 'files', name), recursive: false },
  }));
  const own = record.mounts.map((mount): ContainerMount => {
    const target = toRawName(mount.target);
    if (mount.kind === 'tmpfs') return { target, readOnly: false };
    return { target, readOnly: mount.readOnly, bind: { source: mount.source, recursive: mount.recursive } };
  });
  return [...managed, ...own];
}
