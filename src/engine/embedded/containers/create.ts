import { join } from 'node:path';
import { type ContainerId, timestamp } from '../../../model/index.ts';
import { engineError } from '../../errors.ts';
import type { ContainerCreate, HostConfig } from '../../port/container.ts';
import type { CreateOptions } from '../../port/engine.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import type { FileStep } from '../host/file-worker.ts';
import type { ImageRunConfig, ResolvedImage } from '../image-source.ts';
import { mergeEnvironment } from '../spec/environment.ts';
import { mountRequests, refuseForcedReadOnly } from '../spec/mounts.ts';
import { parseSignal } from '../spec/signals.ts';
import { refuseUnbuilt } from '../spec/unsupported.ts';
import { resolveUser } from '../spec/user.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';
import { imageAccounts } from './accounts.ts';
import { bundleFileSteps } from './bundle-files.ts';
import { Container } from './container.ts';
import { resolveMounts } from './mounts.ts';
import { type ContainerRecord, type LogSettings, RECORD_VERSION } from './record.ts';

/** The command line, as Docker joins the image's and the container's: an entry point of one's own drops the image's arguments. */
export function commandLine(create: ContainerCreate, image: ImageRunConfig): string[] {
  const ownEntrypoint = create.Entrypoint?.length === 1 && create.Entrypoint[0] === '' ? [] : create.Entrypoint;
  const hasOwn = (create.Entrypoint?.length ?? 0) > 0;
  const command = create.Cmd?.length ? create.Cmd : hasOwn ? [] : (image.Cmd ?? []);
  const line = [...(ownEntrypoint ?? image.Entrypoint ?? []), ...command];
  if (line.length === 0) throw embeddedError('container-no-command');
  return line;
}

function checkEnvironment(entries: readonly string[]): void {
  for (const entry of entries)
    if (entry.includes('\0') || entry.startsWith('=') || entry === '')
      throw embeddedError('container-environment-invalid', { entry: JSON.stringify(entry) });
}

function skeletonSteps(bundle: string, layers: readonly string[]): FileStep[] {
  const directory = (path: string, mode: number): FileStep => ({ kind: 'directory', path, mode });
  return [
    // The layers keep their owners' modes, and a container's root maps to the host's: nobody else may look in.
    directory(bundle, 0o700),
    ...['upper', 'work', 'merged', 'files', 'logs', 'l'].map((name) => directory(join(bundle, name), 0o755)),
    ...layers.map((target, index): FileStep => ({ kind: 'link', path: join(bundle, 'l', String(index)), target })),
  ];
}

/** Everything about the request that can be refused before anything is made. */
function check(context: EngineContext, create: ContainerCreate, options: CreateOptions, image: ResolvedImage): void {
  refuseUnbuilt(create, options.networkNamespace !== undefined);
  refuseForcedReadOnly(create, context.host.kernel);
  checkEnvironment(create.Env ?? []);
  parseSignal(create.StopSignal ?? image.config.StopSignal ?? '');
}

async function newRecord(
  context: EngineContext,
  id: ContainerId,
  name: string,
  create: ContainerCreate,
  image: ResolvedImage,
): Promise<ContainerRecord> {
  const { config, layers } = image;
  const isOnHost = create.HostConfig?.NetworkMode === 'host';
  const hostname = create.Hostname || (isOnHost ? context.host.hostname : id.slice(0, 12));
  const accounts = await imageAccounts(context, image.id, layers);
  const user = resolveUser(create.User || config.User || '', create.HostConfig?.GroupAdd ?? [], accounts);
  return {
    version: RECORD_VERSION,
    id,
    name,
    createdAt: timestamp(context.clock.now()),
    image: { id: image.id, reference: create.Image, layers, config },
    create,
    args: commandLine(create, config),
    env: mergeEnvironment({ hostname, tty: create.Tty === true, home: user.home }, config.Env ?? [], create.Env ?? []),
    hostname,
    user,
    stopSignal: create.StopSignal || config.StopSignal || 'SIGTERM',
    mounts: [],
    log: logSettings(create.HostConfig?.LogConfig),
    state: { kind: 'creating' },
  };
}

/**
 * Makes a container's directory with mounts, files, `config.json` and at last its record, without which a crash leaves a directory
 * that the next start takes away. Returns the record.
 */
async function makeBundle(
  context: EngineContext,
  container: Container,
  options: CreateOptions,
  mounts: ResolvedMount[],
): Promise<ContainerRecord> {
  const { record, bundle } = container;
  const { create, image } = record;
  const requests = mountRequests(create, Object.keys(image.config.Volumes ?? {}));
  let steps: readonly FileStep[] = skeletonSteps(bundle, image.layers);
  if (requests.length > 0) {
    // Volumes are filled through the directory's mount point.
    await context.files.perform(steps);
    steps = [];
    await resolveMounts(context, requests, { container: record.id, bundle, layers: image.layers }, mounts);
  }
  const made: ContainerRecord = {
    ...record,
    mounts,
    ...(options.networkNamespace === undefined ? {} : { networkNamespace: options.networkNamespace }),
    ...(options.addresses === undefined ? {} : { addresses: options.addresses }),
    ...(options.networks === undefined ? {} : { networks: options.networks }),
    state: { kind: 'created' },
  };
  await context.files.perform([...steps, ...(await bundleFileSteps(context, made)), context.journal.writing(made)]);
  return made;
}

/**
 * Makes a container without starting it: no process, only its directory and its journal record.
 */
export async function createContainer(
  context: EngineContext,
  askedName: string,
  create: ContainerCreate,
  options: CreateOptions,
): Promise<ContainerId> {
  options.signal.throwIfAborted();
  const id = Buffer.from(context.random.bytes(32)).toString('hex') as ContainerId;
  const name = askedName === '' ? `ruche_${id.slice(0, 12)}` : askedName;
  requireName(name);
  const image = await context.images.resolve(create.Image);
  if (image === undefined || !context.images.hold(image.id, id))
    throw engineError('image-unknown', { name: create.Image });
  let container: Container | undefined;
  const mounts: ResolvedMount[] = [];
  try {
    context.containers.reserveName(name, id);
    check(context, create, options, image);
    container = new Container(await newRecord(context, id, name, create, image), context.journal);
    const made = await makeBundle(context, container, options, mounts);
    context.containers.add(new Container(made, context.journal));
    context.events.emit(made, 'create');
    return id;
  } catch (cause) {
    context.images.release(id);
    context.containers.remove(id, name);
    if (container !== undefined) await undo(context, id);
    throw cause;
  }
}

/** Takes away what was made. That it can't is not what the caller is to hear: the next start of the daemon does it. */
async function undo(context: EngineContext, id: ContainerId): Promise<void> {
  for (const step of [() => context.journal.remove(id), () => context.volumes.letGo(id)]) {
    try {
      await step();
    } catch (cause) {
      context.log.error({ container: id, cause }, 'container not unmade');
    }
  }
}

/** What Docker takes; nothing else could stand in a path or on a command line. */
const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]+$/;

/** Refuses what can be no name of a container. */
function requireName(name: string): void {
  if (!NAME.test(name)) throw embeddedError('container-name-invalid', { name });
}

/** Gives a container another name. Nobody else can take the old one before the disk has the new one. */
export function renameContainer(context: EngineContext, container: Container, name: string): Promise<void> {
  requireName(name);
  const { containers, events } = context;
  return container.turns.run(async () => {
    const { id, name: before } = container.record;
    if (container.isGone) throw embeddedError('container-unknown', { name: id });
    if (name === before) throw embeddedError('container-name-same', { name });
    containers.reserveName(name, id);
    try {
      await container.rename(name);
    } catch (cause) {
      containers.releaseName(name, id);
      throw cause;
    }
    containers.releaseName(before, id);
    events.emit(container.record, 'rename', { oldName: `/${before}` });
  });
}

/** A log that nobody limits would fill the disk: three files of 10 MB each. */
const DEFAULT_MAX_SIZE_BYTES = 10 * 1_048_576;
const DEFAULT_MAX_FILES = 3;
/** The monitor writes a new file for each; smaller ones would be rotated faster than they can be kept. */
const MIN_SIZE_BYTES = 16_384;
const MAX_FILES = 1000;
const units: Readonly<Record<string, number>> = { '': 1, b: 1, k: 1024, m: 1024 ** 2, g: 1024 ** 3 };

function size(text: string): number {
  const [, digits, unit = ''] = /^(\d+(?:\.\d+)?)([bkmg]?)b?$/i.exec(text.trim()) ?? [];
  const bytes = Math.floor(Number(digits) * (units[unit.toLowerCase()] ?? Number.NaN));
  if (!(bytes > 0)) throw embeddedError('container-log-option-invalid', { name: 'max-size', value: text });
  return Math.max(MIN_SIZE_BYTES, bytes);
}

/** `LogConfig` with the json-file driver's `max-size` and `max-file`; other options of it are refused by name. */
export function logSettings(config: HostConfig['LogConfig']): LogSettings {
  const driver = config?.Type === 'none' ? 'none' : 'json-file';
  const { 'max-size': maxSize, 'max-file': maxFile, ...others } = config?.Config ?? {};
  for (const [name, value] of Object.entries(others))
    throw embeddedError('container-field-not-built', {
      field: `--log-opt ${name}=${value} (HostConfig.LogConfig.Config)`,
    });
  const maxFiles = maxFile === undefined ? DEFAULT_MAX_FILES : Number(maxFile);
  if (!Number.isInteger(maxFiles) || maxFiles < 1 || maxFiles > MAX_FILES)
    throw embeddedError('container-log-option-invalid', { name: 'max-file', value: maxFile ?? '' });
  return { driver, maxFiles, maxSizeBytes: maxSize === undefined ? DEFAULT_MAX_SIZE_BYTES : size(maxSize) };
}
