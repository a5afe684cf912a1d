import { parseDuration } from '../duration.ts';
import { modelError } from '../errors.ts';
import { nearestName } from '../names.ts';
import type { ServiceSpec } from './service-spec.ts';

/** The type of a `ruche.` label. A `choice` must be one of `choices`, and `parseMeshModes` parses a `mesh`. */
export type LabelType = 'boolean' | 'integer' | 'duration' | 'text' | 'choice' | 'mesh';

export interface LabelRule {
  readonly type: LabelType;
  readonly choices?: readonly string[];
  /** Whether a duration must be greater than zero. */
  readonly mustBePositive?: true;
  /** The value that applies when the label is absent. */
  readonly default: string;
  /** The text for the label reference, docs/reference/labels.md. */
  readonly description: string;
}

const PREFIX = 'ruche.';

/** The algorithms for load-balancing connections across a service's tasks. */
export const balancingAlgorithms = ['round-robin', 'random', 'source'] as const;
export type BalancingAlgorithm = (typeof balancingAlgorithms)[number];

/**
 * How the routing mesh forwards connections on a published port. `keep` balances across all tasks and preserves the
 * client's address. `snat` does the same but uses the receiving node's address, as Swarm does. `local` only forwards to
 * tasks on the receiving node.
 */
export const meshModes = ['keep', 'snat', 'local'] as const;
export type MeshMode = (typeof meshModes)[number];

/** How strongly a task is tied to the node that has its local volumes. */
export const volumeAffinities = ['prefer', 'require', 'none'] as const;
export type VolumeAffinity = (typeof volumeAffinities)[number];

/** The service labels that enable features that Swarm does not have. Add a label only once it is implemented. */
export const serviceLabels = {
  'ruche.api.role': {
    type: 'choice',
    choices: ['viewer'],
    default: 'none',
    description:
      'Gives the tasks a read-only API socket for service discovery at /var/run/docker.sock, on managers and workers. Adding or removing this label replaces the tasks.',
  },
  'ruche.dns.publish-unhealthy': {
    type: 'boolean',
    default: 'false',
    description:
      'Lists tasks in DNS while they are starting, before their first successful health check, so that the members of a clustered application can find each other. The VIP and published ports still use only healthy tasks.',
  },
  'ruche.drain.order': {
    type: 'choice',
    choices: ['stop-first', 'start-first'],
    default: "the service's update order",
    description:
      'Controls whether a task on a drained node stops before its replacement starts (stop-first) or after its replacement is running (start-first).',
  },
  'ruche.drain.timeout': {
    type: 'duration',
    default: '10m',
    description:
      'Sets how long a task on a drained node waits for its replacement to start running. After this time, the task is stopped anyway.',
  },
  'ruche.lb': {
    type: 'choice',
    choices: balancingAlgorithms,
    default: 'round-robin',
    description:
      'Selects the load-balancing algorithm. With round-robin, tasks receive connections in rotation. With random, each connection goes to a random task. With source, a client always reaches the same task as long as the set of tasks does not change.',
  },
  'ruche.mesh': {
    type: 'mesh',
    choices: meshModes,
    default: 'keep',
    description:
      "Controls how the routing mesh forwards connections on published ports. With keep, tasks see the client's IP address. With snat, they see the address of the node that received the connection, as in Swarm. With local, each node forwards only to its own tasks.",
  },
  'ruche.network.forwarding': {
    type: 'boolean',
    default: 'false',
    description:
      "Lets the service's tasks forward the packets of others on their networks, as a VPN gateway does. They can then send from any source address. The service must have the NET_ADMIN capability.",
  },
  'ruche.unreachable.timeout': {
    type: 'duration',
    default: '0s',
    description:
      'Sets how long Ruche waits before replacing a task on a node that is down. If the node returns within this time, the task keeps running.',
  },
  'ruche.update.deadline': {
    type: 'duration',
    mustBePositive: true,
    default: 'none',
    description:
      'Sets how long a new task may take from creation to running during an update. A task that takes longer counts as an update failure.',
  },
  'ruche.volume.affinity': {
    type: 'choice',
    choices: volumeAffinities,
    default: 'prefer',
    description:
      'Controls whether a task with a writable local volume stays on the node that has its data. With prefer, it moves only if that node is not eligible or has been down for 60 seconds. With require, it never moves. With none, it is placed like any other task, as in Swarm.',
  },
  'ruche.volume.nodes': {
    type: 'text',
    default: 'none',
    description:
      'Lists the hostnames of the nodes that already have the local volumes of the replicas, in the order of their slots, such as db1,db2. A replica that has not run yet waits for its node. An empty entry allows any node.',
  },
} as const satisfies Readonly<Record<string, LabelRule>>;

type Rules = Readonly<Record<string, LabelRule>>;

const valueValidators = {
  boolean: { isValid: (value: string) => /^(true|false)$/.test(value), expected: 'true or false' },
  integer: { isValid: (value: string) => /^-?\d{1,15}$/.test(value), expected: 'an integer' },
  duration: { isValid: (value: string) => parseDuration(value) !== undefined, expected: 'a duration such as 1m30s' },
  text: { isValid: () => true, expected: 'a string' },
  mesh: {
    isValid: (value: string) => parseMeshModes(value) !== undefined,
    expected: 'keep, snat or local, optionally per published port as in snat,8080=local',
  },
} as const;

/** Throws if a `ruche.` label is unknown, suggesting the closest known one, or if its value has the wrong type. */
export function checkLabels(labels: Readonly<Record<string, string>>, rules: Rules = serviceLabels): void {
  for (const [label, value] of Object.entries(labels)) {
    if (!label.startsWith(PREFIX)) continue;
    const rule = Object.hasOwn(rules, label) ? rules[label] : undefined;
    if (rule === undefined)
      throw modelError('label-unknown', { label, nearest: nearestName(label, Object.keys(rules)) });
    const expected = validateValue(rule, value);
    if (expected !== undefined) throw modelError('label-value-invalid', { label, value, expected });
  }
}

/** Throws if a service label is set only on the container. In a stack file, the two are easy to confuse. */
export function checkContainerLabels({ Labels = {}, TaskTemplate }: ServiceSpec): void {
  for (const label of Object.keys(TaskTemplate?.ContainerSpec?.Labels ?? {}))
    if (Object.hasOwn(serviceLabels, label) && !Object.hasOwn(Labels, label))
      throw modelError('label-on-container', { label });
}

/** Returns a description of the expected value if `value` violates the rule, or `undefined` if it is valid. */
function validateValue({ type, choices = [], mustBePositive }: LabelRule, value: string): string | undefined {
  if (type === 'choice') return choices.includes(value) ? undefined : `one of ${choices.join(', ')}`;
  if (mustBePositive === true && parseDuration(value) === 0) return 'a positive duration such as 1m30s';
  const { isValid, expected } = valueValidators[type];
  return isValid(value) ? undefined : expected;
}

/** Returns the value of a `ruche.` label, or its default if the label is absent. */
export function labelValue(spec: ServiceSpec, label: keyof typeof serviceLabels): string {
  const rules: Rules = serviceLabels;
  return spec.Labels?.[label] ?? rules[label]?.default ?? '';
}

/** The mesh mode of each published port. The key 0 holds the default for all other ports. */
export type MeshModes = ReadonlyMap<number, MeshMode>;

/** Parses `snat`, `8080=local` or `snat,8080=local`. Returns `undefined` if the value is invalid. */
export function parseMeshModes(text: string): MeshModes | undefined {
  const modes = new Map<number, MeshMode>();
  for (const part of text.split(',')) {
    const [, port = '0', modeName] = /^(?:([1-9]\d{0,4})=)?([a-z]+)$/.exec(part.trim()) ?? [];
    const mode = meshModes.find((candidate) => candidate === modeName);
    if (mode === undefined || Number(port) > 65_535 || modes.has(Number(port))) return undefined;
    modes.set(Number(port), mode);
  }
  return modes;
}
