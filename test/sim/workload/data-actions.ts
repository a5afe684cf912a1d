import { RucheError } from '../../../src/base/index.ts';
import {
  allOf,
  backupRequest,
  findRepository,
  findVolumeRecord,
  moveCreation,
  nodeRemoval,
  planMove,
  planRecoveries,
  planRestore,
  recoveryCreation,
  repositoryUpdate,
  restoreCreation,
  servicesOfStack,
  volumeReset,
  type WriteContext,
} from '../../../src/control/index.ts';
import { bindingOf, DEFAULT_RETENTION, type Node, newId } from '../../../src/model/index.ts';
import type { Transaction, View } from '../../../src/store/index.ts';
import type { DataAction } from '../plan/request.ts';
import { randomStream } from '../virtual/index.ts';
import { volumeNamesOf } from '../world/host-volumes.ts';
import type { World } from '../world/world.ts';
import { DATA_STACK, LEDGER, SHARER } from './data.ts';

const never = new AbortController().signal;

/** Does what a user's command would. The cluster may refuse it. */
export async function applyDataAction(world: World, action: DataAction): Promise<void> {
  const { kind } = action;
  world.trace.record('client', JSON.stringify(action));
  await checkOutdatedCopies(world);
  if (kind === 'prune' || kind === 'delete') return await removeUnusedVolumes(world, kind);
  const server = world.client.server();
  if (server === undefined) return;
  const random = randomStream(world.scenario.seed, `data ${world.timeline.now}`);
  try {
    await server.process.receive(server.manager.readBarrier());
    await server.process.receive(
      server.manager.update((view, now) => decide(world, view, action, { now, random }) ?? allOf([])),
    );
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    world.count(`response to ${kind} of a volume: ${error.code}`);
  }
}

function decide(
  world: World,
  view: View,
  { kind, host, slot }: DataAction,
  context: WriteContext,
): Transaction | undefined {
  const { now, random } = context;
  const service = [...servicesOfStack(view, DATA_STACK).values()].find(({ Spec }) => !Spec.Name?.endsWith(SHARER));
  const node = view.get('node', world.host(host)?.nodeId ?? '');
  if (findRepository(view) === undefined)
    return repositoryUpdate(
      view,
      { Spec: { Location: '/backups', Retention: DEFAULT_RETENTION }, Credentials: { Password: 'x' } },
      now,
    );
  if (kind === 'move')
    return service && node && moveCreation(view, newId(random), planMove(view, { service, slot, target: node }), now);
  if (kind === 'backup') return service && backupRequest(view, service, { ID: newId(random), CopiesFiles: true }, now);
  if (kind === 'restore') {
    const Kind = random.below(2) === 0 ? 'files' : 'dump';
    const snapshots = world.data.snapshots
      .filter(({ Slot }) => Slot === slot)
      .slice(-1)
      .map((snapshot) => ({ ...snapshot, Kind }) as const);
    return restoreCreation(view, newId(random), planRestore(view, { snapshots, node, name: undefined }).spec, now);
  }
  if (kind === 'recover') return node && nodeRecovery(world, view, node, context);
  const lost = [...view.find('volumeRecord', 'stack', DATA_STACK)].find(({ Problem }) => Problem === 'missing');
  if (lost === undefined) return undefined;
  const reset = volumeReset(view, lost, view.get('node', lost.NodeID), context);
  world.count('branch lost volume reset');
  world.data.acknowledged.delete(lost.Name);
  return reset;
}

/** Does what `ruche node rm --restore` does. */
function nodeRecovery(world: World, view: View, node: Node, context: WriteContext): Transaction {
  const { snapshots } = world.data;
  const { recoveries } = planRecoveries(view, [...view.find('volumeRecord', 'node', node.ID)], snapshots);
  const creations = recoveries.map((recovery) => recoveryCreation(view, recovery, 'replicas', context));
  return allOf([nodeRemoval(view, node, false, context.now), ...creations]);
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
      data.volumes.delete(name);
    }
  }
}

/** Sends each node the binding that a task would have after an older state of the cluster was restored. */
async function checkOutdatedCopies(world: World): Promise<void> {
  for (const record of [...(world.view()?.find('volumeRecord', 'stack', DATA_STACK) ?? [])]) {
    for (const { name, nodeId, data } of world.hosts.values()) {
      if (nodeId === record.NodeID || record.OldCopies?.includes(nodeId)) continue;
      const { generation } = await data.marks.check({ ...bindingOf(record), Generation: 1, State: 'marked' }, never);
      if (generation !== undefined && generation <= record.Generation)
        world.fail('data-survives', `${name} would start a task on its outdated copy of ${record.Name}`);
    }
  }
}
