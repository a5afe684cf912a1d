/**
 * Runs a user's commands for volumes and stacks, always with `--yes`. Each one sends the same requests as the CLI, to the real API
 * handlers.
 */

import { parseArgs } from 'node:util';
import { type Random, RucheError, sleep } from '../../../src/base/index.ts';
import { commandOf, parseReplica } from '../../../src/contract/index.ts';
import {
  activeOperations,
  controlError,
  findOperation,
  isLeftBehind,
  listOperations,
  trashedStacks,
  volumeRecordProblems,
} from '../../../src/control/index.ts';
import { clockOffsetMs, previewStackName, stackId } from '../../../src/model/index.ts';
import { acceptedRemedies, failoverFindings } from '../../../src/status/index.ts';
import type { View } from '../../../src/store/index.ts';
import { StandbyMonitor } from '../../../src/volumes/index.ts';
import { applyFault } from '../faults/apply.ts';
import type { StackMember } from '../plan/request.ts';
import { ms, pick, randomStream } from '../virtual/index.ts';
import { openVolumeApi, type VolumeApi } from '../world/volume-api.ts';
import type { World } from '../world/world.ts';
import type { Server } from './client.ts';
import { countLeftovers, runClone } from './clones.ts';
import { DATA_STACK, findDataHost } from './data.ts';
import { ABSENT } from './ledger.ts';
import { ROTATED } from './secrets.ts';
import { requestOf } from './stacks.ts';

/** A user stops waiting for a deployment or a restore after this long. */
const TIMEOUT_MS = 40_000;
/** A request whose manager dies can still take effect for this long. */
const LOST_REQUEST_MS = 30_000;
/** The old tasks of a volume are told to stop within this time after the command that discards its data. */
const STOP_DELAY_MS = 3_000;

/** The errors with which a planner refuses a command. Any other is the result of a fault or of a race. */
const REFUSALS = [
  'volume-refused',
  'volume-operation-impossible',
  'volume-operation-conflict',
  'stack-conflict',
  'stack-busy',
];

const FLAGS = {
  at: { type: 'string' },
  node: { type: 'string' },
  to: { type: 'string' },
  purge: { type: 'boolean' },
  force: { type: 'boolean' },
  volumes: { type: 'boolean' },
  'from-trash': { type: 'boolean' },
  'accept-data-loss': { type: 'boolean' },
  /** Not an option of the CLI: the leader dies when it has committed this many steps of the command's work. */
  'leader-dies-at': { type: 'string' },
} as const;

interface Session {
  readonly world: World;
  readonly server: Server;
  readonly api: VolumeApi;
  readonly random: Random;
}

/** The arguments that follow the name of a command, and its flags. */
type Arguments = ReturnType<typeof parseArgs<{ options: typeof FLAGS; allowPositionals: true }>>;

const commands: Readonly<Record<string, (session: Session, args: Arguments) => Promise<void>>> = {
  'volume rm': removeVolume,
  'volume reset': resetVolume,
  'volume move': promoteCopy,
  'volume cancel': cancelOperation,
  'node replace': replaceNode,
  'stack rm': removeStackWithVolumes,
  restore: (session, args) => (args.values['from-trash'] ? restoreFromTrash(session) : restoreInSteps(session)),
  restart,
  'deploy --with-data': deployPreviewWithData,
  deploy: deployProtected,
  ps: countRunningTasks,
  'secret rotate': rotateSecret,
  status: followAdvice,
  clone: (session, { positionals }) => runClone(session, lastMembers(session.world), positionals),
  leftovers: async (session) => countLeftovers(session),
};

/**
 * Runs a command line, such as `volume reset bank_ledger1 --to standby`. The cluster may refuse it.
 *
 * The words `primary` and `standby` stand for the hosts that have these roles now.
 *
 * @returns The error with which the command has failed.
 */
export async function runCommand(world: World, template: string): Promise<RucheError | undefined> {
  const line = template.replaceAll(/\b(primary|standby)\b/g, (role) => findDataHost(world, role)?.name ?? 'worker1');
  const name = Object.keys(commands).find((each) => line.startsWith(each)) ?? '';
  const command = commands[name];
  if (command === undefined) throw new Error(`the simulator has no such command: ${line}`);
  const args = parseArgs({
    args: line.split(' ').slice(name.split(' ').length),
    options: FLAGS,
    allowPositionals: true,
  });

  const server = world.client.server();
  if (server === undefined) return undefined;
  world.trace.record('client', `ruche ${line}`);
  const random = randomStream(world.scenario.seed, `command ${line} ${world.timeline.now}`);
  const label = args.values.purge ? `${name} --purge` : name;
  const fatalStep = args.values['leader-dies-at'];
  if (fatalStep !== undefined) killLeaderAtStep(world, Number(fatalStep));
  try {
    await command({ world, server, random, api: openVolumeApi(world, server, random) }, args);
    world.count(`branch ruche ${label} succeeded`);
    return undefined;
  } catch (error) {
    if (!(error instanceof RucheError)) throw error;
    world.trace.record('client', `ruche ${line}: ${error.message}`);
    world.count(`response to ruche ${label}: ${error.code}`);
    return error;
  }
}

/** A step is a commit that changes a stack or an operation. The client dies too, because it talks to a manager that is gone. */
function killLeaderAtStep(world: World, step: number): void {
  let steps = 0;
  world.observers.push({
    onCommit({ changes }) {
      if (!changes.some(({ table }) => table === 'stack' || table === 'operation') || ++steps !== step) return;
      world.count('branch leader died at a step');
      world.timeline.after(0, () => applyFault(world, { kind: 'crash', node: 'leader', forMs: 3_000 }));
    },
  });
}

async function restart({ api }: Session, { positionals: Services }: Arguments): Promise<void> {
  await api.handlers['POST /operations/restart'](api.request(), { Services, Repeats: true, TimeoutSeconds: 40 });
}

function lastMembers(world: World): readonly StackMember[] {
  const deployments = world.scenario.events.flatMap(({ stack }) => (stack?.kind === 'deploy' ? stack : []));
  return deployments.findLast(({ stack }) => stack === DATA_STACK)?.services ?? [];
}

/** Deploys a preview of the data stack from its newest backup. With the argument `dump`, that counts as a dump. */
async function deployPreviewWithData({ world, api }: Session, { positionals: [kind] }: Arguments): Promise<void> {
  const { snapshots } = world.data;
  if (kind === 'dump') for (const [at, files] of snapshots.entries()) snapshots[at] = { ...files, Kind: 'dump' };
  const preview = previewStackName(DATA_STACK, 'a');
  const members = lastMembers(world).map(({ hasSnapshots: _snapshots, ...member }) =>
    member.volume === undefined ? member : { ...member, volume: member.volume.replace(DATA_STACK, preview) },
  );
  world.observers.push({
    onCommit({ changes }, view) {
      const isFilled = listOperations(view).some(({ Status }) => Status.Phase === 'complete');
      for (const changed of changes)
        if (changed.table === 'service' && changed.before === undefined && changed.after?.JobStatus !== undefined)
          world.count(isFilled ? 'job of a preview with data' : 'job of a preview without data');
    },
  });
  const request = requestOf(preview, members);
  const Services = (request.Services ?? []).map(({ Spec = {}, ...service }) => {
    // The API refuses the simulator's own labels in a preview.
    const labels = Object.entries(Spec.Labels ?? {}).filter(([name]) => !name.startsWith('sim.'));
    return { ...service, Spec: { ...Spec, Labels: Object.fromEntries(labels) } };
  });
  const body = { ...request, Services, WithData: true };
  await api.handlers['POST /stacks/{name}/deploy'](api.request(preview), body);
}

/** Deploys the last services of the data stack again, with `x-ruche`. That first moves their data to one node. */
async function deployProtected({ world, api }: Session): Promise<void> {
  const body = { ...requestOf(DATA_STACK, lastMembers(world)), Protection: { Snapshots: '1h' } };
  // The response is lost if the leader dies.
  world.observers.push({
    onCommit({ changes }) {
      for (const { table, before, after } of changes)
        if (table === 'volumeRecord' && before?.NodeID !== after?.NodeID) world.count('move before a release');
    },
  });
  await api.handlers['POST /stacks/{name}/deploy'](api.request(DATA_STACK), body);
}

/** Counts the running tasks of each service, and the nodes that have them. */
async function countRunningTasks({ world, server }: Session): Promise<void> {
  const view = server.manager.view();
  const running = [...view.list('task')].filter(({ Status }) => Status.State === 'running');
  for (const { ServiceID } of running) world.count(`running ${view.get('service', ServiceID)?.Spec.Name}`);
  for (const _node of new Set(running.map(({ NodeID }) => NodeID))) world.count('node with running tasks');
}

async function rotateSecret({ api }: Session, { positionals: [name, content = ''] }: Arguments): Promise<void> {
  await api.handlers['POST /secrets/{id}/rotate'](api.request(name), { Data: btoa(`${ROTATED}${content}`) });
}

/** Restores the data stack to the present time, as the manager chooses it. Each volume gets a step of its own. */
async function restoreInSteps({ api, server }: Session): Promise<void> {
  const at = new Date(server.manager.storeNow() + clockOffsetMs(server.manager.view())).toISOString();
  const choice = await api.handlers['GET /snapshot-choice'](api.request('', `stack=${DATA_STACK}&at=${at}`));
  const Steps = choice.body.Steps.flat().map(({ ID }) => [ID]);
  await api.handlers['POST /operations/restore'](api.request(), { Steps, Confirmed: true });
}

/** Returns the commands that the status offers for volumes and failovers, as far as the simulator has them. */
async function offeredCommands({ world, server: { manager }, api }: Session): Promise<string[]> {
  const monitor = new StandbyMonitor(api.clock, {
    async describeStandby(nodeId, recordIds, signal) {
      const host = world.data.reach(nodeId);
      if (host === undefined) throw userError('the standby cannot be reached');
      return await host.data.standby.describe(recordIds, signal);
    },
  });
  const responses = await monitor.read(manager.view());
  const view = manager.view();
  const source = { view, now: manager.storeNow(), responses };
  const findings = [...volumeRecordProblems(view, undefined), ...failoverFindings(source)];
  const remedies = findings.flatMap(({ Remedies = [] }) => acceptedRemedies(view, Remedies));
  const lines = remedies.map((remedy) => commandOf(remedy).replace(/^ruche /, ''));
  return lines.filter((line) => Object.keys(commands).some((name) => line.startsWith(`${name} `)));
}

/** Follows one of the remedies of the status. The cluster may refuse it only if the status has stopped offering it. */
async function followAdvice(session: Session): Promise<void> {
  const { world, random } = session;
  const advice = pick(random, await offeredCommands(session));
  if (advice === undefined) return;
  world.count('branch advice followed');
  const error = await runCommand(world, advice);
  // The planner has accepted a command whose plan a concurrent deployment has made stale.
  const isRefusal =
    error && REFUSALS.includes(error.code) && !error.message.includes('changed since the plan was made');
  if (isRefusal && (await offeredCommands(session)).includes(advice))
    world.fail('remedies-are-accepted', `the status offers "ruche ${advice}", but ${error.message}`);
}

async function removeVolume(session: Session, { positionals: [Name = ''], values }: Arguments): Promise<void> {
  const { api, server } = session;
  const body = { Name, ...(values.node && { Node: values.node }), ...(values.purge && { Purge: true }) };
  const send = (confirmation: { Plan?: string }) =>
    api.handlers['POST /volume-records/remove'](api.request(), { ...body, ...confirmation });
  const { Fingerprint: Plan } = (await send({})).body;
  // A purge and the removal of an outdated copy must not affect the data that is in use.
  const records = [...server.manager.view().find('volumeRecord', 'volume', Name)];
  const isCurrent = records.some(
    (record) => !isLeftBehind(record) && (values.node ?? record.Hostname) === record.Hostname,
  );
  await discarding(session, isCurrent && !values.purge ? [Name] : [], () => send({ Plan }));
}

async function resetVolume(session: Session, { positionals: [Name = ''], values }: Arguments): Promise<void> {
  const { api } = session;
  const body = { Name, ...(values.node && { Node: values.node }), ...(values.to && { To: values.to }) };
  const send = (confirmation: { Plan?: string }) =>
    api.handlers['POST /volume-records/reset'](api.request(), { ...body, ...confirmation });
  const { Fingerprint: Plan } = (await send({})).body;
  await discarding(session, [Name], () => send({ Plan }));
}

async function promoteCopy({ world, server, api }: Session, { positionals }: Arguments): Promise<void> {
  const [replica = '', Node = ''] = positionals;
  const hasDiverged = [...server.manager.view().list('volumeRecord')].some(({ Problem }) => Problem === 'diverged');
  const body = { ...parseReplica(replica), Node, AcceptsDataLoss: true, Confirmed: true };
  await api.handlers['POST /volume-operations/move'](api.request(), body);
  if (hasDiverged) world.count('branch diverged copy chosen');
}

async function cancelOperation({ server, api }: Session, { values }: Arguments): Promise<void> {
  const request = ({ ID }: { readonly ID: string }) => api.request(ID, values.force ? 'force=true' : '');
  for (const operation of activeOperations(server.manager.view()))
    await api.handlers['POST /volume-operations/{id}/cancel'](request(operation));
}

async function replaceNode({ world, api }: Session, { positionals: [host], values }: Arguments): Promise<void> {
  // The command removes the node, and its host can then join again with the default settings.
  world.ledger.recordRequest(`node ${host}`, ABSENT, ABSENT);
  for (const DryRun of [true, false])
    await api.handlers['POST /nodes/{id}/recovery'](api.request(host), { DryRun, Force: values.force === true });
}

async function removeStackWithVolumes(session: Session): Promise<void> {
  const { server, api } = session;
  const names = Array.from(server.manager.view().find('volumeRecord', 'stack', DATA_STACK), ({ Name }) => Name);
  await discarding(session, names, async () => {
    await api.handlers['DELETE /stacks/{name}'](api.request(DATA_STACK, 'volumes=true'));
    await waitForDeployment(session);
  });
  if (server.manager.view().get('stack', stackId(DATA_STACK))) throw userError('volumes remain');
}

async function restoreFromTrash(session: Session): Promise<void> {
  const { world, server, api } = session;
  const RemovedAt = trashedStacks(server.manager.view(), DATA_STACK).at(-1)?.removedAt ?? '';
  await api.handlers['POST /stacks/{name}/restore'](api.request(DATA_STACK), { RemovedAt, AllowEmptyVolumes: true });
  await waitForDeployment(session);
  const { Started = [] } = server.manager.view().get('stack', stackId(DATA_STACK))?.Deployment.VolumeSteps ?? {};
  for (const id of Started) {
    if (findOperation(server.manager.view(), id)?.Status.Phase !== 'complete')
      throw userError('the restore has failed');
    world.count('branch volume of a removed stack restored');
  }
}

function waitForDeployment(session: Session): Promise<void> {
  return waitUntil(
    session,
    (view) => (view.get('stack', stackId(DATA_STACK))?.Deployment.Phase ?? 'ended') === 'ended',
  );
}

async function waitUntil({ server, api }: Session, condition: (view: View) => boolean): Promise<void> {
  for (let waitedMs = 0; !condition(server.manager.view()); waitedMs += 500) {
    if (waitedMs >= TIMEOUT_MS) throw userError('the user has stopped waiting');
    await sleep(api.clock, 500);
  }
}

/** Sends a request by which the user accepts that the next tasks of some volumes start without their present data. */
async function discarding({ world }: Session, names: readonly string[], send: () => Promise<unknown>): Promise<void> {
  const discardFor = (durationMs: number) => {
    for (const name of names) world.data.discardedUntil.set(name, world.timeline.now + ms(durationMs));
  };
  discardFor(TIMEOUT_MS + LOST_REQUEST_MS);
  await send();
  discardFor(STOP_DELAY_MS);
}

function userError(reason: string): RucheError {
  return controlError('volume-refused', { reason });
}
