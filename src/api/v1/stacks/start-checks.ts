import { formatList, Semaphore, withTimeout } from '../../../base/index.ts';
import type { Plan } from '../../../contract/index.ts';
import {
  type AcceptedRequest,
  checksBeforeColocation,
  type HostState,
  hasVolumeHost,
  type StartCheck,
  startObstacles,
} from '../../../control/index.ts';
import { type Node, type NodeId, nameOf } from '../../../model/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import { consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { mayProbe } from '../volumes/inventory.ts';

const MAX_CONCURRENT_NODES = 32;
/** How long a plan waits for all nodes together, in milliseconds. */
const NODES_TIMEOUT_MS = 10_000;

interface StartFindings {
  readonly unplaced: NonNullable<Plan['Fit']>['Unplaced'];
  /** The reasons why other tasks may not start. */
  readonly doubts: string[];
}

/**
 * Queries each node for the host paths and limits of the tasks that it may get. A node that fails has no entry. The
 * result reveals which paths exist, so the caller must have authorized the mounts.
 */
export async function readHostState(
  { volumes, clock }: ApiPorts,
  checks: readonly StartCheck[],
  signal: AbortSignal,
): Promise<ReadonlyMap<NodeId, HostState>> {
  const read = async (node: Node, inner: AbortSignal): Promise<HostState> => {
    if (volumes === undefined || !hasVolumeHost(node)) return { missingPaths: new Set(), ulimitCeilings: {} };
    const relevant = checks.filter(({ nodes }) => nodes.some(({ ID }) => ID === node.ID));
    const paths = new Set(relevant.flatMap((check) => check.paths));
    const found = await volumes.findPaths(node.ID, [...paths], inner);
    const needsCeilings = relevant.some(({ ulimits }) => ulimits.length > 0);
    return {
      missingPaths: paths.difference(new Set(found.map(({ Name }) => Name))),
      ulimitCeilings: needsCeilings ? await volumes.ulimitCeilings(node.ID, inner) : {},
    };
  };
  const nodes = new Map(checks.flatMap((check) => check.nodes).map((node) => [node.ID, node]));
  const permits = new Semaphore(MAX_CONCURRENT_NODES);
  const deadline = { what: 'checking the node', timeoutMs: NODES_TIMEOUT_MS, signal };
  const hosts = new Map<NodeId, HostState>();
  await Promise.allSettled(
    Array.from(nodes, async ([id, node]) => {
      hosts.set(id, await withTimeout(clock, deadline, (inner) => permits.run(() => read(node, inner), inner)));
    }),
  );
  signal.throwIfAborted();
  return hosts;
}

/** Queries the nodes for their host paths and limits, so that the plan can choose one that can start a group of services. */
export async function readHostsForColocation(
  ports: ApiPorts,
  { stack, services }: AcceptedRequest,
  { signal, identity }: Exchange,
): Promise<ReadonlyMap<NodeId, HostState>> {
  const view = await consistentView(ports.swarm, signal);
  const specs = services.map(({ Spec }) => Spec);
  const checks = checksBeforeColocation(view, specs).map((check) => ({
    ...check,
    paths: check.paths.filter((path) => mayProbe(identity?.permissions, stack, path)),
  }));
  return readHostState(ports, checks, signal);
}

/** Decides which services cannot start. A service is rejected only if every node that it may get has refused it or its group. */
export function checkStarts(checks: readonly StartCheck[], hosts: ReadonlyMap<NodeId, HostState>): StartFindings {
  const findings: StartFindings = { unplaced: [], doubts: [] };
  const obstaclesOf = (check: StartCheck) =>
    check.nodes.flatMap((node) => {
      const known = hosts.get(node.ID);
      return known === undefined ? [] : startObstacles(check, node, known).map((text) => ({ node, text }));
    });
  for (const members of Map.groupBy(checks, ({ group, service }) => group ?? service).values()) {
    const refusing = new Set(members.flatMap(obstaclesOf).map(({ node }) => node.ID));
    for (const check of members) {
      const causes = Array.from(
        Map.groupBy(obstaclesOf(check), ({ text }) => text),
        ([text, group]) => `on ${listNodes(group.map(({ node }) => node))}, ${text}`,
      );
      if (causes.length === 0) continue;
      const remaining = check.nodes.filter(({ ID }) => !refusing.has(ID));
      const Reason = [...causes, ...describeRemedy(check, members, remaining, hosts)].join('; ');
      findings.unplaced.push({ Service: check.service, Reason, ...(remaining.length === 0 && { Rejected: true }) });
    }
  }
  const silent = checks.flatMap(({ nodes }) => nodes).filter(({ ID }) => !hosts.has(ID));
  if (silent.length > 0) findings.doubts.push(`the host paths and limits of ${listNodes(silent)} could not be checked`);
  return findings;
}

/** @param remaining The nodes that have refused no member of the group. */
function describeRemedy(
  check: StartCheck,
  members: readonly StartCheck[],
  remaining: readonly Node[],
  hosts: ReadonlyMap<NodeId, HostState>,
): string[] {
  const companions = members.filter((other) => other !== check).map(({ service }) => service);
  if (remaining.length === 0)
    return companions.length === 0 ? [] : [`it must run on one node with ${formatList(companions)}`];
  const prepared = remaining.filter(({ ID }) => hosts.has(ID));
  const [first] = prepared;
  if (first === undefined || check.needsAllNodes) return [];
  const label = `ruche.placement.node=${nameOf('node', first)}`;
  return [`only ${listNodes(prepared)} can start it, so add a constraint or the service label ${label}`];
}

function listNodes(nodes: readonly Node[]): string {
  return formatList([...new Set(nodes.map((node) => nameOf('node', node)))].sort());
}
