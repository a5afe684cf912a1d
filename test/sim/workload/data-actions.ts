import { describeLocalSnapshot } from '../../../src/api/index.ts';
import { RucheError } from '../../../src/base/index.ts';
import {
  allOf,
  backupRequest,
  findOperation,
  findRepository,
  findVolumeRecord,
  operationCreation,
  phaseCompletion,
  planImport,
  planMove,
  planRestore,
  repositoryUpdate,
  servicesOfStack,
  snapshotGroupOf,
  type WriteContext,
} from '../../../src/control/index.ts';
import {
  type BackupSnapshot,
  DEFAULT_RETENTION,
  expectedVolumeOf,
  newId,
  nodesWithCopy,
  unmarkedNodesOf,
  volumesOfOperation,
} from '../../../src/model/index.ts';
import type { Transaction, View } from '../../../src/store/index.ts';
import type { DataAction } from '../plan/request.ts';
import { pick, randomStream } from '../virtual/index.ts';
import { volumeNamesOf } from '../world/host-volumes.ts';
import type { World } from '../world/world.ts';
import { runCommand } from './commands.ts';
import { DATA_STACK, findDataHost, LEDGER, SHARER } from './data.ts';

const FULL_POOL_MS = 20_000;
const never = new AbortController().signal;

/** Does what a user's command would. The cluster may refuse it. */
export async function applyDataAction(world: World, action: DataAction): Promise<void> {
  const { kind } = action;
  world.trace.record('client', JSON.stringify(action));
  await checkOutdatedCopies(world);
  if (kind === 'prune' || kind === 'delete') return await removeUnusedVolumes(world, kind);
  if (kind === 'fill') return fillPool(world, action.host);
  if (kind === 'populate') return populateVolume(world, action);
  if (kind === 'snapshot') return takeSnapshot(world, action.slot);
  if (kind === 'reset') return await resetLostVolume(world);
  const server = world.client.server();
  if (server === undefined) return;
  const random = randomStream(world.scenario.seed, `data ${world.timeline.now}`);
  const id = newId(random);
  try {
    await server.process.receive(server.manager.readBarrier());
    const copies = ['rewind', 'restore', 'load'].includes(kind)
      ? await localSnapshots(world, server.manager.view())
      : [];
    await server.process.receive(
      server.manager.update((view, now) => decide(world, view, action, { id, copies }, { now, random }) ?? allOf([])),
    );
    if (kind === 'import')
      await server.process.receive(server.manager.update((view, now) => upload(world, view, id, now)));
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    world.count(`response to ${kind} of a volume: ${error.code}`);
  }
}

function decide(
  world: World,
  view: View,
  { kind, host, slot }: DataAction,
  { id, copies }: { readonly id: string; readonly copies: readonly BackupSnapshot[] },
  context: WriteContext,
): Transaction | undefined {
  const { now } = context;
  const service = [...servicesOfStack(view, DATA_STACK).values()].find(({ Spec }) => !Spec.Name?.endsWith(SHARER));
  const node = view.get('node', (world.host(host) ?? findDataHost(world, host))?.nodeId ?? '');
  if (findRepository(view) === undefined)
    return repositoryUpdate(
      view,
      { Spec: { Location: '/backups', Retention: DEFAULT_RETENTION }, Credentials: { Password: 'x' } },
      now,
    );
  if (kind === 'move')
    return service && node && operationCreation(view, id, planMove(view, { service, slot, target: node }), now);
  if (kind === 'backup') return service && backupRequest(view, service, { ID: id, CopiesFiles: true }, now);
  if (kind === 'restore' || kind === 'load') {
    const Kind = kind === 'restore' ? 'files' : 'dump';
    const snapshots = world.data
      .listBackups()
      .filter(({ Slot, Chain }) => Slot === slot && (kind === 'restore' || Chain === undefined))
      .slice(-1)
      .map((snapshot) => ({ ...snapshot, Kind }) as const);
    return operationCreation(view, id, planRestore(view, { snapshots, node, name: undefined, copies }), now);
  }
  if (kind === 'rewind') {
    const snapshots = copies.filter(({ Volume }) => Volume === `${LEDGER}${slot}`);
    const chosen = pick(context.random, snapshots);
    if (chosen?.Local?.TrashedAt !== undefined) world.count('branch restore from the trash requested');
    const request = { node: undefined, name: undefined, copies };
    return chosen && operationCreation(view, id, planRestore(view, { ...request, snapshots: [chosen] }), now);
  }
  const name = `${LEDGER}${slot}`;
  const isNew = [...view.find('volumeRecord', 'volume', name)].length === 0;
  const plan = planImport(view, { name, node: isNew ? node : undefined, stack: DATA_STACK });
  return operationCreation(view, id, plan, now);
}

async function resetLostVolume(world: World): Promise<void> {
  const records = [...(world.view()?.find('volumeRecord', 'stack', DATA_STACK) ?? [])];
  const lost = records.find(({ Problem }) => Problem === 'missing' || Problem === 'diverged');
  if (lost !== undefined) await runCommand(world, `volume reset ${lost.Name} --node ${lost.Hostname}`);
}

function populateVolume(world: World, { host, slot }: DataAction): void {
  const name = `${LEDGER}${slot}`;
  const entries = world.host(host)?.data.open(name).entries;
  if (entries === undefined) return;
  entries.push(world.timeline.now);
  world.data.acknowledged.set(name, [...entries]);
}

function fillPool(world: World, name: string): void {
  const host = world.host(name);
  if (host !== undefined) host.data.pool.fullUntil = host.wall() + FULL_POOL_MS;
}

function takeSnapshot(world: World, slot: number): void {
  const view = world.view();
  if (view === undefined) return;
  for (const record of view.find('volumeRecord', 'volume', `${LEDGER}${slot}`)) {
    const data = world.data.reach(record.NodeID)?.data;
    const group = snapshotGroupOf(view, [record]);
    if (data?.pool.isWritable && group.volumes.every(({ volume }) => data.isPooled(volume.Name)))
      data.takeSnapshots(group, 'manual');
  }
}

/** Returns the copies on all nodes that can be reached, including their trash, as the API lists them. */
async function localSnapshots(world: World, view: View): Promise<BackupSnapshot[]> {
  const reachable = [...world.hosts.values()].filter(({ nodeId }) => world.data.reach(nodeId) !== undefined);
  const lists = await Array.fromAsync(reachable, async ({ nodeId, data }) => {
    const reported = await data.listCopies(never);
    return reported.flatMap((copy) => describeLocalSnapshot(view, undefined, nodeId, copy) ?? []);
  });
  return lists.flat();
}

/** Does what the manager that receives an archive does. If it cannot reach the target, the leader must end the import. */
function upload(world: World, view: View, id: string, now: number): Transaction {
  const operation = findOperation(view, id);
  const host = operation && world.data.reach(operation.Spec.Target.NodeID);
  if (operation?.Status.Phase !== 'staging' || host === undefined) return allOf([]);
  // No task writes a negative entry, so the invariant notices a task that lacks the imported data.
  const Receipts = volumesOfOperation(operation).map((name) => host.data.stage(id, name, [-now]));
  return phaseCompletion(view, operation, { Receipts }, now);
}

async function removeUnusedVolumes(world: World, kind: 'prune' | 'delete'): Promise<void> {
  for (const { data, engine, nodeId } of world.hosts.values()) {
    const used = engine.containers().flatMap(volumeNamesOf);
    for (const [name, { entries }] of [...data.volumes]) {
      if (!name.startsWith(LEDGER) || used.includes(name)) continue;
      if (kind === 'prune' && (await data.marks.isProtected(name, never))) continue;
      const view = world.view();
      const isCurrent = entries.length > 0 && view !== undefined && findVolumeRecord(view, nodeId, name) !== undefined;
      if (kind === 'prune' && isCurrent) world.fail('data-survives', `a prune has deleted the current copy of ${name}`);
      // An administrator who deletes a volume in a Docker Engine bypasses the trash.
      if (kind === 'prune') await data.copies.removeVolume(name, false, never);
      else data.destroy(name);
    }
  }
}

/** Sends each node the volume that a task would expect after an older state of the cluster was restored. */
async function checkOutdatedCopies(world: World): Promise<void> {
  for (const record of [...(world.view()?.find('volumeRecord', 'stack', DATA_STACK) ?? [])]) {
    for (const { name, nodeId, data, hasRejoined } of world.hosts.values()) {
      // Nobody tells a removed node that its copy is outdated, and an image of a disk can be from before that.
      if (world.view()?.get('node', nodeId) === undefined || data.imageRestores > 0) continue;
      // The record cannot list a copy that a host has got under a former identity, or in a state that was forgotten.
      const mayBeUnlisted = hasRejoined || world.data.isStoreOlder;
      if (mayBeUnlisted && !nodesWithCopy(record, 'superseded').includes(nodeId)) continue;
      if (nodeId === record.NodeID || unmarkedNodesOf(record).includes(nodeId)) continue;
      const { generation } = await data.marks.check(
        { ...expectedVolumeOf(record), Generation: 1, State: 'marked' },
        never,
      );
      if (generation !== undefined && generation <= record.Generation)
        world.fail('data-survives', `${name} would start a task on its outdated copy of ${record.Name}`);
    }
  }
}
