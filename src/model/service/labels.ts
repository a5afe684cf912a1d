import { parseDuration } from '../duration.ts';
import { modelError } from '../errors.ts';
import { nearestName } from '../names.ts';
import type { ServiceSpec } from './service-spec.ts';

/** What the value of a label of ours may be; `choice`: one of `choices`, `mesh`: as `parseMeshModes` reads it. */
export type LabelType = 'boolean' | 'integer' | 'duration' | 'text' | 'choice' | 'mesh';

export interface LabelRule {
  readonly type: LabelType;
  readonly choices?: readonly string[];
  /** Of a duration: none at all makes no sense. */
  readonly isAboveZero?: true;
  /** What holds when the label is absent. */
  readonly default: string;
  /** One line for the reference page, docs/reference/labels.md. */
  readonly meaning: string;
}

const PREFIX = 'ruche.';

/** How connections to a service are spread over its tasks. */
export const balances = ['round-robin', 'random', 'source'] as const;
export type Balance = (typeof balances)[number];

/**
 * How the nodes let clients of a published port in: to all tasks, which see the client's address (`keep`) or that of the node at which it came
 * (`snat`, as Swarm), or each node to its own tasks alone (`local`).
 */
export const meshModes = ['keep', 'snat', 'local'] as const;
export type MeshMode = (typeof meshModes)[number];

/** Every label by which a service turns on what Swarm does not have. A label enters when what it does is built. */
export const serviceLabels = {
  'ruche.drain.order': {
    type: 'choice',
    choices: ['stop-first', 'start-first'],
    default: 'the order of the update settings',
    meaning: 'whether a task on a node that is drained stops before its replacement starts, or once that runs',
  },
  'ruche.drain.timeout': {
    type: 'duration',
    default: '10m',
    meaning: 'how long a task on a drained node waits for its replacement to run; then it stops all the same',
  },
  'ruche.lb': {
    type: 'choice',
    choices: balances,
    default: 'round-robin',
    meaning:
      'which task gets a connection to the service: the next in turn, any, or for each client the same as long as the tasks are the same',
  },
  'ruche.mesh': {
    type: 'mesh',
    choices: meshModes,
    default: 'keep',
    meaning:
      'whom tasks see behind a published port: the client (keep), or the node at which it came (snat), as in Swarm; with local each node lets clients in to its own tasks alone',
  },
  'ruche.unreachable.timeout': {
    type: 'duration',
    default: '0s',
    meaning:
      'how long a task is left on a node that is down before it is replaced; if the node is back by then it runs on',
  },
  'ruche.update.deadline': {
    type: 'duration',
    isAboveZero: true,
    default: 'none',
    meaning:
      'how long the new task of an update may take from its creation until it runs; longer is a failure of the update',
  },
} as const satisfies Readonly<Record<string, LabelRule>>;

type Rules = Readonly<Record<string, LabelRule>>;

const valueForms = {
  boolean: { isValid: (value: string) => /^(true|false)$/.test(value), expected: 'true or false' },
  integer: { isValid: (value: string) => /^-?\d{1,15}$/.test(value), expected: 'a whole number' },
  duration: { isValid: (value: string) => parseDuration(value) !== undefined, expected: 'a duration such as 1m30s' },
  text: { isValid: () => true, expected: 'a text' },
  mesh: {
    isValid: (value: string) => parseMeshModes(value) !== undefined,
    expected: 'keep, snat or local, also for single published ports as in snat,8080=local',
  },
} as const;

/** Refuses labels of ours that do not exist, naming the nearest that does, and values of the wrong type. */
export function checkLabels(labels: Readonly<Record<string, string>>, rules: Rules = serviceLabels): void {
  for (const [label, value] of Object.entries(labels)) {
    if (!label.startsWith(PREFIX)) continue;
    const rule = Object.hasOwn(rules, label) ? rules[label] : undefined;
    if (rule === undefined)
      throw modelError('label-unknown', { label, nearest: nearestName(label, Object.keys(rules)) });
    const expected = expectedInstead(rule, value);
    if (expected !== undefined) throw modelError('label-value-invalid', { label, value, expected });
  }
}

/** What a value should be that a rule does not allow; `undefined` for one that it does. */
function expectedInstead({ type, choices = [], isAboveZero }: LabelRule, value: string): string | undefined {
  if (type === 'choice') return choices.includes(value) ? undefined : choices.join(' or ');
  if (isAboveZero === true && parseDuration(value) === 0) return 'above 0, a duration such as 1m30s';
  const { isValid, expected } = valueForms[type];
  return isValid(value) ? undefined : expected;
}

/** The value of a label of ours, its default where the label is absent. */
export function labelOf(spec: ServiceSpec, label: keyof typeof serviceLabels): string {
  const rules: Rules = serviceLabels;
  return spec.Labels?.[label] ?? rules[label]?.default ?? '';
}

/** By published port; under 0 what holds for all others. */
export type MeshModes = ReadonlyMap<number, MeshMode>;

/** Reads `snat`, `8080=local` or `snat,8080=local`; `undefined` where it is no such text. */
export function parseMeshModes(text: string): MeshModes | undefined {
  const modes = new Map<number, MeshMode>();
  for (const part of text.split(',')) {
    const [, port = '0', word] = /^(?:([1-9]\d{0,4})=)?([a-z]+)$/.exec(part.trim()) ?? [];
    const mode = meshModes.find((one) => one === word);
    if (mode === undefined || Number(port) > 65_535 || modes.has(Number(port))) return undefined;
    modes.set(Number(port), mode);
  }
  return modes;
}
