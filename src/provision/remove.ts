import { formatList, messageOf } from '../base/index.ts';
import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { type DataReplica, type VolumeRecordInfo, v1 } from '../contract/index.ts';
import { COMMAND, commandOf, isTerminal, type Node, quoteCommand, ZONE_WITHDRAWAL_MS } from '../model/index.ts';
import { machineError } from './errors.ts';
import type { Machine, Membership, SshSession } from './machine.ts';
import {
  connectToNode,
  getNode,
  isManager,
  listNodes,
  listTasks,
  nameOf,
  requireSameNode,
  updateNode,
} from './nodes.ts';
import { waitUntilClear } from './wait.ts';

const DRAIN_TIMEOUT_MS = 10 * 60_000;

export interface RemoveOptions {
  /** Removes the node even if its machine is unreachable, its tasks use volumes or a DNS zone is delegated to it. */
  readonly force: boolean;
  /** The node that gets all data. Without it, data goes to its standby, and a node with other data is removed only by force. */
  readonly moveTo: string | undefined;
  /** Moves a replica to another node with its data. */
  readonly moveData: (replica: DataReplica, target: string) => Promise<void>;
  /** Runs after all checks and before the first change. It throws to keep the node. */
  readonly confirmRemoval: () => Promise<void>;
}

/**
 * Drains a node, demotes it, makes it leave and deletes it. The machine keeps Ruche, its images and its volumes.
 */
export async function removeNode(
  session: SshSession,
  cluster: DaemonAddress,
  reference: string,
  { force, moveTo, moveData, confirmRemoval }: RemoveOptions,
): Promise<void> {
  const node = await getNode(cluster, reference);
  const name = nameOf(node);
  if ((await fetchApi<{ Swarm: Membership }>(cluster, '/info')).Swarm.NodeID === node.ID)
    throw machineError(
      name,
      `you are connected through this manager; select another one with "${COMMAND.login}" or --host`,
    );
  if (!force) await requireNoLastCopy(cluster, node);
  if (!force && node.Status.State !== 'down') await requireNoDelegation(cluster, node);
  // With force, a standby that cannot take over must not prevent the removal. The drain still moves what it can.
  const usesStandbys = !force && node.Status.State !== 'down';
  const records = usesStandbys ? await recordsOn(cluster, node) : [];
  const targetOf = ({ Volumes }: DataReplica) =>
    moveTo ?? records.find(({ Name }) => Volumes.includes(Name))?.StandbyID;
  const moving = (await dataReplicas(cluster, node)).filter((replica) => targetOf(replica) !== undefined);
  if (!force) await requireNoData(cluster, node, moving);
  // A move stops its services, so none starts if a later one would be refused.
  for (const replica of moving) {
    const body = { Service: replica.ServiceID, Slot: replica.Slot, Node: targetOf(replica) ?? '', DryRun: true };
    await fetchApi(cluster, v1('POST /volume-operations/move', { body }), { timeoutMs: 0 });
  }
  if (!force) await waitForImageCopies(cluster, node, (message) => session.report(name, message));
  const connection = (await hasJoinedAgain(cluster, node)) ? undefined : connectToMember(session, node);
  const machine = await connection?.catch((error) => {
    if (!force && node.Status.State !== 'down')
      throw machineError(name, `to remove it without SSH, use --force\n${messageOf(error)}`);
    session.report(
      name,
      `warning: it cannot be reached; before you reuse it, run there: ${commandOf({ Kind: 'leave-cluster', IsForced: true })}`,
    );
    return undefined;
  });
  await confirmRemoval();

  // One move can take several replicas along, so the list is read again each time.
  for (const { Name } of moving) {
    const replica = (await dataReplicas(cluster, node)).find((other) => other.Name === Name);
    const target = replica && targetOf(replica);
    if (replica !== undefined && target !== undefined) await moveData(replica, target);
  }
  if (!force) await requireNoData(cluster, node, []);

  session.report(name, 'draining');
  await updateNode(cluster, node.ID, () => ({ Availability: 'drain' }));
  await waitUntilDrained(cluster, node, (message) => session.report(name, message));
  if (isManager(node)) session.report(name, 'demoting');
  await demoteNode(cluster, node.ID);
  await machine?.call('/swarm/leave?force=true', {});
  // Without force, the manager refuses if a node that was down has returned, or if it may still run a task that must not run twice.
  const isForced = force || machine !== undefined || node.Status.State !== 'down';
  await fetchApi(cluster, `/nodes/${node.ID}?force=${isForced}`, { method: 'DELETE' });
  session.report(name, 'removed');
}

/** Waits until the tasks of a drained node have stopped, their standbys have got the last writes, and resolvers have dropped it. */
export async function waitUntilDrained(
  cluster: DaemonAddress,
  node: Node,
  report: (message: string) => void,
): Promise<void> {
  const advice = `check the cluster with: ${commandOf({ Kind: 'show-status' })}`;
  const drainedAt = performance.now();
  await waitUntilClear(
    { failure: `${nameOf(node)} was not drained`, advice, timeoutMs: DRAIN_TIMEOUT_MS, report },
    async () => {
      // A node that is down cannot report that its tasks have stopped.
      if ((await getNode(cluster, node.ID)).Status.State === 'down') return undefined;
      const tasks = await liveTasks(cluster, node);
      const error = tasks.find(({ Status }) => Status.Err)?.Status.Err;
      if (error !== undefined) return `it still has tasks: ${error}`;
      if (tasks.length > 0) return 'it still has tasks';
      const mayBeCached = performance.now() - drainedAt < ZONE_WITHDRAWAL_MS;
      if (mayBeCached && (await findInZone(cluster, node))) return 'resolvers may still have its address';
      return await describeDeparture(cluster, node);
    },
  );
}

async function findInZone(cluster: DaemonAddress, node: Node) {
  const { DNSZone } = await fetchApi(cluster, v1('GET /ingress'));
  return DNSZone?.Nodes.find(({ ID }) => ID === node.ID);
}

/** The next owner of a removed server's address could answer for the zone, and get certificates for it. */
async function requireNoDelegation(cluster: DaemonAddress, node: Node): Promise<void> {
  if ((await findInZone(cluster, node))?.Delegated !== true) return;
  throw machineError(
    nameOf(node),
    `the DNS zone of the ingress is delegated to it; choose other name servers with "${COMMAND.ingressEnable} --dns-servers" and change the records at your DNS provider, or use --force`,
  );
}

/** A drain moves each service with a standby there, and that move needs the node until it has handed over the data. */
async function describeDeparture(cluster: DaemonAddress, node: Node): Promise<string | undefined> {
  if ((await dataReplicas(cluster, node)).length === 0) return undefined;
  const operations = await fetchApi(cluster, v1('GET /volume-operations'));
  const move = operations.find(
    ({ Kind, Source, Phase }) =>
      Kind === 'node' && Source === nameOf(node) && !['starting', 'complete', 'failed'].includes(Phase),
  );
  return move && `${move.Replica} is still moving to ${move.Target}`;
}

/** Makes a node a worker, and waits until it has left the Raft group. */
export async function demoteNode(cluster: DaemonAddress, reference: string): Promise<void> {
  const node = await getNode(cluster, reference);
  if (isManager(node)) await updateNode(cluster, node.ID, () => ({ Role: 'worker' }));
  const wait = {
    failure: `${nameOf(node)} was not demoted`,
    advice: `check the cluster with: ${commandOf({ Kind: 'show-status' })}`,
  };
  await waitUntilClear(wait, async () =>
    (await getNode(cluster, node.ID)).ManagerStatus ? 'it is still a manager' : undefined,
  );
}

/** Rejects if the node is the standby of a volume that is lost or unreachable. Any other volume gets a new standby. */
async function requireNoLastCopy(cluster: DaemonAddress, node: Node): Promise<void> {
  const records = await fetchApi(cluster, v1('GET /volume-records'));
  const readyIds: string[] = (await listNodes(cluster))
    .filter(({ Status }) => Status.State === 'ready')
    .map(({ ID }) => ID);
  const copied = records.filter(({ StandbyID }) => StandbyID === node.ID);
  const lost = copied.find(({ NodeID, Problem }) => Problem !== undefined || !readyIds.includes(NodeID));
  if (lost === undefined) return;
  throw machineError(
    nameOf(node),
    `it is the standby of volume ${lost.Name}, which is not available on ${lost.Hostname}, so it may have the last copy; see ${quoteCommand({ Kind: 'show-status' })}, or use --force to give that copy up`,
  );
}

/** Waits while the node has the only copy of an image that a service needs, as right after other managers have joined. */
async function waitForImageCopies(
  cluster: DaemonAddress,
  node: Node,
  report: (message: string) => void,
): Promise<void> {
  const name = nameOf(node);
  const advice = `see ${quoteCommand({ Kind: 'list-images' })}, or use --force to give that copy up`;
  await waitUntilClear({ failure: `${name} was not removed`, advice, report }, async () => {
    const images = await fetchApi(cluster, v1('GET /images'));
    const last = images.find(({ Services, Copies }) => Services.length > 0 && Copies.join() === name);
    return last && `it has the only copy of the image ${last.Name}`;
  });
}

/** Rejects if the node has data that would be lost, apart from that of the replicas which are about to move. */
async function requireNoData(cluster: DaemonAddress, node: Node, moving: readonly DataReplica[]): Promise<void> {
  const name = nameOf(node);
  const records = await recordsOn(cluster, node);
  // A node that is up can hand its data over, which keeps the number of copies.
  const isRebuilt = (volume: string) =>
    node.Status.State === 'down' && records.some(({ Name, CanRebuild }) => Name === volume && CanRebuild);
  const survives = (volume: string) => isRebuilt(volume) || moving.some(({ Volumes }) => Volumes.includes(volume));
  const replicas = (await dataReplicas(cluster, node))
    .filter(({ Name }) => !moving.some((other) => other.Name === Name))
    .filter(({ Volumes }) => Volumes.length === 0 || !Volumes.every(survives));
  if (replicas.length > 0 && node.Status.State === 'down')
    throw machineError(
      name,
      `it has the data of services, and it is down; if its machine has joined again, see ${quoteCommand({ Kind: 'show-status' })}; otherwise, continue from its standbys and backups with ${quoteCommand({ Kind: 'replace-node', NodeID: node.ID, Name: name })}, or use --force to leave the data behind`,
    );
  if (replicas.length > 0)
    throw machineError(
      name,
      [
        'it has the data of services; add --move-to NODE to move all of it, use --force to leave it behind, or first run:',
        ...replicas.map(({ Name }) => `  ${commandOf({ Kind: 'move-data', Replica: Name, Node: 'NODE' })}`),
      ].join('\n'),
    );
  // Global services need no copy.
  const required = records
    .filter(({ IsRequired, Replicas }) => IsRequired && !Replicas.some((replica) => replica.endsWith(`.${node.ID}`)))
    .map(({ Name }) => Name)
    .filter((volume) => !survives(volume));
  if (required.length > 0) {
    const remedy = (await hasJoinedAgain(cluster, node))
      ? `its machine has joined again, so see ${quoteCommand({ Kind: 'show-status' })} for how to keep it`
      : `discard it with "${COMMAND.volumeRm}"`;
    throw machineError(
      name,
      `it has data in ${formatList(required)} that no move covers; ${remedy}, or use --force to leave it behind`,
    );
  }
  // A move also takes along the tasks that only read, so the tasks are checked after it.
  if (moving.length > 0) return;
  // The tasks of the former node never end, and their volumes stay in the cluster with the machine.
  if (await hasJoinedAgain(cluster, node)) return;
  const departed = await failedOverVolumes(cluster, node);
  const isLeft = (volume: string) => !isRebuilt(volume) && !departed.includes(volume);
  const volumes = (await liveTasks(cluster, node))
    .flatMap(({ Slot, Spec }) => (Slot ? (Spec.ContainerSpec?.Mounts ?? []) : []))
    .flatMap(({ Type, Source }) => (Type === 'volume' && Source && isLeft(Source) ? [Source] : []));
  if (volumes.length > 0)
    throw machineError(
      name,
      `its tasks use the volumes ${formatList([...new Set(volumes)])}, and local data does not move with them; if they do not need it, use --force`,
    );
}

/** A node that is down cannot report that its tasks have ended, so they still seem to use the volumes that a standby has taken over. */
async function failedOverVolumes(cluster: DaemonAddress, node: Node): Promise<string[]> {
  if (node.Status.State !== 'down') return [];
  const records = await fetchApi(cluster, v1('GET /volume-records'));
  return records
    .filter(({ NodeID, StandbyID }) => NodeID !== node.ID && StandbyID !== undefined)
    .map(({ Name }) => Name);
}

/** Returns the records of the volumes and host paths on a node, whether or not a service uses them. */
async function recordsOn(cluster: DaemonAddress, { ID }: Node): Promise<VolumeRecordInfo[]> {
  const records = await fetchApi(cluster, v1('GET /volume-records'));
  return records.filter(({ NodeID }) => NodeID === ID);
}

async function dataReplicas(cluster: DaemonAddress, { ID }: Node): Promise<readonly DataReplica[]> {
  return await fetchApi(cluster, v1('GET /nodes/{id}/data-replicas', { id: ID }));
}

/** Reports whether the machine of a node that is down is another node now, and therefore must not be told to leave. */
async function hasJoinedAgain(cluster: DaemonAddress, former: Node): Promise<boolean> {
  if (former.Status.State !== 'down') return false;
  const isSameMachine = (node: Node) => nameOf(node) === nameOf(former) && node.Status.Addr === former.Status.Addr;
  return (await listNodes(cluster)).some((node) => node.Status.State === 'ready' && isSameMachine(node));
}

/** Returns `undefined` if the machine has already left. */
async function connectToMember(session: SshSession, node: Node): Promise<Machine | undefined> {
  const machine = await connectToNode(session, node);
  const { LocalNodeState, NodeID } = await machine.membership();
  if (LocalNodeState === 'inactive') return undefined;
  if (!NodeID) throw machine.error(`its identity cannot be checked, because its state is ${LocalNodeState}`);
  requireSameNode(machine, NodeID, node);
  return machine;
}

async function liveTasks(cluster: DaemonAddress, node: Node) {
  const tasks = await listTasks(cluster, node);
  return tasks.filter(({ ServiceID, Status }) => ServiceID && !isTerminal(Status.State));
}
