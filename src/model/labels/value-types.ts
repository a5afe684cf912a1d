import { nanosToMs, parseDuration } from '../duration.ts';

/** The syntax of a label's value. Validation and reading both use `parse`, so they cannot disagree. */
export interface LabelType<T> {
  /** The text for the "Value" column of the label reference. */
  readonly name: string;
  /** Completes the error message "label NAME must be …". */
  readonly expected: string;
  /** Returns `undefined` if the text is invalid. */
  readonly parse: (text: string) => T | undefined;
  /** Describes what is wrong with an invalid text, for types where `expected` does not make that obvious. */
  readonly explain?: (text: string) => string | undefined;
}

export const booleanType: LabelType<boolean> = {
  name: 'boolean',
  expected: 'true or false',
  parse: (text) => (text === 'true' || text === 'false' ? text === 'true' : undefined),
};

/** Accepts any text. Use a stricter type for a value that reaches a program, a path or a configuration file. */
export const textType: LabelType<string> = { name: 'text', expected: 'a string', parse: (text) => text };

/** A duration such as `1m30s` or `7d`. The parsed value is in milliseconds. */
export const durationType: LabelType<number> = {
  name: 'duration',
  expected: 'a duration such as 1m30s',
  parse: (text) => {
    const nanoseconds = parseDuration(text);
    return nanoseconds === undefined ? undefined : nanosToMs(nanoseconds);
  },
};

export const positiveDurationType: LabelType<number> = {
  name: 'duration',
  expected: 'a positive duration such as 1m30s',
  parse: (text) => (parseDuration(text) === 0 ? undefined : durationType.parse(text)),
};

/** A snapshot must outlast the interval until the next one. */
const MIN_RETENTION_MS = 10 * 60_000;
const MAX_RETENTION_MS = 90 * 24 * 3_600_000;

export const retentionType: LabelType<number> = {
  name: 'duration',
  expected: 'a duration from 10m to 90d, such as 24h',
  parse(text) {
    const retentionMs = nanosToMs(parseDuration(text) ?? 0);
    return retentionMs >= MIN_RETENTION_MS && retentionMs <= MAX_RETENTION_MS ? retentionMs : undefined;
  },
};

const MIN_PASS_INTERVAL_MS = 1_000;
const MAX_PASS_INTERVAL_MS = 3_600_000;

export const passIntervalType: LabelType<number> = {
  name: 'duration',
  expected: 'a duration from 1s to 1h, such as 10s',
  parse(text) {
    const intervalMs = durationType.parse(text) ?? 0;
    return intervalMs >= MIN_PASS_INTERVAL_MS && intervalMs <= MAX_PASS_INTERVAL_MS ? intervalMs : undefined;
  },
};

/** The slots of a canary are stored on the service and searched for each task. */
export const MAX_CANARY_REPLICAS = 1_000;

export const canarySizeType: LabelType<{ readonly value: number; readonly unit: 'replicas' | 'percent' }> = {
  name: 'count or percentage',
  expected: `a number of replicas from 1 to ${MAX_CANARY_REPLICAS}, or a percentage such as 10%`,
  parse(text) {
    const [, digits, percentSign] = /^([1-9]\d{0,3})(%?)$/.exec(text) ?? [];
    const isPercentage = percentSign === '%';
    if (digits === undefined || Number(digits) > (isPercentage ? 100 : MAX_CANARY_REPLICAS)) return undefined;
    return { value: Number(digits), unit: isPercentage ? 'percent' : 'replicas' };
  },
};

/** `manual`, or a duration in milliseconds. */
export const promotionType: LabelType<'manual' | number> = {
  name: 'manual or duration',
  expected: 'manual, or a positive duration such as 10m',
  parse: (text) => (text === 'manual' ? text : positiveDurationType.parse(text)),
};

export function choiceType<const T extends string>(choices: readonly T[]): LabelType<T> {
  const name = choices.join(', ');
  return { name, expected: `one of ${name}`, parse: (text) => choices.find((choice) => choice === text) };
}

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

/** The mesh mode of each published port. The key 0 holds the default for all other ports. */
export type MeshModes = ReadonlyMap<number, MeshMode>;

/** Parses `snat`, `8080=local` or `snat,8080=local`. Returns `undefined` if the value is invalid. */
function parseMeshModes(text: string): MeshModes | undefined {
  const modes = new Map<number, MeshMode>();
  for (const part of text.split(',')) {
    const [, port = '0', modeName] = /^(?:([1-9]\d{0,4})=)?([a-z]+)$/.exec(part.trim()) ?? [];
    const mode = meshModes.find((candidate) => candidate === modeName);
    if (mode === undefined || Number(port) > 65_535 || modes.has(Number(port))) return undefined;
    modes.set(Number(port), mode);
  }
  return modes;
}

export const meshType: LabelType<MeshModes> = {
  name: meshModes.join(', '),
  expected: 'keep, snat or local, optionally per published port as in snat,8080=local',
  parse: parseMeshModes,
};

/** A whole number from 1 to `max`. A percentage may end in a percent sign. */
export function wholeNumberType(name: 'count' | 'percentage', max: number): LabelType<number> {
  const pattern = name === 'count' ? /^([1-9]\d*)$/ : /^([1-9]\d*)%?$/;
  return {
    name,
    expected: `a ${name === 'count' ? 'number' : name} from 1 to ${max}`,
    parse(text) {
      const value = Number(pattern.exec(text)?.[1]);
      return value <= max ? value : undefined;
    },
  };
}

export const budgetType: LabelType<number | 'unlimited'> = {
  name: 'count or unlimited',
  expected: 'a number from 1 to 100, or unlimited',
  parse: (text) => (text === 'unlimited' ? text : wholeNumberType('count', 100).parse(text)),
};

export const pathListType: LabelType<readonly string[]> = {
  name: 'paths',
  expected: 'absolute paths that are separated by commas',
  parse(text) {
    const paths = text.split(',').map((path) => path.trim());
    return paths.every((path) => path.startsWith('/')) ? paths : undefined;
  },
};
