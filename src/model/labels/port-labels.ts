import type { LabelRule } from './rule.ts';
import { choiceType, type LabelType, wholeNumberType } from './value-types.ts';

const MAX_PORT = 65_535;
const MAX_RANGES = 100;

/** Both ends are included. */
interface PortRange {
  readonly first: number;
  readonly last: number;
}

function parseRange(text: string): PortRange | undefined {
  const [, from, to = from] = /^([1-9]\d*)(?:-([1-9]\d*))?$/.exec(text.trim()) ?? [];
  const [first, last] = [Number(from), Number(to)];
  return first <= last && last <= MAX_PORT ? { first, last } : undefined;
}

const portRangesType: LabelType<readonly PortRange[]> = {
  name: 'port ranges',
  expected: `none, or up to ${MAX_RANGES} ports and ranges such as 5432,8000-8999`,
  parse(text) {
    if (text === 'none') return [];
    const ranges = text.split(',').map(parseRange);
    return ranges.length <= MAX_RANGES && ranges.every((range) => range !== undefined) ? ranges : undefined;
  },
};

export const portLabels = {
  'ruche.ports.yield': {
    scope: 'service',
    isInternal: true,
    type: choiceType(['true']),
    privilege: 'none',
    description:
      'Keeps a node from publishing a port that one of its programs has used in the last hour. Ruche sets it when an operator adds a port without the privilege port.',
  },
  'ruche.limits.ports': {
    scope: 'cluster',
    type: portRangesType,
    privilege: 'none',
    default: '1024-32767',
    description:
      'Sets the port numbers that an operator can choose without the privilege port, such as 5432,8000-8999 or none. A stack keeps the ports that it already publishes.',
  },
  'ruche.limits.stack-ports': {
    scope: 'cluster',
    type: wholeNumberType('count', 1_000_000),
    privilege: 'none',
    default: '500',
    description:
      'Sets how many ports an operator can publish in one stack, in addition to those that the privilege port covers.',
  },
} as const satisfies Readonly<Record<string, LabelRule>>;
