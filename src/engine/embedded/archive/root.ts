import { once } from 'node:events';
import { type FileHandle, stat, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { messageOf } from '../../../base/index.ts';
import { describeExit, isAlive, spawn, waitForExit } from '../../../os/index.ts';
import { engineError } from '../../errors.ts';
import type { Container } from '../containers/container.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { runCommand, TOOL_ENVIRONMENT } from '../host/command.ts';
import { pathExists } from '../host/path-exists.ts';
import { volumeError } from '../volumes/errors.ts';
import { externalPathAt, openRootDirectory, pathAt, statAt } from './directory-handle.ts';
import { ensureDirectory } from './unpack.ts';

/** Mounts the root as a monitor does, prints a line, and waits for EOF on stdin, so that it exits with the daemon. */
const MOUNT_AND_WAIT_SCRIPT =
  'mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" merged && echo mounted && exec cat >/dev/null';

/** A container's file system as its processes see it. */
export interface ContainerRoot {
  readonly directory: FileHandle;
  release(): Promise<void>;
}

/** `full` is all that the container's processes see. `bare` is its own files, without volumes and other mounts. */
type View = 'full' | 'bare';

/** An exit is detected immediately or, at the latest, by the next sweep. */
const EXIT_TIMEOUT_MS = 10_000;
const VOLUME_TIMEOUT_MS = 15_000;

/** Opens a container's file system. A stopped container cannot be started or removed until the root is released. */
export async function openRoot(
  context: EngineContext,
  container: Container,
  view: View = 'full',
): Promise<ContainerRoot> {
  if (view === 'full') await requireResponsiveVolumes(container.record);
  const running = await openRunning(container, view);
  if (running !== undefined) return running;
  // If the container is still recorded as running, its init process has exited and its monitor is about to exit.
  await container.waitUntil(() => !container.isRunning, AbortSignal.timeout(EXIT_TIMEOUT_MS));
  const unlock = await acquireLock(container);
  try {
    // The container may have started while this call waited for the lock.
    const started = await openRunning(container, view);
    if (started !== undefined) {
      unlock();
      return started;
    }
    if (container.isRemoved) throw engineError('api-no-such-container', { id: container.record.id });
    const { directory, release } = await mountStopped(context, container, view);
    return { directory, release: () => release().finally(unlock) };
  } catch (cause) {
    unlock();
    throw cause;
  }
}

/**
 * Throws if the file system of a mounted plugin volume hangs. Each access would block one of the daemon's few I/O
 * threads, so a child process tries first. It reads the file system's statistics, which the kernel does not cache.
 */
async function requireResponsiveVolumes({ mounts }: Container['record']): Promise<void> {
  for (const mount of mounts) {
    if (mount.kind !== 'volume' || mount.driver === undefined) continue;
    const { volumeName: name = '', driver, source } = mount;
    // The exit code does not matter, because an access that fails does not block.
    await runCommand('stat', ['--file-system', source], { timeoutMs: VOLUME_TIMEOUT_MS }).catch((cause: unknown) => {
      throw volumeError('volume-plugin-unavailable', { action: 'open', name, driver, reason: messageOf(cause), cause });
    });
  }
}

/** Acquires the container's lock and resolves with a function that releases it. */
function acquireLock({ lock }: Container): Promise<() => void> {
  return new Promise((onAcquired) => {
    lock.run(() => new Promise<void>((unlock) => onAcquired(unlock)));
  });
}

async function openRunning({ record, bundle }: Container, view: View): Promise<ContainerRoot | undefined> {
  const { state } = record;
  if (state.kind !== 'running' || state.startTicks === undefined || state.monitor === undefined) return undefined;
  // The monitor sees only the overlay mount in the bundle. The container's processes also see the mounts on top of it.
  const viewer = view === 'bare' ? state.monitor : { pid: state.pid, startTicks: state.startTicks };
  const path = view === 'bare' ? join(bundle, 'merged') : '/';
  const directory = await openRootDirectory(join(`/proc/${viewer.pid}/root`, path)).catch(() => undefined);
  if (directory === undefined) return undefined;
  // Verify that the PID was not reused by another process.
  if (await isAlive(viewer)) return { directory, release: () => directory.close() };
  await directory.close();
  return undefined;
}

async function mountStopped(context: EngineContext, { record, bundle }: Container, view: View): Promise<ContainerRoot> {
  const layers = record.image.layers.map((_, index) => `l/${index}`).join(':');
  const script = ['--mount', '--propagation', 'slave', '/bin/sh', '-c', MOUNT_AND_WAIT_SCRIPT, 'sh', layers];
  try {
    // The helper's mount namespace may not receive mounts that are made after it starts.
    if (view === 'full') {
      await context.volumes.mount(record);
      await requireResponsiveVolumes(record);
    }
  } catch (cause) {
    await context.volumes.unmount(record);
    throw cause;
  }
  const helper = spawn('unshare', script, { cwd: bundle, stdio: ['pipe', 'pipe', 'pipe'], env: TOOL_ENVIRONMENT });
  const exited = waitForExit(helper);
  const cleanUp = async (): Promise<void> => {
    helper.kill('SIGKILL');
    await exited;
    await context.volumes.unmount(record);
  };
  try {
    const failure = await Promise.race([exited, once(helper.stdout, 'data').then(() => undefined)]);
    if (failure !== undefined)
      throw embeddedError('engine-tool-failed', { tool: 'mount', reason: describeExit(failure) });
    const directory = await openRootDirectory(join(`/proc/${helper.pid}/root`, bundle, 'merged'));
    try {
      if (view === 'full')
        await mountInto(directory, [...record.mounts, ...(await managedFileMounts(bundle))], helper.pid);
    } catch (cause) {
      await directory.close();
      throw cause;
    }
    return { directory, release: () => directory.close().finally(cleanUp) };
  } catch (cause) {
    await cleanUp();
    throw cause;
  }
}

type MountEntry = Container['record']['mounts'][number] | (MountPaths & { readonly kind: 'bind' });

interface MountPaths {
  readonly source: string;
  readonly target: string;
}

/** The files in a container's `/etc` that the engine manages. */
export const MANAGED_FILES = ['hosts', 'hostname', 'resolv.conf'];

/** Returns bind mounts for the managed `/etc` files that exist in the bundle. */
async function managedFileMounts(bundle: string): Promise<readonly MountEntry[]> {
  const mounts: MountEntry[] = [];
  for (const name of MANAGED_FILES) {
    const source = join(bundle, 'files', name);
    if (await pathExists(source)) mounts.push({ kind: 'bind', source, target: `/etc/${name}` });
  }
  return mounts;
}

/** Bind-mounts the sources into the root, parents before nested mounts. */
async function mountInto(
  root: FileHandle,
  mounts: readonly MountEntry[],
  helperPid: number | undefined,
): Promise<void> {
  const pathDepth = (target: string): number => target.split('/').length;
  for (const mount of mounts.toSorted((a, b) => pathDepth(a.target) - pathDepth(b.target))) {
    // Skip missing sources, so that files can still be copied out after a mount source was deleted.
    if (mount.kind === 'tmpfs' || !(await pathExists(mount.source))) continue;
    const target = await openMountPoint(root, mount);
    try {
      const mountPoint = externalPathAt(target.directory, target.name);
      const command = ['mount', '--no-canonicalize', '--rbind', mount.source, mountPoint];
      const { code, stderr } = await runCommand('nsenter', [`--mount=/proc/${helperPid}/ns/mnt`, ...command]);
      if (code !== 0) throw embeddedError('engine-tool-failed', { tool: 'mount', reason: stderr.trim() });
    } finally {
      await target.directory.close();
    }
  }
}

/** Opens a mount point. Creates it if it is missing, as runc does at startup. */
async function openMountPoint(
  root: FileHandle,
  { source, target }: MountPaths,
): Promise<{ readonly directory: FileHandle; readonly name: string }> {
  const path = Buffer.from(target).toString('latin1');
  if ((await stat(source)).isDirectory()) return { directory: await ensureDirectory(root, path), name: '.' };
  const directory = await ensureDirectory(root, dirname(path));
  const name = basename(path);
  if ((await statAt(directory, name)) === undefined) await writeFile(pathAt(directory, name), '', { flag: 'wx' });
  return { directory, name };
}
