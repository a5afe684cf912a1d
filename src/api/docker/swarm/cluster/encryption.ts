/** Checks a change of the cluster's encryption before it is stored. See docs/design/networking.md#encryption. */
import Type from 'typebox';
import { formatList, messageOf, sleep, withTimeout } from '../../../../base/index.ts';
import {
  type Cluster,
  commandOf,
  DEFAULT_DATA_PATH_PORT,
  dataPathAddressOf,
  ENCRYPTION_LABEL,
  ENCRYPTION_UNAVAILABLE_LABEL,
  isClusterEncrypted,
  isClusterWide,
  isEncrypted,
  isLoopbackAddress,
  type Node,
  newId,
  type PortProbe,
  type PortProbeResult,
  probedMtuProblem,
  type SwarmInitRequest,
  type SwarmSpec,
  withProbedMtu,
} from '../../../../model/index.ts';
import { callNode, matching, type NodeMethod } from '../../../../rpc/index.ts';
import { apiError } from '../../../errors.ts';
import { nodeRoute } from '../../../http/node-route.ts';
import type { Route } from '../../../http/route.ts';
import { requireManager } from '../../../manager/manager-access.ts';
import type { ApiPorts } from '../../../ports.ts';

/** All nodes of a group probe each other. A larger cluster has several groups, so that the work of a node stays bounded. */
const MAX_GROUP_SIZE = 32;
const PROBE_TIMEOUT_MS = 14_000;
const APPLY_TIMEOUT_MS = 5_000;
const APPLY_POLL_MS = 100;
const MAX_LISTED_PROBLEMS = 10;

const uint16 = Type.Integer({ minimum: 0, maximum: 65_535 });
const resultsSchema = Type.Array(
  Type.Object({ blockedPorts: Type.Array(uint16, { maxItems: 2 }), isAcknowledged: Type.Boolean(), mtu: uint16 }),
);

export const portProbeMethod: NodeMethod<PortProbe, readonly PortProbeResult[]> = {
  endpoint: 'POST /ruche/v1/port-probe',
  decode(value, { peers }) {
    const results = matching(resultsSchema)(value);
    return results?.length === peers.length ? results : undefined;
  },
};

/** Whether each overlay network is encrypted, by its ID. */
type OverlayEncryption = Readonly<Record<string, boolean>>;

/** A node responds once its kernel has this state. */
export const encryptionWaitMethod: NodeMethod<OverlayEncryption, { readonly isApplied: boolean }> = {
  endpoint: 'POST /ruche/v1/encryption-wait',
  decode: matching(Type.Object({ isApplied: Type.Boolean() })),
};

export function encryptionRoutes(ports: ApiPorts): readonly Route[] {
  return [
    nodeRoute(portProbeMethod, (probe) =>
      probeLocally(ports, probe).catch((cause: unknown) => {
        throw apiError('port-probe-failed', { reason: messageOf(cause), cause });
      }),
    ),
    nodeRoute(encryptionWaitMethod, (expected, signal) => waitLocally(ports, expected, signal)),
  ];
}

async function waitLocally(ports: ApiPorts, expected: OverlayEncryption, signal: AbortSignal) {
  const hasOldRecord = () =>
    ports.nodeAttachments?.().some(({ network }) => expected[network.Network] === !network.Encrypted);
  while (hasOldRecord()) await sleep(ports.clock, APPLY_POLL_MS, signal);
  await ports.networksApplied?.();
  return { isApplied: true };
}

function requireProber({ portProber }: ApiPorts) {
  if (portProber === undefined)
    throw new Error(`it does not support overlay networks; run there: ${commandOf({ Kind: 'check-host' })}`);
  return portProber;
}

async function probeLocally(ports: ApiPorts, probe: PortProbe): Promise<readonly PortProbeResult[]> {
  const prober = requireProber(ports);
  if (probe.transport === 'wireguard') await prober.requireWireGuard(probe.dataPathPort);
  return await prober.probe(probe);
}

/**
 * Returns the request for a new cluster with its encryption decided. Unless the request chooses, the cluster is encrypted if this
 * host can encrypt. Otherwise, it records that it could not, which the status reports.
 *
 * @param dataPathAddress The address at which other nodes would send this one their traffic.
 * @throws {RucheError} `encryption-unavailable` if the request asks for encryption, and this host cannot encrypt.
 */
export async function withInitialEncryption(
  ports: ApiPorts,
  request: SwarmInitRequest,
  dataPathAddress: string,
): Promise<SwarmInitRequest> {
  const { Spec, DataPathPort } = request;
  const isChosen = Spec?.Labels?.[ENCRYPTION_LABEL] !== undefined;
  // Without overlay networks, or on a loopback address, no traffic of containers leaves the host.
  const reachesOtherHosts = ports.portProber !== undefined && !isLoopbackAddress(dataPathAddress);
  const needsCheck = isChosen ? isClusterEncrypted(Spec) : reachesOtherHosts;
  if (!needsCheck) return request;
  const withLabel = (label: string) => ({
    ...request,
    Spec: { ...Spec, Labels: { ...Spec?.Labels, [label]: 'true' } },
  });
  try {
    await requireProber(ports).requireWireGuard(DataPathPort || DEFAULT_DATA_PATH_PORT);
    return withLabel(ENCRYPTION_LABEL);
  } catch (cause) {
    if (isChosen) throw apiError('encryption-unavailable', { reason: messageOf(cause), cause });
    return withLabel(ENCRYPTION_UNAVAILABLE_LABEL);
  }
}

/** Some Docker clients replace the spec without its labels, which must not turn encryption off. */
export function keepingEncryption(before: SwarmSpec, spec: SwarmSpec): SwarmSpec {
  if (!isClusterEncrypted(before) || spec.Labels?.[ENCRYPTION_LABEL] !== undefined) return spec;
  return { ...spec, Labels: { ...spec.Labels, [ENCRYPTION_LABEL]: 'true' } };
}

/**
 * Proves that the nodes reach each other on the ports that `spec` makes them use. Returns the spec, with a lower path
 * MTU if large packets do not arrive.
 *
 * Turning encryption on needs an answer from every node. Otherwise, only the nodes that answer count, so that a broken
 * node cannot keep encryption from being turned off.
 *
 * @throws {RucheError} `encryption-check-failed`
 */
export async function verifyEncryption(
  ports: ApiPorts,
  before: Cluster,
  spec: SwarmSpec,
  signal: AbortSignal,
): Promise<SwarmSpec> {
  const view = requireManager(ports.swarm).view();
  const needsAllNodes = isClusterEncrypted(spec) && !isClusterEncrypted(before.Spec);
  const nodes = [...view.list('node')];
  const ready = nodes.filter(canBeProbed);
  if (needsAllNodes) rejectProblems(nodes.filter((node) => !canBeProbed(node)).map(describeUnavailable));

  const settings = {
    transport: isClusterEncrypted(spec) ? 'wireguard' : 'vxlan',
    dataPathPort: before.DataPathPort || DEFAULT_DATA_PATH_PORT,
  } as const;
  const reports = await Promise.all(probeGroups(ready).map((group) => probeGroup(ports, group, settings, signal)));
  signal.throwIfAborted();
  const paths = reports.flatMap((report) => report.paths);
  const failures = needsAllNodes ? reports.flatMap((report) => report.failures) : [];
  rejectProblems([...failures, ...describeBlocked(paths)]);
  if (!isClusterEncrypted(spec)) return spec;
  rejectProblems(describeLowMtus(spec, paths));
  return withProbedMtu(spec, Math.min(...new Set(paths.map(({ mtu }) => mtu))));
}

/**
 * Waits until the nodes have switched their networks to `spec`. Each node is asked, because `waitForNetwork` gives up on silent ones.
 *
 * @returns The names of the nodes that have not confirmed the switch within `timeoutMs`.
 */
export async function waitForOverlays(
  ports: ApiPorts,
  spec: SwarmSpec,
  limit: { readonly timeoutMs: number; readonly signal: AbortSignal },
): Promise<readonly string[]> {
  const manager = requireManager(ports.swarm);
  const overlays = [...manager.view().list('network')].filter(({ Spec }) => isClusterWide(Spec));
  const expected = Object.fromEntries(overlays.map(({ ID, Spec }) => [ID, isEncrypted(Spec, spec)]));
  const call = { method: encryptionWaitMethod, request: expected, runLocally: waitLocally, ...limit };
  const confirms = async (node: Node) => node.Status.State !== 'down' && (await callOn(ports, node, call)).isApplied;
  const nodes = [...manager.view().list('node')];
  const [confirmations] = await Promise.all([
    Promise.all(nodes.map((node) => confirms(node).catch(() => false))),
    // This also covers the MTU and the keys of the peers.
    ...overlays.map(({ ID }) => manager.waitForNetwork(ID, Math.min(APPLY_TIMEOUT_MS, limit.timeoutMs))),
  ]);
  return nodes
    .filter((_, index) => !confirmations[index])
    .map(nameOf)
    .sort();
}

/** Splits the nodes into groups. Each shares a node with the next one, so that the tested paths connect the whole cluster. */
function probeGroups(nodes: readonly Node[]): ReadonlyArray<readonly Node[]> {
  const groups = [nodes.slice(0, MAX_GROUP_SIZE)];
  for (let start = MAX_GROUP_SIZE - 1; start < nodes.length - 1; start += MAX_GROUP_SIZE - 1)
    groups.push(nodes.slice(start, start + MAX_GROUP_SIZE));
  return groups;
}

interface ProbedPath extends PortProbeResult {
  readonly from: Node;
  readonly to: Node;
}

/** Returns the paths between the nodes that have taken part, and the reasons why the others have not. */
async function probeGroup(
  ports: ApiPorts,
  nodes: readonly Node[],
  settings: Pick<PortProbe, 'transport' | 'dataPathPort'>,
  signal: AbortSignal,
): Promise<{ readonly paths: readonly ProbedPath[]; readonly failures: readonly string[] }> {
  const id = newId(ports.random);
  const failures = new Map<Node, string>();
  const pathsTo = async (to: Node): Promise<readonly ProbedPath[]> => {
    const others = nodes.filter((node) => node !== to);
    const peers = others.map((node) => ({ name: node.ID, address: dataPathAddressOf(node) ?? '' }));
    try {
      const request: PortProbe = { ...settings, id, self: to.ID, peers };
      const call = { method: portProbeMethod, request, runLocally: probeLocally, timeoutMs: PROBE_TIMEOUT_MS, signal };
      const results = await callOn(ports, to, call);
      return others.flatMap((from, index) => (results[index] === undefined ? [] : { ...results[index], from, to }));
    } catch (error) {
      failures.set(to, `${nameOf(to)}: ${messageOf(error)}`);
      return [];
    }
  };
  const paths = (await Promise.all(nodes.map(pathsTo))).flat();
  return { paths: paths.filter(({ from }) => !failures.has(from)), failures: [...failures.values()] };
}

interface NodeCall<Request, Result> {
  readonly method: NodeMethod<Request, Result>;
  readonly request: Request;
  /** Serves the request if the node is this manager. */
  readonly runLocally: (ports: ApiPorts, request: Request, signal: AbortSignal) => Promise<Result>;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

function callOn<Request extends object, Result>(
  ports: ApiPorts,
  node: Node,
  call: NodeCall<Request, Result>,
): Promise<Result> {
  const { method, request, runLocally, timeoutMs, signal } = call;
  const { clock, swarm, tunnels } = ports;
  const limit = { what: () => new Error('it does not respond'), timeoutMs, signal };
  return withTimeout(clock, limit, async (inner) => {
    const membership = swarm.membership();
    if ('nodeId' in membership && membership.nodeId === node.ID) return await runLocally(ports, request, inner);
    if (tunnels === undefined) throw new Error('this manager cannot connect to it');
    const openTunnel = (opening: AbortSignal) => tunnels.openTunnel(node, opening);
    return await callNode({ clock, openTunnel }, method, request, inner);
  });
}

const nameOf = ({ ID, Description }: Node) => Description?.Hostname || ID;
const canBeProbed = (node: Node) => node.Status.State === 'ready' && dataPathAddressOf(node) !== undefined;

function describeUnavailable(node: Node): string {
  const reason = node.Status.State === 'ready' ? 'it has no usable address' : `its state is ${node.Status.State}`;
  return `${nameOf(node)}: ${reason}; repair the node or remove it`;
}

function describeBlocked(paths: readonly ProbedPath[]): readonly string[] {
  const blocked = paths.filter(({ blockedPorts }) => blockedPorts.length > 0);
  return [...Map.groupBy(blocked, ({ to }) => to)].map(([to, incoming]) => {
    const ports = new Set(incoming.flatMap(({ blockedPorts }) => blockedPorts.map((port) => `${port}/udp`)));
    const sources = formatList(incoming.map(({ from }) => dataPathAddressOf(from) ?? '').sort());
    return `${nameOf(to)}: open ${formatList([...ports])} from ${sources} to ${dataPathAddressOf(to)} in the firewalls and security groups`;
  });
}

function describeLowMtus(spec: SwarmSpec, paths: readonly ProbedPath[]): readonly string[] {
  return [...Map.groupBy(paths, ({ to }) => to)].flatMap(([to, incoming]) => {
    const problem = probedMtuProblem(spec, Math.min(...incoming.map(({ mtu }) => mtu)));
    return problem === undefined ? [] : `${nameOf(to)}: ${problem}`;
  });
}

function rejectProblems(all: readonly string[]): void {
  if (all.length === 0) return;
  const problems = all.slice(0, MAX_LISTED_PROBLEMS);
  if (all.length > problems.length) problems.push(`and ${all.length - problems.length} more`);
  throw apiError('encryption-check-failed', { problems });
}
