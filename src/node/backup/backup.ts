import { createReadStream } from 'node:fs';
import { connect } from 'node:net';
import {
  type AddressRequest,
  apiError,
  type BackupPort,
  type ClusterRestorePort,
  DEFAULT_LISTEN_ADDR,
  resolveAddresses,
} from '../../api/index.ts';
import { assert, type Clock, type Random } from '../../base/index.ts';
import {
  type BackupMetadata,
  caError,
  certificateEntry,
  currentIssuer,
  desiredLock,
  encryptBackup,
  issueNodeCertificate,
  openBackup,
  trustedRoots,
  writeKeyFile,
} from '../../ca/index.ts';
import { managerNode, nextEpoch } from '../../manager/index.ts';
import {
  certificateExpiryMs,
  clockOffsetMs,
  featureLevelError,
  isClusterEncrypted,
  type Node,
  type NodeId,
  newId,
  timestamp,
} from '../../model/index.ts';
import { Store, snapshotSlices, type Transaction } from '../../store/index.ts';
import { DATA_KEY_BYTES, openLog, openNodeDisk } from '../../wal/index.ts';
import { hostInterfaces, withPort } from '../address.ts';
import type { NodeConfig } from '../context.ts';
import { interfaceOf } from '../lifecycle/address-change.ts';
import { type MemberFile, writeMember } from '../lifecycle/member-file.ts';
import { rucheVersion } from '../lifecycle/node-description.ts';
import { exists, SwarmDirectory } from '../lifecycle/swarm-directory.ts';
import type { SwarmNode } from '../lifecycle/swarm-node.ts';
import { lockState } from '../state-lock.ts';

/** Exports the full swarm state, encrypted with the given passphrase or else with the cluster's unlock key. */
export function backupPort(swarm: Pick<SwarmNode, 'manager'>, wall: Pick<Clock, 'now'>, random: Random): BackupPort {
  return async (requestedPassphrase, signal) => {
    const manager = swarm.manager();
    if (manager === undefined) throw apiError('manager-not-ready');
    await manager.readBarrier(signal);
    const cluster = manager.view().cluster();
    const passphrase = requestedPassphrase ?? cluster?.Internal.UnlockKey;
    if (passphrase === undefined || passphrase === '') throw caError('backup-without-key');
    const metadata = { clusterId: cluster?.ID ?? '', createdAt: timestamp(wall.now()) };
    return encryptBackup(metadata, passphrase, manager.state(), random);
  };
}

/** A summary of a backup, for display. */
export interface BackupSummary extends BackupMetadata {
  readonly nodes: number;
  readonly services: number;
  readonly encryptsTraffic: boolean;
}

/** Reads and validates an entire backup. A backup that passes can be restored. */
export function readBackup(file: string, passphrase: string): Promise<BackupSummary & { readonly store: Store }> {
  return decodeBackup(createReadStream(file), passphrase);
}

async function decodeBackup(bytes: AsyncIterable<Uint8Array>, passphrase: string) {
  const { clusterId, createdAt, chunks } = await openBackup(bytes, passphrase);
  const store = new Store();
  await store.restore(chunks);
  const encryptsTraffic = isClusterEncrypted(store.cluster()?.Spec);
  return { clusterId, createdAt, encryptsTraffic, nodes: store.count('node'), services: store.count('service'), store };
}

export interface RestoreOptions {
  readonly file: string;
  readonly passphrase: string;
  readonly configuration: Pick<NodeConfig, 'stateDirectory'>;
  /** The advertise and listen addresses of the restored manager. */
  readonly addresses: Pick<MemberFile, 'advertiseHost' | 'advertisePort' | 'listenHost' | 'listenPort'>;
  readonly wall: Pick<Clock, 'now'>;
  readonly random: Random;
  /** Replace a former manager even if the other managers are still running. */
  readonly isForced: boolean;
  /** The running Ruche version. */
  readonly version: string;
}

/**
 * Makes this host the only manager of the swarm in a backup. On its next start, the daemon forces a new cluster from
 * the restored state.
 *
 * If the advertise address belonged to a former manager, this host takes over that node's ID, because the other nodes
 * look for that node there. It gets a new certificate, which invalidates the former host's.
 *
 * The daemon must not be running. If the restore fails, the partial swarm state is removed.
 */
export async function restoreBackup(options: RestoreOptions): Promise<BackupSummary> {
  const { file, passphrase, configuration, wall } = options;
  const content = await readBackup(file, passphrase);
  const unlock = await lockState(configuration.stateDirectory);
  try {
    const directory = new SwarmDirectory(configuration.stateDirectory);
    if (await exists(directory.path)) throw apiError('already-in-swarm');
    try {
      await directory.create();
      await writeState(directory, content.store, options, 'active');
    } catch (error) {
      await directory.remove(wall.now());
      throw error;
    }
  } finally {
    await unlock();
  }
  return content;
}

/** Lets a running daemon become the first manager of a cluster that is restored on new machines. */
export function clusterRestorePort(
  swarm: Pick<SwarmNode, 'restore'>,
  context: Pick<RestoreOptions, 'wall' | 'random' | 'version'>,
): ClusterRestorePort {
  return {
    readState: async (backup, passphrase) => (await decodeBackup(backup, passphrase)).store,
    reachableManagers,
    async startManager(store, changes, AdvertiseAddr, signal) {
      const addresses = restoredAddresses({ ListenAddr: DEFAULT_LISTEN_ADDR, AdvertiseAddr });
      for (const transaction of changes) applyOffline(store, transaction, context.wall);
      const write = (directory: SwarmDirectory) =>
        writeState(directory, store, { ...context, addresses, isForced: false }, 'pause');
      await swarm.restore(write, store.cluster()?.Internal.UnlockKey, signal);
    },
  };
}

/** Resolves the addresses of a restored manager on this host. */
export function restoredAddresses(request: AddressRequest): RestoreOptions['addresses'] {
  const { listen, advertise } = resolveAddresses(request, hostInterfaces(), true);
  if (advertise === undefined) throw apiError('advertise-address-none');
  return {
    advertiseHost: advertise.host,
    advertisePort: advertise.port,
    listenHost: listen.host,
    listenPort: listen.port,
  };
}

/** Changes a state that no manager has loaded yet. */
function applyOffline(store: Store, transaction: Transaction, wall: Pick<Clock, 'now'>): void {
  const { outcomes } = store.apply(store.index + 1, {
    version: 1,
    epoch: store.cluster()?.Internal.Epoch ?? 0,
    storeTime: wall.now() - clockOffsetMs(store),
    transactions: [transaction],
  });
  assert(outcomes[0]?.applied === true, 'nothing else writes to a state that is being restored');
}

/** Writes the member file last, because the daemon ignores the other files without it. */
async function writeState(
  directory: SwarmDirectory,
  store: Store,
  options: Omit<RestoreOptions, 'file' | 'passphrase' | 'configuration'>,
  Availability: 'active' | 'pause',
): Promise<void> {
  const { addresses, wall, random } = options;
  const cluster = store.cluster();
  if (cluster === undefined) throw caError('backup-damaged', { reason: 'it contains no cluster object' });
  const levelError = featureLevelError(cluster.Internal, rucheVersion(options.version));
  if (levelError !== undefined) throw levelError;
  const managerAddress = withPort(addresses.advertiseHost, addresses.advertisePort);
  const former = [...store.list('node')].find(({ ManagerStatus }) => ManagerStatus?.Addr === managerAddress);
  if (former !== undefined && !options.isForced) await requireOtherManagersDown(store, former.ID);
  const nodeId = former?.ID ?? (newId(random) as NodeId); // IDs are branded by the kind of object they are generated for.
  const issuer = currentIssuer(cluster);
  const identity = await issueNodeCertificate(
    // A restore depends on an external CA only if the backup has no CA key.
    issuer.privateKey === '' ? issuer : { ...issuer, servers: [] },
    { nodeId, clusterId: cluster.ID, role: 'manager' },
    { now: wall.now(), expiryMs: certificateExpiryMs(cluster.Spec) },
  );
  const certificate = certificateEntry(identity.certificate);
  const nodeAddress = addresses.advertiseHost;
  const object =
    former === undefined
      ? managerNode({ request: { Availability }, nodeId, certificate, managerAddress, nodeAddress })
      : {
          ...former,
          Internal: { ...former.Internal, Certificates: [certificate], ManagerCertExpiry: certificate.ValidUntil },
        };
  applyOffline(store, { preconditions: [], changes: [{ kind: 'put', table: 'node', object, newVersion: true }] }, wall);
  const dataKey = random.bytes(DATA_KEY_BYTES);
  const rootCertificates = trustedRoots(cluster);
  const keys = { dataKey, identity: { nodeId, ...identity, rootCertificates }, lock: desiredLock(cluster) };
  await writeKeyFile(directory.keyFile, keys);
  await writeLog(directory, store, dataKey, random);
  await writeMember(directory.memberFile, {
    nodeId,
    role: 'manager',
    ...addresses,
    advertiseInterface: interfaceOf(addresses.advertiseHost, hostInterfaces()),
    forceNewCluster: true,
    epoch: nextEpoch(cluster.Internal.Epoch, wall.now()),
    managers: [],
  });
}

/**
 * Fails if another manager is still running. It would connect to the restored manager, see the newer epoch and discard
 * its Raft log, which would lose every write since the backup.
 */
async function requireOtherManagersDown(store: Store, selfId: NodeId): Promise<void> {
  const reachable = await reachableManagers([...store.list('node')].filter(({ ID }) => ID !== selfId));
  if (reachable.length > 0) throw caError('backup-managers-live', { addresses: reachable.join(', ') });
}

async function writeLog(directory: SwarmDirectory, store: Store, dataKey: Uint8Array, random: Random): Promise<void> {
  const { log } = await openLog({
    disk: await openNodeDisk(directory.logDirectory),
    dataKey,
    randomBytes: (length) => random.bytes(length),
    // The pending write also rejects with the error.
    onFatal: () => undefined,
  });
  try {
    const { index } = store;
    await log.writeSnapshot({ index, term: 1 }, snapshotChunks(store), index);
  } finally {
    await log.close();
  }
}

async function* snapshotChunks(store: Store): AsyncGenerator<Uint8Array> {
  yield* snapshotSlices(store.capture());
}

/** A short timeout is enough, because the kernel accepts a connection immediately even if the manager is busy. */
const CONNECT_TIMEOUT_MS = 2_000;

/** Returns the addresses of the managers among these nodes that accept TCP connections. */
async function reachableManagers(nodes: readonly Node[]): Promise<readonly string[]> {
  const addresses = nodes.flatMap(({ ManagerStatus }) => ManagerStatus?.Addr ?? []);
  const results = await Promise.all(addresses.map(acceptsConnections));
  return addresses.filter((_, index) => results[index]);
}

function acceptsConnections(address: string): Promise<boolean> {
  const [, host = '', port = ''] = /^\[?(.*?)\]?:(\d+)$/.exec(address) ?? [];
  const socket = connect({ host, port: Number(port), timeout: CONNECT_TIMEOUT_MS });
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true));
    for (const failure of ['error', 'timeout']) socket.once(failure, () => resolve(false));
  }).finally(() => socket.destroy());
}
