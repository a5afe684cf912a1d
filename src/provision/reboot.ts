/** Reboots the nodes of a cluster one at a time. The managers enforce the availability budgets, as in every drain. */
import { readFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { formatList, messageOf, plural, trueFirst } from '../base/index.ts';
import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { type ResponseOf, v1, type WhatIf } from '../contract/index.ts';
import { commandOf, type Node, previewOfObjectName, REBOOT_LABEL } from '../model/index.ts';
import { undefinedIfNotFound } from '../os/index.ts';
import { machineError } from './errors.ts';
import type { Machine, SshSession } from './machine.ts';
import {
  connectToNode,
  getNode,
  healthProblem,
  isManager,
  listNodes,
  listTasks,
  nameOf,
  requireSameNode,
  updateNode,
} from './nodes.ts';
import { waitUntilDrained } from './remove.ts';
import { RESTART_GRACE_MS, resumeMembership, upgradeOrder, waitForOtherManagers } from './upgrade.ts';
import { mapAll, waitUntilClear } from './wait.ts';

/** A reboot empties /run. */
const MARKER_FILE = '/run/ruche-reboot';
/** The limit for each step. The firmware of a large server can take ten minutes. */
const STEP_TIMEOUT_MS = 20 * 60_000;

interface Step {
  readonly cluster: DaemonAddress;
  readonly node: Node;
  readonly machine: Machine;
}

interface RebootPlan {
  /** Describes each node in the order of the reboots, with the services that it interrupts. */
  readonly lines: readonly string[];
  /** Rejects at the first node that does not come back, or whose services do not. */
  apply(): Promise<void>;
}

/**
 * Checks that the named nodes, or all nodes, can be rebooted. It changes nothing.
 *
 * @throws {RucheError} If a machine is unreachable, or if a drain would start a service without its data.
 */
export async function planReboot(
  session: SshSession,
  cluster: DaemonAddress,
  names: readonly string[],
): Promise<RebootPlan> {
  // An older cluster fails here, instead of in a wait that would retry it.
  await listUnstable(cluster);
  const all = await listNodes(cluster);
  const named = await mapAll(names, (name) => getNode(cluster, name));
  const selected = all.filter((node) => names.length === 0 || named.some(({ ID }) => ID === node.ID));
  const nodes = upgradeOrder(selected).sort((a, b) => trueFirst(isUnfinished(a), isUnfinished(b)));
  const steps = await mapAll(nodes, async (node) => ({ cluster, node, machine: await connect(session, node) }), 1);
  const managers = all.filter(isManager).length;
  const lines = await mapAll(steps, async (step) => {
    const effects = describeDrain(await predictDrain(step));
    if (isManager(step.node) && managers < 3)
      effects.push(`the cluster has no leader meanwhile, because it has only ${plural(managers, 'manager')}`);
    return `${nameOf(step.node)}: ${effects.join('; ') || 'no service is interrupted'}`;
  });
  for (const node of all)
    if (isUnfinished(node) && !selected.includes(node))
      lines.push(
        `${nameOf(node)} is skipped, and stays drained after an interrupted run; name it too to bring it back`,
      );
  const apply = async () => {
    for (const step of steps) await rebootNode(step);
  };
  return { lines, apply };
}

const isUnfinished = ({ Spec }: Node) => Spec.Labels?.[REBOOT_LABEL] !== undefined && Spec.Availability === 'drain';

async function connect(session: SshSession, node: Node): Promise<Machine> {
  const machine = await connectToNode(session, node);
  const { NodeID, LocalNodeState } = await machine.membership();
  // A run that was interrupted can leave a manager locked.
  if (!NodeID && !(LocalNodeState === 'locked' && isUnfinished(node)))
    throw machine.error(`its identity cannot be checked, because its state is ${LocalNodeState}`);
  requireSameNode(machine, NodeID, node);
  await machine.run(
    'systemctl is-enabled ruche',
    `Ruche would not start after a reboot; run: ${commandOf({ Kind: 'enable-daemon' })}`,
  );
  const identity = await machine.run('cat /etc/machine-id; uname -n', 'it has no machine ID');
  const ownId = await readFile('/etc/machine-id', 'utf8').catch(undefinedIfNotFound);
  if (identity.trim() === `${ownId}${hostname()}`)
    throw machine.error('this command runs on it; run it on another machine, or name only the other nodes');
  return machine;
}

/** Rejects if the drain would separate a service from its data. */
async function predictDrain({ cluster, node }: Step): Promise<WhatIf> {
  const prediction = await fetchApi(cluster, v1('GET /what-if', { query: { drain: [node.ID] } }));
  const effects = await fetchApi(cluster, v1('GET /nodes/{id}/drain-preview', { id: node.ID }));
  const serviceName = (id: string) => prediction.Services.find(({ ID }) => ID === id)?.Name ?? id;
  const losses = effects.filter(
    ({ Outcome, ServiceID }) => Outcome === 'moves-without-data' && !isInPreview(serviceName(ServiceID)),
  );
  const [first] = losses;
  if (first === undefined) return prediction;

  const withVolumes = prediction.Risks.filter(({ Kind }) => Kind === 'data').map(({ ServiceID }) => ServiceID);
  const names = losses
    .filter(({ ServiceID }) => withVolumes.includes(ServiceID))
    .map(({ ServiceID }) => serviceName(ServiceID));
  const [Service] = names;
  if (Service === undefined)
    throw machineError(nameOf(node), `${serviceName(first.ServiceID)} cannot move: ${first.Reason}`);
  throw machineError(
    nameOf(node),
    `${formatList(names)} would start elsewhere with empty volumes; to make a service wait for its data, run: ${commandOf({ Kind: 'require-affinity', Service })}`,
  );
}

function describeDrain({ Services, Risks }: WhatIf): string[] {
  const stopped = Services.filter(({ Before, After }) => Before > 0 && After === 0).map(({ Name }) => Name);
  const replaced = Services.filter(({ Interrupted, UsesStandby }) => Interrupted && !UsesStandby).map(
    ({ Name }) => Name,
  );
  const handedOver = Services.filter(({ UsesStandby }) => UsesStandby).map(({ Name }) => Name);
  return [
    ...(stopped.length > 0 ? [`interrupts ${formatList(stopped)}`] : []),
    ...(replaced.length > 0 ? [`restarts all tasks of ${formatList(replaced)} on other nodes`] : []),
    ...(handedOver.length > 0
      ? [`moves ${formatList(handedOver)} to the standby with a short stop, and back if that node is rebooted later`]
      : []),
    ...Risks.filter(({ Kind }) => Kind === 'blocked').map(({ Message }) => Message),
  ];
}

async function rebootNode(step: Step): Promise<void> {
  const { cluster, node, machine } = step;
  const name = nameOf(node);
  const { UnlockKey } = await fetchApi<{ UnlockKey: string }>(cluster, '/swarm/unlockkey');
  const brokenBefore = await countBrokenReplicas(step);
  const wasProxyFailing = (await findProxy(step))?.State === 'failing';
  if (isManager(node)) await waitForOtherManagers(cluster, node);
  await wait(step, `${name} cannot be drained`, async () => {
    const { Risks } = await predictDrain(step);
    return Risks.find(({ Kind }) => Kind === 'blocked')?.Message;
  });

  machine.report('draining');
  await updateNode(cluster, node.ID, (current) => {
    const { Labels, Availability = 'active' } = current.Spec;
    return isUnfinished(current) ? {} : { Availability: 'drain', Labels: { ...Labels, [REBOOT_LABEL]: Availability } };
  });
  try {
    await waitUntilDrained(cluster, node, machine.report);
    if (isManager(node)) await waitForOtherManagers(cluster, node);
  } catch (error) {
    await reactivate(step);
    throw error;
  }

  await restartMachine(step, UnlockKey);
  await reactivate(step);
  await wait(step, `the services did not recover after the reboot of ${name}`, async () =>
    describeUnstable(await listUnstable(cluster), brokenBefore),
  );
  if (!wasProxyFailing) await waitForProxy(step);
  machine.report(`${name} was rebooted`);
}

/** Returns the status of the node's HTTP proxy, unless it is no ingress node. */
async function findProxy({ cluster, node }: Step) {
  const { Nodes } = await fetchApi(cluster, v1('GET /ingress'));
  return Nodes.find(({ ID }) => ID === node.ID);
}

/** The proxy starts a few seconds after its node is ready. Without this wait, two ingress nodes would be down at once. */
function waitForProxy(step: Step): Promise<void> {
  return wait(step, `the HTTP proxy did not start after the reboot of ${nameOf(step.node)}`, async () => {
    const proxy = await findProxy(step);
    if (proxy === undefined || proxy.State === 'running') return undefined;
    return proxy.Problem ?? 'its HTTP proxy is starting';
  });
}

/**
 * Counts the replicas that already do not work, by the ID of their service, because they must not hold up the other nodes.
 * A replica that has just become ready may be in a crash loop, so this waits until it is either stable or down again.
 */
async function countBrokenReplicas(step: Step): Promise<Map<string, number>> {
  const { cluster, node } = step;
  const broken = new Map<string, number>();
  await wait(step, `${nameOf(node)} cannot be drained`, async () => {
    const services = await listUnstable(cluster);
    for (const { ID, Down } of services) broken.set(ID, Math.max(Down, broken.get(ID) ?? 0));
    return describeUnstable(services, broken);
  });
  // The replicas that an interrupted run has stopped are not broken.
  const tasks = isUnfinished(node) ? await listTasks(cluster, node) : [];
  for (const { ServiceID, Status } of tasks)
    if (Status.State !== 'failed' && Status.State !== 'rejected') broken.delete(ServiceID);
  return broken;
}

async function restartMachine(step: Step, unlockKey: string): Promise<void> {
  const { cluster, machine } = step;
  // The node may have been demoted since the plan, and must then not get the unlock key.
  const node = await getNode(cluster, step.node.ID);
  machine.report('rebooting');
  await machine.run(`touch ${MARKER_FILE}`, 'cannot write to /run');
  // The reboot can close the connection before the command has ended, so an error matters only while the machine stays up.
  const commandError = await machine
    .run('systemctl --no-block reboot', 'the reboot failed')
    .then(() => undefined, messageOf);
  const failure = `${nameOf(node)} did not come back, and stays drained`;
  let lastSeenMs = performance.now();
  await wait(step, failure, async () => {
    const marker = await machine.run(`ls ${MARKER_FILE} || true`, 'it is starting').catch(() => undefined);
    if (marker === undefined) return 'it does not accept SSH connections';
    if (marker === '') return undefined;
    lastSeenMs = performance.now();
    return commandError ?? 'it is shutting down';
  });
  await wait(step, failure, async () => {
    const problem = await resumeMembership(cluster, machine, node, unlockKey);
    if (problem !== undefined) return problem;
    if (performance.now() < lastSeenMs + RESTART_GRACE_MS) return 'it has just started';
    // A manager responds only after it has caught up with the leader.
    return healthProblem(await getNode(isManager(node) ? machine.daemon : cluster, node.ID));
  });
}

function reactivate(step: Step): Promise<void> {
  return wait(step, `${nameOf(step.node)} stays drained`, async () => {
    await updateNode(step.cluster, step.node.ID, ({ Spec }) => {
      const { [REBOOT_LABEL]: earlier, ...Labels } = Spec.Labels ?? {};
      return earlier === 'active' || earlier === 'pause' ? { Labels, Availability: earlier } : { Labels };
    });
    return undefined;
  });
}

function wait({ machine }: Step, failure: string, obstacle: () => Promise<string | undefined>): Promise<void> {
  const advice = `check the cluster with: ${commandOf({ Kind: 'show-status' })}`;
  return waitUntilClear({ failure, advice, timeoutMs: STEP_TIMEOUT_MS, report: machine.report }, obstacle);
}

async function listUnstable(cluster: DaemonAddress) {
  const services = await fetchApi(cluster, v1('GET /unstable-services'));
  return services.filter(({ Name }) => !isInPreview(Name));
}

/** Reports whether a service belongs to a preview. Those run unreviewed code, so they must not hold up a reboot. */
function isInPreview(serviceName: string): boolean {
  return previewOfObjectName(serviceName) !== undefined;
}

/** Names the services that have more unstable replicas than `broken` allows, if there are any. */
function describeUnstable(
  services: ResponseOf<'GET /unstable-services'>,
  broken: ReadonlyMap<string, number>,
): string | undefined {
  const names = services.filter(({ ID, Unstable }) => Unstable > (broken.get(ID) ?? 0)).map(({ Name }) => Name);
  return names.length === 0 ? undefined : `not all tasks of ${formatList(names)} are stable`;
}
