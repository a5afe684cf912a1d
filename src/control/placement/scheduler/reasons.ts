import { formatBytes } from '../../../base/index.ts';
import {
  describeConditions,
  fixConditions,
  matchesConstraints,
  quoteCommand,
  selectGpus,
  unmetNeeds,
} from '../../../model/index.ts';
import { blockingConditions } from '../../replicas/tasks/index.ts';
import type { Candidate } from './candidate.ts';
import { unknownKeyHint } from './constraint-hint.ts';
import { type FilterName, filters, missingPlugins } from './filters.ts';
import type { Request } from './request.ts';

/** The reason why one filter rejects a node. */
export interface Reason {
  readonly filter: FilterName;
  /** A human-readable explanation with the node's details. */
  readonly text: string;
}

/** Returns every reason why a node cannot take one more task of a request. The list is empty if it can. */
export function rejectionReasons(candidate: Candidate, request: Request): readonly Reason[] {
  return filters
    .filter(({ passes }) => !passes(candidate, request))
    .map(({ name }) => ({ filter: name, text: texts[name](candidate, request) }));
}

const texts: Readonly<Record<FilterName, (candidate: Candidate, request: Request) => string>> = {
  ready: ({ node }) =>
    node.Status.State === 'ready'
      ? `node availability is ${node.Spec.Availability ?? 'active'}`
      : `node is ${node.Status.State}`,
  condition: ({ node }, { requirements }) => {
    const conditions = blockingConditions(node, requirements);
    return `${describeConditions(conditions)}. ${fixConditions(conditions)}`;
  },
  device: ({ node }, { requirements: { hostNeeds } }) =>
    `the node does not have the ${unmetNeeds(hostNeeds, node).join(' and the ')}`,
  resource: (candidate, { requirements }) => {
    const shortages: string[] = [];
    if (requirements.nanoCpus > 0 && requirements.nanoCpus > candidate.freeNanoCpus)
      shortages.push(`${requirements.nanoCpus / 1e9} CPUs requested, ${candidate.freeNanoCpus / 1e9} available`);
    if (requirements.memoryBytes > 0 && requirements.memoryBytes > candidate.freeMemoryBytes)
      shortages.push(
        `${formatBytes(requirements.memoryBytes)} of memory requested, ${formatBytes(candidate.freeMemoryBytes)} available`,
      );
    for (const { kind, amount } of requirements.generic)
      if (!candidate.generic.has(kind, amount))
        shortages.push(`${amount} ${kind} requested, ${candidate.generic.free(kind)} available`);
    if (candidate.chooseGpus(requirements) === undefined) {
      const exist = selectGpus(requirements.hostNeeds?.gpus ?? [], candidate.node, () => true) !== undefined;
      shortages.push(exist ? 'other tasks have reserved the requested GPUs' : 'too few GPUs in its CDI specifications');
    }
    return shortages.join('; ');
  },
  plugin: (candidate, request) => `the node does not have ${missingPlugins(candidate, request).join(' and ')}`,
  encryption: () =>
    `WireGuard is unavailable, but the service's encrypted network requires it (run ${quoteCommand({ Kind: 'check-host' })} on the node for instructions)`,
  networks: () => 'swarm networks are unavailable: they require nft and a daemon that runs as root',
  constraint: ({ node }, { requirements: { constraints } }) =>
    constraints
      .filter((constraint) => !matchesConstraints([constraint], node))
      .map((constraint) => {
        const { key, isEqual, value } = constraint;
        const hint = unknownKeyHint([constraint]);
        return `${key}${isEqual ? '==' : '!='}${value} is not satisfied${hint === undefined ? '' : ` (${hint})`}`;
      })
      .join('; '),
  platform: ({ node }, { requirements: { platforms } }) => {
    const { OS = '', Architecture = '' } = node.Description?.Platform ?? {};
    const supported = platforms.map(({ os, architecture }) => `${os}/${architecture}`).join(', ');
    return `the node is ${OS}/${Architecture}, but the image requires ${supported}`;
  },
  hostPort: (candidate, { requirements: { hostPorts } }) =>
    `${hostPorts.filter((port) => candidate.isPortInUse(port)).join(', ')} is already in use by a task on the node`,
  maxReplicas: (candidate, { service, requirements: { maxReplicas } }) =>
    `the node has ${service.activeOn(candidate)} of at most ${maxReplicas} tasks of the service`,
  affinity: ({ node }, { affinity }) => {
    const unmet = affinity?.blocking(node);
    return `${unmet?.rule} is not satisfied: ${unmet?.reason}${unmet?.advice === undefined ? '' : `; ${unmet.advice}`}`;
  },
};
