import { chmod, mkdtemp, writeFile } from 'node:fs/promises';
import { join, posix } from 'node:path';
import { StringDecoder } from 'node:string_decoder';
import { computeDigest, type Digest } from '../../../images/index.ts';
import { readChanges } from '../archive/changes.ts';
import type { Container } from '../containers/container.ts';
import { createContainer } from '../containers/create.ts';
import { checkMountTargets } from '../containers/runtime-guards.ts';
import { startContainer } from '../containers/start.ts';
import { removeContainer, waitContainer } from '../containers/stop.ts';
import { attachContainer } from '../exec/attach.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';
import type { Build } from './build.ts';
import { buildError } from './errors.ts';
import { type RunStep, SCRIPT_PATH } from './steps.ts';

const REMOVAL_TIMEOUT_MS = 300_000;
/** Install scripts look for this file to detect a container. */
const CONTAINER_MARKER = '/.dockerenv';

/**
 * Runs a `RUN` step in a container on top of `layers`. Writes its layer archive to a temporary file, and returns the path.
 *
 * @throws {RucheError} `build-command-failed` if the command's exit status is not 0, or the error of a failed start.
 */
export async function writeRunLayer(build: Build, layers: readonly Digest[], step: RunStep): Promise<string> {
  const run = () => runInContainer(build, layers, step);
  return step.mounts.some(({ isExclusive }) => isExclusive)
    ? await build.mountLock.run(run, build.signal)
    : await run();
}

async function runInContainer(build: Build, layers: readonly Digest[], step: RunStep): Promise<string> {
  const { engine, signal } = build;
  const directory = await mkdtemp(join(build.directory, 'run-'));
  const container = await createStepContainer(build, layers, step, await stepMounts(build, step, directory));
  try {
    await writeFile(join(container.bundle, 'upper', CONTAINER_MARKER), '', { flag: 'wx' });
    const mountPoints = await checkMountTargets(container.bundle, container.record);
    const exitCode = await execute(build, container);
    if (exitCode !== 0) throw buildError('build-command-failed', { command: step.command.join(' '), exitCode });
    const archive = join(directory, 'layer.tar');
    await writeFile(archive, readChanges(engine, container, 'layer', signal, [CONTAINER_MARKER, ...mountPoints]));
    return archive;
  } finally {
    engine.accounts.delete(container.record.image.id);
    await removeContainer(engine, container, AbortSignal.timeout(REMOVAL_TIMEOUT_MS));
  }
}

/** The container gets none of the image's other settings, such as its entrypoint, health check, labels and volumes. */
async function createStepContainer(
  { engine, store, options, signal }: Build,
  layers: readonly Digest[],
  { command, config }: RunStep,
  mounts: readonly ResolvedMount[],
): Promise<Container> {
  const { User = '', Env = [], WorkingDir = '/' } = config;
  const image = {
    id: computeDigest(Buffer.from(layers.join())),
    repoDigests: [],
    config: { User, Env, WorkingDir: posix.resolve('/', WorkingDir) },
    layers: store.directories(layers),
  };
  const create = { Image: image.id, Cmd: command, HostConfig: { ...options.hostConfig, LogConfig: { Type: 'none' } } };
  return engine.containers.require(await createContainer(engine, '', create, { signal }, { image, mounts }));
}

/** A base image's triggers can choose these mounts, so they count as volumes. A bind mount would be trusted to cover /dev. */
async function stepMounts({ cache }: Build, step: RunStep, directory: string): Promise<ResolvedMount[]> {
  const volume = { kind: 'volume', shallowReadOnly: false, recursive: true, propagation: 'rprivate' } as const;
  const mounts: ResolvedMount[] = [];
  for (const mount of step.mounts)
    mounts.push({
      ...volume,
      source: await cache.mountSource(mount),
      target: mount.target,
      readOnly: mount.isReadOnly,
    });
  if (step.script !== undefined) {
    const source = join(directory, 'script');
    await writeFile(source, step.script);
    await chmod(source, 0o755);
    mounts.push({ ...volume, source, target: SCRIPT_PATH, readOnly: true });
  }
  return mounts;
}

/** Starts the container, sends its output to the client, and returns its exit status. */
async function execute({ engine, signal, write }: Build, container: Container): Promise<number> {
  const streams = { stdin: false, stdout: true, stderr: true, logs: false, stream: true };
  const attached = await attachContainer(container, streams, signal);
  const close = () => attached.close();
  signal.addEventListener('abort', close);
  try {
    await startContainer(engine, container, signal);
    const decoders = { stdout: new StringDecoder(), stderr: new StringDecoder() };
    for await (const { stream, bytes } of attached.output) await write(decoders[stream].write(bytes));
    signal.throwIfAborted();
    return await waitContainer(container, 'not-running', signal);
  } finally {
    signal.removeEventListener('abort', close);
    close();
  }
}
