import { createReadStream } from 'node:fs';
import { access } from 'node:fs/promises';
import { connect } from 'node:net';
import { apiError, type BackupPort } from '../../api/index.ts';
import type { Clock, Random } from '../../base/index.ts';
import {
  type BackupFacts,
  caError,
  issueNodeCertificate,
  issuerOf,
  listed,
  lockOf,
  openBackup,
  sealBackup,
  trustedRoots,
  writeKeyFile,
} from '../../ca/index.ts';
import { epochAfter, managerNode } from '../../manager/index.ts';
import { certificateExpiryMs, levelRefusal, type Node, type NodeId, newId, timestamp } from '../../model/index.ts';
import { Store, snapshotSlices } from '../../store/index.ts';
import { DATA_KEY_BYTES, openLog, openNodeDisk } from '../../wal/index.ts';
import { machineInterfaces, withPort } from '../address.ts';
import type { NodeConfig } from '../context.ts';
import { interfaceOf } from '../lifecycle/address-change.ts';
import { type Member, writeMember } from '../lifecycle/member-file.ts';
import { rucheVersion } from '../lifecycle/node-description.ts';
import { SwarmDirectory } from '../lifecycle/swarm-directory.ts';
import type { SwarmNode } from '../lifecycle/swarm-node.ts';
import { lockState } from '../state-lock.ts';

/** Gives out the whole state of the swarm, sealed with a passphrase, or with the unlock key where there is one. */
export function backupPort(swarm: Pick<SwarmNode, 'manager'>, wall: Pick<Clock, 'now'>, random: Random): BackupPort {
  return async (given, signal) => {
    const manager = swarm.manager();
    if (manager === undefined) throw apiError('manager-not-ready');
    await manager.readBarrier(signal);
    const cluster = manager.view().cluster();
    const passphrase = given ?? cluster?.Internal.UnlockKey;
    if (passphrase === undefined || passphrase === '') throw caError('backup-without-key');
    const facts = { clusterId: cluster?.ID ?? '', createdAt: timestamp(wall.now()) };
    return sealBackup(facts, passphrase, manager.state(), random);
  };
}

/** What a backup holds, for people. */
export interface BackupContent extends BackupFacts {
  readonly nodes: number;
  readonly services: number;
}

/** Reads all of a backup: what this takes can be restored. */
export async function readBackup(file: string, passphrase: string): Promise<BackupContent & { readonly store: Store }> {
  const { clusterId, createdAt, chunks } = await openBackup(createReadStream(file), passphrase);
  const store = new Store();
  await store.restore(chunks);
  return { clusterId, createdAt, nodes: store.count('node'), services: store.count('service'), store };
}

export interface RestoreOptions {
  readonly file: string;
  readonly passphrase: string;
  readonly configuration: Pick<NodeConfig, 'stateDirectory'>;
  /** Where the restored manager is reached, and listens. */
  readonly place: Pick<Member, 'advertiseHost' | 'advertisePort' | 'listenHost' | 'listenPort'>;
  readonly wall: Pick<Clock, 'now'>;
  readonly random: Random;
  /** Also in the place of a manager whose fellows still run. */
  readonly isForced: boolean;
  /** That runs. */
  readonly version: string;
}

/**
 * Makes this machine the only manager of the swarm that a backup holds: the daemon goes on with it when it starts, and takes over from the
 * managers that there were. At the address of one of them it is that node, since the others look for it there; with a certificate of its own,
 * the machine that was it before is nobody any more. The daemon must not run meanwhile. Leaves nothing behind when it rejects.
 */
export async function restoreBackup(options: RestoreOptions): Promise<BackupContent> {
  const { file, passphrase, configuration, wall } = options;
  const content = await readBackup(file, passphrase);
  const unlock = await lockState(configuration.stateDirectory);
  try {
    const directory = new SwarmDirectory(configuration.stateDirectory);
    const isThere = await access(directory.path).then(
      () => true,
      () => false,
    );
    if (isThere) throw apiError('already-in-swarm');
    try {
      await directory.make();
      await writeState(directory, content.store, options);
    } catch (error) {
      await directory.remove(wall.now());
      throw error;
    }
  } finally {
    await unlock();
  }
  return content;
}

/** The member file comes last: without it nothing else counts. */
async function writeState(directory: SwarmDirectory, store: Store, options: RestoreOptions): Promise<void> {
  const { place, wall, random } = options;
  const cluster = store.cluster();
  if (cluster === undefined) throw caError('backup-damaged', { reason: 'it holds no swarm' });
  const refusal = levelRefusal(cluster.Internal, rucheVersion(options.version));
  if (refusal !== undefined) throw refusal;
  const managerAddress = withPort(place.advertiseHost, place.advertisePort);
  const former = [...store.list('node')].find(({ ManagerStatus }) => ManagerStatus?.Addr === managerAddress);
  if (former !== undefined && !options.isForced) await refuseBesideOthers(store, former.ID);
  const nodeId = former?.ID ?? (newId(random) as NodeId); // a new id is of the kind that it is made for
  const identity = await issueNodeCertificate(
    issuerOf(cluster),
    { nodeId, clusterId: cluster.ID, role: 'manager' },
    { now: wall.now(), expiryMs: certificateExpiryMs(cluster.Spec) },
  );
  const certificate = listed(identity.certificate);
  const nodeAddress = place.advertiseHost;
  const object =
    former === undefined
      ? managerNode({ request: {}, nodeId, certificate, managerAddress, nodeAddress })
      : {
          ...former,
          Internal: { ...former.Internal, Certificates: [certificate], ManagerUntil: certificate.ValidUntil },
        };
  store.apply(store.index + 1, {
    version: 1,
    epoch: cluster.Internal.Epoch,
    storeTime: wall.now(),
    transactions: [{ preconditions: [], changes: [{ kind: 'put', table: 'node', object, newVersion: true }] }],
  });
  const dataKey = random.bytes(DATA_KEY_BYTES);
  const rootCertificates = trustedRoots(cluster);
  const keys = { dataKey, identity: { nodeId, ...identity, rootCertificates }, lock: lockOf(cluster) };
  await writeKeyFile(directory.keyFile, keys);
  await writeLog(directory, store, dataKey, random);
  await writeMember(directory.memberFile, {
    nodeId,
    role: 'manager',
    ...place,
    advertiseInterface: interfaceOf(place.advertiseHost, machineInterfaces()),
    isSurvivor: true,
    epoch: epochAfter(cluster.Internal.Epoch, wall.now()),
    managers: [],
  });
}

/** They would come to this manager, learn of its epoch and give up their logs: all that was written since the backup would be gone. */
async function refuseBesideOthers(store: Store, own: NodeId): Promise<void> {
  const living = await livingManagers([...store.list('node')].filter(({ ID }) => ID !== own));
  if (living.length > 0) throw caError('backup-managers-live', { addresses: living.join(', ') });
}

async function writeLog(directory: SwarmDirectory, store: Store, dataKey: Uint8Array, random: Random): Promise<void> {
  const { log } = await openLog({
    disk: await openNodeDisk(directory.logDirectory),
    dataKey,
    randomBytes: (length) => random.bytes(length),
    // Whoever writes hears of it, too.
    onFatal: () => undefined,
  });
  try {
    const { index } = store;
    await log.writeSnapshot({ index, term: 1 }, slicesOf(store), index);
  } finally {
    await log.close();
  }
}

async function* slicesOf(store: Store): AsyncGenerator<Uint8Array> {
  yield* snapshotSlices(store.hold());
}

/** A manager's kernel takes a connection at once, however busy it is, ms. */
const ANSWER_MS = 2_000;

/** The addresses of those managers among these nodes at which somebody listens. */
async function livingManagers(nodes: readonly Node[]): Promise<readonly string[]> {
  const addresses = nodes.flatMap(({ ManagerStatus }) => ManagerStatus?.Addr ?? []);
  const answers = await Promise.all(addresses.map(isListenedAt));
  return addresses.filter((_, at) => answers[at]);
}

function isListenedAt(address: string): Promise<boolean> {
  const [, host = '', port = ''] = /^\[?(.*?)\]?:(\d+)$/.exec(address) ?? [];
  const socket = connect({ host, port: Number(port), timeout: ANSWER_MS });
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true));
    for (const failure of ['error', 'timeout']) socket.once(failure, () => resolve(false));
  }).finally(() => socket.destroy());
}
