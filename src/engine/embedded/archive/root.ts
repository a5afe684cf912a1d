import { once } from 'node:events';
import { type FileHandle, stat, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { describeExit, isAlive, spawn, waitForExit } from '../../../os/index.ts';
import { engineError } from '../../errors.ts';
import type { Container } from '../containers/container.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import { runCommand, TOOL_ENVIRONMENT } from '../host/command.ts';
import { isThere } from '../host/path-exists.ts';
import { holdRoot, inside, insideForOthers, statIn } from './directory-handle.ts';
import { holdPath } from './unpack.ts';

/** Mounts the root as a monitor does, where nobody else sees it, says so, and stays until its input ends: also with a daemon that is killed. */
const MOUNT_AND_STAY =
  'mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" merged && echo mounted && exec cat >/dev/null';

/** A container's files as its processes see them. */
export interface ContainerRoot {
  readonly directory: FileHandle;
  release(): Promise<void>;
}

/** All that a container's processes see, or just its own files, without volumes and what else is mounted over them. */
type View = 'whole' | 'bare';

/** An end is noticed at once, or by the next sweep. */
const END_TIMEOUT_MS = 10_000;

/** Opens the files of a container. One that does not run is kept from starting and from being removed until they are released. */
export async function openRoot(
  context: EngineContext,
  container: Container,
  view: View = 'whole',
): Promise<ContainerRoot> {
  const running = await openRunning(container, view);
  if (running !== undefined) return running;
  // Its first process is gone, and its monitor is about to be.
  await container.until(() => !container.isRunning, AbortSignal.timeout(END_TIMEOUT_MS));
  const endTurn = await beginTurn(container);
  try {
    // It was started before this turn came.
    const started = await openRunning(container, view);
    if (started !== undefined) {
      endTurn();
      return started;
    }
    if (container.isGone) throw engineError('api-no-such-container', { id: container.record.id });
    const { directory, release } = await mountStopped(context, container, view);
    return { directory, release: () => release().finally(endTurn) };
  } catch (cause) {
    endTurn();
    throw cause;
  }
}

/** Resolves when it is this caller's turn, with what ends it. */
function beginTurn({ turns }: Container): Promise<() => void> {
  return new Promise((begin) => {
    turns.run(() => new Promise<void>((end) => begin(end)));
  });
}

async function openRunning({ record, bundle }: Container, view: View): Promise<ContainerRoot | undefined> {
  const { state } = record;
  if (state.kind !== 'running' || state.startTicks === undefined || state.monitor === undefined) return undefined;
  // The monitor has the root mounted where it was made; the container's own processes have all else over it.
  const seer = view === 'bare' ? state.monitor : { pid: state.pid, startTicks: state.startTicks };
  const path = view === 'bare' ? join(bundle, 'merged') : '/';
  const directory = await holdRoot(join(`/proc/${seer.pid}/root`, path)).catch(() => undefined);
  if (directory === undefined) return undefined;
  // Else it may be that of a later process with this number.
  if (await isAlive(seer)) return { directory, release: () => directory.close() };
  await directory.close();
  return undefined;
}

async function mountStopped(context: EngineContext, { record, bundle }: Container, view: View): Promise<ContainerRoot> {
  const layers = record.image.layers.map((_, index) => `l/${index}`).join(':');
  const script = ['--mount', '--propagation', 'slave', '/bin/sh', '-c', MOUNT_AND_STAY, 'sh', layers];
  const holder = spawn('unshare', script, { cwd: bundle, stdio: ['pipe', 'pipe', 'pipe'], env: TOOL_ENVIRONMENT });
  const ended = waitForExit(holder);
  const letGo = async (): Promise<void> => {
    holder.kill('SIGKILL');
    await ended;
    await context.volumes.end(record);
  };
  try {
    const failure = await Promise.race([ended, once(holder.stdout, 'data').then(() => undefined)]);
    if (failure !== undefined) throw embeddedError('engine-tool-failed', { tool: 'mount', why: describeExit(failure) });
    if (view === 'whole') await context.volumes.begin(record);
    const directory = await holdRoot(join(`/proc/${holder.pid}/root`, bundle, 'merged'));
    try {
      if (view === 'whole') await mountInto(directory, [...record.mounts, ...(await ownFiles(bundle))], holder.pid);
    } catch (cause) {
      await directory.close();
      throw cause;
    }
    return { directory, release: () => directory.close().finally(letGo) };
  } catch (cause) {
    await letGo();
    throw cause;
  }
}

type Mounted = Container['record']['mounts'][number] | (Target & { readonly kind: 'bind' });

interface Target {
  readonly source: string;
  readonly target: string;
}

/** In a container's `/etc`. */
export const OWN_FILES = ['hosts', 'hostname', 'resolv.conf'];

/** What the engine writes for each container, once it has run. */
async function ownFiles(bundle: string): Promise<readonly Mounted[]> {
  const made: Mounted[] = [];
  for (const name of OWN_FILES) {
    const source = join(bundle, 'files', name);
    if (await isThere(source)) made.push({ kind: 'bind', source, target: `/etc/${name}` });
  }
  return made;
}

/** The outer ones before those within them. */
async function mountInto(root: FileHandle, mounts: readonly Mounted[], holderPid: number | undefined): Promise<void> {
  const depthOf = (target: string): number => target.split('/').length;
  for (const mount of mounts.toSorted((a, b) => depthOf(a.target) - depthOf(b.target))) {
    // Whoever wants files of a container back may have lost what it mounted.
    if (mount.kind === 'tmpfs' || !(await isThere(mount.source))) continue;
    const target = await holdTarget(root, mount);
    try {
      const place = insideForOthers(target.directory, target.name);
      const args = [`--mount=/proc/${holderPid}/ns/mnt`, 'mount', '--no-canonicalize', '--rbind', mount.source, place];
      const { code, stderr } = await runCommand('nsenter', args);
      if (code !== 0) throw embeddedError('engine-tool-failed', { tool: 'mount', why: stderr.trim() });
    } finally {
      await target.directory.close();
    }
  }
}

/** Where a mount goes; made where it is missing, as runc makes it at the start. */
async function holdTarget(
  root: FileHandle,
  { source, target }: Target,
): Promise<{ readonly directory: FileHandle; readonly name: string }> {
  const path = Buffer.from(target).toString('latin1');
  if ((await stat(source)).isDirectory()) return { directory: await holdPath(root, path), name: '.' };
  const directory = await holdPath(root, dirname(path));
  const name = basename(path);
  if ((await statIn(directory, name)) === undefined) await writeFile(inside(directory, name), '', { flag: 'wx' });
  return { directory, name };
}
