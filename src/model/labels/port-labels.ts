import { COMMAND } from '../../commands/index.ts';
import type { LabelRule } from './rule.ts';
import { booleanType, choiceType, type LabelType, wholeNumberType } from './value-types.ts';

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
  'ruche.ports.ipv6': {
    scope: 'service',
    type: booleanType,
    privilege: 'none',
    defaultText: 'false, except for a service from before version 0.7',
    description:
      'Serves IPv6 clients on the published ports. The tasks see one private IPv4 address for all of them, which is also that of the HTTP proxy. Routes do not need this.',
  },
  'ruche.network.metadata': {
    scope: 'service',
    type: booleanType,
    privilege: 'label',
    defaultText: 'false, except in a stack from before version 0.7',
    description:
      "Lets the tasks reach the cloud's metadata service, and thus use the role and the credentials of their node.",
  },
  'ruche.ports.unguarded': {
    scope: 'service',
    type: portRangesType,
    privilege: 'none',
    description: `Lets the docker CLI publish these target ports, although they bypass the password, allowlist or forward authentication of a route. For \`${COMMAND.deploy}\`, give the port an address instead.`,
  },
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
