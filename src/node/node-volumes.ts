import { join } from 'node:path';
import type {
  AnonymousVolumes,
  CheckVolume,
  FindDatabases,
  FindUnmountedDisk,
  ProjectMounts,
  StopStandIns,
} from '../agent/index.ts';
import { apiError, type VolumesPort } from '../api/index.ts';
import { messageOf, Semaphore } from '../base/index.ts';
import { HOUR_MS, repositoryAccess, type VolumeIo } from '../control/index.ts';
import { readFiniteCeilings, SUBPATHS_SUFFIX } from '../engine/index.ts';
import { isStandbyHolder, type Node, VOLUME_NAME } from '../model/index.ts';
import type { ReclaimSpace } from '../os/index.ts';
import { type HostState, PROBE_PORT, probeTasks } from '../rpc/index.ts';
import {
  anonymousVolumeKeeper,
  BackupRunner,
  ChainRunner,
  type Downloads,
  dumpStopped,
  exportChain,
  exportVolume,
  FetchedLayers,
  fetchForTask,
  findDatabases,
  findStrandedWrites,
  findUsedVolumesWithStandby,
  hasArchivedState,
  isSnapshotRequest,
  isStandbyRequest,
  isUpgradeRequest,
  type NodeCopies,
  type OpenImage,
  openFileSet,
  operationRunner,
  ProjectVolumes,
  parseDatabases,
  prepareTask,
  RecentListing,
  RepositoryLock,
  Restic,
  type RunOperation,
  resultOf,
  reviewCopies,
  SnapshotHost,
  StandbyHost,
  StandbyMonitor,
  StandbyRunner,
  StandInJobs,
  Subpaths,
  serveOperation,
  setPasswords,
  standbySteps,
  TaskMounts,
  TaskUsers,
  takeGroupSnapshots,
  takeSnapshots,
  UpgradeHost,
  VolumeHost,
  VolumePool,
  VolumeTransport,
} from '../volumes/index.ts';
import { withPort } from './address.ts';
import { backupPort } from './backup/backup.ts';
import type { EngineContext, NodeEnvironment } from './context.ts';
import { nodeError } from './errors.ts';
import type { SwarmNode } from './lifecycle/swarm-node.ts';
import { locateHostPath } from './runtime/host-paths.ts';
import type { HostEngine } from './runtime/node-engine.ts';
import { ownerName } from './runtime/owner-name.ts';

/** Operators can start restic by listing snapshots, so these processes have a limit. */
const MAX_CONCURRENT_LISTINGS = 2;

/** A daemon's part in the operations on volume data: as the node that has volumes, as a manager and as the leader. */
export interface NodeVolumes {
  readonly port: VolumesPort;
  readonly checkVolume: CheckVolume;
  /** The volumes with a standby that tasks were using when this daemon started. */
  readonly volumesInUseAtStart: ReadonlySet<string>;
  readonly findDatabases: FindDatabases;
  readonly findUnmountedDisk: FindUnmountedDisk;
  readonly stopStandIns: StopStandIns;
  readonly projectMounts: ProjectMounts;
  readonly anonymousVolumes: AnonymousVolumes;
  readonly leaderIo: VolumeIo;
  readonly copies: NodeCopies;
  /** Reports whether this node is the primary or the standby of any volume. It needs no manager. */
  takesPartInStandby(): boolean;
  /** Call it once the swarm node is open. That node needs the jobs first, so they wait for this call. */
  attach(swarm: SwarmNode): void;
  close(): Promise<void>;
}

/** Call it before the engine opens, because that restarts containers, which may have volumes in the pool. */
export function openVolumePool(
  context: EngineContext & NodeEnvironment,
  reclaimSpace: ReclaimSpace,
): Promise<VolumePool> {
  return VolumePool.open({ ...context, reclaimSpace });
}

export async function openNodeVolumes(
  context: EngineContext & NodeEnvironment,
  node: HostEngine,
  pool: VolumePool,
): Promise<NodeVolumes> {
  const { clock, wall, random, log } = context;
  const { stateDirectory, runDirectory } = context.configuration;
  const locatePath = (path: string) => locateHostPath(context.configuration, path);
  const subpaths = new Subpaths(join(runDirectory, `${ownerName(stateDirectory)}${SUBPATHS_SUFFIX}`));
  await subpaths.recover();
  const engines = { engine: node.engine, volumes: subpaths.extend(node.volumes), locatePath, pool };
  const limits = { clock, thresholds: context.configuration, pool };
  const host = await VolumeHost.open(engines, stateDirectory, limits, { random, log });
  const attached = Promise.withResolvers<void>();
  let swarm: SwarmNode | undefined;
  const requireSwarm = () => {
    if (swarm === undefined) throw apiError('manager-not-ready');
    return swarm;
  };
  const manager = () => {
    const found = swarm?.manager();
    if (found === undefined) throw apiError('manager-not-ready');
    return found;
  };
  const openImage: OpenImage = async (id, signal) => {
    // The agent starts its tasks while the swarm node is still opening, and it retries after this error.
    if (swarm === undefined) throw nodeError('project-files-unavailable', { reason: 'this node is starting' });
    return await swarm.openImage(id, signal);
  };
  const fetched = new FetchedLayers({
    directory: join(stateDirectory, 'fetched-files'),
    openImage,
    limits,
    clock,
    log,
  });
  const projects = new ProjectVolumes({
    engines,
    limits,
    openImage: fetched.openImage,
    log,
    stateDirectory: join(stateDirectory, 'project-files'),
  });
  const users = new TaskUsers(node.engine, node.volumes);
  const snapshots = new SnapshotHost({ engines, host, projects, clock, random });
  const standby = new StandbyHost({ pool, snapshots, host, clock, random, stateDirectory });
  const jobs = new StandInJobs({
    engine: node.engine,
    random,
    startStandIn: (...request) => requireSwarm().startStandIn(...request),
  });
  const databases = { engines, limits, host, clock, log, jobs, logs: node.engine.logs.bind(node.engine) };
  const upgrades = new UpgradeHost(databases);
  const taskOperations = { prepare: prepareTask, fetch: fetchForTask };
  const downloadsWith = (signal: AbortSignal): Downloads => ({
    locatePath,
    pull: (image) => requireSwarm().pullAhead(image, signal),
    fetchFiles: (files) => fetched.fetch(files, signal),
  });
  const beforeRequest = async (request: Parameters<RunOperation>[0], signal: AbortSignal) => {
    if (request.operation === 'discard') await jobs.cancel(request.operationId);
    if (request.operation === 'swap' && request.isConversion)
      for (const { volume, receipt } of request.volumes) await projects.noteCopy(volume, receipt, signal);
  };
  const runLocally: RunOperation = async function* (request, input, signal) {
    if (isSnapshotRequest(request)) return yield* snapshots.run(request, input, signal);
    if (isStandbyRequest(request)) return yield* standby.run(request, input, signal);
    if (isUpgradeRequest(request)) return yield* upgrades.run(request, input, signal);
    if (request.operation === 'dump-stopped') return yield* dumpStopped(databases, request.volumes, input, signal);
    if (request.operation === 'set-passwords') return await setPasswords(databases, request.operationId, input, signal);
    // A Docker Engine does not report its limits.
    if (request.operation === 'ulimits') return node.engine.kind === 'embedded' ? await readFiniteCeilings() : [];
    if (request.operation === 'compare-files') return await projects.compare(request, input, signal);
    if (request.operation === 'read' && request.snapshot !== undefined)
      yield* projects.archivePrefix(request.volume, request.snapshot.hasUntracked, signal);
    if (request.operation === 'verify')
      return await projects.noteSnapshot(request.volume.Name, input, (all) => resultOf(host.run(request, all, signal)));
    await beforeRequest(request, signal);
    if (!('task' in request)) return yield* host.run(request, input, signal);
    return await taskOperations[request.operation](request.task, downloadsWith(signal));
  };
  const selfId = () => swarm?.report()?.nodeId;
  const findNode = (id: string) => swarm?.manager()?.view().get('node', id);

  const openTunnel: SwarmNode['openTunnel'] = (target, signal) => requireSwarm().openTunnel(target, signal);
  const transport = new VolumeTransport({ clock, selfId, runLocally, findNode, openTunnel });
  const restic = new Restic({
    cacheDirectory: join(stateDirectory, 'restic'),
    runDirectory: join(runDirectory, `${ownerName(stateDirectory)}-restic`),
    clock,
    nodeName: () => findNode(selfId() ?? '')?.Description?.Hostname ?? 'this manager',
  });
  await restic.cleanUp();
  const exportImage = (id: string, signal: AbortSignal) => {
    const copies = requireSwarm().imageCopies();
    if (copies === undefined) throw apiError('manager-not-ready');
    return copies.exportImage(id, signal);
  };
  const options = {
    clock,
    manager,
    transport,
    restic,
    random,
    lock: new RepositoryLock({ clock, manager, selfId, restic }),
    exportImage,
    exportCluster: backupPort({ manager }, wall, random),
  };
  const backups = new BackupRunner(options);
  const runner = new StandbyRunner(options);
  const monitor = new StandbyMonitor(clock, transport);

  const findLocalDatabases: FindDatabases = async (search, signal) => {
    try {
      return parseDatabases(await findDatabases(engines, search, signal));
    } catch (error) {
      signal.throwIfAborted();
      throw nodeError('volume-unexamined', { volume: search.volume.Name, reason: messageOf(error), cause: error });
    }
  };

  const listings = new Semaphore(MAX_CONCURRENT_LISTINGS);
  const recentListing = new RecentListing(clock);
  return {
    copies: host.copies,
    checkVolume: (binding, signal) => host.checkForTask(binding, signal),
    volumesInUseAtStart: await findUsedVolumesWithStandby(engines, pool),
    findDatabases: findLocalDatabases,
    findUnmountedDisk: (path, signal) => host.marks.findUnmountedDisk(path, signal),
    stopStandIns: (source) => jobs.fence(source),
    projectMounts: new TaskMounts({ engine: engines.volumes, volumes: projects, subpaths, users, log }),
    anonymousVolumes: anonymousVolumeKeeper(engines, host.copies, log),
    port: {
      async compareFiles(nodeId, request, versions, signal) {
        const current = versions.current && (await openFileSet(versions.current, openImage, signal));
        const next = versions.next && (await openFileSet(versions.next, openImage, signal));
        return await transport.compareFiles(nodeId, request, { current, next }, signal);
      },
      readManifest: (files, signal) => openFileSet(files, openImage, signal),
      checkVolumes: (...request) => transport.check(...request),
      ulimitCeilings: (...request) => transport.ulimitCeilings(...request),
      findPaths: (...request) => transport.findPaths(...request),
      findDatabases: (...request) => transport.findDatabases(...request),
      tryLogin: (...request) => transport.tryLogin(...request),
      hasChangedSince: (...request) => transport.hasChangedSince(...request),
      adoptAnonymous: (...request) => transport.adoptAnonymous(...request),
      forgetVolume: (...request) => transport.forget(...request),
      stageImport: (...request) => transport.stageImport(...request),
      exportVolume: (...request) => exportVolume(options, manager().view(), ...request),
      takeSnapshots: (nodeId, volumes, signal) =>
        takeGroupSnapshots(options, manager().view(), { nodeId, volumes, reason: 'manual' }, signal),
      describeStandby: (...request) => transport.describeStandby(...request),
      async readStandbys() {
        const view = swarm?.manager()?.view();
        return view === undefined ? new Map() : await monitor.read(view);
      },
      listLocalSnapshots: (nodeId, signal) => transport.listSnapshots(nodeId, signal),
      readLocalSnapshot: (nodeId, id, signal) =>
        transport.readSnapshot(nodeId, { id, listsProjectFiles: false }, signal),
      async purgeCopies(nodeId, ids, signal) {
        // The snapshots of a record that was just removed are not in the trash before the next review.
        await reviewCopies(options, nodeId, signal);
        return await transport.purgeCopies(nodeId, ids, signal);
      },
      async removeRecorded(name, signal) {
        if (!VOLUME_NAME.test(name)) return false;
        const isPurged = !selfId() && (await host.copies.purgeByEngineName(name));
        return isPurged || (await host.copies.trashVolume(name, false, signal));
      },
      prune: (filters, signal) => host.prune(filters, signal),
      isRequired: async (name, signal) =>
        Boolean(selfId()) && VOLUME_NAME.test(name) && (await host.marks.isRequired(name, signal)),
      async findStrandedWrites(containerId, signal) {
        // A client can also use the name of a container, which only an inspection resolves.
        const inspected = selfId() ? await engines.engine.inspectContainer(containerId, signal) : undefined;
        const container = inspected && (await engines.volumes.findContainer(inspected.Id));
        if (container === undefined) return undefined;
        return await findStrandedWrites(container, {
          markOf: (name) => host.marks.markOf(name, signal),
          hasHold: (holder) => pool.snapshots.list().some(({ holds }) => holds.includes(holder)),
          isBeingHandedOver: (name) => host.isBeingHandedOver(name),
        });
      },
      serveTransfer: (connection) => serveOperation(connection, runLocally),
      listVolumes: (nodeId, withSizes, signal) => transport.list(nodeId, withSizes, signal),
      openRepository: (access, signal) => restic.openOrCreate(access, signal),
      async listSnapshots(access, signal, onUnreadable) {
        const listed = await listings.run(() => restic.list(access, signal, onUnreadable), signal);
        recentListing.remember(access.Location, listed);
        return listed;
      },
      findRecentListing: (access, ids) => recentListing.find(access.Location, ids),
      listsProjectFiles: async (access, snapshot, signal) =>
        snapshot.Chain !== undefined || (await hasArchivedState(restic.read(access, snapshot, signal))),
      readChainState: (...request) => exportChain(options, ...request),
      readSnapshot: (access, snapshot, signal) => restic.read(access, snapshot, signal),
    },
    leaderIo: {
      ready: attached.promise,
      backups,
      chains: new ChainRunner({ ...options, hourMs: HOUR_MS }),
      operations: {
        ...operationRunner(options),
        ...standbySteps({ ...options, runner, probeHost }),
      },
      checks: transport,
      standby: runner,
      proveAncestry: (...request) => runner.proveAncestry(...request),
      retire: (...request) => transport.retire(...request),
      stackVolumes: transport,
      clones: {
        listBackups: (signal) => listings.run(() => restic.list(repositoryAccess(manager().view()), signal), signal),
        runCommand: (...request) => transport.dump(...request),
        now: () => options.clock.now(),
      },
      reviewCopies: (nodeId, signal) => reviewCopies(options, nodeId, signal),
      comparisons: transport,
      sendHolders: (...request) => transport.sendHolders(...request),
      takeSnapshots(nodeId, names, reason, signal) {
        const volumes = names.map((Name) => ({ Name, Labels: {} }));
        return takeSnapshots(options, manager().view(), { nodeId, volumes, reason }, signal);
      },
    },
    takesPartInStandby: () => pool.snapshots.list().some(({ holds }) => holds.some(isStandbyHolder)),
    attach(opened) {
      swarm = opened;
      attached.resolve();
    },
    close() {
      fetched.close();
      return host.close();
    },
  };
}

async function probeHost({ ID, Status: { Addr: host } }: Node): Promise<HostState> {
  return host ? await probeTasks(withPort(host, PROBE_PORT), ID) : 'silent';
}
