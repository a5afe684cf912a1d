import { join } from 'node:path';
import { wallTime } from '../../../base/index.ts';
import type { ImageRunConfig, ResolvedImage } from '../../../images/index.ts';
import { imageError } from '../../../images/index.ts';
import { type ContainerId, timestamp } from '../../../model/index.ts';
import { ID_MAPPING, parseSignal } from '../../../os/index.ts';
import type { ContainerCreate } from '../../interface/container.ts';
import type { CreateOptions } from '../../interface/engine.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import type { FileStep } from '../host/file-worker.ts';
import { logSettings } from '../logs/settings.ts';
import { initFileSteps } from '../rootfs/init-files.ts';
import { networkOwnerOf } from '../spec/endpoints.ts';
import { inspectEnvironment, mergeEnvironment } from '../spec/environment.ts';
import { mountRequests, validateRecursiveReadOnly } from '../spec/mounts.ts';
import { rejectUnsupported } from '../spec/unsupported.ts';
import { resolveUser } from '../spec/user.ts';
import { findCaveats } from '../user-namespace/caveats.ts';
import type { ResolvedMount } from '../volumes/volume-record.ts';
import { imageAccounts } from './accounts.ts';
import { bundleFileSteps } from './bundle-files.ts';
import { mountIdStep } from './cadvisor.ts';
import { Container } from './container.ts';
import { checkHostAccess } from './host-access.ts';
import { inheritedMounts, resolveMounts } from './mounts.ts';
import { type ContainerRecord, RECORD_VERSION } from './record.ts';
import { validateRestartPolicy } from './restart-policy.ts';
import { networkFields, updateDnsNames } from './sandbox.ts';

/** Merges entrypoint and command as Docker does. Overriding the image's entrypoint also discards its command. */
export function commandLine(create: ContainerCreate, image: ImageRunConfig): string[] {
  const ownEntrypoint = create.Entrypoint?.length === 1 && create.Entrypoint[0] === '' ? [] : create.Entrypoint;
  const hasEntrypoint = (create.Entrypoint?.length ?? 0) > 0;
  const command = create.Cmd?.length ? create.Cmd : hasEntrypoint ? [] : (image.Cmd ?? []);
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
    // Other users must not have access, because layers keep their modes and owners.
    directory(bundle, 0o700),
    ...['upper', 'work', 'merged', 'files', 'logs', 'l'].map((name) => directory(join(bundle, name), 0o755)),
    ...layers.map((target, index): FileStep => ({ kind: 'link', path: join(bundle, 'l', String(index)), target })),
  ];
}

/** Validates the request before anything is created. */
function validateRequest(context: EngineContext, create: ContainerCreate, image: ResolvedImage): void {
  rejectUnsupported(create);
  validateRecursiveReadOnly(create, context.host.kernel);
  validateRestartPolicy(create.HostConfig ?? {});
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
  const owner = networkOwnerOf(create);
  const sharedHostname = owner && context.containers.require(owner).record.hostname;
  const usesHostName = create.HostConfig?.NetworkMode === 'host' || create.HostConfig?.UTSMode === 'host';
  const hostname = create.Hostname || sharedHostname || (usesHostName ? context.host.hostname : id.slice(0, 12));
  const accounts = await imageAccounts(context, image.id, layers);
  const user = resolveUser(create.User || config.User || '', create.HostConfig?.GroupAdd ?? [], accounts);
  return {
    version: RECORD_VERSION,
    id,
    name,
    createdAt: timestamp(wallTime(context.clock)),
    image: { id: image.id, reference: create.Image, layers, config },
    create,
    args: commandLine(create, config),
    env: mergeEnvironment({ hostname, tty: create.Tty === true, home: user.home }, config.Env ?? [], create.Env ?? []),
    hostname,
    user,
    stopSignal: create.StopSignal || config.StopSignal || 'SIGTERM',
    mounts: [],
    log: logSettings(
      create.HostConfig?.LogConfig,
      {
        id,
        name,
        imageId: image.id,
        imageName: create.Image,
        labels: { ...config.Labels, ...create.Labels },
        env: inspectEnvironment(config.Env ?? [], create.Env ?? []),
      },
      context.logDefaults,
    ),
    state: { kind: 'creating' },
  };
}

/**
 * Creates a container's directory with its mounts, files and `config.json`, and returns its record.
 *
 * The record is written last. After a crash, recovery removes a directory that has no record.
 */
async function createBundle(
  context: EngineContext,
  container: Container,
  options: CreateOptions,
  mounts: ResolvedMount[],
): Promise<ContainerRecord> {
  const { record, bundle } = container;
  const { create, image } = record;
  const network = options.networkNamespace === undefined ? await networkFields(context, record) : {};
  const requests = mountRequests(
    create,
    Object.keys(image.config.Volumes ?? {}),
    inheritedMounts(context, create.HostConfig?.VolumesFrom ?? []),
  );
  let steps: readonly FileStep[] = skeletonSteps(bundle, image.layers);
  if (requests.length > 0) {
    // Populating a volume uses the bundle's mount point, so the directories must exist first.
    await context.files.perform(steps);
    steps = [];
    await resolveMounts(context, requests, { container: record.id, bundle, layers: image.layers }, mounts);
  }
  const { userNamespace } = options;
  const hasUserNamespace = context.userNamespaceObstacle === undefined;
  const created: ContainerRecord = {
    ...record,
    ...network,
    mounts,
    ...(options.networkNamespace === undefined ? {} : { networkNamespace: options.networkNamespace }),
    ...(options.addresses === undefined ? {} : { addresses: options.addresses }),
    ...(options.networks === undefined ? {} : { networks: options.networks }),
    ...(options.hooks === undefined ? {} : { hooks: options.hooks }),
    ...(userNamespace && { hasUserNamespace, idCount: ID_MAPPING.size, optOutTargets: userNamespace.optOutTargets }),
    state: { kind: 'created' },
  };
  const targets = mounts.map(({ target }) => target);
  // BuildKit gives the steps of a build none of these files.
  const initFiles = record.isBuildStep ? [] : await initFileSteps(join(bundle, 'upper'), image.layers, targets);
  await context.files.perform([
    ...steps,
    ...initFiles,
    mountIdStep(bundle, record.id),
    ...(await bundleFileSteps(context, created)),
    context.journal.writeStep(created),
  ]);
  return created;
}

/** What a build provides for the container of a step. The build keeps the layers and the sources until it has removed the container. */
export interface BuildStepInputs {
  readonly image: ResolvedImage;
  readonly mounts: readonly ResolvedMount[];
  /** The stack whose image is built, or an empty string. */
  readonly stack: string;
}

/** Creates a container's directory and journal record without starting any process. */
export async function createContainer(
  context: EngineContext,
  requestedName: string,
  create: ContainerCreate,
  options: CreateOptions,
  buildStep?: BuildStepInputs,
): Promise<ContainerId> {
  options.signal.throwIfAborted();
  const id = Buffer.from(context.random.bytes(32)).toString('hex') as ContainerId;
  const name = requestedName === '' ? `ruche_${id.slice(0, 12)}` : requestedName;
  validateName(name);
  const image = buildStep?.image ?? (await retainImage(context, options.imageId ?? create.Image, id));
  let container: Container | undefined;
  const mounts = [...(buildStep?.mounts ?? [])];
  if (buildStep !== undefined) context.cgroups.addBuildStep(id);
  try {
    context.containers.reserveName(name, id);
    validateRequest(context, create, image);
    const record = await newRecord(context, id, name, checkHostAccess(context, create), image);
    const caveats = options.userNamespace === undefined ? [] : await findCaveats(image);
    const details = {
      ...(buildStep && { isBuildStep: true as const, buildOf: buildStep.stack }),
      ...(caveats.length > 0 && { caveats }),
    };
    container = new Container({ ...record, ...details }, context.journal);
    const created = await createBundle(context, container, options, mounts);
    context.containers.add(new Container(created, context.journal));
    context.events.emit(created, 'create');
    return id;
  } catch (cause) {
    context.images.release(id);
    context.containers.remove(id, name);
    if (container !== undefined) await rollBackCreate(context, id);
    context.cgroups.forgetBuildStep(id);
    throw cause;
  }
}

async function retainImage({ images }: EngineContext, name: string, id: ContainerId): Promise<ResolvedImage> {
  const image = await images.resolve(name);
  if (image === undefined || !images.retain(image.id, id)) throw imageError('image-unknown', { name });
  return image;
}

/** Rolls back a failed create. It only logs failures, so the caller sees the original error. Recovery does the rest. */
async function rollBackCreate(context: EngineContext, id: ContainerId): Promise<void> {
  for (const step of [() => context.journal.remove(id), () => context.volumes.release(id)]) {
    try {
      await step();
    } catch (cause) {
      context.log.error({ container: id, cause }, 'failed to clean up container');
    }
  }
}

/** Docker's rule for container names. It also makes them safe in paths and on command lines. */
const NAME_PATTERN = /^[a-zA-Z0-9][a-zA-Z0-9_.-]+$/;

function validateName(name: string): void {
  if (!NAME_PATTERN.test(name)) throw embeddedError('container-name-invalid', { name });
}

/** Renames a container. The old name stays reserved until the new one is on disk. */
export function renameContainer(context: EngineContext, container: Container, name: string): Promise<void> {
  validateName(name);
  const { containers, events } = context;
  return container.lock.run(async () => {
    const { id, name: oldName } = container.record;
    if (container.isRemoved) throw embeddedError('container-unknown', { name: id });
    if (name === oldName) throw embeddedError('container-name-same', { name });
    containers.reserveName(name, id);
    try {
      await container.amend({ name });
    } catch (cause) {
      containers.releaseName(name, id);
      throw cause;
    }
    containers.releaseName(oldName, id);
    events.emit(container.record, 'rename', { oldName: `/${oldName}` });
    await updateDnsNames(context, container);
  });
}
