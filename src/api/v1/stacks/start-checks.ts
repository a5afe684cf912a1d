import { formatList, Semaphore, withTimeout } from '../../../base/index.ts';
import type { Plan } from '../../../contract/index.ts';
import { type HostState, hasVolumeHost, type StartCheck, startObstacles } from '../../../control/index.ts';
import { hasFeatureLevel, LEVEL_0_5, type Node, type NodeId, nameOf } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import type { ApiPorts } from '../../ports.ts';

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
  view: View,
  checks: readonly StartCheck[],
  signal: AbortSignal,
): Promise<ReadonlyMap<NodeId, HostState>> {
  const read = async (node: Node, inner: AbortSignal): Promise<HostState> => {
    if (volumes === undefined || !hasVolumeHost(node)) return { missingPaths: new Set(), ulimitCeilings: {} };
    const relevant = checks.filter(({ nodes }) => nodes.some(({ ID }) => ID === node.ID));
    const paths = new Set(relevant.flatMap((check) => check.paths));
    const found = await volumes.findPaths(node.ID, [...paths], inner);
    const needsCeilings = hasFeatureLevel(view, LEVEL_0_5) && relevant.some(({ ulimits }) => ulimits.length > 0);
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

/** Decides which services cannot start. A service is rejected only if every node that it may get has said so. */
export function checkStarts(checks: readonly StartCheck[], hosts: ReadonlyMap<NodeId, HostState>): StartFindings {
  const findings: StartFindings = { unplaced: [], doubts: [] };
  for (const check of checks) {
    const { service, nodes, needsAllNodes } = check;
    const obstacles = nodes.flatMap((node) => {
      const known = hosts.get(node.ID);
      return known === undefined ? [] : startObstacles(check, node, known).map((text) => ({ node, text }));
    });
    if (obstacles.length === 0) continue;
    const causes = Array.from(
      Map.groupBy(obstacles, ({ text }) => text),
      ([text, group]) => `on ${listNodes(group.map(({ node }) => node))}, ${text}`,
    );
    const unplaced = { Service: service, Reason: causes.join('; ') };
    const failsEverywhere = new Set(obstacles.map(({ node }) => node.ID)).size === nodes.length;
    if (failsEverywhere) findings.unplaced.push({ ...unplaced, Rejected: true });
    else if (needsAllNodes) findings.unplaced.push(unplaced);
    else findings.doubts.push(`${service} may need a placement constraint, because ${unplaced.Reason}`);
  }
  const silent = checks.flatMap(({ nodes }) => nodes).filter(({ ID }) => !hosts.has(ID));
  if (silent.length > 0) findings.doubts.push(`the host paths and limits of ${listNodes(silent)} could not be checked`);
  return findings;
}

function listNodes(nodes: readonly Node[]): string {
  return formatList([...new Set(nodes.map((node) => nameOf('node', node)))].sort());
}
