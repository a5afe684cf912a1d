import { formatList } from '../../../base/index.ts';
import { conditionTraits, matchesConstraints, quoteCommand, unmetNeeds } from '../../../model/index.ts';
import { blockingConditions } from '../../replicas/tasks/index.ts';
import type { Candidate } from './candidate.ts';
import { unknownKeyHint } from './constraint-hint.ts';
import type { Request } from './request.ts';
import { canonicalArchitecture } from './requirements.ts';

export type FilterName =
  | 'ready'
  | 'condition'
  | 'device'
  | 'resource'
  | 'plugin'
  | 'encryption'
  | 'networks'
  | 'constraint'
  | 'platform'
  | 'hostPort'
  | 'maxReplicas'
  | 'affinity';

/** A condition that a node must meet to receive a task. */
export type Filter = FilterOf<false, StaticRequest> | FilterOf<true, Request>;

/** The part of a request that static filters use. */
type StaticRequest = Pick<Request, 'requirements'>;

interface FilterOf<DependsOnTasks, Input> {
  readonly name: FilterName;
  /** Whether the result depends on the node's tasks, so that freed resources may change it. */
  readonly dependsOnTasks: DependsOnTasks;
  readonly passes: (candidate: Candidate, request: Input) => boolean;
  readonly explain: (nodes: number, rejected: readonly Candidate[], request: Request) => string;
  /** Names the cause and the fix where Swarm's message does not. It must not change while the same nodes are rejected. */
  readonly advise?: (rejected: readonly Candidate[], request: Request) => string;
}

const onNodes = (description: string) => (nodes: number) =>
  nodes === 1 ? `${description} on 1 node` : `${description} on ${nodes} nodes`;

const hostnames = (candidates: readonly Candidate[]) =>
  formatList(candidates.map(({ node }) => node.Description?.Hostname ?? node.ID).sort());

const runDoctor = (rejected: readonly Candidate[]) =>
  `run ${quoteCommand({ Kind: 'check-host' })} on ${hostnames(rejected)}`;

/**
 * The filters, in SwarmKit's order and with its messages, which clients match. A node is attributed to the first filter
 * that it fails.
 */
export const filters: readonly Filter[] = [
  {
    name: 'ready',
    dependsOnTasks: false,
    passes: (candidate) => candidate.isReady,
    explain: (nodes) =>
      nodes === 1 ? '1 node not available for new tasks' : `${nodes} nodes not available for new tasks`,
  },
  {
    name: 'condition',
    dependsOnTasks: false,
    passes: ({ node }, { requirements }) => blockingConditions(node, requirements).length === 0,
    explain: (nodes, rejected, { requirements }) => {
      const conditions = rejected.flatMap(({ node }) => blockingConditions(node, requirements));
      const labels = new Set(conditions.map(({ Type }) => conditionTraits[Type].label));
      return onNodes([...labels].sort().join(' or '))(nodes);
    },
  },
  {
    name: 'device',
    dependsOnTasks: false,
    passes: ({ node }, { requirements: { hostNeeds } }) =>
      hostNeeds === undefined || unmetNeeds(hostNeeds, node).length === 0,
    explain: (nodes, rejected, { requirements: { hostNeeds } }) => {
      const missing = new Set(rejected.flatMap(({ node }) => unmetNeeds(hostNeeds, node)));
      return onNodes(`missing ${[...missing].sort().join(' or ')}`)(nodes);
    },
  },
  { name: 'resource', dependsOnTasks: true, passes: hasResources, explain: onNodes('insufficient resources') },
  {
    name: 'plugin',
    dependsOnTasks: false,
    passes: hasPlugins,
    explain: onNodes('missing plugin'),
    advise: (rejected, request) => {
      const drivers = new Set(rejected.flatMap((candidate) => missingPlugins(candidate, request)));
      return `install ${[...drivers].sort().join(' and ')} on ${hostnames(rejected)}, or use another driver`;
    },
  },
  {
    name: 'encryption',
    dependsOnTasks: false,
    passes: ({ node }, { requirements }) =>
      !requirements.encryption || node.Description?.Internal?.TunnelKeys !== undefined,
    explain: onNodes('WireGuard unavailable for the encrypted network'),
    advise: runDoctor,
  },
  {
    name: 'networks',
    dependsOnTasks: false,
    passes: ({ node }, { requirements }) =>
      !requirements.swarmNetworks || node.Description?.Internal?.OverlayUnsupported !== true,
    explain: onNodes('swarm networks unavailable without root and nft'),
    advise: runDoctor,
  },
  {
    name: 'constraint',
    dependsOnTasks: false,
    passes: ({ node }, { requirements: { constraints } }) =>
      constraints.length === 0 || matchesConstraints(constraints, node),
    explain: onNodes('scheduling constraints not satisfied'),
  },
  {
    name: 'platform',
    dependsOnTasks: false,
    passes: hasPlatform,
    explain: onNodes('unsupported platform'),
    advise: (rejected, { requirements: { platforms } }) =>
      `the image supports only ${formatList(platforms.map(({ os, architecture }) => `${os}/${architecture}`))}; use one that is built for ${hostnames(rejected)}`,
  },
  { name: 'hostPort', dependsOnTasks: true, passes: hasPorts, explain: onNodes('host-mode port already in use') },
  {
    name: 'maxReplicas',
    dependsOnTasks: true,
    passes: (candidate, { requirements: { maxReplicas }, service }) =>
      maxReplicas === 0 || service.activeOn(candidate) < maxReplicas,
    explain: () => 'max replicas per node limit exceed',
  },
  {
    name: 'affinity',
    dependsOnTasks: true,
    passes: ({ node }, { affinity }) => affinity?.blocking(node) === undefined,
    explain: (nodes, rejected, { affinity }) => {
      const unmet = rejected.flatMap(({ node }) => affinity?.blocking(node) ?? []);
      const rules = new Set(unmet.map(({ rule }) => rule));
      const [advice] = unmet.flatMap((each) => each.advice ?? []);
      const cause = onNodes(`${[...rules].sort().join(' or ')} not satisfied`)(nodes);
      return advice === undefined ? cause : `${cause}: ${advice}`;
    },
  },
];

const staticFilters = filters.filter((filter) => !filter.dependsOnTasks);

/** Returns whether a filter's result may change when tasks release their resources. */
export function dependsOnTasks(name: FilterName): boolean {
  return !staticFilters.some((filter) => filter.name === name);
}

/** Returns whether a node passes the static filters. `hasCapacity` checks the filters that depend on its tasks. */
export function isEligible(candidate: Candidate, request: StaticRequest): boolean {
  for (const filter of staticFilters) if (!filter.passes(candidate, request)) return false;
  return true;
}

/** Returns whether a node has capacity for one more task. This is a hot path (see the `control` benchmark). */
export function hasCapacity(candidate: Candidate, request: Request): boolean {
  return (
    hasResources(candidate, request) &&
    hasPorts(candidate, request) &&
    (request.requirements.maxReplicas === 0 || request.service.activeOn(candidate) < request.requirements.maxReplicas)
  );
}

function hasResources(candidate: Candidate, { requirements }: Request): boolean {
  if (requirements.nanoCpus > 0 && requirements.nanoCpus > candidate.freeNanoCpus) return false;
  if (requirements.memoryBytes > 0 && requirements.memoryBytes > candidate.freeMemoryBytes) return false;
  for (const { kind, amount } of requirements.generic) if (!candidate.generic.has(kind, amount)) return false;
  return requirements.hostNeeds === undefined || candidate.chooseGpus(requirements) !== undefined;
}

function hasPorts(candidate: Candidate, { requirements }: Request): boolean {
  for (const port of requirements.hostPorts) if (candidate.isPortInUse(port)) return false;
  return true;
}

function hasPlugins(candidate: Candidate, request: StaticRequest): boolean {
  const { volumeDrivers, networkDrivers, logDriver } = request.requirements;
  if (volumeDrivers.length + networkDrivers.length === 0 && logDriver === undefined) return true;
  return missingPlugins(candidate, request).length === 0;
}

/**
 * Describes the required drivers that the node's engine does not list. A node that reports no plugins, or none of the
 * log or network type, is assumed to have them.
 */
export function missingPlugins({ node }: Candidate, { requirements }: StaticRequest): readonly string[] {
  const { volumeDrivers, networkDrivers, logDriver = '' } = requirements;
  const plugins = node.Description?.Engine?.Plugins;
  if (plugins === undefined) return [];
  const lists = (type: string) => plugins.some(({ Type }) => Type === type);
  const missing = (type: string, names: readonly string[]) =>
    names
      .filter(
        (name) => !plugins.some(({ Type, Name }) => Type === type && (Name === name || Name === `${name}:latest`)),
      )
      .map((name) => `${type.toLowerCase()} driver ${name}`);
  return [
    ...missing('Volume', volumeDrivers),
    ...(lists('Network') ? missing('Network', networkDrivers) : []),
    ...(lists('Log') && logDriver !== '' && logDriver !== 'none' ? missing('Log', [logDriver]) : []),
  ];
}

function hasPlatform({ node }: Candidate, { requirements: { platforms } }: StaticRequest): boolean {
  if (platforms.length === 0) return true;
  const { Architecture = '', OS = '' } = node.Description?.Platform ?? {};
  const nodeArchitecture = canonicalArchitecture(Architecture);
  return platforms.some(
    ({ architecture, os }) => (architecture === '' || architecture === nodeArchitecture) && (os === '' || os === OS),
  );
}

/**
 * Explains why none of the nodes can take the task. Each node is attributed to the first filter that it fails, and the
 * most frequent filter comes first. `advice` is empty or a suffix for the end of the message.
 */
export function explain(
  candidates: Iterable<Candidate>,
  request: Request,
): { text: string; advice: string; dependsOnTasks: boolean } {
  const tallies = filters.map((filter) => ({ filter, nodes: [] as Candidate[] }));
  for (const candidate of candidates) {
    const tally = tallies.find(({ filter }) => !filter.passes(candidate, request));
    if (tally !== undefined) tally.nodes.push(candidate);
  }
  const failed = tallies.filter(({ nodes }) => nodes.length > 0).sort((a, b) => b.nodes.length - a.nodes.length);
  const texts = failed.map(({ filter, nodes }) => filter.explain(nodes.length, nodes, request));
  const advice = failed.flatMap(({ filter, nodes }) => filter.advise?.(nodes, request) ?? []);
  // The hint goes in the error, not in the status message, because `docker service ps` shows only the error.
  const hint =
    failed.some(({ filter }) => filter.name === 'constraint') && unknownKeyHint(request.requirements.constraints);
  return {
    text: (hint ? [...texts, hint] : texts).join('; '),
    advice: advice.length === 0 ? '' : `: ${advice.join('; ')}`,
    dependsOnTasks: failed.some(({ filter }) => filter.dependsOnTasks),
  };
}
