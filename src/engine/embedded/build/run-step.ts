import { isUtf8 } from 'node:buffer';
import { chmod, chown, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { unreachable } from '../../../base/index.ts';
import {
  buildError,
  computeDigest,
  type Digest,
  type Ownership,
  proxyEnvironment,
  type SpooledFile,
  type StepMount,
} from '../../../images/index.ts';
import { removeTree } from '../../../os/index.ts';
import { BUILD_CPU_SHARES, stepMemoryBytes } from '../../build-limits.ts';
import type { HostConfig } from '../../interface/container.ts';
import { readChanges } from '../archive/changes.ts';
import type { Container } from '../containers/container.ts';
import { createContainer } from '../containers/create.ts';
import { checkMountTargets } from '../containers/runtime-guards.ts';
import { startContainer } from '../containers/start.ts';
import { removeContainer, waitContainer } from '../containers/stop.ts';
import { attachContainer } from '../exec/attach.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';
import type { Build } from './build.ts';
import { unpackArchive } from './context.ts';
import { writeLayerArchive } from './layer-archive.ts';
import { SecretMask } from './secret-mask.ts';
import { secretsRoot } from './secrets.ts';
import { type RunStep, SCRIPT_PATH } from './steps.ts';

const REMOVAL_TIMEOUT_MS = 300_000;
/** Enough for a parallel compiler, and a quarter of the kernel's smallest default for the whole host. */
const MAX_STEP_PROCESSES = 8_192;
/** If the whole host runs out of memory, the kernel kills a build before any task. */
const STEP_OOM_SCORE = 1_000;
/** The path of a mount's file or directory in its archive, and in the directory into which that is unpacked. */
export const MOUNT_ENTRY = '/source';

/** The files that a step copies or mounts. */
export interface PreparedFiles {
  /** Covers everything but their times. */
  readonly checksum: Digest;
  /** Returns a temporary archive with the files. */
  readonly archive: () => Promise<SpooledFile>;
}

/** What a step has until its container is removed. */
interface Workspace {
  readonly directory: string;
  readonly secretsDirectory: string;
  readonly contents: ReadonlyMap<StepMount, PreparedFiles>;
  readonly cleanup: AsyncDisposableStack;
}

/**
 * Runs a `RUN` step in a container on top of `layers`. Writes its layer archive to a temporary file.
 *
 * @throws {RucheError} `build-command-failed` if the command's exit status is not 0, or the error of a failed start.
 */
export async function writeRunLayer(
  build: Build,
  layers: readonly Digest[],
  step: RunStep,
  contents: Workspace['contents'],
): Promise<SpooledFile> {
  await using cleanup = new AsyncDisposableStack();
  const directory = await mkdtemp(join(build.directory, 'run-'));
  const secretsDirectory = join(secretsRoot(build.engine), basename(build.directory));
  if (step.mounts.some(({ kind }) => kind === 'secret')) {
    await mkdir(secretsDirectory, { recursive: true, mode: 0o700 });
    cleanup.defer(() => rm(secretsDirectory, { recursive: true }));
  }
  const run = () => runInContainer(build, layers, step, { directory, secretsDirectory, contents, cleanup });
  const isExclusive = step.mounts.some((mount) => mount.kind === 'cache' && mount.isExclusive);
  return isExclusive ? await build.mountLock.run(run, build.signal) : await run();
}

async function runInContainer(
  build: Build,
  layers: readonly Digest[],
  step: RunStep,
  workspace: Workspace,
): Promise<SpooledFile> {
  const { engine, signal } = build;
  const container = await createStepContainer(build, layers, step, await stepMounts(build, step, workspace));
  try {
    await addSecretVariables(build, step, container, workspace);
    const mountPoints = await checkMountTargets(container.bundle, container.record);
    const exitCode = await execute(build, container);
    if (exitCode !== 0) await build.checkDisk();
    const { state } = container.record;
    if (exitCode !== 0 && state.kind === 'exited' && state.oomKilled)
      throw buildError('build-out-of-memory', { stepBytes: memoryLimitOf(build), nodeBytes: build.limits.memoryBytes });
    if (exitCode !== 0) throw buildError('build-command-failed', { command: step.command.join(' '), exitCode });
    const changes = readChanges(engine, container, 'layer', signal, mountPoints);
    return await writeLayerArchive(join(workspace.directory, 'layer.tar'), changes);
  } finally {
    engine.accounts.delete(container.record.image.id);
    await removeContainer(engine, container, AbortSignal.timeout(REMOVAL_TIMEOUT_MS));
    engine.cgroups.forgetBuildStep(container.record.id);
  }
}

function memoryLimitOf({ options, limits }: Build): number {
  return stepMemoryBytes(Number(options.hostConfig.Memory ?? 0), limits.memoryBytes);
}

/** Returns the settings of a build's containers, with the defaults that protect the node. */
function stepHostConfig(build: Build): HostConfig {
  const { hostConfig } = build.options;
  const limitBytes = memoryLimitOf(build);
  return {
    ...hostConfig,
    Memory: limitBytes,
    // A step gets no swap by default, because that would stall the disk on which a manager keeps its log.
    MemorySwap: hostConfig.MemorySwap || limitBytes,
    CpuShares: hostConfig.CpuShares || BUILD_CPU_SHARES,
    PidsLimit: MAX_STEP_PROCESSES,
    OomScoreAdj: STEP_OOM_SCORE,
  };
}

/** The container gets none of the image's other settings, such as its entrypoint, health check, labels and volumes. */
async function createStepContainer(
  build: Build,
  layers: readonly Digest[],
  { command, config, network }: RunStep,
  mounts: readonly ResolvedMount[],
): Promise<Container> {
  const { engine, store, options, signal } = build;
  // An entry without a value removes the engine's default, which BuildKit does not have.
  const Env = ['HOSTNAME', ...config.Env, ...proxyEnvironment(options.args)];
  const image = {
    id: computeDigest(Buffer.from(layers.join())),
    repoDigests: [],
    config: { ...config, Env },
    layers: store.directories(layers),
  };
  const hostConfig = { ...stepHostConfig(build), ...(network === 'none' && { NetworkMode: 'none' }) };
  const create = { Image: image.id, Cmd: command, HostConfig: { ...hostConfig, LogConfig: { Type: 'none' } } };
  return engine.containers.require(
    await createContainer(engine, '', create, { signal }, { image, mounts, stack: options.stack }),
  );
}

async function stepMounts(build: Build, step: RunStep, workspace: Workspace): Promise<ResolvedMount[]> {
  const mounts: ResolvedMount[] = [];
  for (const [index, mount] of step.mounts.entries()) {
    const resolved = await provideMount(build, mount, `mount-${index}`, workspace);
    if (resolved !== undefined) mounts.push(resolved);
  }
  if (step.script !== undefined) {
    const source = join(workspace.directory, 'script');
    await writeFile(source, step.script);
    await chmod(source, 0o755);
    mounts.push(volume(source, SCRIPT_PATH, true));
  }
  return mounts;
}

/** A base image's triggers can choose a step's mounts, so they count as volumes. A bind mount would be trusted to cover /dev. */
function volume(source: string, target: string, readOnly: boolean): ResolvedMount {
  return { kind: 'volume', source, target, readOnly, shallowReadOnly: false, recursive: true, propagation: 'rprivate' };
}

/**
 * Creates the source of a mount. The files of a context or a stage are copied in a jail, so the runtime never resolves a source path
 * that a Dockerfile chose, and a step's writes never reach the originals.
 */
async function provideMount(
  build: Build,
  mount: StepMount,
  name: string,
  workspace: Workspace,
): Promise<ResolvedMount | undefined> {
  const { cache, options, secrets, signal } = build;
  const content = workspace.contents.get(mount);
  const create = async () => {
    const directory = join(workspace.directory, name);
    workspace.cleanup.defer(() => removeTree(directory));
    if (content !== undefined) await unpackArchive((await content.archive()).path, directory, signal);
    else if (mount.kind === 'cache') {
      await mkdir(join(directory, MOUNT_ENTRY), { recursive: true });
      await setOwnership(join(directory, MOUNT_ENTRY), mount);
    }
    return directory;
  };
  switch (mount.kind) {
    case 'bind':
      return volume(join(await create(), MOUNT_ENTRY), mount.target, mount.isReadOnly);
    case 'cache': {
      const inputs = [options.stack, mount.id, mount.uid, mount.gid, mount.mode, content?.checksum];
      const directory = await cache.useMount(inputs, create, workspace.cleanup);
      return volume(join(directory, MOUNT_ENTRY), mount.target, mount.isReadOnly);
    }
    case 'tmpfs': {
      const size = mount.sizeBytes > 0 ? [`size=${mount.sizeBytes}`] : [];
      return {
        kind: 'tmpfs',
        target: mount.target,
        options: ['nosuid', 'nodev', mount.isReadOnly ? 'ro' : 'rw', ...size],
      };
    }
    case 'secret': {
      const value = secrets.get(mount.id);
      if (value === undefined || mount.target === undefined) return undefined;
      const source = join(workspace.secretsDirectory, name);
      await writeFile(source, value);
      await setOwnership(source, mount);
      return volume(source, mount.target, true);
    }
    default:
      return unreachable(mount);
  }
}

async function setOwnership(path: string, { uid, gid, mode }: Ownership): Promise<void> {
  await chown(path, uid, gid);
  await chmod(path, mode);
}

/** As in BuildKit, the variable of a missing secret is empty. */
async function addSecretVariables(
  { secrets }: Build,
  { mounts }: RunStep,
  container: Container,
  { secretsDirectory }: Workspace,
): Promise<void> {
  for (const mount of mounts) {
    if (mount.kind !== 'secret' || mount.variable === undefined) continue;
    const value = secrets.get(mount.id) ?? Buffer.alloc(0);
    if (value.includes(0) || !isUtf8(value))
      throw new Error(`the secret ${mount.id} is not text, so mount it as a file`);
    container.secretVariables.set(mount.variable, value.toString());
  }
  if (container.secretVariables.size === 0) return;
  // The start writes the runtime's configuration again, with the values.
  await rm(join(container.bundle, 'config.json'));
  await symlink(join(secretsDirectory, 'config.json'), join(container.bundle, 'config.json'));
}

/** Starts the container, sends its output to the client, and returns its exit status. */
async function execute({ engine, limits, secrets, signal, write }: Build, container: Container): Promise<number> {
  const streams = { stdin: false, stdout: true, stderr: true, logs: false, stream: true };
  const attached = await attachContainer(container, streams, signal);
  const close = () => attached.close();
  signal.addEventListener('abort', close);
  try {
    await startContainer(engine, container, signal);
    await engine.cgroups.limitBuilds(limits.memoryBytes, BUILD_CPU_SHARES);
    const masks = { stdout: new SecretMask(secrets), stderr: new SecretMask(secrets) };
    for await (const { stream, bytes } of attached.output) await write(masks[stream].write(bytes));
    signal.throwIfAborted();
    const rest = masks.stdout.end() + masks.stderr.end();
    if (rest !== '') await write(rest);
    return await waitContainer(container, 'not-running', signal);
  } finally {
    signal.removeEventListener('abort', close);
    close();
  }
}
