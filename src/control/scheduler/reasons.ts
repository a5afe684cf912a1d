import { matchesConstraints } from '../../model/index.ts';
import type { Candidate } from './candidate.ts';
import { unknownKeyHint } from './constraint-hint.ts';
import { type FilterName, filters } from './filters.ts';
import type { Request } from './request.ts';

/** Why a node does not take a task, by one filter. */
export interface Reason {
  readonly filter: FilterName;
  /** For people, with the facts of this node. */
  readonly text: string;
}

/** All that keeps a node from taking one more task like this; nothing when it would take it. */
export function reasonsOf(candidate: Candidate, request: Request): readonly Reason[] {
  return filters
    .filter(({ passes }) => !passes(candidate, request))
    .map(({ name }) => ({ filter: name, text: texts[name](candidate, request) }));
}

const texts: Readonly<Record<FilterName, (candidate: Candidate, request: Request) => string>> = {
  ready: ({ node }) =>
    node.Status.State === 'ready'
      ? `its availability is ${node.Spec.Availability ?? 'active'}`
      : `it is ${node.Status.State}`,
  resource: (candidate, { asks }) => {
    const lacking: string[] = [];
    if (asks.nanoCpus > 0 && asks.nanoCpus > candidate.freeNanoCpus)
      lacking.push(`${asks.nanoCpus / 1e9} CPUs are asked for, ${candidate.freeNanoCpus / 1e9} free`);
    if (asks.memoryBytes > 0 && asks.memoryBytes > candidate.freeMemoryBytes)
      lacking.push(`${asks.memoryBytes} bytes of memory are asked for, ${candidate.freeMemoryBytes} free`);
    for (const { kind, amount } of asks.generic)
      if (!candidate.generic.has(kind, amount))
        lacking.push(`${amount} of ${kind} asked for, ${candidate.generic.free(kind)} free`);
    return lacking.join('; ');
  },
  plugin: (_candidate, { asks: { networkDrivers, volumeDrivers, logDriver } }) => {
    const asked = [...networkDrivers, ...volumeDrivers, ...(logDriver === undefined ? [] : [logDriver])];
    return `it lacks one of the plugins ${asked.join(', ')}`;
  },
  encryption: () =>
    'it has no WireGuard, which the encrypted network of the service needs (`ruche doctor` there says how to get it)',
  networks: () => 'it can have no networks of the swarm: these need a daemon that runs as root, and nft',
  constraint: ({ node }, { asks: { constraints } }) =>
    constraints
      .filter((constraint) => !matchesConstraints([constraint], node))
      .map((constraint) => {
        const { key, isEqual, value } = constraint;
        const hint = unknownKeyHint([constraint]);
        return `${key}${isEqual ? '==' : '!='}${value} does not hold${hint === undefined ? '' : ` (${hint})`}`;
      })
      .join('; '),
  platform: ({ node }, { asks: { platforms } }) => {
    const { OS = '', Architecture = '' } = node.Description?.Platform ?? {};
    const wanted = platforms.map(({ os, architecture }) => `${os}/${architecture}`).join(', ');
    return `it is ${OS}/${Architecture}, the image is for ${wanted}`;
  },
  hostPort: (candidate, { asks: { hostPorts } }) =>
    `${hostPorts.filter((port) => candidate.portTaken(port)).join(', ')} is in use by a task there`,
  maxReplicas: (candidate, { service, asks: { maxReplicas } }) =>
    `it has ${service.activeOn(candidate)} tasks of the service, ${maxReplicas} are allowed`,
};
